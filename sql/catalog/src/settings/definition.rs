//! The table of settings, read once from the registry's `pg_settings`: those of PostgreSQL 15 and 18, and the server's own.
//!
//! `DEFAULTS` are those that differ from PostgreSQL's; `ACTING` names the settings that change something here.

use super::SettingSource;
use sql_types::registry::table::{self, Row, Table as File};
use sql_types::version::PostgresVersion;
use sql_types::{Result, SqlError, SqlState};
use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::LazyLock;

const DEFAULTS: [(&str, &str); 18] = [
    ("archive_command", "(disabled)"),
    ("client_encoding", "UTF8"),
    ("data_checksums", "on"),
    ("default_text_search_config", "pg_catalog.english"),
    ("krb_server_keyfile", ""),
    ("lc_messages", "C"),
    ("log_timezone", "UTC"),
    ("max_connections", "1000"),
    ("max_prepared_transactions", "1000"),
    ("max_replication_slots", "100"),
    ("server_encoding", "UTF8"),
    ("ssl_cert_file", ""),
    ("ssl_key_file", ""),
    ("ssl_library", "rustls"),
    ("TimeZone", "UTC"),
    ("timezone_abbreviations", "Default"),
    ("unix_socket_directories", ""),
    ("wal_level", "logical"),
];

/// PostgreSQL's settings that change what a session does here, in the order of the alphabet. Each has a reader: `Live`, or code
/// that looks it up by name. The others are accepted, so that clients can set them, and do nothing.
const ACTING: &[&str] = &[
    "admission_timeout",
    "application_name",
    "autovacuum",
    "autovacuum_analyze_scale_factor",
    "autovacuum_analyze_threshold",
    "autovacuum_naptime",
    "bytea_output",
    "client_connection_check_interval",
    "client_encoding",
    "client_min_messages",
    "createrole_self_grant",
    "DateStyle",
    "deadlock_timeout",
    "default_table_access_method",
    "default_tablespace",
    "default_text_search_config",
    "default_transaction_deferrable",
    "default_transaction_isolation",
    "default_transaction_read_only",
    "enable_indexscan",
    "enable_partition_pruning",
    "enable_partitionwise_aggregate",
    "enable_partitionwise_join",
    "event_triggers",
    "extra_float_digits",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "IntervalStyle",
    "lo_compat_privileges",
    "lock_timeout",
    "log_connections",
    "log_disconnections",
    "log_duration",
    "log_lock_waits",
    "log_min_duration_statement",
    "log_min_error_statement",
    "log_statement",
    "max_active_transactions",
    "max_replication_slots",
    "max_slot_wal_keep_size",
    "role",
    "row_security",
    "search_path",
    "seed",
    "session_authorization",
    "session_replication_role",
    "standard_conforming_strings",
    "statement_timeout",
    "tcp_keepalives_count",
    "tcp_keepalives_idle",
    "tcp_keepalives_interval",
    "tcp_user_timeout",
    "temp_file_limit",
    "TimeZone",
    "track_counts",
    "transaction_deferrable",
    "transaction_isolation",
    "transaction_read_only",
    "transaction_timeout",
    "wal_sender_timeout",
    "xmlbinary",
    "xmloption",
];

/// The name prefix of the server's own settings.
pub(super) const OWN_PREFIX: &str = "phantom";

/// A setting's index in the table, which is sorted by lower-case name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SettingId(u16);

impl SettingId {
    pub fn definition(self) -> &'static Definition {
        &TABLE.rows[usize::from(self.0)]
    }
}

/// What values a setting takes.
#[derive(Clone, Debug, PartialEq)]
pub enum SettingKind {
    Bool,
    Integer { min: i64, max: i64 },
    Real { min: f64, max: f64 },
    String,
    Enum(Vec<&'static str>),
}

/// When a setting may change (PostgreSQL's contexts).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    Internal,
    Postmaster,
    Sighup,
    SuperuserBackend,
    Backend,
    Superuser,
    User,
}

/// One row of the table.
#[derive(Clone, Debug)]
pub struct Definition {
    pub name: &'static str,
    pub kind: SettingKind,
    /// The unit of a bare number: `ms`, `kB`, `8kB`, …; empty: none.
    pub unit: &'static str,
    pub context: Context,
    /// In canonical form, numbers in `unit`.
    pub default: &'static str,
    /// What it is for, in a sentence.
    pub description: &'static str,
    /// The first version that lists it. It can be set under any.
    pub since: PostgresVersion,
}

/// Settings whose changes are reported to the client (ParameterStatus), in the order of the first report.
pub const REPORTED: [&str; 13] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

struct Table {
    rows: Vec<Definition>,
    by_name: HashMap<String, SettingId>,
}

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let file = table::catalog("pg_settings").expect("the registry holds it");
    let mut rows: Vec<Definition> =
        file.versioned_rows().map(|(since, row)| definition(&file, &row, since)).chain(HIDDEN).collect();
    rows.sort_by_key(|row| row.name.to_lowercase());
    let by_name = rows
        .iter()
        .enumerate()
        .map(|(i, row)| (row.name.to_lowercase(), SettingId(u16::try_from(i).expect("a few hundred rows"))))
        .collect();
    Table { rows, by_name }
});

/// Settings that `pg_settings` does not show.
pub(super) const HIDDEN: [Definition; 6] = [
    Definition {
        name: "default_with_oids",
        kind: SettingKind::Bool,
        unit: "",
        context: Context::User,
        default: "off",
        description: "WITH OIDS is no longer supported; this can only be false.",
        since: PostgresVersion::V15,
    },
    Definition {
        name: "ssl_renegotiation_limit",
        kind: SettingKind::Integer { min: 0, max: 0 },
        unit: "",
        context: Context::User,
        default: "0",
        description: "SSL renegotiation is no longer supported; this can only be 0.",
        since: PostgresVersion::V15,
    },
    Definition {
        name: "is_superuser",
        kind: SettingKind::Bool,
        unit: "",
        context: Context::Internal,
        default: "off",
        description: "Shows whether the current user is a superuser.",
        since: PostgresVersion::V15,
    },
    Definition {
        name: "role",
        kind: SettingKind::String,
        unit: "",
        context: Context::User,
        default: "none",
        description: "Sets the current role.",
        since: PostgresVersion::V15,
    },
    Definition {
        name: "seed",
        kind: SettingKind::Real { min: -1.0, max: 1.0 },
        unit: "",
        context: Context::User,
        default: "0",
        description: "Sets the seed for random-number generation.",
        since: PostgresVersion::V15,
    },
    Definition {
        name: "session_authorization",
        kind: SettingKind::String,
        unit: "",
        context: Context::User,
        default: "",
        description: "Sets the session user name.",
        since: PostgresVersion::V15,
    },
];

fn definition(file: &File, row: &Row, since: PostgresVersion) -> Definition {
    let field = |column| match file.column(column).and_then(|at| row.get(at)) {
        Some(Cow::Borrowed(text)) => text,
        Some(Cow::Owned(text)) => text.leak(),
        None => "",
    };
    let (name, min, max) = (field("name"), field("min_val"), field("max_val"));
    let kind = match field("vartype") {
        "bool" => SettingKind::Bool,
        "integer" => {
            SettingKind::Integer { min: min.parse().unwrap_or(0), max: max.parse().unwrap_or(i64::MAX) }
        }
        "real" => SettingKind::Real { min: min.parse().unwrap_or(0.0), max: max.parse().unwrap_or(f64::MAX) },
        "enum" => {
            let values = field("enumvals").trim_start_matches('{').trim_end_matches('}').split(',');
            SettingKind::Enum(values.map(|value| value.trim_matches('"')).collect())
        }
        _ => SettingKind::String,
    };
    let context = match field("context") {
        "internal" => Context::Internal,
        "postmaster" => Context::Postmaster,
        "sighup" => Context::Sighup,
        "superuser-backend" => Context::SuperuserBackend,
        "backend" => Context::Backend,
        "superuser" => Context::Superuser,
        _ => Context::User,
    };
    let own = DEFAULTS.iter().chain(&since.behavior().defaults).find(|(other, _)| *other == name);
    let default = own.map_or_else(|| field("boot_val"), |(_, default)| default);
    Definition { name, kind, unit: field("unit"), context, default, description: field("short_desc"), since }
}

/// Every setting, by lower-case name.
pub fn definitions() -> impl Iterator<Item = (SettingId, &'static Definition)> {
    TABLE.rows.iter().enumerate().map(|(i, row)| (SettingId(i as u16), row))
}

/// The setting of that name, whatever its case.
pub fn find(name: &str) -> Option<SettingId> {
    match TABLE.by_name.get(name) {
        Some(id) => Some(*id),
        None => TABLE.by_name.get(&name.to_lowercase()).copied(),
    }
}

impl Definition {
    pub fn default_in(&self, version: PostgresVersion) -> &'static str {
        let own = version.behavior().defaults.iter().find(|(name, _)| *name == self.name);
        own.map_or(self.default, |(_, default)| *default)
    }

    /// Whether `pg_settings` and SHOW ALL have it under a version.
    pub fn is_listed_in(&self, version: PostgresVersion) -> bool {
        self.since <= version && !version.behavior().removed_settings.contains(&self.name)
    }

    /// Whether it changes what a session does. PostgreSQL's own names have no dot.
    pub fn acts(&self) -> bool {
        self.name.contains('.') || ACTING.contains(&self.name)
    }

    /// Whether the operating system has a value for it, which 0 means, and which is shown without unit.
    pub fn is_of_tcp(&self) -> bool {
        self.name.starts_with("tcp_")
    }

    /// Whether it belongs to one session or one transaction, so that it has no default for all.
    pub fn is_of_one_session(&self) -> bool {
        matches!(
            self.name,
            "role"
                | "session_authorization"
                | "seed"
                | "transaction_isolation"
                | "transaction_read_only"
                | "transaction_deferrable"
        )
    }

    /// Whether `source` may change this setting now.
    pub fn may_change(&self, source: SettingSource) -> Result<()> {
        let name = self.name;
        let fixed = |text: String| Err(SqlError::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, text));
        let superuser = match source {
            SettingSource::Server => return Ok(()),
            SettingSource::Stored => true,
            SettingSource::Startup { superuser } | SettingSource::Session { superuser } => superuser,
        };
        let at_start = matches!(source, SettingSource::Startup { .. });
        match self.context {
            Context::Internal => fixed(format!("parameter \"{name}\" cannot be changed")),
            Context::Postmaster => {
                fixed(format!("parameter \"{name}\" cannot be changed without restarting the server"))
            }
            Context::Sighup => fixed(format!("parameter \"{name}\" cannot be changed now")),
            Context::Backend | Context::SuperuserBackend if !at_start => {
                fixed(format!("parameter \"{name}\" cannot be set after connection start"))
            }
            Context::SuperuserBackend | Context::Superuser if !superuser => Err(SqlError::new(
                SqlState::INSUFFICIENT_PRIVILEGE,
                format!("permission denied to set parameter \"{name}\""),
            )),
            _ => Ok(()),
        }
    }
}
