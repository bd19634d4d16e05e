//! RESTORE DATABASE and RESTORE TABLE: objects of a backup, recreated beside the existing ones by the session's transaction.
//!
//! The backup may be of another cluster, so an OID of it proves nothing here. "Then" is the backup, "here" this catalog.
//!
//! - `source`: the catalog entries and sequence values of one database then, and the keys that a backup of it needs.
//! - `database`: its objects keep their OIDs where those are free. `table`: a table and its parts get new ones.
//! - `oids`: where descriptors name objects. `roles`: owners, privileges and policies follow roles by name.
//! - `tablespaces`: matched by name.
//! - `counterpart`: what a table needs, found here by name. `texts`: its expressions. `references`: its foreign keys.
//! - `rows`: copied as they are, or value by value where they hold OIDs that change. A database may `stream` them.

mod counterpart;
mod database;
mod oids;
mod references;
mod roles;
mod rows;
mod source;
mod stream;
mod table;
mod tablespaces;
mod texts;

pub use source::database_scope;

use sql_runtime::access::ExecContext;
use sql_state::shared::backup_values::granted;
use sql_syntax::backup::{Restore, Restored};
use sql_types::{Result, SqlError, SqlState};

/// Its command tag.
pub(super) async fn run(restore: &Restore, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    let backups = granted(&cx.node.options.backups, cx.info.superuser, "RESTORE")?;
    cx.txn.write(cx.node, "RESTORE")?;
    match &restore.what {
        Restored::Database { name, new_name } => {
            let mut source = source::RestoreSource::open(&*backups, restore, name, cx).await?;
            for table in
                super::migrate::unmigrated_tables(&source.catalog).map(|table| table.oid).collect::<Vec<_>>()
            {
                source.migrate(table, cx).await?;
            }
            database::restore(&source, new_name.as_ref().unwrap_or(name), cx).await?;
            Ok("RESTORE DATABASE")
        }
        Restored::Table { database, name, new_name } => {
            let database = database.clone().unwrap_or_else(|| cx.info.database_name.to_string());
            let mut source = source::RestoreSource::open(&*backups, restore, &database, cx).await?;
            let table = table::find(&source.catalog, name, cx)?;
            let (table, whole) = (table.oid, table.partition.as_ref().map_or(table.oid, |it| it.of));
            source.migrate(whole, cx).await?;
            table::restore(&source, table, new_name.as_ref(), cx).await?;
            Ok("RESTORE TABLE")
        }
    }
}

/// Reports something that is not restored exactly.
fn notice(message: String) -> SqlError {
    SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message)
}
