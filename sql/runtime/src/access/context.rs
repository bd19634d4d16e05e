//! What an executor gets from the session: the open transaction, the catalog it sees, cancellation.

use super::Runner;
use super::transaction::TxnHandle;
use crate::node::SqlNode;
use sql_catalog::cancel::CancelToken;
use sql_plan::expr::CallContext;
use sql_state::info::SessionInfo;
use sql_types::SqlError;
use sql_types::error::Notice;
use std::sync::Arc;

/// Everything one statement's execution may use.
pub struct ExecContext<'a> {
    pub node: &'a Arc<SqlNode>,
    pub txn: &'a mut TxnHandle,
    pub info: &'a Arc<SessionInfo>,
    pub cancel: &'a CancelToken,
    pub notices: &'a mut Vec<Notice>,
    /// How many user-defined functions are running inside each other.
    pub depth: u16,
    pub runner: &'static dyn Runner,
    /// While DDL defers it: the objects whose new storage has yet to go to its regions.
    pub unplaced: Option<Vec<sql_types::Oid>>,
}

impl ExecContext<'_> {
    /// For kernels: the session and the catalog as this statement sees it.
    pub fn call(&self) -> CallContext<'_> {
        CallContext::new(self.info, self.txn.catalog().snapshot())
    }

    /// Takes over the notices of functions that have run inside expressions.
    pub fn take_notices(&mut self) {
        self.info.effects.take_notices(self.notices);
    }

    pub fn notice(&mut self, error: SqlError) {
        self.notices.push(Notice { severity: "NOTICE", error });
    }

    pub fn warning(&mut self, error: SqlError) {
        self.notices.push(Notice { severity: "WARNING", error });
    }
}
