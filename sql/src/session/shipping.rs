//! A session's queries that run on a follower.

use super::lifecycle::{Session, Step};
use super::plan_cache::has_relative_time;
use super::portals::{Portal, PortalState};
use crate::follower::{self, RemoteQuery, RunningRemoteQuery};
use futures::future::BoxFuture;
use sql_plan::plan::Plan;
use sql_runtime::access::{Progress, RowSink, is_for_follower};
use sql_syntax::Statement;
use sql_types::Result;
use sql_types::types::Datum;

impl Session {
    /// Hands a query that has its locks to a follower. `None`: it runs here.
    pub(super) fn ship<'a>(
        &'a mut self,
        plan: &'a Plan,
        statement: &'a Statement,
        params: &'a [Datum],
    ) -> BoxFuture<'a, Result<Option<Box<RunningRemoteQuery>>>> {
        Box::pin(async move {
            let info = self.info()?;
            // A follower binds the text at a different time, and caches the plan.
            if !is_for_follower(plan, params, &mut self.context(&info)?)?
                || has_relative_time(&statement.text)
            {
                return Ok(None);
            }
            let (modes, staleness) = (self.txn.modes, self.max_staleness());
            let remote_query =
                RemoteQuery { plan, statement, params, settings: self.settings.in_force(), modes, staleness };
            let shipped = self.with_context(async |cx| follower::ship(remote_query, cx).await).await?;
            Ok(shipped.map(Box::new))
        })
    }

    /// One call of such a query; the portal keeps it while there is more.
    pub(super) fn run_shipped<'a>(
        &'a mut self,
        portal: &'a mut Portal,
        mut shipped: Box<RunningRemoteQuery>,
        max_rows: Option<u64>,
        sink: &'a mut dyn RowSink,
    ) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async move {
            let progress = self.with_context(async |cx| shipped.run(cx, max_rows, sink).await).await?;
            if !matches!(progress, Progress::Done(_)) {
                portal.state = PortalState::RunningRemoteQuery(shipped);
            }
            Ok(progress.into())
        })
    }
}
