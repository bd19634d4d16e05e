//! Serializes an idle session without node-local resources, so that it can resume on another node or under a later lease.
//!
//! What changes with nearly every statement is `Transient`, and goes along only in a planned migration. After a crash, a client
//! that uses it gets the error of a session that never had it.

use super::lifecycle::{Session, SessionStart};
use super::role::Roles;
use super::run::{self, Login};
use super::statements::Prepared;
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::OutputColumn;
use sql_catalog::settings::SerializedSettings;
use sql_runtime::node::{Analysis, SqlNode};
use sql_state::info::sequences::SerializedSequences;
use sql_state::shared::session_registry::{Client, Rank};
use sql_state::shared::{Peer, Phase, Sessions};
use sql_syntax::{Body, SessionStatement, Statement};
use sql_types::types::{TypeRef, now, record};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::ops::Range;
use std::sync::Arc;

/// The approximate size limit of the serialized state, which is sent whenever it changes.
const MAX_BYTES: usize = 256 << 10;
/// What a statement, a parameter and a column take beside their texts.
const STATEMENT_BYTES: usize = 128;
const PARAMETER_BYTES: usize = 8;
const COLUMN_BYTES: usize = 96;

/// See the module. It holds the secret of the session's CancelRequests, and lets its bearer act as the session's role.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct SerializedSession {
    pid: i32,
    secret: [u8; 4],
    database: Oid,
    roles: Roles,
    settings: SerializedSettings,
    /// By name.
    statements: Vec<SerializedStatement>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    transient: Option<Transient>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    system_user: Option<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Transient {
    unnamed: Option<SerializedStatement>,
    sequences: SerializedSequences,
    /// Columns of `pg_stat_activity`.
    backend_start: i64,
    query_start: Option<i64>,
    query: String,
}

/// What the client knows of a prepared statement. It is reanalysed at its next use.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct SerializedStatement {
    name: String,
    /// `None`: an empty query string.
    written: Option<Written>,
    params: Vec<Oid>,
    columns: Option<Vec<SerializedColumn>>,
    from_sql: bool,
}

/// The query string that a statement came in, and its place there.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Written {
    text: String,
    range: Range<usize>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct SerializedColumn {
    name: String,
    ty: TypeRef,
    origin: Option<(Oid, i16)>,
    /// The names behind the modifier of `record`, which is a number of one process.
    fields: Option<Vec<String>>,
}

impl std::fmt::Debug for SerializedSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SerializedSession").field("pid", &self.pid).finish_non_exhaustive()
    }
}

impl SerializedSession {
    pub fn pid(&self) -> i32 {
        self.pid
    }
}

impl Written {
    fn of(statement: &Statement) -> Written {
        Written { text: statement.text.to_string(), range: statement.range.clone() }
    }

    /// It is in the string by itself, or behind PREPARE.
    fn statement(&self) -> Result<Statement> {
        let is_it = |statement: &Statement| statement.range == self.range;
        let find = |statement: Statement| match statement.body {
            _ if is_it(&statement) => Some(statement),
            Body::Session(session) => match *session {
                SessionStatement::Prepare { statement, .. } => Some(*statement).filter(is_it),
                _ => None,
            },
            _ => None,
        };
        let found = sql_syntax::parse(&self.text)?.into_iter().find_map(find);
        found.ok_or_else(|| {
            SqlError::internal("a prepared statement is not where the serialized session says")
        })
    }
}

impl SerializedColumn {
    fn of(column: &OutputColumn) -> SerializedColumn {
        let is_record = matches!(column.ty.oid, Oid::RECORD | Oid::RECORD_ARRAY);
        let names = record::names(column.ty.typmod).filter(|_| is_record);
        let fields = names.map(|names| names.iter().map(ToString::to_string).collect());
        let typmod = if fields.is_some() { -1 } else { column.ty.typmod };
        let ty = TypeRef { typmod, ..column.ty };
        SerializedColumn { name: column.name.clone(), ty, origin: column.origin, fields }
    }

    fn column(&self) -> OutputColumn {
        let shape = |names: &Vec<String>| record::shape(names.iter().map(String::as_str));
        let ty = TypeRef { typmod: self.fields.as_ref().map_or(self.ty.typmod, shape), ..self.ty };
        OutputColumn { name: self.name.clone(), ty, origin: self.origin }
    }
}

impl SerializedStatement {
    fn of(name: &str, prepared: &Prepared) -> SerializedStatement {
        SerializedStatement {
            name: name.to_owned(),
            written: prepared.statement.as_ref().map(Written::of),
            params: prepared.params.clone(),
            columns: prepared
                .columns
                .as_ref()
                .map(|columns| columns.iter().map(SerializedColumn::of).collect()),
            from_sql: prepared.from_sql,
        }
    }

    /// Without a plan: the catalog entries that it needs may be gone.
    fn prepared(&self) -> Result<Prepared> {
        let analysis = Analysis {
            statement: self.written.as_ref().map(Written::statement).transpose()?,
            params: self.params.clone(),
            columns: self
                .columns
                .as_ref()
                .map(|columns| columns.iter().map(SerializedColumn::column).collect()),
            declared: self.params.clone(),
            ..Analysis::default()
        };
        Ok(Prepared { from_sql: self.from_sql, ..Prepared::of(analysis) })
    }
}

fn bytes_of(name: &str, prepared: &Prepared) -> usize {
    let columns = prepared.columns.iter().flat_map(|columns| columns.iter());
    let columns: usize = columns.map(|column| COLUMN_BYTES + column.name.len()).sum();
    STATEMENT_BYTES + name.len() + prepared.text().len() + PARAMETER_BYTES * prepared.params.len() + columns
}

/// The login of a session's role as it would be now, with the names of its database and its role.
fn check_login<'c>(
    node: &SqlNode,
    catalog: &'c CatalogSnapshot,
    serialized: &SerializedSession,
) -> Result<(Login, &'c str, &'c str)> {
    let database_name = catalog.get(serialized.database).map_or("", |database| database.name());
    let role = serialized.roles.authenticated();
    let role_name = catalog.role_by_oid(role).map(|known| known.name.as_str()).ok_or_else(|| {
        let message = format!("role with OID {role} does not exist");
        SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
    })?;
    let login = run::login(node, database_name, role_name)?.checked(database_name, role_name)?;
    Ok((login, database_name, role_name))
}

impl Session {
    /// `None`: the session is in a transaction, holds what exists only here, or keeps too much.
    pub fn serialized_state(&mut self) -> Option<SerializedSession> {
        if self.is_bound_here() {
            return None;
        }
        let settings = self.settings.serialized_state();
        let mut left = MAX_BYTES.checked_sub(settings.bytes())?;
        for (name, prepared) in self.statements.iter() {
            left = left.checked_sub(bytes_of(name, prepared))?;
        }
        let mut statements: Vec<_> =
            self.statements.iter().map(|(name, prepared)| SerializedStatement::of(name, prepared)).collect();
        statements.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let (handle, roles) = (self.handle(), self.roles.in_use(&self.settings));
        let (pid, secret, database) = (handle.pid, handle.secret, self.info.database);
        Some(SerializedSession {
            pid,
            secret,
            database,
            roles,
            settings,
            statements,
            transient: None,
            system_user: handle.system_user.get().cloned(),
        })
    }

    /// All of the session, for a migration that its client must not notice. `None` also if it could not resume.
    pub fn complete_state(&mut self) -> Option<SerializedSession> {
        let serialized = self.serialized_state()?;
        let catalog = run::catalog(&self.node, serialized.database).ok()?;
        check_login(&self.node, &catalog, &serialized).ok()?;
        serialized.roles.check(&self.settings, &catalog).ok()?;
        let unnamed = self.statements.get("").ok();
        if unnamed.is_some_and(|prepared| bytes_of("", prepared) > MAX_BYTES) {
            return None;
        }
        let activity = self.handle().activity.lock();
        let transient = Transient {
            unnamed: unnamed.map(|prepared| SerializedStatement::of("", prepared)),
            sequences: self.info.sequences.serialize(),
            backend_start: activity.backend_start,
            query_start: activity.query_start,
            query: activity.query.clone(),
        };
        Some(SerializedSession { transient: Some(transient), ..serialized })
    }

    /// Where the keys of the last commit were led, once for each commit. `None` while one node runs all sessions.
    pub fn take_commit_leader(&self) -> Option<txn::CommitLeader> {
        self.locks().table().ok()?.take_commit_leader()
    }

    /// The same number means the same `serialized_state`. It is 0 while the session is in a transaction or holds something, and
    /// afterwards what it was before, unless settings or named statements have changed. Costs a few loads.
    pub fn state_version(&mut self) -> u64 {
        match self.is_bound_here() {
            true => 0,
            false => 1 + self.settings.lasting_version() + self.statements.version(),
        }
    }

    /// A generator with a seed counts too: its next number depends on all before.
    fn is_bound_here(&mut self) -> bool {
        self.txn.phase != Phase::Idle
            || self.portals.has_named()
            || self.handle().is_listening()
            || self.locks().holds_any()
            || self.is_walsender()
            || !self.locks().temporary_slots.lock().is_empty()
            || self.locks().origin.lock().is_some()
            || self.info.random.is_seeded()
            || !self.info.objects.hypothetical_indexes.lock().is_empty()
            || self.has_temporary_objects()
    }

    /// Looks once for each version of the catalog.
    fn has_temporary_objects(&mut self) -> bool {
        let published = self.node.catalog.last_published();
        if self.temporary.0 != published {
            let has = self.node.catalog.snapshot(self.info.database).is_some_and(|catalog| {
                let schema = self.info.temporary_schema(&catalog);
                schema.is_some() && catalog.objects().any(|object| object.schema() == schema)
            });
            self.temporary = (published, has);
        }
        self.temporary.1
    }

    /// The session of a serialized state, with its process id and secret. Fails as a login of its role would now, password
    /// aside; with 42501 if it acts as a role that it may not become any more; with 55006 while its process id is in use.
    pub fn resume(
        node: Arc<SqlNode>,
        sessions: &Arc<Sessions>,
        client: Peer,
        serialized_state: &SerializedSession,
    ) -> Result<Session> {
        let catalog = run::catalog(&node, serialized_state.database)?;
        let (login, database_name, role_name) = check_login(&node, &catalog, serialized_state)?;
        let role = login.role;
        // In a planned migration the session may still count on the node that it has left.
        let login = if serialized_state.transient.is_some() { login.without_limits() } else { login };
        let rank = if login.superuser { Rank::Superuser } else { Rank::Other };
        let client = Client { address: client, rank };
        let mut entry = sessions.reenter(client, serialized_state.pid, serialized_state.secret)?;
        login.count(&mut entry, database_name, role_name)?;
        let mut session = Session::new(SessionStart {
            node,
            entry,
            database: serialized_state.database,
            database_name: database_name.into(),
            role,
            role_name: role_name.into(),
            superuser: login.superuser,
        });
        if let Some(identity) = &serialized_state.system_user {
            session.handle().system_user.get_or_init(|| identity.clone());
        }
        session.join_pool(&login.settings);
        session.settings.resume(&serialized_state.settings)?;
        // No version: its next command brings this leader's.
        session.defaults_seen = Some(u64::MAX);
        session.roles = serialized_state.roles.clone();
        session.roles.check(&session.settings, &catalog)?;
        for statement in &serialized_state.statements {
            session.statements.put(&statement.name, Arc::new(statement.prepared()?), now());
        }
        if let Some(transient) = &serialized_state.transient {
            session.resume_transient(transient)?;
        }
        // SET reads the session's roles from its `SessionInfo`.
        session.refresh_info()?;
        session.idle();
        Ok(session)
    }

    fn resume_transient(&mut self, transient: &Transient) -> Result<()> {
        if let Some(unnamed) = &transient.unnamed {
            self.statements.put("", Arc::new(unnamed.prepared()?), now());
        }
        self.info.sequences.resume(&transient.sequences);
        let mut activity = self.handle().activity.lock();
        (activity.backend_start, activity.query_start) = (transient.backend_start, transient.query_start);
        activity.query.clone_from(&transient.query);
        Ok(())
    }
}
