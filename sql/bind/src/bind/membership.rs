//! Tests against many values: IN lists, ANY and ALL over arrays, BETWEEN, LIKE.

use super::Binder;
use super::coerce::place;
use super::collation::{Derived, output_type};
use super::row::row_fields;
use super::stored::Naming;
use super::walk::any;
use sql_catalog::ir::{Expr, ExprKind, MAX_COPIED_NODES, Offset, RowCompareOp};
use sql_syntax::lexer::end_of;
use sql_types::registry::CastContext;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, BinaryOperator, Spanned};

impl Binder<'_> {
    pub(super) fn between(
        &mut self,
        inner: &ast::Expr,
        negated: bool,
        low: &ast::Expr,
        high: &ast::Expr,
    ) -> Result<Expr> {
        let at = end_of(inner.span());
        let value = self.expr(inner)?;
        let (from, to) = (self.expr(low)?, self.expr(high)?);
        let (above, below) = if negated { ("<", ">") } else { (">=", "<=") };
        let start = value.at;
        let (value, shared) = self.share_operand(value, &[&from, &to]);
        self.budget.add_copies(&value, 1)?;
        let parts = vec![
            self.row_or_scalar_operator(above, [inner, low], [value.clone(), from], at)?,
            self.row_or_scalar_operator(below, [inner, high], [value, to], at)?,
        ];
        let kind = if negated { ExprKind::Or(parts) } else { ExprKind::And(parts) };
        self.over_operand(shared, Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(start))
    }

    /// Returns what to compare with each of `others`. If the value is too large to copy, that is a placeholder, and the value
    /// comes second. A definition keeps its copies, because it is shown with them.
    fn share_operand(&self, value: Expr, others: &[&Expr]) -> (Expr, Option<Expr>) {
        let is_shared = matches!(self.names, Naming::Current)
            && value.nodes() > MAX_COPIED_NODES
            && value.nodes() > others.iter().map(|other| other.nodes()).sum::<usize>()
            && !self.is_row(&value)
            && self.can_move(&value)
            && others.iter().all(|other| self.can_move(other));
        if !is_shared {
            return (value, None);
        }
        let mut placeholder = Expr::new(ExprKind::CaseOperand, output_type(&value)).with_at(value.at);
        if matches!(Derived::of(&value), Derived::Explicit(_)) {
            placeholder.kind = ExprKind::Collate { arg: Box::new(placeholder.clone()) };
        }
        (placeholder, Some(value))
    }

    /// Gives the placeholders in a test their value: `CASE operand WHEN test THEN true WHEN NOT test THEN false END`.
    fn over_operand(&self, operand: Option<Expr>, test: Expr) -> Result<Expr> {
        let Some(operand) = operand else { return Ok(test) };
        self.budget.add_copies(&test, 1)?;
        let (ty, at) = (test.ty, test.at);
        let negated = Expr::new(ExprKind::Not(Box::new(test.clone())), ty);
        let result = |value: bool| Expr::constant(Datum::Bool(value), ty);
        let arms = vec![(test, result(true)), (negated, result(false))];
        Ok(Expr::new(ExprKind::Case { operand: Some(Box::new(operand)), arms, otherwise: None }, ty)
            .with_at(at))
    }

    pub(super) fn in_list(&mut self, inner: &ast::Expr, list: &[ast::Expr], negated: bool) -> Result<Expr> {
        let name = if negated { "<>" } else { "=" };
        let at = end_of(inner.span());
        if let Some(fields) = row_fields(inner) {
            let compare = if negated { RowCompareOp::Ne } else { RowCompareOp::Eq };
            let fields: Vec<Expr> = fields.iter().map(|f| self.expr(f)).collect::<Result<_>>()?;
            fields
                .iter()
                .try_for_each(|field| self.budget.add_copies(field, list.len().saturating_sub(1)))?;
            let mut parts = Vec::with_capacity(list.len());
            for item in list {
                let Some(values) = row_fields(item) else {
                    return Err(place(SqlError::not_built("a row compared with a scalar"), at));
                };
                let values = values.iter().map(|v| self.expr(v)).collect::<Result<_>>()?;
                parts.push(self.compare_rows(fields.clone(), compare, name, values, at)?);
            }
            return Ok(join(parts, negated));
        }
        let value = self.expr(inner)?;
        let items: Vec<Expr> = list.iter().map(|i| self.expr(i)).collect::<Result<_>>()?;
        let has_column =
            |e: &Expr| any(e, &|e| matches!(e.kind, ExprKind::Column(_) | ExprKind::Subquery(_)));
        let (value, shared) = match items.len() > 1 && items.iter().any(has_column) {
            true => self.share_operand(value, &Vec::from_iter(&items)),
            false => (value, None),
        };
        let (with_columns, plain): (Vec<Expr>, Vec<Expr>) = items.into_iter().partition(has_column);
        let mut parts = Vec::new();
        let mut separate = with_columns;
        if plain.len() > 1 {
            let around: Vec<&Expr> = [&value].into_iter().chain(&plain).collect();
            let common = self.common_type("IN", &around).ok().filter(|t| self.array_of(*t).is_some());
            match common {
                Some(common) => {
                    let plain: Vec<Expr> =
                        plain.into_iter().map(|p| self.to_common(p, common, "IN")).collect::<Result<_>>()?;
                    parts.push(self.array_op(name, value.clone(), plain, common, negated, at)?);
                }
                None => separate.extend(plain),
            }
        } else {
            separate.extend(plain);
        }
        self.budget.add_copies(&value, (parts.len() + separate.len()).saturating_sub(1))?;
        for item in separate {
            parts.push(self.operator(name, value.clone(), item, at)?);
        }
        self.over_operand(shared, join(parts, negated))
    }

    fn array_op(
        &mut self,
        name: &str,
        left: Expr,
        items: Vec<Expr>,
        element: Oid,
        all: bool,
        at: Offset,
    ) -> Result<Expr> {
        let Some(array) = self.array_of(element) else {
            return Err(SqlError::internal("the element type has no array type"));
        };
        let kind = ExprKind::Array { element, items, nested: false };
        let array = Expr::new(kind, self.ty(array)).with_at(at);
        self.scalar_array(name, left, array, all, at)
    }

    /// `left op ANY/ALL (array)` over bound operands.
    pub(super) fn scalar_array(
        &mut self,
        name: &str,
        left: Expr,
        array: Expr,
        all: bool,
        at: Offset,
    ) -> Result<Expr> {
        let element = if array.ty.oid == Oid::UNKNOWN {
            Oid::UNKNOWN
        } else {
            self.element_of(array.ty.oid).map(|element| self.base_type(TypeRef::of(element)).oid).ok_or_else(
                || {
                    let message = "op ANY/ALL (array) requires array on right side";
                    place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at)
                },
            )?
        };
        if let Some(tests) = self.user_operator_over_array(name, (&left, &array), element, all, at)? {
            return Ok(tests);
        }
        let row = self.find_operator(name, Some(left.ty.oid), element, at)?;
        if row.result != Oid::BOOL {
            let message = "op ANY/ALL (array) requires operator to yield boolean";
            return Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at));
        }
        let bindings = self.polymorphic(&[left.ty.oid, element], &[row.left, row.right]).unwrap_or_default();
        let right = self.concrete(row.right, &bindings).unwrap_or(Oid::TEXT);
        let wanted = self.array_of(right).ok_or_else(|| {
            let label = self.type_label(right);
            let message = format!("could not find array type for data type {label}");
            place(SqlError::new(SqlState::UNDEFINED_OBJECT, message), at)
        })?;
        let start = left.at;
        let to = self.concrete(row.left, &bindings).unwrap_or(row.left);
        let [left, array] = self.collate_rows(row, [left, array])?;
        let left = self.coerce(left, to, CastContext::Implicit)?;
        let array = self.coerce(array, wanted, CastContext::Implicit)?;
        let (row, [left, array]) = self.collate_elements(row, [left, array])?;
        let kind = ExprKind::ArrayOp {
            function: row.function,
            operator: row.oid,
            all,
            left: Box::new(left),
            array: Box::new(array),
        };
        Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(start))
    }

    pub(super) fn any_all(
        &mut self,
        left: &ast::Expr,
        op: &BinaryOperator,
        right: &ast::Expr,
        all: bool,
    ) -> Result<Expr> {
        let name = self.operator_named(op)?;
        match right {
            ast::Expr::Subquery(query) => self.quantified(left, &name, query, all, false),
            _ => self.any_array(left, &name, right, all),
        }
    }

    fn any_array(&mut self, left: &ast::Expr, name: &str, right: &ast::Expr, all: bool) -> Result<Expr> {
        let at = self.operator_place(left, name);
        let (left, right) = (self.expr(left)?, self.expr(right)?);
        self.scalar_array(name, left, right, all, at)
    }

    pub(super) fn like(
        &mut self,
        value: &ast::Expr,
        pattern: &ast::Expr,
        escape: Option<&ast::Expr>,
        operator: &str,
        escape_function: &str,
    ) -> Result<Expr> {
        let at = end_of(value.span()).map(|end| {
            let rest = self.text.get(end..).unwrap_or_default();
            end + (rest.len() - rest.trim_start().len())
        });
        let value = self.expr(value)?;
        let mut pattern = self.expr(pattern)?;
        if let Some(escape) = escape {
            let escape = self.expr(escape)?;
            pattern = self.call_named(escape_function, vec![pattern, escape], at)?;
        }
        self.operator(operator, value, pattern, at)
    }

    pub(super) fn similar(
        &mut self,
        value: &ast::Expr,
        pattern: &ast::Expr,
        escape: Option<&ast::Expr>,
        operator: &str,
    ) -> Result<Expr> {
        let at = end_of(value.span());
        let value = self.expr(value)?;
        let mut args = vec![self.expr(pattern)?];
        if let Some(escape) = escape {
            args.push(self.expr(escape)?);
        }
        let pattern = self.call_named("similar_to_escape", args, at)?;
        self.operator(operator, value, pattern, at)
    }
}

/// Several tests as one: every one of them has to pass, or any.
pub(super) fn join(mut parts: Vec<Expr>, every: bool) -> Expr {
    if parts.len() == 1 {
        return parts.remove(0);
    }
    let at = parts.first().and_then(|p| p.at);
    let kind = if every { ExprKind::And(parts) } else { ExprKind::Or(parts) };
    Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(at)
}
