//! Where each virtual table gets its rows: one line per relation.

use super::information_schema::{self, privileges, routines, types as standard};
use super::{
    CatalogCx, activity, aggregate, attribute, backups, cast, cluster, collation, column_statistics, comment,
    constraint, database, depend, extension, group_statistics, index, jobs, locks, partition, policy,
    relation, role, routine, saga, sequence, settings, statistics, trigger, types, views,
};
use crate::catalog::builtin::{self, Row};
use crate::catalog::{CatalogSnapshot, VirtualTable};
use crate::{Oid, Result, SqlError};

type RowsFor = fn(&VirtualTable, &CatalogCx<'_>) -> Result<Vec<Row>>;
type Rows = fn(&CatalogCx<'_>) -> Result<Vec<Row>>;
/// Rows that belong to one object; `Oid::NONE`: all.
type RowsOf = fn(&CatalogCx<'_>, Oid) -> Result<Vec<Row>>;

#[derive(Clone, Copy, Debug)]
pub enum Source {
    /// Rows of PostgreSQL and of extensions only: users cannot make more.
    Builtin,
    Computed(Rows),
    /// Computed by one function for several relations, which looks at their columns.
    Shared(RowsFor),
    /// As `Computed`; the rows of one object, named by the column of that position, are cheaper to compute.
    Keyed(RowsOf, usize),
    /// No such object can exist, so there is no row.
    Empty,
    /// The contents are not implemented.
    NotBuilt,
}

const PG_CATALOG: &[(&str, Source)] = &[
    ("pg_aggregate", Source::Computed(aggregate::rows)),
    ("pg_am", Source::Builtin),
    ("pg_amop", Source::Builtin),
    ("pg_amproc", Source::Builtin),
    ("pg_attrdef", Source::Keyed(attribute::defaults, 1)),
    ("pg_attribute", Source::Keyed(attribute::rows, 0)),
    ("pg_auth_members", Source::Computed(role::members)),
    ("pg_authid", Source::Computed(role::authid)),
    ("pg_available_extension_versions", Source::Shared(extension::available)),
    ("pg_available_extensions", Source::Shared(extension::available)),
    ("pg_backup_schedules", Source::Shared(backups::schedules)),
    ("pg_cast", Source::Computed(cast::rows)),
    ("pg_class", Source::Keyed(relation::rows, 0)),
    ("pg_collation", Source::Computed(collation::rows)),
    ("pg_constraint", Source::Keyed(constraint::rows, 7)),
    ("pg_conversion", Source::Builtin),
    ("pg_cursors", Source::Computed(activity::cursors)),
    ("pg_database", Source::Computed(database::databases)),
    ("pg_db_role_setting", Source::Computed(role::settings)),
    ("pg_default_acl", Source::Computed(database::default_acls)),
    ("pg_depend", Source::Computed(depend::rows)),
    ("pg_description", Source::Keyed(comment::rows, 0)),
    ("pg_enum", Source::Computed(types::labels)),
    ("pg_event_trigger", Source::Empty),
    ("pg_extension", Source::Shared(extension::rows)),
    ("pg_file_settings", Source::Shared(settings::stored)),
    ("pg_foreign_data_wrapper", Source::Empty),
    ("pg_foreign_server", Source::Empty),
    ("pg_foreign_table", Source::Empty),
    ("pg_group", Source::Computed(role::groups)),
    ("pg_hba_file_rules", Source::Shared(settings::access_rules)),
    ("pg_ident_file_mappings", Source::Empty),
    ("pg_index", Source::Keyed(index::rows, 1)),
    ("pg_indexes", Source::Computed(views::indexes)),
    ("pg_inherits", Source::Shared(partition::parents)),
    ("pg_init_privs", Source::Computed(relation::first_privileges)),
    ("pg_jobs", Source::Shared(jobs::rows)),
    ("pg_language", Source::Builtin),
    // Their rows are read from the store (`large_object::rows`).
    ("pg_largeobject", Source::Empty),
    ("pg_largeobject_metadata", Source::Empty),
    ("pg_locks", Source::Computed(locks::rows)),
    ("pg_matviews", Source::Computed(views::materialized)),
    ("pg_namespace", Source::Computed(database::namespaces)),
    ("pg_nodes", Source::Shared(cluster::nodes)),
    ("pg_opclass", Source::Builtin),
    ("pg_operator", Source::Builtin),
    ("pg_opfamily", Source::Builtin),
    ("pg_parameter_acl", Source::Empty),
    ("pg_partitioned_table", Source::Shared(partition::rows)),
    ("pg_policies", Source::Shared(policy::shown)),
    ("pg_policy", Source::Shared(policy::rows)),
    ("pg_prepared_statements", Source::Computed(activity::prepared_statements)),
    ("pg_prepared_xacts", Source::Computed(locks::prepared)),
    ("pg_proc", Source::Keyed(routine::rows, 0)),
    ("pg_publication", Source::Empty),
    ("pg_publication_namespace", Source::Empty),
    ("pg_publication_rel", Source::Empty),
    ("pg_publication_tables", Source::Empty),
    ("pg_range", Source::Computed(types::ranges)),
    ("pg_ranges", Source::Shared(cluster::ranges)),
    ("pg_replication_origin", Source::Empty),
    ("pg_replication_origin_status", Source::Empty),
    ("pg_replication_slots", Source::Empty),
    ("pg_rewrite", Source::Computed(depend::rules)),
    ("pg_roles", Source::Computed(role::roles)),
    ("pg_rules", Source::Empty),
    ("pg_saga_definitions", Source::Computed(saga::definitions)),
    // Before the first saga of a database: then they are views (`catalog::sagas::view`).
    ("pg_saga_steps", Source::Empty),
    ("pg_sagas", Source::Empty),
    ("pg_seclabel", Source::Empty),
    ("pg_seclabels", Source::Empty),
    ("pg_sequence", Source::Computed(sequence::rows)),
    ("pg_sequences", Source::Computed(sequence::view)),
    ("pg_settings", Source::Computed(settings::rows)),
    ("pg_shadow", Source::Computed(role::shadow)),
    ("pg_shdepend", Source::Computed(depend::on_roles)),
    ("pg_shdescription", Source::Computed(comment::shared)),
    // Nobody shares memory with this process.
    ("pg_shmem_allocations", Source::Empty),
    ("pg_shseclabel", Source::Empty),
    ("pg_stat_activity", Source::Computed(activity::rows)),
    ("pg_stat_all_indexes", Source::Shared(statistics::of_indexes)),
    ("pg_stat_all_tables", Source::Shared(statistics::of_tables)),
    ("pg_stat_archiver", Source::Shared(statistics::of_server)),
    ("pg_stat_bgwriter", Source::Shared(statistics::of_server)),
    ("pg_stat_database", Source::Shared(statistics::of_databases)),
    ("pg_stat_database_conflicts", Source::Shared(statistics::of_databases)),
    ("pg_stat_gssapi", Source::Computed(activity::gssapi)),
    ("pg_stat_progress_analyze", Source::Empty),
    ("pg_stat_progress_backup", Source::Shared(backups::progress)),
    ("pg_stat_progress_basebackup", Source::Empty),
    ("pg_stat_progress_cluster", Source::Empty),
    ("pg_stat_progress_copy", Source::Empty),
    ("pg_stat_progress_create_index", Source::Shared(jobs::progress)),
    ("pg_stat_progress_vacuum", Source::Empty),
    ("pg_stat_recovery_prefetch", Source::Empty),
    ("pg_stat_replication", Source::Shared(cluster::replication)),
    ("pg_stat_replication_slots", Source::Empty),
    ("pg_stat_ssl", Source::Shared(activity::ssl)),
    ("pg_stat_subscription", Source::Empty),
    ("pg_stat_subscription_stats", Source::Empty),
    ("pg_stat_sys_indexes", Source::Shared(statistics::of_indexes)),
    ("pg_stat_sys_tables", Source::Shared(statistics::of_tables)),
    ("pg_stat_user_functions", Source::Empty),
    ("pg_stat_user_indexes", Source::Shared(statistics::of_indexes)),
    ("pg_stat_user_tables", Source::Shared(statistics::of_tables)),
    ("pg_stat_wal", Source::Shared(statistics::of_server)),
    ("pg_stat_wal_receiver", Source::Empty),
    ("pg_stat_xact_all_tables", Source::Shared(statistics::of_tables)),
    ("pg_stat_xact_sys_tables", Source::Shared(statistics::of_tables)),
    ("pg_stat_xact_user_functions", Source::Empty),
    ("pg_stat_xact_user_tables", Source::Shared(statistics::of_tables)),
    ("pg_statio_all_indexes", Source::Shared(statistics::of_indexes)),
    ("pg_statio_all_sequences", Source::Shared(statistics::of_sequences)),
    ("pg_statio_all_tables", Source::Shared(statistics::of_tables)),
    ("pg_statio_sys_indexes", Source::Shared(statistics::of_indexes)),
    ("pg_statio_sys_sequences", Source::Shared(statistics::of_sequences)),
    ("pg_statio_sys_tables", Source::Shared(statistics::of_tables)),
    ("pg_statio_user_indexes", Source::Shared(statistics::of_indexes)),
    ("pg_statio_user_sequences", Source::Shared(statistics::of_sequences)),
    ("pg_statio_user_tables", Source::Shared(statistics::of_tables)),
    ("pg_statistic", Source::Empty),
    ("pg_statistic_ext", Source::Shared(policy::statistics)),
    ("pg_statistic_ext_data", Source::Shared(group_statistics::data)),
    ("pg_stats", Source::Computed(column_statistics::view)),
    ("pg_stats_ext", Source::Shared(group_statistics::view)),
    ("pg_stats_ext_exprs", Source::Empty),
    ("pg_subscription", Source::Empty),
    ("pg_subscription_rel", Source::Empty),
    ("pg_tables", Source::Computed(views::tables)),
    ("pg_tablespace", Source::Computed(database::tablespaces)),
    ("pg_timezone_abbrevs", Source::Computed(settings::time_zone_abbreviations)),
    ("pg_timezone_names", Source::Computed(settings::time_zones)),
    ("pg_transform", Source::Empty),
    ("pg_trigger", Source::Computed(trigger::rows)),
    ("pg_ts_config", Source::Builtin),
    ("pg_ts_config_map", Source::Builtin),
    ("pg_ts_dict", Source::Builtin),
    ("pg_ts_parser", Source::Builtin),
    ("pg_ts_template", Source::Builtin),
    ("pg_type", Source::Keyed(types::rows, 0)),
    ("pg_user", Source::Computed(role::users)),
    ("pg_user_mapping", Source::Empty),
    ("pg_user_mappings", Source::Empty),
    ("pg_views", Source::Computed(views::views)),
];

const INFORMATION_SCHEMA: &[(&str, Source)] = &[
    ("_pg_foreign_data_wrappers", Source::Empty),
    ("_pg_foreign_servers", Source::Empty),
    ("_pg_foreign_table_columns", Source::Empty),
    ("_pg_foreign_tables", Source::Empty),
    ("_pg_user_mappings", Source::Empty),
    ("applicable_roles", Source::Computed(information_schema::applicable_roles)),
    ("attributes", Source::Shared(standard::attributes)),
    ("character_sets", Source::Shared(privileges::character_sets)),
    ("check_constraint_routine_usage", Source::Empty),
    ("check_constraints", Source::Computed(information_schema::check_constraints)),
    ("collation_character_set_applicability", Source::Shared(privileges::collations)),
    ("collations", Source::Shared(privileges::collations)),
    ("column_domain_usage", Source::Shared(standard::column_usage)),
    ("column_options", Source::Empty),
    ("column_privileges", Source::Shared(privileges::of_columns)),
    ("column_udt_usage", Source::Shared(standard::column_usage)),
    ("columns", Source::Computed(information_schema::columns)),
    ("constraint_column_usage", Source::Computed(information_schema::constraint_column_usage)),
    ("constraint_table_usage", Source::Computed(information_schema::constraint_table_usage)),
    ("domain_constraints", Source::Shared(standard::domain_constraints)),
    ("domains", Source::Shared(standard::domains)),
    ("element_types", Source::Shared(routines::element_types)),
    ("enabled_roles", Source::Computed(information_schema::enabled_roles)),
    ("foreign_data_wrapper_options", Source::Empty),
    ("foreign_data_wrappers", Source::Empty),
    ("foreign_server_options", Source::Empty),
    ("foreign_servers", Source::Empty),
    ("foreign_table_options", Source::Empty),
    ("foreign_tables", Source::Empty),
    ("information_schema_catalog_name", Source::Computed(information_schema::catalog_name)),
    ("key_column_usage", Source::Computed(information_schema::key_column_usage)),
    ("parameters", Source::Shared(routines::parameters)),
    ("referential_constraints", Source::Computed(information_schema::referential_constraints)),
    ("role_column_grants", Source::Shared(privileges::of_columns)),
    ("role_table_grants", Source::Shared(privileges::of_tables)),
    ("role_usage_grants", Source::Shared(privileges::of_usage)),
    ("routine_column_usage", Source::Empty),
    ("routine_routine_usage", Source::Empty),
    ("routine_sequence_usage", Source::Empty),
    ("routine_table_usage", Source::Empty),
    ("routines", Source::Shared(routines::routines)),
    ("schemata", Source::Computed(information_schema::schemata)),
    ("sequences", Source::Computed(information_schema::sequences)),
    ("table_constraints", Source::Computed(information_schema::table_constraints)),
    ("table_privileges", Source::Shared(privileges::of_tables)),
    ("tables", Source::Computed(information_schema::tables)),
    ("transforms", Source::Empty),
    ("triggered_update_columns", Source::Shared(trigger::update_columns)),
    ("triggers", Source::Shared(trigger::standard)),
    ("usage_privileges", Source::Shared(privileges::of_usage)),
    ("user_defined_types", Source::Shared(standard::user_defined_types)),
    ("user_mapping_options", Source::Empty),
    ("user_mappings", Source::Empty),
    ("view_routine_usage", Source::Empty),
    ("views", Source::Computed(information_schema::views)),
];

/// The source of a relation; a relation without an entry is not implemented.
pub fn of(table: &VirtualTable) -> Source {
    let lines = if table.schema == Oid::PG_CATALOG { PG_CATALOG } else { INFORMATION_SCHEMA };
    lines.iter().find(|(relation, _)| *relation == table.name).map_or(Source::NotBuilt, |(_, source)| *source)
}

/// Whether only PostgreSQL and extensions have rows in it.
pub(super) fn is_builtin(table: &VirtualTable) -> bool {
    matches!(of(table), Source::Builtin)
}

/// Its rows, if they are PostgreSQL's own and always the same.
pub(super) fn builtin_rows(table: &VirtualTable, catalog: &CatalogSnapshot) -> Option<&'static [Row]> {
    let is_same = is_builtin(table) && builtin::brought(table.name, catalog).next().is_none();
    is_same.then(|| builtin::rows(table.name))
}

/// All rows; 0A000 for a relation whose contents are not implemented.
pub fn rows(table: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    match of(table) {
        Source::Builtin => {
            let own = builtin::rows(table.name).iter().cloned();
            Ok(own.chain(builtin::brought(table.name, cx.catalog)).collect())
        }
        Source::Computed(rows) => rows(cx),
        Source::Shared(rows) => rows(table, cx),
        Source::Keyed(rows, _) => rows(cx, Oid::NONE),
        Source::Empty => Ok(Vec::new()),
        Source::NotBuilt => {
            Err(SqlError::not_built(format!("relation {}.{}", table.schema_name(), table.name)))
        }
    }
}

/// The rows that belong to one object, if they are cheaper to compute than all.
pub fn rows_of(
    table: &VirtualTable,
    cx: &CatalogCx<'_>,
    position: usize,
    oid: Oid,
) -> Option<Result<Vec<Row>>> {
    match of(table) {
        Source::Keyed(rows, key) if key == position && oid != Oid::NONE => Some(rows(cx, oid)),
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
                assert!(crate::catalog::virtual_table(schema, name).is_some(), "{schema}.{name}");
            }
        }
    }
}
