//! Where each virtual table gets its rows: one line per relation.

use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{CatalogSnapshot, VirtualTable};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

use super::information_schema::{self, privileges, routines, types as standard, usage};
use super::{
    CatalogCx, activity, aggregate, attribute, backups, cast, changed_builtins, cluster, collation,
    column_statistics, comment, constraint, database, depend, event_trigger, extension, foreign_data,
    group_statistics, index, jobs, locks, operator, partition, policy, range_spans, relation, rewrite, role,
    routine, saga, sequence, settings, statistics, text_search, trigger, types, views,
};

type RowsFor = fn(&VirtualTable, &CatalogCx<'_>) -> Result<Vec<Row>>;
type Rows = fn(&CatalogCx<'_>) -> Result<Vec<Row>>;
/// Rows that belong to one object; `Oid::NONE`: all.
type RowsOf = fn(&CatalogCx<'_>, Oid) -> Result<Vec<Row>>;

#[derive(Clone, Copy, Debug)]
pub enum VirtualSource {
    /// Rows of PostgreSQL and of extensions only: users cannot make more.
    Builtin,
    Computed(Rows),
    /// Computed by one function for several relations, which looks at their columns.
    Shared(RowsFor),
    /// As `Computed`; the rows of one object, named by the column of that position, are cheaper to compute.
    Keyed(RowsOf, usize),
    /// No such object can exist, so there is no row.
    Empty,
    /// The binder reads it as a call of its function (`system::history`).
    History,
    /// The contents are not implemented.
    NotBuilt,
}

const PG_CATALOG: &[(&str, VirtualSource)] = &[
    ("pg_activity_history", VirtualSource::History),
    ("pg_aggregate", VirtualSource::Computed(aggregate::rows)),
    ("pg_aios", VirtualSource::Empty),
    ("pg_am", VirtualSource::Builtin),
    ("pg_amop", VirtualSource::Shared(super::operator_family::rows)),
    ("pg_amproc", VirtualSource::Shared(super::operator_family::rows)),
    ("pg_attrdef", VirtualSource::Keyed(attribute::defaults, 1)),
    ("pg_attribute", VirtualSource::Keyed(attribute::rows, 0)),
    ("pg_auth_members", VirtualSource::Computed(role::members)),
    ("pg_authid", VirtualSource::Computed(role::authid)),
    ("pg_available_extension_versions", VirtualSource::Shared(extension::available_versions)),
    ("pg_available_extensions", VirtualSource::Shared(extension::available)),
    ("pg_backup_schedules", VirtualSource::Shared(backups::schedules)),
    ("pg_captures", VirtualSource::History),
    ("pg_cast", VirtualSource::Computed(cast::rows)),
    ("pg_checks", VirtualSource::Shared(super::checks::rows)),
    ("pg_class", VirtualSource::Keyed(relation::rows, 0)),
    ("pg_collation", VirtualSource::Computed(collation::rows)),
    ("pg_conflicts", VirtualSource::History),
    ("pg_constraint", VirtualSource::Keyed(constraint::rows, 7)),
    ("pg_conversion", VirtualSource::Builtin),
    ("pg_cursors", VirtualSource::Computed(activity::cursors)),
    ("pg_database", VirtualSource::Computed(database::databases)),
    ("pg_db_role_setting", VirtualSource::Computed(role::settings)),
    ("pg_default_acl", VirtualSource::Computed(database::default_acls)),
    ("pg_depend", VirtualSource::Computed(depend::rows)),
    ("pg_description", VirtualSource::Keyed(comment::rows, 0)),
    ("pg_drops", VirtualSource::Empty),
    ("pg_encryption_keys", VirtualSource::Shared(super::encryption::keys)),
    ("pg_enum", VirtualSource::Computed(types::labels)),
    ("pg_event_trigger", VirtualSource::Computed(event_trigger::rows)),
    ("pg_extension", VirtualSource::Shared(extension::rows)),
    ("pg_file_settings", VirtualSource::Shared(settings::stored)),
    ("pg_foreign_data_wrapper", VirtualSource::Shared(foreign_data::wrappers)),
    ("pg_foreign_server", VirtualSource::Shared(foreign_data::servers)),
    ("pg_foreign_table", VirtualSource::Shared(foreign_data::tables)),
    ("pg_group", VirtualSource::Computed(role::groups)),
    ("pg_hba_file_rules", VirtualSource::Shared(settings::access_rules)),
    ("pg_ident_file_mappings", VirtualSource::Shared(settings::user_mappings)),
    ("pg_index", VirtualSource::Keyed(index::rows, 1)),
    ("pg_indexes", VirtualSource::Computed(views::indexes)),
    ("pg_inherits", VirtualSource::Shared(partition::parents)),
    ("pg_init_privs", VirtualSource::Computed(relation::first_privileges)),
    ("pg_jobs", VirtualSource::Shared(jobs::rows)),
    ("pg_language", VirtualSource::Computed(changed_builtins::languages)),
    // Their rows are read from the store (`large_object::rows`).
    ("pg_largeobject", VirtualSource::Empty),
    ("pg_largeobject_metadata", VirtualSource::Empty),
    ("pg_locks", VirtualSource::Computed(locks::rows)),
    ("pg_log", VirtualSource::History),
    ("pg_matviews", VirtualSource::Computed(views::materialized)),
    ("pg_metrics_history", VirtualSource::History),
    ("pg_namespace", VirtualSource::Computed(database::namespaces)),
    ("pg_nodes", VirtualSource::Shared(cluster::nodes)),
    ("pg_opclass", VirtualSource::Shared(super::operator_family::rows)),
    ("pg_operator", VirtualSource::Computed(operator::rows)),
    ("pg_opfamily", VirtualSource::Shared(super::operator_family::rows)),
    ("pg_parameter_acl", VirtualSource::Empty),
    ("pg_partitioned_table", VirtualSource::Shared(partition::rows)),
    ("pg_plans", VirtualSource::History),
    ("pg_policies", VirtualSource::Shared(policy::shown)),
    ("pg_policy", VirtualSource::Shared(policy::rows)),
    ("pg_prepared_statements", VirtualSource::Computed(activity::prepared_statements)),
    ("pg_prepared_xacts", VirtualSource::Computed(locks::prepared)),
    ("pg_proc", VirtualSource::Keyed(routine::rows, 0)),
    ("pg_publication", VirtualSource::Computed(super::publication::rows)),
    ("pg_publication_namespace", VirtualSource::Computed(super::publication::schemas)),
    ("pg_publication_rel", VirtualSource::Computed(super::publication::relations)),
    ("pg_publication_tables", VirtualSource::Computed(super::publication::tables)),
    ("pg_range", VirtualSource::Computed(types::ranges)),
    ("pg_range_spans", VirtualSource::Shared(range_spans::rows)),
    ("pg_ranges", VirtualSource::Shared(cluster::ranges)),
    ("pg_replication_origin", VirtualSource::Empty),
    ("pg_replication_origin_status", VirtualSource::Empty),
    ("pg_replication_slots", VirtualSource::Empty),
    ("pg_rewrite", VirtualSource::Computed(rewrite::rows)),
    ("pg_roles", VirtualSource::Computed(role::roles)),
    ("pg_rules", VirtualSource::Computed(rewrite::shown)),
    ("pg_saga_definitions", VirtualSource::Computed(saga::definitions)),
    // Before the first saga of a database: then they are views (`catalog::sagas::view`).
    ("pg_saga_steps", VirtualSource::Empty),
    ("pg_sagas", VirtualSource::Empty),
    ("pg_seclabel", VirtualSource::Empty),
    ("pg_seclabels", VirtualSource::Empty),
    ("pg_sequence", VirtualSource::Computed(sequence::rows)),
    ("pg_sequences", VirtualSource::Computed(sequence::view)),
    ("pg_settings", VirtualSource::Computed(settings::rows)),
    ("pg_shadow", VirtualSource::Computed(role::shadow)),
    ("pg_shdepend", VirtualSource::Computed(depend::on_roles)),
    ("pg_shdescription", VirtualSource::Computed(comment::shared)),
    // Nobody shares memory with this process.
    ("pg_shmem_allocations", VirtualSource::Empty),
    ("pg_shmem_allocations_numa", VirtualSource::Empty),
    ("pg_shseclabel", VirtualSource::Empty),
    ("pg_stat_activity", VirtualSource::Computed(activity::rows)),
    ("pg_stat_all_indexes", VirtualSource::Shared(statistics::of_indexes)),
    ("pg_stat_all_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_stat_archiver", VirtualSource::Shared(statistics::of_server)),
    ("pg_stat_bgwriter", VirtualSource::Shared(statistics::of_server)),
    ("pg_stat_checkpointer", VirtualSource::Shared(statistics::of_server)),
    ("pg_stat_database", VirtualSource::Shared(statistics::of_databases)),
    ("pg_stat_database_conflicts", VirtualSource::Shared(statistics::of_databases)),
    ("pg_stat_gssapi", VirtualSource::Computed(activity::gssapi)),
    ("pg_stat_io", VirtualSource::Empty),
    ("pg_stat_pools", VirtualSource::Shared(activity::pools)),
    ("pg_stat_progress_analyze", VirtualSource::Empty),
    ("pg_stat_progress_backup", VirtualSource::Shared(backups::progress)),
    ("pg_stat_progress_basebackup", VirtualSource::Empty),
    ("pg_stat_progress_cluster", VirtualSource::Empty),
    ("pg_stat_progress_copy", VirtualSource::Empty),
    ("pg_stat_progress_create_index", VirtualSource::Shared(jobs::progress)),
    ("pg_stat_progress_vacuum", VirtualSource::Empty),
    ("pg_stat_recovery_prefetch", VirtualSource::Empty),
    ("pg_stat_replication", VirtualSource::Shared(cluster::replication)),
    ("pg_stat_replication_slots", VirtualSource::Empty),
    ("pg_stat_slru", VirtualSource::Empty),
    ("pg_stat_ssl", VirtualSource::Shared(activity::ssl)),
    ("pg_stat_subscription", VirtualSource::Empty),
    ("pg_stat_subscription_stats", VirtualSource::Empty),
    ("pg_stat_sys_indexes", VirtualSource::Shared(statistics::of_indexes)),
    ("pg_stat_sys_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_stat_user_functions", VirtualSource::Empty),
    ("pg_stat_user_indexes", VirtualSource::Shared(statistics::of_indexes)),
    ("pg_stat_user_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_stat_wal", VirtualSource::Shared(statistics::of_server)),
    ("pg_stat_wal_receiver", VirtualSource::Empty),
    ("pg_stat_xact_all_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_stat_xact_sys_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_stat_xact_user_functions", VirtualSource::Empty),
    ("pg_stat_xact_user_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_statement_history", VirtualSource::History),
    ("pg_statio_all_indexes", VirtualSource::Shared(statistics::of_indexes)),
    ("pg_statio_all_sequences", VirtualSource::Shared(statistics::of_sequences)),
    ("pg_statio_all_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_statio_sys_indexes", VirtualSource::Shared(statistics::of_indexes)),
    ("pg_statio_sys_sequences", VirtualSource::Shared(statistics::of_sequences)),
    ("pg_statio_sys_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_statio_user_indexes", VirtualSource::Shared(statistics::of_indexes)),
    ("pg_statio_user_sequences", VirtualSource::Shared(statistics::of_sequences)),
    ("pg_statio_user_tables", VirtualSource::Shared(statistics::of_tables)),
    ("pg_statistic", VirtualSource::Empty),
    ("pg_statistic_ext", VirtualSource::Shared(policy::statistics)),
    ("pg_statistic_ext_data", VirtualSource::Shared(group_statistics::data)),
    ("pg_stats", VirtualSource::Computed(column_statistics::view)),
    ("pg_stats_ext", VirtualSource::Shared(group_statistics::view)),
    ("pg_stats_ext_exprs", VirtualSource::Empty),
    // The rows of these, `pg_stat_subscription…` and `pg_replication_origin…` are read from the store (`subscription::rows`).
    ("pg_subscription", VirtualSource::Empty),
    ("pg_subscription_progress", VirtualSource::Empty),
    ("pg_subscription_rel", VirtualSource::Empty),
    ("pg_subscription_tables", VirtualSource::Empty),
    ("pg_tables", VirtualSource::Computed(views::tables)),
    ("pg_tablespace", VirtualSource::Computed(database::tablespaces)),
    ("pg_timezone_abbrevs", VirtualSource::Computed(settings::time_zone_abbreviations)),
    ("pg_timezone_names", VirtualSource::Computed(settings::time_zones)),
    ("pg_transform", VirtualSource::Empty),
    ("pg_trigger", VirtualSource::Computed(trigger::rows)),
    ("pg_ts_config", VirtualSource::Computed(text_search::configurations)),
    ("pg_ts_config_map", VirtualSource::Computed(text_search::mappings)),
    ("pg_ts_dict", VirtualSource::Computed(text_search::dictionaries)),
    ("pg_ts_parser", VirtualSource::Builtin),
    ("pg_ts_template", VirtualSource::Builtin),
    ("pg_type", VirtualSource::Keyed(types::rows, 0)),
    ("pg_user", VirtualSource::Computed(role::users)),
    ("pg_user_mapping", VirtualSource::Empty),
    ("pg_user_mappings", VirtualSource::Empty),
    ("pg_views", VirtualSource::Computed(views::views)),
    ("pg_wait_events", VirtualSource::Computed(|_| Ok(activity::wait_events()))),
];

const INFORMATION_SCHEMA: &[(&str, VirtualSource)] = &[
    ("_pg_foreign_data_wrappers", VirtualSource::Shared(foreign_data::wrappers)),
    ("_pg_foreign_servers", VirtualSource::Shared(foreign_data::servers)),
    ("_pg_foreign_table_columns", VirtualSource::Shared(foreign_data::columns)),
    ("_pg_foreign_tables", VirtualSource::Shared(foreign_data::tables)),
    ("_pg_user_mappings", VirtualSource::Empty),
    ("applicable_roles", VirtualSource::Computed(information_schema::applicable_roles)),
    ("attributes", VirtualSource::Shared(standard::attributes)),
    ("character_sets", VirtualSource::Shared(privileges::character_sets)),
    ("check_constraint_routine_usage", VirtualSource::Empty),
    ("check_constraints", VirtualSource::Computed(information_schema::check_constraints)),
    ("collation_character_set_applicability", VirtualSource::Shared(privileges::collations)),
    ("collations", VirtualSource::Shared(privileges::collations)),
    ("column_column_usage", VirtualSource::Shared(usage::of_generated)),
    ("column_domain_usage", VirtualSource::Shared(standard::column_usage)),
    ("column_options", VirtualSource::Empty),
    ("column_privileges", VirtualSource::Shared(privileges::of_columns)),
    ("column_udt_usage", VirtualSource::Shared(standard::column_usage)),
    ("columns", VirtualSource::Computed(information_schema::columns)),
    ("constraint_column_usage", VirtualSource::Computed(information_schema::constraint_column_usage)),
    ("constraint_table_usage", VirtualSource::Computed(information_schema::constraint_table_usage)),
    ("domain_constraints", VirtualSource::Shared(standard::domain_constraints)),
    ("domains", VirtualSource::Shared(standard::domains)),
    ("element_types", VirtualSource::Shared(routines::element_types)),
    ("enabled_roles", VirtualSource::Computed(information_schema::enabled_roles)),
    ("foreign_data_wrapper_options", VirtualSource::Shared(foreign_data::wrappers)),
    ("foreign_data_wrappers", VirtualSource::Shared(foreign_data::wrappers)),
    ("foreign_server_options", VirtualSource::Shared(foreign_data::servers)),
    ("foreign_servers", VirtualSource::Shared(foreign_data::servers)),
    ("foreign_table_options", VirtualSource::Shared(foreign_data::tables)),
    ("foreign_tables", VirtualSource::Shared(foreign_data::tables)),
    ("information_schema_catalog_name", VirtualSource::Computed(information_schema::catalog_name)),
    ("key_column_usage", VirtualSource::Computed(information_schema::key_column_usage)),
    ("parameters", VirtualSource::Shared(routines::parameters)),
    ("referential_constraints", VirtualSource::Computed(information_schema::referential_constraints)),
    ("role_column_grants", VirtualSource::Shared(privileges::of_columns)),
    ("role_routine_grants", VirtualSource::Shared(privileges::of_routines)),
    ("role_table_grants", VirtualSource::Shared(privileges::of_tables)),
    ("role_usage_grants", VirtualSource::Shared(privileges::of_usage)),
    ("routine_column_usage", VirtualSource::Shared(usage::rows)),
    ("routine_privileges", VirtualSource::Shared(privileges::of_routines)),
    ("routine_routine_usage", VirtualSource::Shared(usage::rows)),
    ("routine_sequence_usage", VirtualSource::Shared(usage::rows)),
    ("routine_table_usage", VirtualSource::Shared(usage::rows)),
    ("routines", VirtualSource::Shared(routines::routines)),
    ("schemata", VirtualSource::Computed(information_schema::schemata)),
    ("sequences", VirtualSource::Computed(information_schema::sequences)),
    ("table_constraints", VirtualSource::Computed(information_schema::table_constraints)),
    ("table_privileges", VirtualSource::Shared(privileges::of_tables)),
    ("tables", VirtualSource::Computed(information_schema::tables)),
    ("transforms", VirtualSource::Empty),
    ("triggered_update_columns", VirtualSource::Shared(trigger::update_columns)),
    ("triggers", VirtualSource::Shared(trigger::standard)),
    ("usage_privileges", VirtualSource::Shared(privileges::of_usage)),
    ("user_defined_types", VirtualSource::Shared(standard::user_defined_types)),
    ("user_mapping_options", VirtualSource::Empty),
    ("user_mappings", VirtualSource::Empty),
    ("view_column_usage", VirtualSource::Shared(usage::rows)),
    ("view_routine_usage", VirtualSource::Shared(usage::rows)),
    ("view_table_usage", VirtualSource::Shared(usage::rows)),
    ("views", VirtualSource::Computed(information_schema::views)),
];

/// Columns with the name of the object that a row is computed from.
const BY_NAME: &[(&str, &str)] = &[
    ("columns", "table_name"),
    ("key_column_usage", "table_name"),
    ("pg_class", "relname"),
    ("pg_constraint", "conname"),
    ("pg_indexes", "tablename"),
    ("pg_proc", "proname"),
    ("pg_tables", "tablename"),
    ("pg_type", "typname"),
    ("pg_views", "viewname"),
    ("table_constraints", "table_name"),
    ("tables", "table_name"),
    ("views", "table_name"),
];

/// The source of a relation; a relation without an entry is not implemented.
pub fn of(table: &VirtualTable) -> VirtualSource {
    let lines = if table.schema == Oid::PG_CATALOG { PG_CATALOG } else { INFORMATION_SCHEMA };
    lines
        .iter()
        .find(|(relation, _)| *relation == table.name)
        .map_or(VirtualSource::NotBuilt, |(_, source)| *source)
}

/// Whether only PostgreSQL and extensions have rows in it.
pub(super) fn is_builtin(table: &VirtualTable) -> bool {
    matches!(of(table), VirtualSource::Builtin)
}

/// Its rows, if they are PostgreSQL's own and always the same.
pub(super) fn builtin_rows(table: &VirtualTable, catalog: &CatalogSnapshot) -> Option<&'static [Row]> {
    let is_same = is_builtin(table) && builtin::brought(table.name, catalog).next().is_none();
    is_same.then(|| builtin::rows(table.name))
}

/// All rows; 0A000 for a relation whose contents are not implemented.
pub fn rows(table: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    match of(table) {
        VirtualSource::Builtin => {
            let own = builtin::rows(table.name).iter().cloned();
            Ok(own.chain(builtin::brought(table.name, cx.catalog)).collect())
        }
        VirtualSource::Computed(rows) => rows(cx),
        VirtualSource::Shared(rows) => rows(table, cx),
        VirtualSource::Keyed(rows, _) => rows(cx, Oid::NONE),
        VirtualSource::Empty => Ok(Vec::new()),
        VirtualSource::History => Err(SqlError::internal("a history view that was not bound as a call")),
        VirtualSource::NotBuilt => {
            Err(SqlError::not_built(format!("relation {}.{}", table.schema_name(), table.name)))
        }
    }
}

/// The rows that it has, roughly.
pub fn usual_size(table: &VirtualTable, catalog: &CatalogSnapshot) -> usize {
    let grows = matches!(of(table), VirtualSource::Keyed(..));
    table.usual_size() + if grows { catalog.object_count() } else { 0 }
}

/// At least the rows with one value in a column, if they are cheaper to compute than all.
pub(super) fn rows_of(
    table: &VirtualTable,
    cx: &CatalogCx<'_>,
    position: usize,
    value: &Datum,
) -> Option<Result<Vec<Row>>> {
    match (of(table), value) {
        (VirtualSource::Keyed(rows, key), Datum::Oid(oid)) if key == position && *oid != Oid::NONE => {
            Some(rows(cx, *oid))
        }
        (_, Datum::Oid(oid)) if (table.name, position) == ("pg_constraint", constraint::REFERENCED) => {
            Some(Ok(constraint::with_keys_to(cx, cx.catalog.table(*oid)?)))
        }
        // The names of NOT NULL constraints are computed.
        _ if table.name == "pg_constraint" && cx.session.behavior().has_not_null_constraints => None,
        (_, Datum::Text(name)) if BY_NAME.contains(&(table.name, table.columns.get(position)?.name)) => {
            Some(rows(table, &CatalogCx { name: Some(name), ..*cx }))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_names_a_relation() {
        for (schema, lines) in [("pg_catalog", PG_CATALOG), ("information_schema", INFORMATION_SCHEMA)] {
            for (name, _) in lines {
                assert!(
                    sql_catalog::catalog::virtual_table_in(
                        sql_types::version::PostgresVersion::LATEST,
                        schema,
                        name
                    )
                    .is_some(),
                    "{schema}.{name}"
                );
            }
        }
    }
}
