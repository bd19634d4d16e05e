//! Converts the data of older releases to the current format. No other code knows an old form, except for
//! `sql_catalog::catalog::migrate`, which the catalog's decoder and the lower layers need.
//!
//! `pending` looks at a catalog and lists the steps that it needs. `session::migration` runs each in a transaction of its own: when a
//! node begins to lead, before it takes sessions, and when RESTORE DATABASE has committed. So a step that is killed has changed
//! nothing, and the next start lists it again. RESTORE TABLE runs its steps in the statement's transaction.
//!
//! | Module | Old form | Last written by | Until its step has run |
//! |---|---|---|---|
//! | `partitions` | A partitioned table holds the rows of its partitions. | d27c04f | Statements on the table fail with 55000. |
//! | `definitions` | A stored expression or query lacks bindings, or has an ambiguous call. | a1e1434e | Its names are looked up at each use, and block no DROP. |
//! | `sagas` | Sagas have no descriptors, and other roles have privileges on their tables. | 0b71ab0 | Sagas pause, and their statements fail with 55000. |
//! | `sagas` | `pg_sagas.error` includes the steps that are over. | a1e1434e | A repaired saga shows its old error. |
//! | this one | The extension `documents` has version 1.0. | 6a8c1f2f | It lacks the newer functions. |
//! | `indexes` | An index lacks entries, or has entries by other rules. | a1e1434e | One with wrong entries is invalid. If it is unique, it rejects new ones. |
//!
//! A step that needs the locks of a prepared transaction must not keep sessions out, because only a session can end that transaction.
//! It is retried in the background, and so is a step that meets a full disk or an unavailable range. One that fails otherwise is
//! retried at the next start.
//!
//! a1e1434e can read everything that these steps write, so they need not wait for the end of a rolling upgrade. Its nodes may write old
//! forms until then, so the migration looks once more when the cluster's format has risen.
//!
//! To change a format, add a step here, and a fixture of the last release to `server/tests/older`.

mod definitions;
mod indexes;
mod partitions;
mod saga_privileges;
mod sagas;

pub(super) use partitions::{partition_of, separate, unmigrated as unmigrated_tables};

use super::{change, extension};
use futures::future::BoxFuture;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, ExtensionDescriptor, schema_name};
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// One transaction of a database's migration. It does nothing if its object is gone or current by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Moves the rows of a table to its partitions.
    Partitions(Oid),
    /// Binds the stored texts of an object.
    Definition(Oid),
    Sagas,
    /// Replaces the view behind `pg_sagas`.
    SagasView,
    /// Updates a built-in extension.
    Extension(Oid),
    /// Records which older indexes need no rebuild.
    IntactIndexes,
    /// Rebuilds an index.
    Index(Oid),
}

/// Whether `pending` looks for old definitions, which takes binding them all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Definitions {
    MayBeOld,
    Current,
}

/// Returns the steps that a database needs, in their order. Running them may bring up more.
pub fn pending(catalog: &CatalogSnapshot, definitions: Definitions) -> Vec<Step> {
    let mut steps = Vec::from_iter(partitions::unmigrated(catalog).map(|table| Step::Partitions(table.oid)));
    if definitions == Definitions::MayBeOld {
        let old = catalog.objects().filter(|object| definitions::converted(object, catalog).is_some());
        steps.extend(old.map(|object| Step::Definition(object.oid())));
    }
    steps.extend(catalog.has_unmigrated_sagas().then_some(Step::Sagas));
    steps.extend(sagas::has_old_view(catalog).then_some(Step::SagasView));
    steps.extend(catalog.extensions().filter(|it| is_old_extension(it)).map(|it| Step::Extension(it.oid)));
    let (intact, old) = indexes::unmigrated(catalog);
    steps.extend((!intact.is_empty()).then_some(Step::IntactIndexes));
    steps.extend(old.into_iter().map(Step::Index));
    steps
}

/// A temporary object belongs to a session of a node that is still running, and ends with it.
fn is_temporary(object: &Descriptor, catalog: &CatalogSnapshot) -> bool {
    object.schema().is_some_and(|schema| catalog.is_temporary(schema))
}

fn is_old_extension(extension: &ExtensionDescriptor) -> bool {
    extension.external.is_none() && (&*extension.name, &*extension.version) == ("documents", "1.0")
}

impl Step {
    /// Says what the step does, for the log.
    pub fn describe(self, catalog: &CatalogSnapshot) -> String {
        let name = |oid: Oid| match catalog.get(oid) {
            Some(it) => format!("{}.{}", schema_name(catalog, it.schema().unwrap_or_default()), it.name()),
            None => oid.to_string(),
        };
        match self {
            Step::Partitions(table) => format!("move the rows of {} to its partitions", name(table)),
            Step::Definition(object) => format!("bind the names in {}", name(object)),
            Step::Sagas => "convert the tables in pg_saga".to_owned(),
            Step::SagasView => "update the view pg_sagas".to_owned(),
            Step::Extension(_) => "update the extension documents".to_owned(),
            Step::IntactIndexes => "record the indexes that need no rebuild".to_owned(),
            Step::Index(index) => format!("rebuild the index {}", name(index)),
        }
    }

    /// Fails with 55P03 or 55006 if the step has to wait for another transaction or for a job.
    pub fn run<'a>(self, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let catalog = cx.txn.catalog().shared().clone();
            // The owner of the database sets the search path, and could put functions of its own first.
            let server = cx.info.as_server();
            match self {
                Step::Partitions(table) => partitions::migrate(table, cx).await,
                Step::Definition(oid) => {
                    match catalog.get(oid).and_then(|it| definitions::converted(it, &catalog)) {
                        Some(object) => change::annotate(cx, object).await,
                        None => Ok(()),
                    }
                }
                Step::Sagas => sagas::migrate(&mut cx.with_info(&server)).await,
                Step::SagasView => sagas::replace_view(&mut cx.with_info(&server)).await,
                Step::Extension(oid) => match catalog.get(oid).map(|it| &**it) {
                    Some(Descriptor::Extension(old)) => {
                        extension::update(old, None, &mut cx.with_info(&server)).await
                    }
                    _ => Ok(()),
                },
                Step::IntactIndexes => indexes::record_intact(indexes::unmigrated(&catalog).0, cx).await,
                Step::Index(index) => indexes::rebuild(index, cx).await,
            }
        })
    }

    /// Does what follows the step's commit, and is made up for in time if a crash prevents it.
    pub fn committed(self, node: &Arc<SqlNode>, database: Oid) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match self {
                Step::Partitions(table) => partitions::gather_statistics(node, database, table).await,
                Step::Sagas => node.sagas.ring(),
                _ => {}
            }
        })
    }
}

/// Converts the definitions in the catalog of a backup, before RESTORE reads them.
pub(super) fn restored_definitions(catalog: &mut CatalogSnapshot) {
    let mut done = BTreeSet::<Oid>::new();
    // A view binds only when those below it do.
    loop {
        let rest = catalog.objects().filter(|object| !done.contains(&object.oid()));
        let converted: Vec<_> = rest.filter_map(|object| definitions::converted(object, catalog)).collect();
        if converted.is_empty() {
            return;
        }
        done.extend(converted.iter().map(Descriptor::oid));
        converted.into_iter().for_each(|object| catalog.put(object));
    }
}

/// Migrates the indexes of the tables that RESTORE TABLE has filled.
pub(super) async fn restored_indexes(tables: &[Oid], cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let is_restored = |oid: &Oid| catalog.index(*oid).is_some_and(|index| tables.contains(&index.table));
    let (mut intact, mut old) = indexes::unmigrated(&catalog);
    intact.retain(is_restored);
    old.retain(is_restored);
    indexes::record_intact(intact, cx).await?;
    for index in old {
        indexes::rebuild(index, cx).await?;
    }
    Ok(())
}
