//! VACUUM and ANALYZE.

use super::{Outcome, done};
use crate::catalog::{CatalogSnapshot, Descriptor, virtual_named};
use crate::info::SessionInfo;
use crate::privilege::Object;
use crate::privilege::member::has_rights_of;
use crate::session::lifecycle::Session;
use crate::session::run;
use crate::shared::usage::RelationKind;
use crate::{Oid, Result, SqlError, SqlState, analyze};

impl Session {
    /// Old versions go by themselves: of VACUUM only its ANALYZE is left to do.
    pub(super) async fn vacuum(
        &mut self,
        vacuum: bool,
        analyze: bool,
        tables: &[Vec<String>],
    ) -> Result<Outcome> {
        if vacuum {
            self.txn.prevent_block("VACUUM")?;
        }
        let info = self.info()?;
        // With the tables that the transaction has just made.
        let catalog = info.catalog.clone();
        let found = match tables {
            [] => all_tables(&catalog),
            named => {
                let find = |name: &Vec<String>| table_of(&*run::relation(&catalog, &info, name)?);
                named.iter().filter(|name| !is_catalog(name)).map(find).collect::<Result<_>>()?
            }
        };
        for table in found {
            if !owns(&catalog, &info, table) {
                let name = catalog.get(table).map_or("", |table| table.name());
                let what = if vacuum { "vacuum" } else { "analyze" };
                let message = format!("skipping \"{name}\" --- only table or database owner can {what} it");
                self.warn(SqlState::WARNING, message);
                continue;
            }
            let usage = info.relation_usage(table, RelationKind::Table).filter(|_| info.tracking.counts);
            if let Some(usage) = usage.as_ref().filter(|_| vacuum) {
                usage.vacuumed();
            }
            if analyze {
                let view = match &mut self.txn.handle {
                    Some(handle) => handle.open(&self.node).fresh_view(),
                    None => self.node.db.view(self.node.db.snapshot_ts()),
                };
                let cancel = self.entry.handle.cancel.clone();
                let rows = analyze::analyze(&self.node, &catalog, table, view, cancel).await?;
                if let Some(usage) = usage {
                    // The transaction's own rows are added when it commits.
                    let own = self.txn.handle.as_ref().map_or(0, |handle| handle.tally.growth(&usage));
                    usage.analyzed(rows - own);
                }
            }
        }
        done(if vacuum { "VACUUM" } else { "ANALYZE" })
    }
}

fn table_of(relation: &Descriptor) -> Result<Oid> {
    match relation {
        Descriptor::Table(table) => Ok(table.oid),
        other => Err(SqlError::not_built(format!("VACUUM or ANALYZE of \"{}\"", other.name()))),
    }
}

/// Catalogs are made from the definitions when they are read: there is nothing to clean or to count.
fn is_catalog(name: &[String]) -> bool {
    let parts: Vec<&str> = name.iter().map(String::as_str).collect();
    virtual_named(&parts).is_some()
}

/// Whether the session's role has the rights of the table's owner, or of the database's.
fn owns(catalog: &CatalogSnapshot, info: &SessionInfo, table: Oid) -> bool {
    let owner = |oid: Oid| Object::of(catalog.get(oid)?).map(|object| object.owner);
    let owners = [owner(table), owner(info.database)];
    owners.into_iter().flatten().any(|owner| has_rights_of(catalog, info.role, owner))
}

fn all_tables(catalog: &CatalogSnapshot) -> Vec<Oid> {
    let tables = catalog.objects().filter_map(|descriptor| match &**descriptor {
        Descriptor::Table(table) => Some(table.oid),
        _ => None,
    });
    tables.collect()
}
