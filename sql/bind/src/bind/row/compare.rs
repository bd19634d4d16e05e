//! Comparisons of rows. Two row constructors are compared field by field, each pair by the operator of its types.

use super::row_fields;
use crate::bind::Binder;
use crate::bind::coerce::place;
use crate::bind::membership::join;
use crate::bind::stored::Naming;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, ExprKind, Offset, RowCompareOp};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast;

impl Binder<'_> {
    /// An infix operator whose operands, written as `trees`, may be row constructors.
    pub(in crate::bind) fn row_or_scalar_operator(
        &mut self,
        name: &str,
        trees: [&ast::Expr; 2],
        [left, right]: [Expr; 2],
        at: Offset,
    ) -> Result<Expr> {
        // A definition would be shown with the plain operator.
        let is_run = matches!(self.names, Naming::Current);
        if let Some([left, right]) = constructor_fields(trees, [&left, &right])
            && let Some(op) = row_compare_op(name).or_else(|| pattern_compare_op(name).filter(|_| is_run))
        {
            return self.compare_rows(left.to_vec(), op, name, right.to_vec(), at);
        }
        self.operator(name, left, right, at)
    }

    /// `(a, b) op (c, d)` over bound fields. Rows are equal when all their fields are, so that each of them can choose a
    /// key.
    pub(in crate::bind) fn compare_rows(
        &mut self,
        left: Vec<Expr>,
        op: RowCompareOp,
        name: &str,
        right: Vec<Expr>,
        at: Offset,
    ) -> Result<Expr> {
        check_row_lengths(&left, &right, at)?;
        if left.is_empty() {
            let message = "cannot compare rows of zero length";
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        }
        if matches!(op, RowCompareOp::Eq | RowCompareOp::Ne) {
            let pairs = left.into_iter().zip(right);
            let fields = pairs.map(|(l, r)| self.operator(name, l, r, at)).collect::<Result<_>>()?;
            return Ok(join(self.constants_first(fields), op == RowCompareOp::Eq));
        }
        let (mut lefts, mut rights, mut functions) = (Vec::new(), Vec::new(), Vec::new());
        for (l, r) in left.into_iter().zip(right) {
            let (function, l, r) = self.comparison(name, l, r, at)?;
            lefts.push(l);
            rights.push(r);
            functions.push(function);
        }
        let start = lefts.first().and_then(|l| l.at);
        let kind = ExprKind::RowCompare { op, functions, left: lefts, right: rights };
        Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(start))
    }
}

/// The fields of two values, if both are written as row constructors.
pub(in crate::bind) fn constructor_fields<'e>(
    trees: [&ast::Expr; 2],
    [left, right]: [&'e Expr; 2],
) -> Option<[&'e [Expr]; 2]> {
    let (ExprKind::Row(left), ExprKind::Row(right)) = (&left.kind, &right.kind) else { return None };
    trees.iter().all(|tree| row_fields(tree).is_some()).then_some([left.as_slice(), right.as_slice()])
}

pub(in crate::bind) fn check_row_lengths(left: &[Expr], right: &[Expr], at: Offset) -> Result<()> {
    if left.len() == right.len() {
        return Ok(());
    }
    Err(place(SqlError::new(SqlState::SYNTAX_ERROR, "unequal number of entries in row expressions"), at))
}

/// Tests for the null value itself. IS NULL would look at the fields of a row.
pub(in crate::bind) fn null_value_test(catalog: &CatalogSnapshot, value: Expr, negated: bool) -> Expr {
    let (ty, at, arg) = (value.ty, value.at, Box::new(value));
    let kind = if ty.oid == Oid::RECORD || catalog.is_row_type(ty.oid) {
        arg.null_row_test(negated)
    } else {
        ExprKind::IsNull { arg, negated }
    };
    Expr::new(kind, TypeRef::of(Oid::BOOL)).with_at(at)
}

/// The comparison that an operator's name stands for between rows.
pub(in crate::bind) fn row_compare_op(name: &str) -> Option<RowCompareOp> {
    Some(match name {
        "=" => RowCompareOp::Eq,
        "<>" => RowCompareOp::Ne,
        "<" => RowCompareOp::Lt,
        "<=" => RowCompareOp::Le,
        ">" => RowCompareOp::Gt,
        ">=" => RowCompareOp::Ge,
        _ => return None,
    })
}

/// `~<~` and its like compare texts by their bytes.
fn pattern_compare_op(name: &str) -> Option<RowCompareOp> {
    row_compare_op(name.strip_prefix('~')?.strip_suffix('~')?)
}
