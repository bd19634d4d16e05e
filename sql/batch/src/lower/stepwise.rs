//! Which joins take their rows one at a time (`crate::stepwise`): those with side effects below them, whose reader may stop early.

use sql_catalog::ir::{Distinct, JoinKind, Query, SetOpKind};
use sql_runtime::resources::error::from_df;
use sql_types::Result;

use super::effects::{is_lazy, is_prelude};
use super::{Lowerer, Rel};
use crate::unary::Work;

/// Whether a query may end before the last row of its FROM. `reader_may_stop`: its reader may end before its own last row.
pub(super) fn may_stop(query: &Query, reader_may_stop: bool) -> bool {
    (reader_may_stop || query.limit.is_some())
        && query.order_by.is_empty()
        && !query.is_grouped()
        && matches!(query.distinct, Distinct::No)
        && query.set_op.as_ref().is_none_or(|set_op| set_op.kind == SetOpKind::Union && set_op.all)
}

impl Lowerer {
    /// Whether a join would take these rows one at a time, if it never adds nulls for them.
    pub(super) fn can_drive(&self, rel: &Rel) -> bool {
        self.may_stop && is_lazy(&rel.plan) && !is_prelude(&rel.plan)
    }

    /// Marks the side that drives a join, if one does. Of two that can, it is the one with a required order. Returns whether the
    /// joined rows have that order.
    pub(super) fn mark_driver(&self, left: &mut Rel, right: &mut Rel, kind: JoinKind) -> Result<bool> {
        let sides = [(left, JoinKind::Left), (right, JoinKind::Right)].into_iter();
        let is_inner = matches!(kind, JoinKind::Inner | JoinKind::Cross);
        let able = sides.filter(|(side, kept_by)| (is_inner || kind == *kept_by) && self.can_drive(side));
        let Some((side, _)) = able.min_by_key(|(side, _)| !side.scope.is_ordered) else { return Ok(false) };
        self.drive(side).map(|()| side.scope.is_ordered)
    }

    /// Marks rows as the driver of the join that reads them next.
    pub(super) fn drive(&self, rel: &mut Rel) -> Result<()> {
        rel.plan =
            self.unary(rel.plan.clone().into(), Work::Driver, vec![], vec![])?.build().map_err(from_df)?;
        Ok(())
    }
}
