//! Names, values and plans as a session reads them, and what the catalog says of a client that logs in.

use crate::dispatch::Execution;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::OutputColumn;
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::{DATABASE_OWNER, MembershipKind, roles_of};
use sql_plan::expr::CallContext;
use sql_plan::plan::Plan;
use sql_runtime::access::{ExecContext, Progress, RowSink, TxnHandle};
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::info::identity::Modes;
use sql_state::shared::session_registry::{Limited, SessionEntry};
use sql_syntax::Isolation;
use sql_syntax::words::Privileges;
use sql_types::types::{self, Datum, TypeRef, now};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use txn::{Access, TxnOptions};

/// The committed catalog as of now.
pub fn catalog(node: &SqlNode, database: Oid) -> Result<Arc<CatalogSnapshot>> {
    node.catalog.snapshot(database).ok_or_else(|| {
        SqlError::new(SqlState::DATABASE_DROPPED, "the database of this session has been dropped")
    })
}

/// The catalog of some database, for the roles, which are the same in all. Any one database may have been dropped, even `postgres`.
pub fn any_catalog(node: &SqlNode) -> Result<Arc<CatalogSnapshot>> {
    let first = node.catalog.all().into_iter().min_by_key(|catalog| catalog.database);
    first.ok_or_else(|| SqlError::internal("there is no database"))
}

/// The result columns of a plan, shared.
pub fn columns(plan: &Plan) -> Option<Arc<[OutputColumn]>> {
    plan.columns.as_deref().map(Arc::from)
}

/// One call of an execution.
pub async fn run(
    execution: &mut Execution,
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    execution.run(cx, max_rows, sink).await
}

/// The store's options of a transaction.
pub fn options(modes: &Modes) -> TxnOptions {
    TxnOptions {
        isolation: match modes.isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => txn::Isolation::ReadCommitted,
            Isolation::RepeatableRead => txn::Isolation::RepeatableRead,
            Isolation::Serializable => txn::Isolation::Serializable,
        },
        access: if modes.read_only { Access::ReadOnly } else { Access::ReadWrite },
    }
}

/// The catalog as a transaction sees it.
pub fn snapshot(handle: &TxnHandle) -> &Arc<CatalogSnapshot> {
    handle.catalog().shared()
}

/// A parameter's text format.
pub fn input(ty: Oid, text: &str, info: &SessionInfo) -> Result<Datum> {
    CallContext::new(info, &info.catalog).io().input(TypeRef::of(ty), text)
}

/// A parameter's binary format.
pub fn receive(ty: Oid, bytes: &[u8], info: &SessionInfo) -> Result<Datum> {
    CallContext::new(info, &info.catalog).io().recv(TypeRef::of(ty), bytes)
}

/// Appends a value's text format.
pub fn output(ty: Oid, value: &Datum, info: &SessionInfo, out: &mut Vec<u8>) {
    let call = CallContext::new(info, &info.catalog);
    match value {
        // No setting changes their text.
        Datum::Int4(_) | Datum::Int8(_) | Datum::Text(_) => call.io().output(ty, value, out),
        _ => call.with_current(|call| call.io().output(ty, value, out)),
    }
}

/// Appends a value's binary format.
pub fn send(ty: Oid, value: &Datum, info: &SessionInfo, out: &mut Vec<u8>) -> Result<()> {
    CallContext::new(info, &info.catalog).io().send_checked(ty, value, out)
}

/// A type's name as SQL writes it.
pub fn type_name(ty: Oid) -> String {
    types::format_type(ty, -1)
}

/// What the catalog says of a client's role and database.
pub struct Login {
    pub role: Oid,
    pub database: Oid,
    pub superuser: bool,
    /// The names of the role and of those that it is a member of, directly or not. Being a superuser adds none.
    pub groups: Vec<String>,
    /// The settings of ALTER DATABASE and ALTER ROLE; the last one of a name wins.
    pub settings: Vec<(String, String)>,
    valid_until: Option<i64>,
    verifier: Option<String>,
    may_login: bool,
    /// Sessions that the role may have at once; `None`: any number.
    connection_limit: Option<usize>,
    /// The same for the database.
    database_limit: Option<usize>,
    /// 42501 without CONNECT on the database.
    may_connect: Result<()>,
}

impl Login {
    /// The stored SCRAM verifier; unknown roles have none, and a password may have run out.
    pub fn verifier(&self) -> Option<&str> {
        let in_time = self.valid_until.is_none_or(|until| now() < until);
        self.verifier.as_deref().filter(|_| in_time)
    }

    /// Counts the session for its role and its database; 53300 if one of them has reached its CONNECTION LIMIT.
    pub fn count(&self, entry: &mut SessionEntry, database: &str, role: &str) -> Result<()> {
        entry.count_login(
            Limited { oid: self.role, name: role, limit: self.connection_limit },
            Limited { oid: self.database, name: database, limit: self.database_limit },
        )
    }

    pub(super) fn without_limits(self) -> Login {
        Login { connection_limit: None, database_limit: None, ..self }
    }

    /// After authentication: 28000 for a role that may not log in, 3D000 for an unknown database.
    pub fn checked(self, database: &str, role: &str) -> Result<Login> {
        let rejected =
            |message: String| Err(SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message));
        if self.role == Oid::NONE {
            return rejected(format!("role \"{role}\" does not exist"));
        }
        if !self.may_login {
            return rejected(format!("role \"{role}\" is not permitted to log in"));
        }
        if self.database == Oid::NONE {
            return Err(SqlError::new(
                SqlState::INVALID_CATALOG_NAME,
                format!("database \"{database}\" does not exist"),
            ));
        }
        self.may_connect.clone()?;
        Ok(self)
    }
}

/// Looks up who wants to connect to what; unknown names come out in `Login::checked`.
pub fn login(node: &SqlNode, database: &str, role: &str) -> Result<Login> {
    let found = node.catalog.database_named(database);
    let catalog = found.map_or_else(|| any_catalog(node), |oid| catalog(node, oid))?;
    let known = catalog.role(role);
    let role = known.map_or(Oid::NONE, |role| role.oid);
    let descriptor = found.and_then(|oid| catalog.get(oid));
    let may_connect = descriptor.and_then(|d| Object::of(d)).map_or(Ok(()), |object| {
        if catalog.database(database).is_some_and(|database| !database.allows_connections()) {
            let message = format!("database \"{database}\" is not currently accepting connections");
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let rejected = object.require(&catalog, role, Privileges::CONNECT, &format!("\"{database}\""));
        rejected.map_err(|error| error.with_detail("User does not have CONNECT privilege."))
    });
    // The later ones win: of everybody, of the database, of the role, of the role in the database.
    let everybody =
        catalog.role_by_oid(Oid::BOOTSTRAP_ROLE).into_iter().flat_map(|first| &first.settings_of_all);
    let place = catalog.database(database);
    let in_place = place.into_iter().flat_map(|database| &database.role_settings);
    let own = in_place.filter(|own| own.role == role).flat_map(|own| &own.settings);
    let settings = everybody.chain(place.into_iter().flat_map(|database| &database.settings));
    let groups =
        roles_of(&catalog, role, MembershipKind::Any).into_iter().filter(|group| *group != DATABASE_OWNER);
    Ok(Login {
        groups: groups.filter_map(|group| Some(catalog.role_by_oid(group)?.name.clone())).collect(),
        role,
        database: found.unwrap_or(Oid::NONE),
        superuser: known.is_some_and(|role| role.superuser),
        settings: settings
            .chain(known.into_iter().flat_map(|role| &role.settings))
            .chain(own)
            .cloned()
            .collect(),
        valid_until: known.and_then(|role| role.valid_until),
        verifier: known.and_then(|role| role.verifier.clone()),
        may_login: known.is_some_and(|role| role.login),
        connection_limit: known
            .filter(|role| !role.superuser)
            .and_then(|role| usize::try_from(role.connection_limit).ok()),
        database_limit: place
            .filter(|_| !known.is_some_and(|role| role.superuser))
            .and_then(|database| usize::try_from(database.connection_limit?).ok()),
        may_connect,
    })
}
