//! A tablespace of the backup is the tablespace of the same name here, whatever its options are.
//!
//! A missing one is an error: the rows would otherwise be stored in regions that their owner has excluded.

use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::ddl::change;

/// Gives an object of the backup the OID that its tablespace has here.
pub(super) async fn follow(
    object: &mut Descriptor,
    then: &CatalogSnapshot,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let own = match object {
        Descriptor::Database(database) => &mut database.tablespace,
        Descriptor::Table(table) => &mut table.tablespace,
        Descriptor::Index(index) => &mut index.tablespace,
        _ => return Ok(()),
    };
    let Some(oid) = own else { return Ok(()) };
    let old = *oid;
    let name = then.tablespace_name(old).unwrap_or_default();
    *oid = cx.txn.catalog().snapshot().tablespace_named(name).ok_or_else(|| missing(then, old, name))?;
    change::pin_tablespace(cx, *oid).await
}

fn missing(then: &CatalogSnapshot, oid: Oid, name: &str) -> SqlError {
    let options = then.tablespace(oid).into_iter().flat_map(|tablespace| &tablespace.options);
    let options: Vec<String> = options.map(|(option, value)| format!("{option} = '{value}'")).collect();
    let message = format!("tablespace \"{name}\" does not exist, and holds objects of the backup");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
        .with_detail(format!("Its options were ({}).", options.join(", ")))
        .with_hint("Create it first, with the options that suit this cluster.")
}
