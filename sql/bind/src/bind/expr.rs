//! Expressions: columns, operators, predicates, CASE, arrays, rows and subqueries.

use super::Binder;
use super::coerce::place;
use super::locale::Compared;
use super::membership::join;
use super::row::{check_row_lengths, constructor_fields, null_value_test, row_compare_op, row_fields};
use super::scope::Clause;
use super::span::{end_of_expr, start_of_expr};
use sql_catalog::ir::{BoolTest, CastKind, Expr, ExprKind, Offset, rewrite};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::mark_of;
use sql_syntax::xml::DOCUMENT;
use sql_types::registry::{CastContext, Registry};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, BinaryOperator, Spanned, UnaryOperator};

impl Binder<'_> {
    /// An expression as part of that clause.
    pub(super) fn expr_in(&mut self, clause: Clause, tree: &ast::Expr) -> Result<Expr> {
        let around = std::mem::replace(&mut self.clause, clause);
        let bound = self.expr(tree);
        self.clause = around;
        bound
    }

    /// A predicate as part of that clause.
    pub(super) fn condition(&mut self, clause: Clause, label: &str, tree: &ast::Expr) -> Result<Expr> {
        let bound = self.expr_in(clause, tree)?;
        self.boolean(bound, label)
    }

    pub(super) fn expr(&mut self, tree: &ast::Expr) -> Result<Expr> {
        sql_types::stack::check()?;
        sql_types::memory::check()?;
        super::budget::checkpoint();
        match tree {
            ast::Expr::Value(v) => self.value(&v.value, false, offset_of(v.span)),
            ast::Expr::Identifier(name) => self.identifier(name),
            ast::Expr::CompoundIdentifier(parts) => self.qualified_column(parts),
            ast::Expr::QualifiedWildcard(name, _) => self.row_named(name),
            ast::Expr::Nested(inner) => self.expr(inner),
            ast::Expr::BinaryOp { left, op, right } => self.binary(tree, left, op, right),
            ast::Expr::UnaryOp { op, expr } => self.unary(*op, expr),
            ast::Expr::Function(call) => self.function(call),
            ast::Expr::Cast { expr, data_type, .. } => self.cast_to(expr, data_type),
            ast::Expr::TypedString(literal) => {
                let target = self.literal_type(&literal.data_type)?;
                let value = self.value(&literal.value.value, false, offset_of(literal.value.span))?;
                self.cast(value, target)
            }
            ast::Expr::IsNull(e) => self.is_null(e, false),
            ast::Expr::IsNotNull(e) => self.is_null(e, true),
            ast::Expr::IsTrue(e) => self.bool_test(e, BoolTest::True, "IS TRUE"),
            ast::Expr::IsNotTrue(e) => self.bool_test(e, BoolTest::NotTrue, "IS NOT TRUE"),
            ast::Expr::IsFalse(e) => self.bool_test(e, BoolTest::False, "IS FALSE"),
            ast::Expr::IsNotFalse(e) => self.bool_test(e, BoolTest::NotFalse, "IS NOT FALSE"),
            ast::Expr::IsUnknown(e) => self.bool_test(e, BoolTest::Unknown, "IS UNKNOWN"),
            ast::Expr::IsNotUnknown(e) => self.bool_test(e, BoolTest::NotUnknown, "IS NOT UNKNOWN"),
            ast::Expr::IsDistinctFrom(l, r) => self.distinct_from(l, r, false),
            ast::Expr::IsNotDistinctFrom(l, r) => self.distinct_from(l, r, true),
            ast::Expr::IsJson { expr, kind, unique_keys, negated } => {
                self.is_json(expr, kind.as_ref(), unique_keys.as_ref(), *negated)
            }
            ast::Expr::Between { expr, negated, low, high } => self.between(expr, *negated, low, high),
            ast::Expr::In { expr, target: ast::InTarget::List(list), negated, .. } => {
                self.in_list(expr, list, *negated)
            }
            ast::Expr::In { expr, target: ast::InTarget::Subquery(subquery), negated, .. } => {
                self.quantified(expr, "=", subquery, false, *negated)
            }
            ast::Expr::AnyOp { left, compare_op, right, .. } => self.any_all(left, compare_op, right, false),
            ast::Expr::AllOp { left, compare_op, right } => self.any_all(left, compare_op, right, true),
            ast::Expr::Like { negated, any: false, expr, pattern, escape_char } => {
                let operator = if *negated { "!~~" } else { "~~" };
                self.like(expr, pattern, escape_char.as_deref(), operator, "like_escape")
            }
            ast::Expr::ILike { negated, any: false, expr, pattern, escape_char } => {
                let operator = if *negated { "!~~*" } else { "~~*" };
                self.like(expr, pattern, escape_char.as_deref(), operator, "like_escape")
            }
            ast::Expr::SimilarTo { negated, expr, pattern, escape_char } => {
                let operator = if *negated { "!~" } else { "~" };
                self.similar(expr, pattern, escape_char.as_deref(), operator)
            }
            ast::Expr::Case { operand, conditions, else_result, case_token, .. } => {
                let at = offset_of(case_token.0.span);
                self.case(operand.as_deref(), conditions, else_result.as_deref(), at)
            }
            ast::Expr::Exists { subquery, negated } => self.exists(subquery, *negated),
            ast::Expr::Subquery(query) => self.scalar_subquery(query),
            ast::Expr::Array(array) => self.array(&array.elem, offset_of(tree.span())),
            ast::Expr::Tuple(fields) => self.row(fields, None),
            ast::Expr::Prefixed { prefix, value } if prefix.value == "row" => match &**value {
                ast::Expr::Tuple(fields) => self.row(fields, offset_of(prefix.span)),
                other => self.expr(other),
            },
            ast::Expr::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            ast::Expr::Collate { expr, collation } => self.collate(expr, collation),
            other => self.special(other),
        }
    }

    fn identifier(&mut self, name: &ast::Ident) -> Result<Expr> {
        if name.quote_style.is_none()
            && let Some(value) = super::special::session_word(&name.value)
        {
            return self.session_value(value, None, offset_of(name.span));
        }
        if name.quote_style.is_none() && name.value == "default" {
            let message = "DEFAULT is not allowed in this context";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), offset_of(name.span)));
        }
        match self.column(name) {
            // The word is not reserved here, since PostgreSQL 15 allows it as a name.
            Err(error)
                if error.code() == SqlState::UNDEFINED_COLUMN
                    && name.quote_style.is_none()
                    && name.value == "system_user" =>
            {
                let row = *Registry::get().newer_procs_named(&name.value).first().ok_or(error)?;
                self.note_version(row.since);
                let call = ExprKind::Call { function: row.oid, operator: Oid::NONE, args: vec![] };
                Ok(Expr::new(call, TypeRef::of(row.ret)).with_at(offset_of(name.span)))
            }
            column => column,
        }
    }

    fn cast_to(&mut self, inner: &ast::Expr, data_type: &ast::DataType) -> Result<Expr> {
        let target = self.type_name(data_type)?;
        // ARRAY[…]::type[] gives the elements their type.
        if let (ast::Expr::Array(array), Some(element)) = (inner, self.element_of(target.oid)) {
            let at = offset_of(inner.span());
            return self.array_of_type(&array.elem, element, target, at);
        }
        let bound = self.expr(inner)?;
        let (from, base, start) = (bound.ty.oid, self.base_type(target).oid, bound.at);
        let written = || end_of_expr(inner).and_then(|end| self.text.get(end..)?.find("::").map(|i| end + i));
        let at = written().or(start);
        if !self.can_coerce(from, base, CastContext::Explicit) {
            return Err(self.cannot_cast(from, target.oid, at));
        }
        let bound = if from == Oid::RECORD { bound.with_at(at) } else { bound };
        let bound = if from == target.oid && target.typmod < 0 { self.with_base_cast(bound) } else { bound };
        self.cast(bound, target)
    }

    /// Flattens a chain of AND or OR, however left-deep the tree is.
    fn logic(&mut self, tree: &ast::Expr, wanted: &BinaryOperator) -> Result<Expr> {
        let mut parts = Vec::new();
        let mut at = tree;
        while let ast::Expr::BinaryOp { left, op, right } = at
            && op == wanted
        {
            parts.push(&**right);
            at = left;
        }
        parts.push(at);
        let label = if *wanted == BinaryOperator::And { "AND" } else { "OR" };
        let mut bound = Vec::with_capacity(parts.len());
        for part in parts.into_iter().rev() {
            let part = self.expr(part)?;
            bound.push(self.boolean(part, label)?);
        }
        let place = bound.first().and_then(|b| b.at);
        let bound = self.constants_first(bound);
        let kind = if *wanted == BinaryOperator::And { ExprKind::And(bound) } else { ExprKind::Or(bound) };
        Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(place))
    }

    /// Orders the operands of AND or OR. PostgreSQL folds constants and parameters while it plans, so one that decides the result
    /// keeps the operands before it from failing. The planner orders those of WHERE.
    pub(super) fn constants_first(&self, mut operands: Vec<Expr>) -> Vec<Expr> {
        if self.as_written || self.clause == Clause::Where {
            return operands;
        }
        // PostgreSQL leaves the checks of domains to the executor.
        let is_folded = |operand: &Expr| {
            !rewrite::any(operand, &|e| {
                matches!(e.kind, ExprKind::Column(_) | ExprKind::Cast { kind: CastKind::Domain(_), .. })
            })
        };
        let goes_first =
            |operand: &Expr| is_folded(operand) && !rewrite::any(operand, &|e| !e.is_leakproof());
        let leading = operands.iter().take_while(|operand| is_folded(operand)).count();
        let rest = &mut operands[leading..];
        if rest.iter().any(goes_first)
            && rest.iter().any(Expr::can_fail)
            && rest.iter().all(|e| self.can_move(e))
        {
            rest.sort_by_cached_key(|operand| !goes_first(operand));
        }
        operands
    }

    fn binary(
        &mut self,
        tree: &ast::Expr,
        left: &ast::Expr,
        op: &BinaryOperator,
        right: &ast::Expr,
    ) -> Result<Expr> {
        match op {
            BinaryOperator::And | BinaryOperator::Or => return self.logic(tree, op),
            BinaryOperator::Overlaps => return self.overlaps(left, right),
            _ => {}
        }
        let name = self.operator_named(op)?;
        if let (Some(compare), Some(fields), ast::Expr::Subquery(query)) =
            (row_compare_op(&name), row_fields(left), right)
        {
            let right = self.compared_row(fields.len(), query)?;
            let at = self.operator_place(left, &name);
            let fields = fields.iter().map(|f| self.expr(f)).collect::<Result<_>>()?;
            return self.compare_rows(fields, compare, &name, right, at);
        }
        let at = self.operator_place(left, &name);
        let values = [self.expr(left)?, self.expr(right)?];
        self.row_or_scalar_operator(&name, [left, right], values, at)
    }

    /// An operator's name; `pg_catalog` stays before it only where it excludes a user-defined operator.
    pub(super) fn operator_named(&self, op: &BinaryOperator) -> Result<String> {
        let name = operator_name(op);
        let BinaryOperator::PGCustomBinaryOperator(parts) = op else { return Ok(name) };
        match parts.as_slice() {
            [.., schema, _]
                if schema == "pg_catalog" && self.catalog.operators_named(&name).next().is_none() =>
            {
                Ok(name)
            }
            [.., schema, _] if !self.recorded_operators(&format!("{schema}.{name}")).is_empty() => {
                Ok(format!("{schema}.{name}"))
            }
            [.., schema, _] if self.qualified_schemas(schema).is_empty() => {
                let message = format!("schema \"{schema}\" does not exist");
                Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, message))
            }
            [.., schema, _] => Ok(format!("{schema}.{name}")),
            _ => Ok(name),
        }
    }

    /// Where an operator appears: after its left operand.
    pub(super) fn operator_place(&self, left: &ast::Expr, name: &str) -> Offset {
        let end = end_of_expr(left)?;
        let rest = self.text.get(end..)?;
        let written = if name == "<>" && !rest.trim_start().starts_with("<>") { "!=" } else { name };
        rest.find(written).map(|i| end + i)
    }

    /// Where the last parenthesis before a position opens; without one, the position. Defaults and the targets of ON CONFLICT
    /// are read on their own: their positions may lie anywhere in the text.
    pub(super) fn opening(&self, at: usize) -> usize {
        self.text.get(..at).and_then(|before| before.rfind('(')).unwrap_or(at)
    }

    /// An infix operator over bound operands.
    pub(super) fn operator(&mut self, name: &str, left: Expr, right: Expr, at: Offset) -> Result<Expr> {
        if let Some(operator) = self.user_operator(name, &[&left, &right], at)? {
            return self.user_operator_call(name, operator, vec![left, right], at);
        }
        let row = self.find_operator(name, Some(left.ty.oid), right.ty.oid, at)?;
        let start = left.at.or(at);
        let (args, result) = self.coerce_args(vec![left, right], &[row.left, row.right], row.result, at)?;
        if row.function == Oid::NONE {
            return Err(place(SqlError::not_built(format!("operator {name}")), at));
        }
        let Compared { function, operator, args } = self.compared(row, args)?;
        let kind = ExprKind::Call { function, operator, args };
        Ok(self.with_domain_elements(Expr::new(kind, self.ty(result)).with_at(start)))
    }

    fn unary(&mut self, op: UnaryOperator, inner: &ast::Expr) -> Result<Expr> {
        let at = start_of_expr(inner).and_then(|i| self.text.get(..i)?.rfind(&op.to_string()));
        match op {
            UnaryOperator::Not => {
                let bound = self.expr(inner)?;
                let bound = self.boolean(bound, "NOT")?;
                Ok(Expr::new(ExprKind::Not(Box::new(bound)), TypeRef::of(Oid::BOOL)).with_at(at))
            }
            UnaryOperator::Minus if matches!(inner, ast::Expr::Value(v) if matches!(v.value, ast::Value::Number(..))) =>
            {
                let ast::Expr::Value(v) = inner else { return Err(SqlError::internal("not a value")) };
                self.value(&v.value, true, at)
            }
            _ => {
                let bound = self.expr(inner)?;
                self.prefix_operator(&op.to_string(), bound, at)
            }
        }
    }

    pub(super) fn prefix_operator(&mut self, name: &str, operand: Expr, at: Offset) -> Result<Expr> {
        if let Some(operator) = self.user_operator(name, &[&operand], at)? {
            return self.user_operator_call(name, operator, vec![operand], at);
        }
        let row = self.find_operator(name, None, operand.ty.oid, at)?;
        let (args, result) = self.coerce_args(vec![operand], &[row.right], row.result, at)?;
        let kind = ExprKind::Call { function: row.function, operator: row.oid, args };
        Ok(Expr::new(kind, self.ty(result)).with_at(at))
    }

    fn is_null(&mut self, inner: &ast::Expr, negated: bool) -> Result<Expr> {
        let arg = self.expr(inner)?;
        let at = arg.at;
        let kind = ExprKind::IsNull { arg: Box::new(arg), negated };
        Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(at))
    }

    fn bool_test(&mut self, inner: &ast::Expr, test: BoolTest, label: &str) -> Result<Expr> {
        let arg = self.expr(inner)?;
        let arg = self.boolean(arg, label)?;
        let at = arg.at;
        let kind = ExprKind::BoolTest { arg: Box::new(arg), test };
        Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(at))
    }

    fn distinct_from(&mut self, left: &ast::Expr, right: &ast::Expr, negated: bool) -> Result<Expr> {
        let is_null = |e: &ast::Expr| matches!(e, ast::Expr::Value(v) if v.value == ast::Value::Null);
        if is_null(left) || is_null(right) {
            let value = self.expr(if is_null(right) { left } else { right })?;
            return Ok(null_value_test(self.catalog, value, !negated));
        }
        if matches!(right, ast::Expr::Identifier(name) if mark_of(name) == Some(DOCUMENT)) {
            return self.is_document(left, !negated);
        }
        let (at, trees) = (end_of_expr(left), [left, right]);
        let (left, right) = (self.expr(left)?, self.expr(right)?);
        let Some([lefts, rights]) = constructor_fields(trees, [&left, &right]) else {
            return self.distinct_values(left, right, negated, at);
        };
        check_row_lengths(lefts, rights, at)?;
        if lefts.is_empty() {
            return self.distinct_values(left, right, negated, at);
        }
        let fields =
            lefts.iter().zip(rights).map(|(l, r)| self.distinct_values(l.clone(), r.clone(), negated, at));
        Ok(join(fields.collect::<Result<_>>()?, negated))
    }

    fn distinct_values(&mut self, left: Expr, right: Expr, negated: bool, at: Offset) -> Result<Expr> {
        let (function, left, right) = self.comparison("=", left, right, at)?;
        let start = left.at;
        let kind = ExprKind::Distinct { function, left: Box::new(left), right: Box::new(right), negated };
        Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(start))
    }

    /// The function of `=` and its coerced operands, which keep their values.
    pub(super) fn equality(&mut self, left: Expr, right: Expr, at: Offset) -> Result<(Oid, Expr, Expr)> {
        let row = self.find_operator("=", Some(left.ty.oid), right.ty.oid, at)?;
        let (mut args, _) = self.coerce_args(vec![left, right], &[row.left, row.right], row.result, at)?;
        let function = match self.are_inexact(&args) {
            true => self.inexact_equality(&mut args)?,
            false => self.compared(row, args.clone())?.function,
        };
        let [left, right] =
            args.try_into().map_err(|_| SqlError::internal("equality without two operands"))?;
        Ok((function, left, right))
    }

    /// The function of an operator and its coerced operands.
    pub(super) fn comparison(
        &mut self,
        name: &str,
        left: Expr,
        right: Expr,
        at: Offset,
    ) -> Result<(Oid, Expr, Expr)> {
        if self.user_operator(name, &[&left, &right], at)?.is_some() {
            return Err(place(
                SqlError::not_built(format!("the user-defined operator {name} in this construct")),
                at,
            ));
        }
        let row = self.find_operator(name, Some(left.ty.oid), right.ty.oid, at)?;
        let (args, _) = self.coerce_args(vec![left, right], &[row.left, row.right], row.result, at)?;
        let Compared { mut function, mut args, .. } = self.compared(row, args)?;
        // There is no place for a collation as a third argument, so the operands carry it.
        if args.len() > 2 {
            args.truncate(2);
            self.pass_collation(&mut args);
            function = row.function;
        }
        let [left, right] =
            args.try_into().map_err(|_| SqlError::internal("a comparison without two operands"))?;
        Ok((function, left, right))
    }

    fn case(
        &mut self,
        operand: Option<&ast::Expr>,
        conditions: &[ast::CaseWhen],
        otherwise: Option<&ast::Expr>,
        at: Offset,
    ) -> Result<Expr> {
        let operand = match operand {
            Some(operand) => {
                let bound = self.expr(operand)?;
                Some(self.unknown_to_text(bound))
            }
            None => None,
        };
        let mut whens = Vec::with_capacity(conditions.len());
        let mut results = Vec::with_capacity(conditions.len() + 1);
        for arm in conditions {
            let condition = self.expr(&arm.condition)?;
            whens.push(match &operand {
                Some(operand) => {
                    let ty = self.under_collation(operand.ty, super::output_type(operand).collation);
                    let placeholder = Expr::new(ExprKind::CaseOperand, ty).with_at(operand.at);
                    let at = condition.at.and_then(|at| word_before(self.text, at, "when"));
                    let compared = self.operator("=", placeholder, condition, at)?;
                    self.boolean(compared, "CASE/WHEN")?
                }
                None => self.boolean(condition, "CASE/WHEN")?,
            });
            results.push(self.expr(&arm.result)?);
        }
        // The ELSE result comes first in type resolution, as in PostgreSQL.
        let has_else = otherwise.is_some();
        if let Some(otherwise) = otherwise {
            let bound = self.expr(otherwise)?;
            results.insert(0, bound);
        }
        reject_sets(operand.iter().chain(&whens).chain(&results), "CASE")?;
        let (mut results, ty) = self.unify(results, "CASE")?;
        let otherwise = if has_else { Some(Box::new(results.remove(0))) } else { None };
        let arms = whens.into_iter().zip(results).collect();
        let kind = ExprKind::Case { operand: operand.map(Box::new), arms, otherwise };
        Ok(Expr::new(kind, ty).with_at(at))
    }
}

/// Rejects a conditionally evaluated set-returning function with 0A000.
pub(super) fn reject_sets<'e>(values: impl IntoIterator<Item = &'e Expr>, form: &str) -> Result<()> {
    let is_set = |e: &Expr| matches!(e.kind, ExprKind::SetCall { .. });
    let Some(set) = values.into_iter().find_map(|value| super::walk::find(value, &is_set)) else {
        return Ok(());
    };
    let message = format!("set-returning functions are not allowed in {form}");
    let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_hint("You might be able to move the set-returning function into a LATERAL FROM item.");
    Err(place(error, set.at))
}

/// The last position of a word before `at`.
fn word_before(text: &str, at: usize, word: &str) -> Option<usize> {
    text.get(..at)?.to_ascii_lowercase().rfind(word)
}

/// The operator's name as in `pg_operator`.
pub(super) fn operator_name(op: &BinaryOperator) -> String {
    match op {
        BinaryOperator::PGCustomBinaryOperator(parts) => parts.last().cloned().unwrap_or_default(),
        BinaryOperator::Custom(name) => name.clone(),
        BinaryOperator::PGExp => "^".into(),
        other => other.to_string(),
    }
}
