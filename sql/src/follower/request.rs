//! All that a follower has to know of a statement and its session. `follower.proto` describes the parts.

use super::wire::{self, broken};
use crate::catalog::CatalogSnapshot;
use crate::info::SessionInfo;
use crate::info::identity::Modes;
use crate::settings::{Named, ReadFrom, SettingSource, Settings, isolation};
use crate::types::Datum;
use crate::{Oid, Result};
use bytes::Bytes;
use cluster::proto::follower::{Context, Query, Snapshot, Transaction, context::Setting};
use std::sync::Arc;
use storage::Ts;
use txn::ClosedTimestamp;

pub(super) struct Request {
    pub(super) context: Context,
    pub(super) text: String,
    /// Types.
    pub(super) params: Vec<Oid>,
    pub(super) columns: Vec<Oid>,
    pub(super) transaction: Transaction,
    pub(super) snapshot: Snapshot,
}

fn numbers(oids: &[Oid]) -> Vec<u32> {
    oids.iter().map(|oid| oid.0).collect()
}

fn oids(numbers: &[u32]) -> Vec<Oid> {
    numbers.iter().copied().map(Oid).collect()
}

impl Request {
    pub(super) fn into_message(self, values: &[Datum]) -> Result<Vec<u8>> {
        let (mut bytes, mut out) = (vec![], vec![]);
        values.iter().for_each(|value| wire::put_value(&mut bytes, value));
        let query = Query {
            version: cluster::version::full().to_owned(),
            context: Some(self.context),
            text: self.text,
            params: numbers(&self.params),
            columns: numbers(&self.columns),
            transaction: Some(self.transaction),
            snapshot: Some(self.snapshot),
            values: bytes.into(),
        };
        wire::put(&mut out, &query).map(|()| out)
    }

    /// With the values of its parameters.
    pub(super) fn read(body: Bytes) -> Result<(Request, Vec<Datum>)> {
        let mut query: Query = wire::decode(body)?;
        // Another build may return other results, or not understand the whole catalog.
        let own = cluster::version::full();
        if query.version != own {
            return Err(broken(format!("the leader has version {}, this node {own}", query.version)));
        }
        let (Some(context), Some(transaction), Some(snapshot)) =
            (query.context, query.transaction, query.snapshot)
        else {
            return Err(broken("a query is incomplete"));
        };
        let values = wire::take_values(&mut query.values, query.params.len())?;
        let (params, columns) = (oids(&query.params), oids(&query.columns));
        Ok((Request { context, text: query.text, params, columns, transaction, snapshot }, values))
    }

    /// The `SessionInfo`, without a transaction.
    pub(super) fn session_info(&self, catalog: Arc<CatalogSnapshot>) -> Result<SessionInfo> {
        let (context, mut settings) = (&self.context, Settings::default());
        for Setting { name, value } in &context.settings {
            settings.set_base(name, value, SettingSource::Server)?;
        }
        Ok(SessionInfo {
            pid: context.pid.unwrap_or_default(),
            catalog,
            database: Oid(context.database),
            database_name: context.database_name.as_str().into(),
            role: Oid(context.role),
            role_name: context.role_name.as_str().into(),
            authenticated: Oid(context.authenticated),
            session_role: Oid(context.session_role),
            session_role_name: context.session_role_name.as_str().into(),
            superuser: context.superuser,
            search_path: oids(&context.search_path).into(),
            format: settings.live().format.clone(),
            read_from: ReadFrom::Follower,
            settings: settings.picture(),
            ..SessionInfo::neutral()
        })
    }

    /// The `SessionInfo` for this statement of a session.
    pub(super) fn statement_info(&self, session: &SessionInfo) -> SessionInfo {
        let Transaction { start, statement_start, read_only, deferrable, .. } = self.transaction;
        let info = SessionInfo {
            transaction_start: start,
            statement_start,
            locks: Arc::default(),
            effects: Arc::default(),
            ..session.clone()
        };
        let isolation = isolation(&self.transaction.isolation);
        info.locks.identity.enter(Modes { isolation, read_only, deferrable }, 0);
        info
    }

    pub(super) fn closed_timestamp(&self) -> ClosedTimestamp {
        ClosedTimestamp {
            ts: Ts(self.snapshot.ts),
            applied_indexes: self.snapshot.applied_indexes.iter().copied().map(Into::into).collect(),
            horizon: Ts(self.snapshot.horizon),
        }
    }
}

pub(super) fn context_of(info: &SessionInfo, catalog: &CatalogSnapshot, settings: Named) -> Context {
    Context {
        catalog: catalog.version.0,
        database: info.database.0,
        database_name: info.database_name.to_string(),
        role: info.role.0,
        role_name: info.role_name.to_string(),
        session_role: info.session_role.0,
        session_role_name: info.session_role_name.to_string(),
        authenticated: info.authenticated.0,
        superuser: info.superuser,
        search_path: numbers(&info.search_path),
        pid: info.temporary_schema(catalog).map(|_| info.pid),
        settings: settings.into_iter().map(|(name, value)| Setting { name, value }).collect(),
    }
}

pub(super) fn transaction_of(info: &SessionInfo, modes: Modes) -> Transaction {
    Transaction {
        start: info.transaction_start,
        statement_start: info.statement_start,
        isolation: modes.isolation.name().to_owned(),
        read_only: modes.read_only,
        deferrable: modes.deferrable,
    }
}

pub(super) fn snapshot_of(closed_ts: &ClosedTimestamp, catalog_at: Ts, statistics: u64) -> Snapshot {
    Snapshot {
        ts: closed_ts.ts.0,
        applied_indexes: closed_ts.applied_indexes.iter().copied().map(Into::into).collect(),
        horizon: closed_ts.horizon.0,
        catalog_at: catalog_at.0,
        statistics,
    }
}
