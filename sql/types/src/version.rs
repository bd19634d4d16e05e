//! The PostgreSQL versions that a session can have (`phantom.postgres_version`), and the table of their differences.
//!
//! Syntax and stored data are the same under all of them. Built-in objects and catalog columns are data: see `registry::table`.

/// A major version of PostgreSQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PostgresVersion {
    #[default]
    V15,
    V18,
}

/// What depends on the version. Code reads a field of this instead of comparing versions.
#[derive(Debug)]
pub struct Behavior {
    /// The result of `version()`.
    pub banner: &'static str,
    /// These settings have a default that follows the version.
    pub defaults: [(&'static str, &'static str); 2],
    /// `pg_settings` and SHOW ALL omit these settings of an earlier version.
    pub removed_settings: &'static [&'static str],
    /// The input of integers and `numeric` takes `0x1F` and `1_000`.
    pub reads_nondecimal_numbers: bool,
    /// An infinite interval prints as `infinity`, and is the difference to an infinite timestamp.
    pub has_infinite_intervals: bool,
    /// Each NOT NULL is a constraint with a name and a row in `pg_constraint`.
    pub has_not_null_constraints: bool,
    /// A key WITHOUT OVERLAPS shows as a key. If not, it shows as an exclusion constraint, whose definition `pg_dump` copies.
    pub has_temporal_keys: bool,
    /// ALL PRIVILEGES on a table includes MAINTAIN.
    pub has_maintain_privilege: bool,
    /// `pg_default_acl` has the lists for large objects, at which `pg_dump` 15 would fail.
    pub shows_large_object_defaults: bool,
    /// `pg_auth_members` shows INHERIT and SET.
    pub has_membership_options: bool,
    /// CREATEROLE reaches only the roles on which its holder has the ADMIN option, and a role grant depends on its grantor.
    pub has_role_administrators: bool,
    /// A member of `pg_create_subscription` can create subscriptions, which write as each table's owner by default.
    pub has_unprivileged_subscriptions: bool,
    /// The `attgenerated` of a virtual column. `pg_dump` 15 would take `v` for a default.
    pub virtual_column_code: char,
    /// A deparsed query over a single relation qualifies its columns.
    pub qualifies_all_columns: bool,
    /// A deparsed AT LOCAL keeps its form. If not, it reads the setting `TimeZone`.
    pub prints_at_local: bool,
    /// `to_timestamp` takes the fields TZ and OF.
    pub reads_zones_by_template: bool,
    /// COPY TO takes a materialized view.
    pub copies_materialized_views: bool,
    /// A line `\.` ends the CSV input of COPY, as it ends text.
    pub csv_has_end_marker: bool,
    /// The cast of a JSON null to a number or a boolean is null.
    pub casts_json_null: bool,
    /// The action RESTRICT of a foreign key fails with 23001 and a message of its own.
    pub has_restrict_violation: bool,
    /// A partitioned table can have exclusion constraints and NOT VALID foreign keys, and can drop a constraint under ONLY.
    pub has_all_partitioned_constraints: bool,
    /// A partition has the identity columns of its table, and none of its own.
    pub partitions_share_identity: bool,
    /// A child's column is generated if and only if its parent's is, and may have another expression.
    pub children_override_generation: bool,
    /// `extract` takes weeks from an interval, and negative quarters from a negative one.
    pub has_weeks_of_intervals: bool,
    /// Date and time functions fail where a result would wrap around, and input allows no stray unit, `ago` or `epoch`.
    pub checks_datetimes_strictly: bool,
    /// A column list of a publication takes stored generated columns, and a replica identity must have no unpublished one.
    pub publishes_generated_columns: bool,
    /// A new slot shows as a failover slot only if its creator asks for that.
    pub has_failover_slots: bool,
    /// `pg_walfile_name` counts an LSN between two segments to the earlier one.
    pub ends_wal_files_inclusively: bool,
    /// LIKE and the searches for substrings work under a nondeterministic collation.
    pub searches_nondeterministically: bool,
    /// `information_schema.check_constraints` shows the bare expression, and repeats equal rows.
    pub shows_bare_check_clauses: bool,
    /// Five languages have other stems. Text search reads this of `CatalogSnapshot::stemmers`, not of the session's version.
    pub has_newer_stemmers: bool,
}

const V15: Behavior = Behavior {
    banner: concat!("PostgreSQL 15.0 (PhantomDB ", env!("CARGO_PKG_VERSION"), ")"),
    defaults: [
        ("server_version", concat!("15.18 (PhantomDB ", env!("CARGO_PKG_VERSION"), ")")),
        ("server_version_num", "150018"),
    ],
    removed_settings: &[],
    reads_nondecimal_numbers: false,
    has_infinite_intervals: false,
    has_not_null_constraints: false,
    has_temporal_keys: false,
    has_maintain_privilege: false,
    shows_large_object_defaults: false,
    has_membership_options: false,
    has_role_administrators: false,
    has_unprivileged_subscriptions: false,
    virtual_column_code: 's',
    qualifies_all_columns: true,
    prints_at_local: false,
    reads_zones_by_template: false,
    copies_materialized_views: false,
    csv_has_end_marker: true,
    casts_json_null: false,
    has_restrict_violation: false,
    has_all_partitioned_constraints: false,
    partitions_share_identity: false,
    children_override_generation: false,
    has_weeks_of_intervals: false,
    checks_datetimes_strictly: false,
    publishes_generated_columns: false,
    has_failover_slots: false,
    ends_wal_files_inclusively: true,
    searches_nondeterministically: false,
    shows_bare_check_clauses: false,
    has_newer_stemmers: false,
};

const V18: Behavior = Behavior {
    banner: concat!("PostgreSQL 18.6 (PhantomDB ", env!("CARGO_PKG_VERSION"), ")"),
    defaults: [
        ("server_version", concat!("18.6 (PhantomDB ", env!("CARGO_PKG_VERSION"), ")")),
        ("server_version_num", "180006"),
    ],
    removed_settings: &[
        "db_user_namespace",
        "extension_destdir",
        "force_parallel_mode",
        "lc_collate",
        "lc_ctype",
        "old_snapshot_threshold",
        "promote_trigger_file",
        "ssl_ecdh_curve",
        "trace_recovery_messages",
        "vacuum_defer_cleanup_age",
    ],
    reads_nondecimal_numbers: true,
    has_infinite_intervals: true,
    has_not_null_constraints: true,
    has_temporal_keys: true,
    has_maintain_privilege: true,
    shows_large_object_defaults: true,
    has_membership_options: true,
    has_role_administrators: true,
    has_unprivileged_subscriptions: true,
    virtual_column_code: 'v',
    qualifies_all_columns: false,
    prints_at_local: true,
    reads_zones_by_template: true,
    copies_materialized_views: true,
    csv_has_end_marker: false,
    casts_json_null: true,
    has_restrict_violation: true,
    has_all_partitioned_constraints: true,
    partitions_share_identity: true,
    children_override_generation: true,
    has_weeks_of_intervals: true,
    checks_datetimes_strictly: true,
    publishes_generated_columns: true,
    has_failover_slots: true,
    ends_wal_files_inclusively: false,
    searches_nondeterministically: true,
    shows_bare_check_clauses: true,
    has_newer_stemmers: true,
};

impl PostgresVersion {
    /// The name of the setting that selects it.
    pub const SETTING: &'static str = "phantom.postgres_version";
    /// A version's position here is its value as `usize`.
    pub const ALL: [PostgresVersion; 2] = [PostgresVersion::V15, PostgresVersion::V18];
    pub const LATEST: PostgresVersion = PostgresVersion::V18;

    /// The version for an accepted value of the setting.
    pub fn of_setting(value: &str) -> PostgresVersion {
        if value == "18" { PostgresVersion::V18 } else { PostgresVersion::V15 }
    }

    pub fn behavior(self) -> &'static Behavior {
        match self {
            PostgresVersion::V15 => &V15,
            PostgresVersion::V18 => &V18,
        }
    }
}
