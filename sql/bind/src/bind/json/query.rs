//! JSON_EXISTS, JSON_VALUE and JSON_QUERY, and the clauses that they share with the columns of JSON_TABLE.

use super::{call, error, function_for, is_json};
use crate::bind::collation::Derived;
use crate::bind::walk::find;
use crate::bind::{Binder, may_change, special};
use sql_catalog::ir::{Expr, ExprKind, Offset};
use sql_syntax::json::{self as written, Passing, Value};
use sql_syntax::lexer::offset_of;
use sql_types::registry::CastContext;
use sql_types::types::jsonpath::Path;
use sql_types::types::sql_json::{Behavior, Extraction, Operation, QueryFunction, Quotes, Wrapper};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, BinaryOperator, Spanned, UnaryOperator};

/// Whether a value of PASSING is an item as it is. Others go through `to_jsonb`, which is not immutable.
fn is_item(ty: Oid) -> bool {
    let is_number =
        matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8 | Oid::FLOAT4 | Oid::FLOAT8 | Oid::NUMERIC);
    let is_time = matches!(ty, Oid::DATE | Oid::TIME | Oid::TIMETZ | Oid::TIMESTAMP | Oid::TIMESTAMPTZ);
    is_number || is_time || is_json(ty) || matches!(ty, Oid::BOOL | Oid::TEXT | Oid::VARCHAR)
}

/// `values` begins with those of the variables.
fn is_immutable(path: &Expr, variables: &[String], values: &[Expr]) -> Result<bool> {
    let ExprKind::Const(Datum::Text(text)) = &path.kind else { return Ok(false) };
    let typed = || variables.iter().zip(values.iter().map(|value| value.ty.oid));
    let type_of = |name: &str| typed().find(|(own, _)| *own == name).map(|(_, ty)| ty);
    Ok(typed().all(|(_, ty)| is_item(ty)) && !Path::parse(text)?.is_mutable(&type_of))
}

impl Binder<'_> {
    pub(super) fn json_query(
        &mut self,
        context: Value<'_>,
        path: &ast::Expr,
        passing: &Passing<'_>,
        written: written::Extraction<'_>,
        at: Offset,
    ) -> Result<Expr> {
        if written.function == QueryFunction::Value && written.returning.is_some_and(|it| it.format.is_some())
        {
            let message = "cannot specify FORMAT JSON in RETURNING clause of JSON_VALUE()";
            return Err(error(SqlState::SYNTAX_ERROR, message, at));
        }
        let mut operands = vec![self.json_context(context)?, self.json_path(path)?];
        let variables = self.json_variables(passing, &mut operands)?;
        let extraction = self.extraction(written, None, &mut operands, at)?;
        let function = function_for(is_immutable(&operands[1], &variables, &operands[2..])?);
        let ty = self.base_type(extraction.returning);
        call(function, &Operation::Query { variables, extraction }, operands, ty, at)
    }

    fn json_path(&mut self, tree: &ast::Expr) -> Result<Expr> {
        let path = self.expr(tree)?;
        if !self.can_coerce(path.ty.oid, Oid::JSONPATH, CastContext::Explicit) {
            let ty = self.type_label(path.ty.oid);
            let message = format!("JSON path expression must be of type jsonpath, not of type {ty}");
            return Err(error(SqlState::DATATYPE_MISMATCH, message, path.at));
        }
        self.coerce(path, Oid::JSONPATH, CastContext::Explicit)
    }

    /// Adds the values of PASSING to the operands, and returns their names.
    pub(super) fn json_variables(
        &mut self,
        passing: &Passing<'_>,
        operands: &mut Vec<Expr>,
    ) -> Result<Vec<String>> {
        for (value, _) in passing {
            operands.push(self.json_value(*value)?);
        }
        Ok(passing.iter().map(|(_, name)| name.value.clone()).collect())
    }

    /// Adds the DEFAULT expressions to the operands. `column` names the column of JSON_TABLE.
    pub(super) fn extraction(
        &mut self,
        written: written::Extraction<'_>,
        column: Option<&str>,
        operands: &mut Vec<Expr>,
        at: Offset,
    ) -> Result<Extraction> {
        let function = written.function;
        let (wrapper, quotes) =
            (written.wrapper.unwrap_or(Wrapper::Without), written.quotes.unwrap_or(Quotes::Keep));
        if wrapper != Wrapper::Without && quotes == Quotes::Omit {
            let message = "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used";
            return Err(error(SqlState::SYNTAX_ERROR, message, at));
        }
        let returning = self.extraction_type(written, at)?;
        let mut behavior = |clause: &str, behavior, default| match behavior {
            None => Ok(default),
            Some(behavior) if !allows(function, behavior) => {
                Err(invalid_behavior(function, clause, column, at))
            }
            Some(written::Behavior::Keyword(keyword)) => Ok(keyword),
            Some(written::Behavior::Default(tree)) => {
                let value = self.json_default(tree, returning)?;
                let default =
                    Behavior::Default { operand: operands.len(), is_immutable: !may_change(&value) };
                operands.push(value);
                Ok(default)
            }
        };
        let on_empty = behavior("ON EMPTY", written.on_empty, Behavior::Null)?;
        let on_error = behavior("ON ERROR", written.on_error, function.on_error())?;
        let mut domains =
            std::iter::successors(self.catalog.domain(returning.oid), |it| self.catalog.domain(it.base.oid));
        let is_constrained = domains.any(|domain| domain.not_null || !domain.checks.is_empty());
        // A DEFAULT of the type `jsonb` is converted like an item.
        let quotes = if function == QueryFunction::Value { Quotes::Omit } else { quotes };
        Ok(Extraction { function, returning, is_constrained, wrapper, quotes, on_empty, on_error })
    }

    fn extraction_type(&self, written: written::Extraction<'_>, at: Offset) -> Result<TypeRef> {
        let Some(returning) = written.returning else {
            return Ok(self.ty(match written.function {
                QueryFunction::Exists => Oid::BOOL,
                QueryFunction::Value => Oid::TEXT,
                QueryFunction::Query => Oid::JSONB,
            }));
        };
        let ty = self.json_type(returning, at)?;
        if returning.format.is_some() && !is_json(ty.oid) && !self.is_json_text(self.base_type(ty).oid) {
            let message = "cannot use JSON format with non-string output types";
            return Err(error(SqlState::FEATURE_NOT_SUPPORTED, message, at));
        }
        Ok(ty)
    }

    /// A DEFAULT expression, of the RETURNING type or of `jsonb`.
    fn json_default(&mut self, tree: &ast::Expr, returning: TypeRef) -> Result<Expr> {
        let value = self.expr(tree)?;
        let (at, base) = (offset_of(tree.span()), self.base_type(returning));
        check_default(tree, &value).map_err(|message| error(SqlState::DATATYPE_MISMATCH, message, at))?;
        if let Derived::Explicit(own) = Derived::of(&value)
            && base.collation != Oid::NONE
            && own != base.collation
        {
            let [own, wanted] =
                [own, base.collation].map(|it| self.catalog.collation_name(it).map_or("", |it| it.1));
            let message = "collation of DEFAULT expression conflicts with RETURNING clause";
            return Err(error(SqlState::COLLATION_MISMATCH, message, at)
                .with_detail(format!("\"{own}\" versus \"{wanted}\"")));
        }
        // An explicit cast would cut a string that is too long.
        let is_string = matches!(self.category(base.oid).0, 'S' | 'V');
        match value.ty.oid {
            Oid::JSONB => Ok(value),
            _ if self.domain_of(&value) == Some(returning.oid) => Ok(value),
            _ if matches!(value.kind, ExprKind::Const(Datum::Null)) => {
                Ok(self.in_domain(Expr::constant(Datum::Null, base), returning))
            }
            from if is_string && self.can_coerce(from, base.oid, CastContext::Assignment) => {
                self.assign(value, returning, None)
            }
            from if !is_string && self.can_coerce(from, base.oid, CastContext::Explicit) => {
                self.cast(value, returning)
            }
            from => {
                let [from, to] = [from, returning.oid].map(|ty| self.type_label(ty));
                let message = format!("cannot cast behavior expression of type {from} to {to}");
                Err(error(SqlState::CANNOT_COERCE, message, at)
                    .with_hint(format!("You will need to explicitly cast the expression to type {to}.")))
            }
        }
    }
}

/// The error is the message.
fn check_default(tree: &ast::Expr, value: &Expr) -> std::result::Result<(), &'static str> {
    let has = |test: fn(&ExprKind) -> bool| find(value, &|part| test(&part.kind)).is_some();
    if !is_constant_or_call(tree) || has(|kind| matches!(kind, ExprKind::Aggregate(_) | ExprKind::Window(_)))
    {
        Err("can only specify a constant, non-aggregate function, or operator expression for DEFAULT")
    } else if has(|kind| matches!(kind, ExprKind::Column(_))) {
        Err("DEFAULT expression must not contain column references")
    } else if has(|kind| matches!(kind, ExprKind::SetCall { .. })) {
        Err("DEFAULT expression must not return a set")
    } else {
        Ok(())
    }
}

/// Decided on the syntax: a bound call may have been replaced by its function's body.
fn is_constant_or_call(tree: &ast::Expr) -> bool {
    use ast::Expr as E;
    match tree {
        E::Nested(inner) | E::Cast { expr: inner, .. } | E::Collate { expr: inner, .. } => {
            is_constant_or_call(inner)
        }
        E::Value(value) => !matches!(value.value, ast::Value::Placeholder(_)),
        E::BinaryOp { op, .. } => !matches!(op, BinaryOperator::And | BinaryOperator::Or),
        E::UnaryOp { op, .. } => *op != UnaryOperator::Not,
        E::Function(call) => {
            let name = call.name.to_string();
            !matches!(
                name.to_ascii_lowercase().as_str(),
                "coalesce" | "greatest" | "least" | "nullif" | "array"
            ) && special::session_word(&name).is_none()
        }
        E::TypedString(_) | E::Interval(_) | E::AtTimeZone { .. } | E::Like { .. } | E::ILike { .. } => true,
        E::Extract { .. } | E::Position { .. } | E::Substring { .. } | E::Overlay { .. } | E::Trim { .. } => {
            true
        }
        _ => false,
    }
}

fn allows(function: QueryFunction, behavior: written::Behavior<'_>) -> bool {
    use written::Behavior::{Default, Keyword};
    match behavior {
        Keyword(Behavior::Error) => true,
        Keyword(Behavior::True | Behavior::False | Behavior::Unknown) => function == QueryFunction::Exists,
        Keyword(Behavior::EmptyArray | Behavior::EmptyObject) => function == QueryFunction::Query,
        Keyword(Behavior::Null | Behavior::Default { .. }) | Default(_) => function != QueryFunction::Exists,
    }
}

fn invalid_behavior(function: QueryFunction, clause: &str, column: Option<&str>, at: Offset) -> SqlError {
    let (allowed, columns) = match function {
        QueryFunction::Exists => ("ERROR, TRUE, FALSE, or UNKNOWN", "EXISTS"),
        QueryFunction::Value => ("ERROR, NULL, or DEFAULT expression", "scalar"),
        QueryFunction::Query => {
            ("ERROR, NULL, EMPTY ARRAY, EMPTY OBJECT, or DEFAULT expression", "formatted")
        }
    };
    let (of, place) = match column {
        Some(name) => (format!(" for column \"{name}\""), format!("{columns} columns")),
        None => (String::new(), format!("{}()", function.name())),
    };
    error(SqlState::SYNTAX_ERROR, format!("invalid {clause} behavior{of}"), at)
        .with_detail(format!("Only {allowed} is allowed in {clause} for {place}."))
}
