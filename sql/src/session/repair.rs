//! Runs the steps of `ddl::repair` in the background, at the meta leader. Each damaged table has a task, so that a table whose repair
//! waits or fails holds up no other.

use super::Session;
use sql_catalog::catalog::Descriptor;
use sql_ddl::ddl::repair::{Step, pending};
use sql_runtime::node::SqlNode;
use sql_syntax::Isolation;
use sql_types::{Oid, Result};
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::Ts;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a failure doubles up to this, because each attempt may read the whole table.
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// Steps that run at once.
const MAX_STEPS: usize = 4;
/// Sessions may queue behind a step while it waits for a lock.
const LOCK_TIMEOUT: &str = "5s";

/// From now on every damaged index and foreign key is repaired, until the node stops.
pub(crate) fn start(node: &Arc<SqlNode>) {
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    tokio::spawn(async move {
        tokio::select! {
            () = watch_catalog(node) => {}
            () = stops => {}
        }
    });
}

async fn watch_catalog(node: Weak<SqlNode>) {
    let permits = Arc::new(Semaphore::new(MAX_STEPS));
    let (mut tasks, mut seen) = (HashMap::<(Oid, Oid), AbortOnDropHandle<()>>::new(), None);
    while let Some(node) = node.upgrade() {
        let (published, running) = (node.catalog.last_published(), tasks.len());
        tasks.retain(|_, task| !task.is_finished());
        // A table may have been marked again while its task was ending.
        if seen.replace(published) != Some(published) || tasks.len() < running {
            for (database, table) in damaged_tables(&node) {
                let repair = || repair_table(node.clone(), permits.clone(), database, table);
                tasks
                    .entry((database, table))
                    .or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(repair())));
            }
        }
        drop(node);
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns each table with its database.
fn damaged_tables(node: &SqlNode) -> Vec<(Oid, Oid)> {
    let mut found = vec![];
    for catalog in node.catalog.all() {
        found.extend(catalog.objects().filter_map(|object| match &**object {
            Descriptor::Table(table) if !pending(&catalog, table).is_empty() => {
                Some((catalog.database, table.oid))
            }
            _ => None,
        }));
    }
    found
}

async fn repair_table(node: Arc<SqlNode>, permits: Arc<Semaphore>, database: Oid, table: Oid) {
    let mut pause = POLL_INTERVAL;
    while let Some(steps) = ready_steps(&node, database, table) {
        let mut has_failed = false;
        for (step, description) in steps {
            let _permit = permits.acquire().await;
            match run(&node, database, table, step).await {
                Ok(()) => tracing::info!(step = description, "a step of the repair is done"),
                Err(error) => {
                    let error = &*sql_state::log::bounded(error.message());
                    tracing::error!(
                        step = description,
                        error,
                        "a step of the repair has failed, and will be retried"
                    );
                    has_failed = true;
                }
            }
        }
        pause = if has_failed { (pause * 2).min(MAX_RETRY_INTERVAL) } else { POLL_INTERVAL };
        sleep(pause).await;
    }
}

/// The steps that can run now, each with its description. `None`: the table needs no more.
fn ready_steps(node: &SqlNode, database: Oid, table: Oid) -> Option<Vec<(Step, String)>> {
    let catalog = node.catalog.snapshot(database)?;
    let table = catalog.table(table)?;
    let steps = Some(pending(&catalog, table)).filter(|steps| !steps.is_empty())?;
    // Under the lease of a recovery, more ranges may be reset, and caches may still hold lost rows.
    let is_recovering = matches!(node.db.last_data_loss(), Ok(Some(Ts::MAX)));
    let name = catalog.get(database).map_or("", |it| it.name());
    let ready = steps.into_iter().filter(|step| !is_recovering && step.is_ready(node, &catalog, table));
    Some(
        ready
            .map(|step| (step, format!("{} in the database {name}", step.describe(&catalog, table))))
            .collect(),
    )
}

async fn run(node: &Arc<SqlNode>, database: Oid, table: Oid, step: Step) -> Result<()> {
    let mut session = Session::of_role(node, &Arc::default(), database, Oid::BOOTSTRAP_ROLE)?;
    let timeouts = [("statement_timeout", "0"), ("lock_timeout", LOCK_TIMEOUT)];
    session.apply_startup(&[], &timeouts.map(|(name, value)| (name.to_owned(), value.to_owned())))?;
    let info = session.begin_alone(Isolation::ReadCommitted, "repair").await?;
    let done = async {
        step.run(table, &mut session.context(&info)?).await?;
        session.finish_steps().await
    };
    let done = done.await;
    session.end_alone(done).await
}
