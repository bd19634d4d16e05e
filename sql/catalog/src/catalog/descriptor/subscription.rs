//! Subscriptions to the publications of another server.

use super::Descriptor;
use crate::catalog::CatalogSnapshot;
use serde::{Deserialize, Serialize};
use sql_types::{Oid, SqlError, SqlState};
use std::fmt;
use txn::Lsn;

pub const PG_SUBSCRIPTION: Oid = Oid(6100);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubscriptionDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub owner: Oid,
    /// Each ALTER SUBSCRIPTION increments it, which restarts the worker.
    pub revision: u64,
    pub enabled: bool,
    pub connection: ConnectionString,
    pub publications: Vec<String>,
    pub slot: Option<String>,
    pub options: SubscriptionOptions,
    pub comment: Option<String>,
}

impl SubscriptionDescriptor {
    pub fn origin_name(&self) -> String {
        format!("pg_{}", self.oid)
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct ConnectionString {
    pub secret: String,
    /// This is the same string without its password.
    pub shown: String,
}

impl ConnectionString {
    pub fn has_password(&self) -> bool {
        self.secret != self.shown
    }

    /// The error for a subscription that must use a password.
    pub fn lacks_password() -> SqlError {
        SqlError::new(SqlState::PROHIBITED_SQL_STATEMENT_ATTEMPTED, "password is required")
            .with_detail("Non-superusers must provide a password in the connection string.")
    }
}

impl fmt::Debug for ConnectionString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}

/// `streaming` and `synchronous_commit` are only kept for dumps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubscriptionOptions {
    pub binary: bool,
    /// PostgreSQL's codes are `f`, `t`, and `p` for parallel.
    pub streaming: char,
    pub synchronous_commit: String,
    pub disable_on_error: bool,
    pub password_required: bool,
    /// This is `origin = none`.
    pub skips_replicated: bool,
    /// This is `run_as_owner = false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_as_table_owner: bool,
    /// The publisher copies the slot to its standbys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failover: bool,
    pub copy_workers: usize,
    /// Only transactions that commit below this LSN are applied.
    pub stop_lsn: Option<Lsn>,
}

impl Default for SubscriptionOptions {
    fn default() -> SubscriptionOptions {
        SubscriptionOptions {
            binary: false,
            streaming: 'f',
            synchronous_commit: "off".to_owned(),
            disable_on_error: false,
            password_required: true,
            skips_replicated: false,
            runs_as_table_owner: false,
            failover: false,
            copy_workers: 4,
            stop_lsn: None,
        }
    }
}

impl CatalogSnapshot {
    pub fn subscription(&self, oid: Oid) -> Option<&SubscriptionDescriptor> {
        if let Descriptor::Subscription(it) = &**self.get(oid)? { Some(it) } else { None }
    }

    pub fn subscription_named(&self, name: &str) -> Option<&SubscriptionDescriptor> {
        self.subscription(*self.subscriptions.get(name)?)
    }

    pub fn subscriptions(&self) -> impl Iterator<Item = &SubscriptionDescriptor> {
        self.subscriptions.values().filter_map(|oid| self.subscription(*oid))
    }
}
