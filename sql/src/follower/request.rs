//! All that a follower has to know of a statement and its session.

use super::wire::{self, broken};
use crate::catalog::CatalogSnapshot;
use crate::info::SessionInfo;
use crate::info::identity::Modes;
use crate::settings::{Named, ReadFrom, SettingSource, Settings, isolation};
use crate::types::Datum;
use crate::{Oid, Result};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use storage::Ts;
use storage::engine::{ApplyState, RangeId};
use txn::ClosedTimestamp;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    pub(super) version: String,
    pub(super) context: Context,
    pub(super) text: String,
    /// Types.
    pub(super) params: Vec<Oid>,
    pub(super) columns: Vec<Oid>,
    pub(super) transaction: Transaction,
    pub(super) snapshot: Snapshot,
}

/// Everything that the binding of a statement depends on.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Context {
    /// The version of the catalog entries.
    pub(super) catalog: u64,
    pub(super) database: Oid,
    database_name: String,
    role: (Oid, String),
    session_role: (Oid, String),
    authenticated: Oid,
    superuser: bool,
    search_path: Vec<Oid>,
    /// It names the session's temporary schema; `None` without one, so that sessions share their plans.
    pid: Option<i32>,
    settings: Named,
}

/// The transaction's properties that functions can report.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Transaction {
    start: i64,
    statement_start: i64,
    isolation: String,
    read_only: bool,
    deferrable: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Snapshot {
    ts: u64,
    /// Range, index, term.
    #[serde(rename = "marks")]
    applied_indexes: Vec<(u64, u64, u64)>,
    horizon: u64,
    /// At this timestamp the rows of the catalog entries are those of `Context::catalog`.
    pub(super) catalog_at: u64,
    /// The version of the statistics.
    pub(super) statistics: u64,
}

impl Request {
    pub(super) fn message(&self, values: &[Datum]) -> Result<Vec<u8>> {
        let (json, mut bytes, mut out) = (wire::to_json(self)?, vec![], vec![]);
        values.iter().for_each(|value| wire::put_value(&mut bytes, value));
        wire::put(&mut out, wire::QUERY, &[&(json.len() as u32).to_be_bytes(), &json, &bytes])?;
        Ok(out)
    }

    /// With the values of its parameters.
    pub(super) fn read(mut body: Bytes) -> Result<(Request, Vec<Datum>)> {
        let request: Request = wire::from_json(&wire::take_part(&mut body)?)?;
        // Another build may return other results, or not understand the whole catalog.
        let own = cluster::version::full();
        if request.version != own {
            return Err(broken(format!("the leader has version {}, this node {own}", request.version)));
        }
        let values = wire::take_values(&mut body, request.params.len())?;
        Ok((request, values))
    }
}

impl Context {
    pub(super) fn of(info: &SessionInfo, catalog: &CatalogSnapshot, settings: Named) -> Context {
        Context {
            catalog: catalog.version.0,
            database: info.database,
            database_name: info.database_name.to_string(),
            role: (info.role, info.role_name.to_string()),
            session_role: (info.session_role, info.session_role_name.to_string()),
            authenticated: info.authenticated,
            superuser: info.superuser,
            search_path: info.search_path.to_vec(),
            pid: info.temporary_schema(catalog).map(|_| info.pid),
            settings,
        }
    }

    /// The `SessionInfo`, without a transaction.
    pub(super) fn info(&self, catalog: Arc<CatalogSnapshot>) -> Result<SessionInfo> {
        let mut settings = Settings::default();
        for (name, value) in &self.settings {
            settings.set_base(name, value, SettingSource::Server)?;
        }
        Ok(SessionInfo {
            pid: self.pid.unwrap_or_default(),
            catalog,
            database: self.database,
            database_name: self.database_name.as_str().into(),
            role: self.role.0,
            role_name: self.role.1.as_str().into(),
            authenticated: self.authenticated,
            session_role: self.session_role.0,
            session_role_name: self.session_role.1.as_str().into(),
            superuser: self.superuser,
            search_path: self.search_path.as_slice().into(),
            format: settings.live().format.clone(),
            read_from: ReadFrom::Follower,
            settings: settings.picture(),
            ..SessionInfo::neutral()
        })
    }
}

impl Transaction {
    pub(super) fn of(info: &SessionInfo, modes: Modes) -> Transaction {
        Transaction {
            start: info.transaction_start,
            statement_start: info.statement_start,
            isolation: modes.isolation.name().to_owned(),
            read_only: modes.read_only,
            deferrable: modes.deferrable,
        }
    }

    /// The `SessionInfo` for one statement of a session.
    pub(super) fn info(&self, session: &SessionInfo) -> SessionInfo {
        let info = SessionInfo {
            transaction_start: self.start,
            statement_start: self.statement_start,
            locks: Arc::default(),
            effects: Arc::default(),
            ..session.clone()
        };
        let (read_only, deferrable) = (self.read_only, self.deferrable);
        info.locks.identity.enter(Modes { isolation: isolation(&self.isolation), read_only, deferrable }, 0);
        info
    }
}

impl Snapshot {
    pub(super) fn of(closed_ts: &ClosedTimestamp, catalog_at: Ts, statistics: u64) -> Snapshot {
        let applied_indexes = closed_ts
            .applied_indexes
            .iter()
            .map(|(range, state)| (range.0, state.applied, state.term))
            .collect();
        Snapshot {
            ts: closed_ts.ts.0,
            applied_indexes,
            horizon: closed_ts.horizon.0,
            catalog_at: catalog_at.0,
            statistics,
        }
    }

    pub(super) fn close_timestamp(&self) -> ClosedTimestamp {
        let apply_state = |&(range, applied, term)| (RangeId(range), ApplyState { applied, term });
        ClosedTimestamp {
            ts: Ts(self.ts),
            applied_indexes: self.applied_indexes.iter().map(apply_state).collect(),
            horizon: Ts(self.horizon),
        }
    }
}
