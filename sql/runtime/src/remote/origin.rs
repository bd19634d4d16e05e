//! What another node has to know of a statement's session. `follower.proto` describes the parts.

use super::broken;
use crate::node::SqlNode;
use cluster::proto::follower::{Context, Snapshot, Transaction, context::Setting};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::settings::{Named, ReadFrom, SettingSource, Settings, isolation};
use sql_state::info::SessionInfo;
use sql_state::info::identity::Modes;
use sql_types::{Oid, Result};
use std::sync::Arc;
use storage::Ts;
use txn::ClosedTimestamp;

pub struct Origin {
    pub context: Context,
    pub transaction: Transaction,
    pub snapshot: Snapshot,
}

impl Origin {
    /// From the fields of a message.
    pub fn of(
        context: Option<Context>,
        transaction: Option<Transaction>,
        snapshot: Option<Snapshot>,
    ) -> Result<Origin> {
        let (Some(context), Some(transaction), Some(snapshot)) = (context, transaction, snapshot) else {
            return Err(broken("a query is incomplete"));
        };
        Ok(Origin { context, transaction, snapshot })
    }

    /// The `SessionInfo`, without a transaction.
    pub fn session_info(&self, catalog: Arc<CatalogSnapshot>) -> Result<SessionInfo> {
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
            search_path: context.search_path.iter().copied().map(Oid).collect(),
            format: settings.live().format.clone(),
            read_from: ReadFrom::Follower,
            settings: settings.picture(),
            ..SessionInfo::neutral()
        })
    }

    /// The `SessionInfo` for this statement of a session.
    pub fn statement_info(&self, session: &SessionInfo) -> SessionInfo {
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
}

pub fn closed_timestamp(snapshot: &Snapshot) -> ClosedTimestamp {
    ClosedTimestamp {
        ts: Ts(snapshot.ts),
        applied_indexes: snapshot.applied_indexes.iter().copied().map(Into::into).collect(),
        horizon: Ts(snapshot.horizon),
    }
}

pub fn context_of(info: &SessionInfo, catalog: &CatalogSnapshot, settings: Named) -> Context {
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
        search_path: info.search_path.iter().map(|schema| schema.0).collect(),
        pid: info.temporary_schema(catalog).map(|_| info.pid),
        settings: settings.into_iter().map(|(name, value)| Setting { name, value }).collect(),
    }
}

pub fn transaction_of(info: &SessionInfo, modes: Modes) -> Transaction {
    Transaction {
        start: info.transaction_start,
        statement_start: info.statement_start,
        isolation: modes.isolation.name().to_owned(),
        read_only: modes.read_only,
        deferrable: modes.deferrable,
    }
}

/// Without a catalog: see `with_catalog`.
pub fn snapshot_of(closed_ts: &ClosedTimestamp, statistics: u64) -> Snapshot {
    Snapshot {
        ts: closed_ts.ts.0,
        applied_indexes: closed_ts.applied_indexes.iter().copied().map(Into::into).collect(),
        horizon: closed_ts.horizon.0,
        catalog_at: 0,
        statistics,
    }
}

/// For a statement that `node` has planned with `catalog`.
pub fn with_catalog(snapshot: Snapshot, node: &SqlNode, catalog: &CatalogSnapshot) -> Snapshot {
    // Catalog entries that have not changed for long cannot be read at their own timestamp any more.
    let catalog_at =
        if node.catalog.is_unchanged_since(catalog.version) { snapshot.ts } else { catalog.version.0 };
    Snapshot { catalog_at, ..snapshot }
}
