//! The privileges that the system catalogs begin with.

use super::definition::{INFORMATION_SCHEMA, VirtualTable};
use crate::catalog::AclItem;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::Oid;
use std::sync::OnceLock;

/// Catalogs that only superusers may read.
pub fn is_secret(table: &VirtualTable) -> bool {
    table.schema != INFORMATION_SCHEMA
        && matches!(
            table.name,
            "pg_authid"
                | "pg_shadow"
                | "pg_largeobject"
                | "pg_statistic"
                | "pg_statistic_ext_data"
                | "pg_user_mapping"
                | "pg_subscription"
                | "pg_subscription_progress"
                | "pg_subscription_tables"
                | "pg_hba_file_rules"
                | "pg_ident_file_mappings"
                | "pg_file_settings"
                | "pg_config"
                | "pg_backend_memory_contexts"
                | "pg_shmem_allocations"
                | "pg_replication_origin_status"
        )
}

/// Whether everybody may read some columns of a secret catalog.
pub fn has_public_columns(table: &VirtualTable) -> bool {
    table.name == "pg_subscription"
}

/// Whether a column of such a catalog is among them. A whole row is not.
pub fn is_public_column(table: &VirtualTable, number: i16) -> bool {
    table.row_columns.iter().any(|column| column.number == number && column.name != "subconninfo")
}

/// The list that a system catalog begins with: everybody may read most of them.
pub fn initial_acl(table: &VirtualTable) -> &'static [AclItem] {
    static ITEMS: OnceLock<[[AclItem; 2]; 2]> = OnceLock::new();
    const READ_ALL_STATS: Oid = Oid(3375);
    let [public, monitors] = ITEMS.get_or_init(|| {
        let grantor = Oid::BOOTSTRAP_ROLE;
        let own =
            AclItem { grantee: grantor, grantor, privileges: ObjectKind::Table.all(), ..AclItem::default() };
        [Oid::NONE, READ_ALL_STATS].map(|grantee| {
            [own.clone(), AclItem { grantee, grantor, privileges: Privileges::SELECT, ..AclItem::default() }]
        })
    });
    match table.name {
        "pg_backend_memory_contexts" | "pg_shmem_allocations" => monitors,
        _ if is_secret(table) => &public[..1],
        _ => public,
    }
}
