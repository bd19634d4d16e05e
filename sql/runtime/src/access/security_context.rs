//! Security context: work that runs with the privileges of a relation's owner, whichever role's statement causes it:
//! - what keeps the relation in order (REFRESH MATERIALIZED VIEW, the entries of an index) leaves nothing behind in the session;
//! - what happens to rows whose foreign key follows a row that they refer to (`referential`);
//! - the bodies of SECURITY DEFINER functions, and with their settings those that have some.

use super::ExecContext;
use sql_catalog::catalog::FunctionDescriptor;
use sql_catalog::settings::{NoticeLevel, notice_level};
use sql_state::info::SessionInfo;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

impl ExecContext<'_> {
    /// The same for statements of another view of the session.
    pub fn with_info<'c>(&'c mut self, info: &'c Arc<SessionInfo>) -> ExecContext<'c> {
        ExecContext {
            unplaced: None,
            node: self.node,
            txn: &mut *self.txn,
            info,
            cancel: self.cancel,
            notices: &mut *self.notices,
            depth: self.depth,
            runner: self.runner,
        }
    }

    /// Runs `work`, the body of a function, as its definition says.
    pub async fn for_function<T>(
        &mut self,
        function: &FunctionDescriptor,
        work: impl AsyncFnOnce(&mut ExecContext<'_>) -> Result<T>,
    ) -> Result<T> {
        if !function.has_own_session() {
            return work(self).await;
        }
        let info = Arc::new(self.info.of_function(function, self.txn.catalog().snapshot())?);
        let notice_count = self.notices.len();
        let done = work(&mut self.with_info(&info)).await;
        self.info.end_function(&info, function);
        if let Some((_, level)) = function.settings.iter().find(|(name, _)| name == "client_min_messages") {
            let (min, since) = (notice_level(level), self.notices.split_off(notice_count));
            self.notices.extend(since.into_iter().filter(|n| NoticeLevel::of(n.severity) >= min));
        }
        done
    }

    /// Runs `work` for the owner of a relation.
    pub async fn for_owner<T>(
        &mut self,
        owner: Oid,
        work: impl AsyncFnOnce(&mut ExecContext<'_>) -> Result<T>,
    ) -> Result<T> {
        let info = Arc::new(self.info.of_owner(self.txn.catalog().snapshot(), owner));
        let waited = self.txn.constraints.waiting_count();
        let done = work(&mut self.with_info(&info)).await;
        self.info.end_security_context(&info);
        // What waits runs for somebody else.
        if done.is_ok() && self.txn.constraints.waiting_count() > waited {
            let message = "cannot fire deferred trigger within security-restricted operation";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        done
    }
}
