//! The one check of what diagnostic output may show to a role (`docs/using/privileges.md`).
//!
//! A plan, a sample, a trace, a history view or an error names the [`Source`] of its values and asks [`Viewer::may_see`]. Each rule
//! says who is admitted, and everybody else is denied. `steps` has the rule for the intermediate results of a statement.

mod steps;

use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::Object;
use super::as_of::obstacle;
use super::member::{READ_ALL_SETTINGS, READ_ALL_STATS, has_privileges_of, is_superuser};
use super::need::WHOLE_ROW;
use super::object::require_schema;
use crate::catalog::{CatalogSnapshot, Column, TableDescriptor};
use crate::ir::Bound;

/// This text replaces one that the viewer may not see, as in PostgreSQL.
pub const REDACTED: &str = "<insufficient privilege>";

/// Where the values of a diagnostic output come from.
#[derive(Clone, Copy)]
pub enum Source<'s> {
    /// They come from any column of any row.
    Table(&'s TableDescriptor),
    /// They come from these columns of any row. Column 0 is an expression over the row.
    Columns(&'s TableDescriptor, &'s [i16]),
    /// They are the results of CREATE STATISTICS.
    ExtendedStatistics(&'s TableDescriptor),
    /// They are intermediate results of a statement that has passed the viewer's privilege check.
    Steps(&'s Bound),
    /// They are results of a function that the viewer may execute, perhaps only through a view or a policy.
    Results(Oid),
    /// They are the variables of a function of `owner` that runs as `role`.
    Variables { owner: Oid, role: Oid },
    /// They are the texts and the activity of a role's statements.
    Statements(Oid),
    /// They are a role's entries in `pg_stat_statements`, which PostgreSQL does not show to its members.
    StatementCounters(Oid),
    /// They are the parameters, plan and error of an execution. An older node does not record its `session_user`.
    Execution { role: Oid, session_role: Option<Oid> },
    /// They are the error of a role's job, which may quote a row.
    Job(Oid),
    /// They describe the whole cluster: the bounds of ranges, replication and the locations of backups.
    Cluster,
    /// They are the value of the setting with this name.
    Setting(&'s str),
    /// They can be anything, as in the server's log or a key of a dropped table.
    Unknown,
}

/// The role that gets a diagnostic output.
#[derive(Clone, Copy)]
pub struct Viewer<'c> {
    pub catalog: &'c CatalogSnapshot,
    pub role: Oid,
    /// Its `session_user`, if that is known.
    pub session_role: Option<Oid>,
}

impl<'c> Viewer<'c> {
    pub fn new(catalog: &'c CatalogSnapshot, role: Oid) -> Viewer<'c> {
        Viewer { catalog, role, session_role: None }
    }

    /// Whether values from this source may be shown. A superuser sees all.
    pub fn may_see(self, source: Source<'_>) -> bool {
        if is_superuser(self.catalog, self.role) {
            return true;
        }
        let acts_for = |role| has_privileges_of(self.catalog, self.role, role);
        match source {
            Source::Table(table) => self.reads_every_row(table, &[WHOLE_ROW]),
            Source::Columns(table, columns) => self.reads_every_row(table, columns),
            Source::ExtendedStatistics(table) => {
                acts_for(table.owner) && !is_subject(self.catalog, self.role, table)
            }
            Source::Steps(statement) => steps::are_visible(self, statement),
            Source::Results(function) => {
                self.catalog.function(function).is_none_or(|it| self.could_name(it.schema))
            }
            Source::Variables { owner, role } => acts_for(owner) && acts_for(role),
            Source::Statements(role) => acts_for(role) || acts_for(READ_ALL_STATS),
            Source::StatementCounters(role) => role == self.role || acts_for(READ_ALL_STATS),
            // A policy can tell apart two users who have set the same role.
            Source::Execution { role, session_role } => {
                acts_for(role)
                    && session_role.is_some_and(|user| self.session_role == Some(user) || acts_for(user))
            }
            Source::Job(owner) => acts_for(owner),
            Source::Cluster => acts_for(READ_ALL_STATS),
            Source::Setting(name) => {
                !GUARDED.iter().any(|guarded| guarded.eq_ignore_ascii_case(name))
                    || acts_for(READ_ALL_SETTINGS)
            }
            Source::Unknown => false,
        }
    }

    fn could_name(self, schema: Oid) -> bool {
        require_schema(self.catalog, self.role, schema, Privileges::USAGE).is_ok()
    }

    fn reads_every_row(self, table: &TableDescriptor, columns: &[i16]) -> bool {
        let Viewer { catalog, role, .. } = self;
        let reads =
            |object: Object<'_>| object.effective_privileges(catalog, role).held.contains(Privileges::SELECT);
        let reads_column = |number: &i16| {
            table.column(*number).is_some_and(|column| reads(Object::column(table.owner, column)))
        };
        !is_subject(catalog, role, table)
            && obstacle(catalog, role, table.oid, &columns.iter().copied().collect()).is_none()
            && (reads(Object::table(table)) || columns.iter().all(reads_column))
    }

    /// Returns what an error shows of a failing row. The statement `gives` values to some columns.
    pub fn visible_columns(self, table: &TableDescriptor, gives: impl Fn(i16) -> bool) -> VisibleColumns<'_> {
        if self.may_see(Source::Table(table)) {
            return VisibleColumns::All;
        }
        // A given value needs no privilege on its column, but row security hides it with its row.
        let known = |column: &&Column| {
            let read: &[i16] = if gives(column.number) { &[] } else { std::slice::from_ref(&column.number) };
            self.may_see(Source::Columns(table, read))
        };
        let columns: Vec<&Column> = table.live_columns().filter(known).collect();
        if columns.is_empty() { VisibleColumns::Nothing } else { VisibleColumns::Some(columns) }
    }
}

/// The columns of a failing row that an error shows.
pub enum VisibleColumns<'t> {
    Nothing,
    All,
    Some(Vec<&'t Column>),
}

/// Settings that PostgreSQL shows only to privileged roles: file locations and security configuration.
const GUARDED: [&str; 21] = [
    "config_file",
    "data_directory",
    "dynamic_library_path",
    "extension_destdir",
    "external_pid_file",
    "hba_file",
    "ident_file",
    "jit_provider",
    "krb_server_keyfile",
    "log_directory",
    "log_filename",
    "primary_conninfo",
    "session_preload_libraries",
    "shared_preload_libraries",
    "ssl_ciphers",
    "ssl_dh_params_file",
    "ssl_ecdh_curve",
    "ssl_max_protocol_version",
    "ssl_min_protocol_version",
    "ssl_passphrase_command",
    "unix_socket_directories",
];

/// 42501 for a setting that the role may not see.
pub fn require_examine(catalog: &CatalogSnapshot, role: Oid, setting: &str) -> Result<()> {
    if Viewer::new(catalog, role).may_see(Source::Setting(setting)) {
        return Ok(());
    }
    let message = format!(
        "must be superuser or have privileges of pg_read_all_settings to examine \"{}\"",
        setting.to_ascii_lowercase()
    );
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// Whether the policies of a table apply to a role.
pub fn is_subject(catalog: &CatalogSnapshot, role: Oid, table: &TableDescriptor) -> bool {
    let security = &table.row_security;
    security.enabled
        && !is_superuser(catalog, role)
        && !catalog.role_by_oid(role).is_some_and(|role| role.bypass_rls)
        && (security.forced || !has_privileges_of(catalog, role, table.owner))
}
