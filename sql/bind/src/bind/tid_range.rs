//! The page numbers of `ctid`. All rows are in page 0, and sort below `tid::after_rows`.
//!
//! An export in ranges of pages must not scan its table once for each range. `ctid >= start` implies that `start` sorts below that
//! bound too. This condition reads no row, and the executors check it before the scan. A comparison with a constant page is the same
//! for all rows, so it does not need their `ctid`, which costs a lookup each.

use sql_catalog::ir::{CTID, CastKind, ColumnRef, Expr, ExprKind, Rewrite, TABLE_OID, rewrite};
use sql_types::registry::Registry;
use sql_types::types::{TypeRef, tid};
use sql_types::{Oid, Result};

use super::Binder;
use super::implied::conjuncts_of;

impl Binder<'_> {
    /// Adds the conditions that the lower bounds of `ctid` in a WHERE clause imply.
    pub(super) fn with_tid_range_check(&mut self, filter: Expr) -> Result<Expr> {
        if self.as_written || !rewrite::any(&filter, &is_ctid) {
            return Ok(filter);
        }
        let (conjuncts, mut all) = (conjuncts_of(&filter), vec![]);
        for start in conjuncts.iter().copied().filter_map(lower_bound) {
            let end = Expr::constant(tid::after_rows(), TypeRef::of(Oid::TID));
            all.push(self.operator("<", start.clone(), end, None)?);
        }
        let without_ctid = Vec::from_iter(conjuncts.iter().map(|it| for_any_row(it)));
        if all.is_empty() && without_ctid.iter().all(Option::is_none) {
            return Ok(filter);
        }
        for (written, replaced) in conjuncts.into_iter().zip(without_ctid) {
            all.extend(replaced.map_or_else(|| vec![written.clone()], Vec::from));
        }
        Ok(Expr::new(ExprKind::And(all), filter.ty))
    }
}

/// The text of a tid as a cast to `point` has to read it. Any other expression stays as it is.
pub(super) fn with_page_number(mut text: Expr) -> Expr {
    const TID_POSITION: Oid = Oid(15_048);
    if let ExprKind::Cast { kind: kind @ CastKind::InOut, arg, .. } = &mut text.kind
        && arg.ty.oid == Oid::TID
    {
        *kind = CastKind::Function(TID_POSITION);
    }
    text
}

/// Turns an inequality between `ctid` and a constant page into two conditions: there is a row, and any row meets the inequality.
fn for_any_row(condition: &Expr) -> Option<[Expr; 2]> {
    let ExprKind::Call { operator, args, .. } = &condition.kind else { return None };
    let at = args.iter().position(is_ctid).filter(|_| args.len() == 2)?;
    let (ExprKind::Column(column), ExprKind::Const(bound)) = (&args[at].kind, &args[1 - at].kind) else {
        return None;
    };
    if !matches!(Registry::get().operator(*operator)?.name, "<" | "<=" | ">" | ">=")
        || !tid::is_of_no_row(bound)
    {
        return None;
    }
    let table =
        Expr::new(ExprKind::Column(ColumnRef { column: TABLE_OID, ..*column }), TypeRef::of(Oid::OID));
    let is_row = Expr::new(ExprKind::IsNull { arg: Box::new(table), negated: true }, condition.ty);
    let mut comparison = condition.clone();
    if let ExprKind::Call { args, .. } = &mut comparison.kind {
        args[at] = Expr::constant(tid::any_row(), TypeRef::of(Oid::TID));
    }
    Some([comparison, is_row])
}

fn is_ctid(value: &Expr) -> bool {
    matches!(value.kind, ExprKind::Column(column) if column.column == CTID)
}

/// Returns the `start` of `ctid > start` or `ctid >= start`, if it is the same for all rows.
fn lower_bound(condition: &Expr) -> Option<&Expr> {
    let ExprKind::Call { operator, args, .. } = &condition.kind else { return None };
    let start = match (Registry::get().operator(*operator)?.name, &args[..]) {
        (">" | ">=", [column, start]) | ("<" | "<=", [start, column]) if is_ctid(column) => start,
        _ => return None,
    };
    let reads_rows = rewrite::any(start, &|e| matches!(e.kind, ExprKind::Column(_) | ExprKind::Subquery(_)));
    (!reads_rows && start.properties(None).allows(Rewrite::Move)).then_some(start)
}
