//! Queries under `phantom.max_staleness`. At a gateway they need no leader, and their results no lease.

use super::lifecycle::Session;
use crate::follower;
use sql_plan::plan::Plan;
use sql_state::shared::Phase;
use sql_syntax::SessionStatement;
use sql_syntax::words::TableMethod;
use std::time::Duration;
use storage::Ts;
use txn::ReadView;

/// The statements that a session has begun since its client last got a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Unanswered {
    /// None has read a table, or has had an effect outside the session.
    #[default]
    Local,
    /// The first that has read a table has this snapshot.
    Stale(Ts),
    Fresh,
}

impl Unanswered {
    pub(super) fn with_stale(self, plan: &Plan, view: &ReadView) -> Unanswered {
        match self {
            _ if follower::method_of(plan) == TableMethod::Btree => Unanswered::Fresh,
            Unanswered::Local => Unanswered::Stale(view.ts()),
            earlier => earlier,
        }
    }

    pub(super) fn with_utility(self, statement: &SessionStatement) -> Unanswered {
        use SessionStatement::*;
        match statement {
            Set { .. } | Reset { .. } | Show { .. } | Discard(_) => self,
            Prepare { .. } | Execute { .. } | Deallocate { .. } => self,
            _ => Unanswered::Fresh,
        }
    }
}

impl Session {
    pub fn accepts_staleness(&self) -> bool {
        self.settings.live().max_staleness.is_some()
    }

    /// To be called for each response, or part of one. `false`: it may be sent although another node may have taken over from this one.
    pub fn response_needs_lease(&mut self) -> bool {
        let unanswered = match self.txn.phase {
            Phase::Idle => std::mem::take(&mut self.unanswered),
            Phase::Implicit => self.unanswered,
            _ => Unanswered::Fresh,
        };
        match unanswered {
            _ if !self.accepts_staleness() => true,
            Unanswered::Local => self.node.db.stale_ts().is_none(),
            Unanswered::Stale(ts) => self.node.db.stale_ts() != Some(ts),
            Unanswered::Fresh => true,
        }
    }

    pub(super) fn max_staleness(&self) -> Option<Duration> {
        let is_alone = || self.txn.phase == Phase::Implicit && !self.txn.modes.isolation.keeps_snapshot();
        self.settings.live().max_staleness.filter(|_| is_alone())
    }

    /// At a gateway: an older snapshot that a query accepts, and that needs no word from any leader.
    pub(super) fn stale_view(&self, plan: &Plan) -> Option<ReadView> {
        let max_age = self.max_staleness()?;
        let is_untouched = self.txn.handle.as_ref()?.is_untouched() && plan.catalog.local_version == 0;
        plan.follower_safe.as_ref().filter(|_| is_untouched)?;
        let view = self.node.db.stale_view(max_age, plan.catalog.version);
        view.filter(|view| view.ts() >= follower::oldest_snapshot(plan, &self.node))
    }
}
