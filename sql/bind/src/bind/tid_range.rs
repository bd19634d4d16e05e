//! Keeps an export in ranges of `ctid` from scanning its table once for each range.
//!
//! All rows sort below `tid::after_rows`, so `ctid >= start` implies that `start` does too. That condition reads no row, and the
//! executors check it before the scan.

use super::Binder;
use super::implied::conjuncts_of;
use crate::ir::{CTID, Expr, ExprKind, Rewrite, rewrite};
use crate::registry::Registry;
use crate::types::{TypeRef, tid};
use crate::{Oid, Result};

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
        if all.is_empty() {
            return Ok(filter);
        }
        all.extend(conjuncts.into_iter().cloned());
        Ok(Expr::new(ExprKind::And(all), filter.ty))
    }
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
