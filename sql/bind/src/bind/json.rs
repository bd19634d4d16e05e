//! The forms of SQL/JSON. Each becomes a call of a function that only the server calls. Its first argument is a constant that
//! holds the `Operation`; the others are the operands.
//!
//! `construct`: IS JSON, the constructors and their aggregates. `query`: JSON_EXISTS, JSON_VALUE and JSON_QUERY.
//! `table`: JSON_TABLE. This file has what they share: FORMAT JSON and RETURNING.

mod construct;
mod query;
mod table;

use super::Binder;
use super::coerce::place;
use sql_catalog::ir::{Expr, ExprKind, Offset};
use sql_syntax::json::{self as written, Form};
use sql_syntax::lexer::{end_of, offset_of};
use sql_types::types::sql_json::{Format, Operation};
use sql_types::types::typmod::is_pseudo;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{self, Function, FunctionArg, FunctionArgExpr, FunctionArguments};

/// The operation and the operands of a form; `None` for any other expression.
pub fn json_operation(call: &Expr) -> Option<(Operation, &[Expr])> {
    let (ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, args, .. }
    | ExprKind::SetCall { function: Oid::SQL_JSON_TABLE, args }) = &call.kind
    else {
        return None;
    };
    // A user who calls the function by name can only pass the type `internal`.
    match args.split_first()? {
        (Expr { kind: ExprKind::Const(Datum::Text(text)), ty, .. }, operands) if ty.oid == Oid::JSON => {
            Some((serde_json::from_str(text).ok()?, operands))
        }
        _ => None,
    }
}

/// The RETURNING type of a form. It may be a domain, while the expression has the base type.
pub fn json_returning(call: &Expr) -> Option<Oid> {
    match json_operation(call)?.0 {
        Operation::Output(ty) => Some(ty.oid),
        Operation::Query { extraction, .. } => Some(extraction.returning.oid),
        _ => None,
    }
}

/// For a planner that cuts an expression into steps: lets `evaluate` replace each operand of a form by its slot. The operation
/// stays a constant, and each DEFAULT first gets a CASE that keeps it from being evaluated without need.
pub fn evaluate_json_operands(
    form: &mut Expr,
    evaluate: &mut dyn FnMut(&mut Expr) -> Result<()>,
) -> Result<()> {
    let operation = json_operation(form).map(|(operation, _)| operation);
    let (Some(operation), ExprKind::Call { function, args, .. }) = (operation, &mut form.kind) else {
        return Err(SqlError::internal("not a form of SQL/JSON"));
    };
    let operands = &mut args[1..];
    let eager = match &operation {
        Operation::Query { variables, .. } => 2 + variables.len(),
        _ => operands.len(),
    };
    operands[..eager].iter_mut().try_for_each(&mut *evaluate)?;
    let nulls = operands[eager..].iter().map(|default| Expr::constant(Datum::Null, default.ty));
    let known: Vec<Expr> = operands[..eager].iter().cloned().chain(nulls).collect();
    for (at, default) in operands.iter_mut().enumerate().skip(eager) {
        let test = Operation::NeedsOperand(at, Box::new(operation.clone()));
        let is_needed = call(*function, &test, known.clone(), TypeRef::of(Oid::BOOL), None)?;
        let arms = vec![(is_needed, default.clone())];
        default.kind = ExprKind::Case { operand: None, arms, otherwise: None };
        evaluate(default)?;
    }
    Ok(())
}

/// The arguments of the call that an operation becomes.
fn arguments(operation: &Operation, operands: Vec<Expr>) -> Result<Vec<Expr>> {
    let text = serde_json::to_string(operation).map_err(|error| SqlError::internal(error.to_string()))?;
    Ok(std::iter::once(Expr::constant(Datum::text(text), TypeRef::of(Oid::JSON))).chain(operands).collect())
}

/// `function` is `Oid::SQL_JSON` or `Oid::SQL_JSON_STABLE`.
fn call(function: Oid, operation: &Operation, operands: Vec<Expr>, ty: TypeRef, at: Offset) -> Result<Expr> {
    let kind = ExprKind::Call { function, operator: Oid::NONE, args: arguments(operation, operands)? };
    Ok(Expr::new(kind, ty).with_at(at))
}

fn function_for(is_immutable: bool) -> Oid {
    if is_immutable { Oid::SQL_JSON } else { Oid::SQL_JSON_STABLE }
}

fn error(code: SqlState, message: impl Into<String>, at: Offset) -> SqlError {
    place(SqlError::new(code, message), at)
}

fn near(token: &str, at: Offset) -> SqlError {
    error(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{token}\""), at)
}

/// Where the grammar of a form fails on so many plain arguments.
fn unexpected_token(name: &str, count: usize) -> &'static str {
    match (name, count) {
        ("json_table", _) => "(",
        (_, 0 | 1) => ")",
        _ => ",",
    }
}

/// The call with each argument `t.*` as an expression, if it has one.
fn with_whole_rows(call: &Function) -> Option<Function> {
    let row_of = |arg: &FunctionArg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => {
            Some(ast::Expr::QualifiedWildcard(name.clone(), AttachedToken::empty()))
        }
        _ => None,
    };
    let FunctionArguments::List(list) = &call.args else { return None };
    list.args.iter().find_map(row_of)?;
    let plain = |row| FunctionArg::Unnamed(FunctionArgExpr::Expr(row));
    let args = list.args.iter().map(|arg| row_of(arg).map_or_else(|| arg.clone(), plain)).collect();
    let list = ast::FunctionArgumentList { args, ..list.clone() };
    Some(Function { args: FunctionArguments::List(list), ..call.clone() })
}

/// The encoding of a FORMAT clause in upper case, if it has one.
fn encoding(format: Option<written::Format<'_>>) -> Result<Option<String>> {
    let Some(name) = format.and_then(|format| format.encoding) else { return Ok(None) };
    let upper = name.value.to_ascii_uppercase();
    if !matches!(upper.as_str(), "UTF8" | "UTF16" | "UTF32") {
        let message = format!("unrecognized JSON encoding: {}", name.value);
        return Err(error(SqlState::INVALID_PARAMETER_VALUE, message, offset_of(name.span)));
    }
    Ok(Some(upper))
}

fn is_json(ty: Oid) -> bool {
    matches!(ty, Oid::JSON | Oid::JSONB)
}

impl Binder<'_> {
    /// Binds the call of an unqualified, unquoted name, if it is a form.
    pub(super) fn json_call(&mut self, name: &ast::Ident, call: &Function) -> Result<Option<Expr>> {
        let FunctionArguments::List(list) = &call.args else { return Ok(None) };
        let (at, is_plain) = (offset_of(name.span), !written::has_clauses(call));
        if !written::is_name(&name.value) || is_plain && self.is_ordinary(&name.value, &list.args, at) {
            return Ok(None);
        }
        let (behind, with_rows) = (end_of(name.span), with_whole_rows(call));
        let call = with_rows.as_ref().unwrap_or(call);
        let bound = match written::form_of(&name.value, call) {
            None if name.value == "json_object" || self.is_stored() => return Ok(None),
            None => Err(near(unexpected_token(&name.value, list.args.len()), behind)),
            Some(Form::Table { .. }) => Err(near("(", behind)),
            Some(_) if !call.within_group.is_empty() => Err(near("within", at)),
            Some(Form::ObjectAggregate(key, value, options)) => {
                self.json_object_aggregate(key, value, options, call, at)
            }
            Some(Form::ArrayAggregate(value, order, options)) => {
                self.json_array_aggregate(value, &order, options, call, at)
            }
            Some(_) if call.filter.is_some() => Err(near("filter", at)),
            Some(_) if call.over.is_some() => Err(near("over", at)),
            Some(Form::Parse(value, _)) if is_plain => self.json_cast(value.expr, at),
            Some(Form::Parse(value, keys)) => self.json_parse(value, keys, at),
            Some(Form::Scalar(value)) => self.json_scalar(value, at),
            Some(Form::Serialize(value, returning)) => self.json_serialize(value, returning, at),
            Some(Form::Object(members, options)) => self.json_object(&members, options, at),
            Some(Form::Array(items, options)) => self.json_array(&items, options, at),
            Some(Form::ArrayQuery(query, format, returning)) => {
                self.json_array_query(query, format, returning, call, at)
            }
            Some(Form::Query { context, path, passing, extraction }) => {
                self.json_query(context, path, &passing, extraction, at)
            }
        };
        bound.map(Some)
    }

    /// Whether a call without clauses means a user-defined function, or a field of a row. A stored definition has recorded its
    /// functions, so one that is created later does not capture a form.
    fn is_ordinary(&mut self, name: &str, args: &[FunctionArg], at: Offset) -> bool {
        if self.stored_function(at).is_some()
            || self.is_new() && !self.user_functions(self.search_path, name, args.len(), false).is_empty()
        {
            return true;
        }
        let [FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Identifier(row)))] = args else {
            return false;
        };
        let fields = self.column(row).ok().and_then(|row| self.fields_of(&row));
        fields.is_some_and(|fields| fields.iter().any(|(field, _)| field == name))
    }

    fn is_json_text(&self, ty: Oid) -> bool {
        ty == Oid::BYTEA || self.category(ty).0 == 'S'
    }

    fn json_operand(&mut self, tree: &ast::Expr) -> Result<Expr> {
        let value = self.expr(tree)?;
        Ok(self.unknown_to_text(value))
    }

    /// A value of a constructor or of PASSING. With FORMAT JSON a string is read as JSON.
    fn json_value(&mut self, written: written::Value<'_>) -> Result<Expr> {
        let value = self.json_operand(written.expr)?;
        self.formatted(value, written.format)
    }

    fn formatted(&mut self, value: Expr, format: Option<written::Format<'_>>) -> Result<Expr> {
        match input_format(&value, format)? {
            Format::Implicit => Ok(value),
            _ if is_json(value.ty.oid) => Ok(value),
            format if self.is_json_text(value.ty.oid) => self.json_input(value, format, Oid::JSON),
            _ => {
                let message = "cannot use non-string types with explicit FORMAT JSON clause";
                Err(error(SqlState::DATATYPE_MISMATCH, message, value.at))
            }
        }
    }

    /// A value that has to be a document of the type `to`, `json` or `jsonb`.
    fn json_document(&mut self, value: Expr, format: Format, to: Oid) -> Result<Expr> {
        match value.ty.oid {
            from if from == to => Ok(value),
            Oid::BYTEA if format == Format::Implicit && to == Oid::JSONB => self.cast(value, self.ty(to)),
            from if is_json(from) || self.is_json_text(from) => self.json_input(value, format, to),
            _ => self.cast(value, self.ty(to)),
        }
    }

    /// The context item of a query function or of JSON_TABLE.
    fn json_context(&mut self, written: written::Value<'_>) -> Result<Expr> {
        let value = self.json_operand(written.expr)?;
        let format = input_format(&value, written.format)?;
        self.json_document(value, format, Oid::JSONB)
    }

    fn json_input(&self, value: Expr, format: Format, to: Oid) -> Result<Expr> {
        let (at, function) = (value.at, function_for(value.ty.oid != Oid::BYTEA));
        call(function, &Operation::Input(format), vec![value], self.ty(to), at)
    }

    /// The type of a RETURNING clause, as declared.
    fn json_type(&self, returning: written::Returning<'_>, at: Offset) -> Result<TypeRef> {
        let unsupported = |message: &str| error(SqlState::FEATURE_NOT_SUPPORTED, message, at);
        let (encoding, ty) = (encoding(returning.format)?, self.type_name(returning.ty)?);
        match encoding.as_deref() {
            _ if is_pseudo(ty.oid) => {
                Err(unsupported("returning pseudo-types is not supported in SQL/JSON functions"))
            }
            None => Ok(ty),
            Some(_) if ty.oid != Oid::BYTEA => {
                Err(unsupported("cannot set JSON encoding for non-bytea output types"))
            }
            Some("UTF8") => Ok(ty),
            Some(_) => {
                Err(unsupported("unsupported JSON encoding")
                    .with_hint("Only UTF8 JSON encoding is supported."))
            }
        }
    }
}

/// Checks the FORMAT clause of a value.
fn input_format(value: &Expr, format: Option<written::Format<'_>>) -> Result<Format> {
    match encoding(format)?.as_deref() {
        None => Ok(format.map_or(Format::Implicit, |_| Format::Json)),
        Some(_) if value.ty.oid != Oid::BYTEA => {
            let message = "JSON ENCODING clause is only allowed for bytea input type";
            Err(error(SqlState::DATATYPE_MISMATCH, message, value.at))
        }
        Some("UTF8") => Ok(Format::JsonUtf8),
        Some(other) => {
            let message = format!("invalid source encoding name \"{other}\"");
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }
}
