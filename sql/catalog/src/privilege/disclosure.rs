//! What may be disclosed to a role. Errors show only values that it could read or has supplied in the statement, and the
//! server's file locations stay hidden.

use super::Object;
use super::member::{READ_ALL_SETTINGS, has_privileges_of};
use crate::catalog::{CatalogSnapshot, Column, TableDescriptor};
use crate::privilege::member::is_superuser;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState};

/// Whether a role could read these columns of any row; column 0 is an expression over some of them.
pub fn may_know(
    catalog: &CatalogSnapshot,
    role: Oid,
    table: &TableDescriptor,
    columns: impl IntoIterator<Item = i16>,
) -> bool {
    if is_subject(catalog, role, table) {
        return false;
    }
    reads(catalog, role, Object::table(table))
        || columns.into_iter().all(|number| {
            table
                .column(number)
                .is_some_and(|column| reads(catalog, role, Object::column(table.owner, column)))
        })
}

fn reads(catalog: &CatalogSnapshot, role: Oid, object: Object<'_>) -> bool {
    object.effective_privileges(catalog, role).held.contains(Privileges::SELECT)
}

/// The columns of a failing row that an error shows.
pub enum VisibleColumns<'t> {
    Nothing,
    All,
    Some(Vec<&'t Column>),
}

/// `gives`: the columns that the statement gives values to.
pub fn visible_columns<'t>(
    catalog: &CatalogSnapshot,
    role: Oid,
    table: &'t TableDescriptor,
    gives: impl Fn(i16) -> bool,
) -> VisibleColumns<'t> {
    if is_subject(catalog, role, table) {
        return VisibleColumns::Nothing;
    }
    if reads(catalog, role, Object::table(table)) {
        return VisibleColumns::All;
    }
    let known =
        |column: &&Column| gives(column.number) || reads(catalog, role, Object::column(table.owner, column));
    let columns: Vec<&Column> = table.live_columns().filter(known).collect();
    if columns.is_empty() { VisibleColumns::Nothing } else { VisibleColumns::Some(columns) }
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

pub fn may_examine(catalog: &CatalogSnapshot, role: Oid, setting: &str) -> bool {
    !GUARDED.iter().any(|guarded| guarded.eq_ignore_ascii_case(setting))
        || has_privileges_of(catalog, role, READ_ALL_SETTINGS)
}

/// 42501 for a setting that the role may not see.
pub fn require_examine(catalog: &CatalogSnapshot, role: Oid, setting: &str) -> Result<()> {
    if may_examine(catalog, role, setting) {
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
