//! A random `schema` changes under an archive. Clusters, databases and tables of random points in time must restore as they
//! were. With `damage` at the location a restore is right or rejected, and it is not rejected if `verify` passes.
//!
//! `RESTORES=500` runs seeds until this many restores have equalled the source; `SEED` is the first one.

mod damage;
mod schema;

use super::{Workspace, archived, now, schedule};
use crate::process::harness::{Server, connect, run, value};
use backup::{DroppedSpans, Repository, RepositoryConfig, Restore, RestoreTarget, Work};
use jiff::Timestamp;
use rand::prelude::*;
use schema::DatabaseState;
use sql::catalog::store::{abandoned_records, read_abandoned};
use storage::Ts;
use tokio_postgres::Client;

const TRANSACTIONS: usize = 40;
/// From whole files. Those from damaged ones come on top.
const RESTORES_PER_SEED: u64 = 30;

/// The source between two transactions.
struct Checkpoint {
    time: Timestamp,
    state: DatabaseState,
}

#[tokio::test(flavor = "multi_thread")]
async fn random_restores_equal_the_source() {
    let setting = |name| std::env::var(name).map_or(1, |text| text.parse::<u64>().unwrap());
    for seed in setting("SEED")..setting("SEED") + setting("RESTORES").div_ceil(RESTORES_PER_SEED) {
        eprintln!("SEED={seed}");
        let (workspace, mut random) = (Workspace::new(), StdRng::seed_from_u64(seed));
        let source = workspace.start("source");
        let history = write_history(&source.client().await, &workspace.path("backups"), &mut random).await;
        assert_prefix_free(workspace.path("backups")).await;
        damage::check(&workspace, &history, &mut StdRng::from_rng(&mut random)).await;
        for number in 0..RESTORES_PER_SEED {
            // A third each: before the merge, with the result beside its inputs, and without them.
            if number > 0 && number % (RESTORES_PER_SEED / 3) == 0 {
                with_repository(workspace.path("backups"), |work, it| backup::compact(work, &it, Ts::MAX))
                    .await;
            }
            let Checkpoint { time, state } = history.choose(&mut random).unwrap();
            let from = format!("FROM '{}' WITH (at = '{time}')", workspace.path("backups"));
            match (number % 3, state.tables.iter().choose(&mut random)) {
                (0, _) => assert_eq!(restore_cluster(&workspace, Some(*time)).await.unwrap().state, *state),
                (1, Some((name, table))) => {
                    let client = source.client().await;
                    value(&client, &format!("RESTORE TABLE {name} AS back{number} {from}")).await;
                    assert_eq!(schema::table_state(&client, &format!("back{number}")).await, *table);
                }
                _ => {
                    value(
                        &source.client().await,
                        &format!("RESTORE DATABASE postgres AS back{number} {from}"),
                    )
                    .await;
                    assert_eq!(
                        schema::state(&session(&source, &format!("back{number}")).await).await,
                        *state
                    );
                }
            }
        }
        run(&["backup", "verify", &workspace.path("backups")]).unwrap();
    }
}

async fn write_history(client: &Client, location: &str, random: &mut StdRng) -> Vec<Checkpoint> {
    schema::create(client, random).await;
    schedule(client, location).await;
    let mut history = vec![];
    for number in 1..=TRANSACTIONS {
        history.push(Checkpoint {
            time: now(client).await.parse().unwrap(),
            state: schema::state(client).await,
        });
        value(client, "SELECT pg_sleep(0.02)").await;
        if number % (TRANSACTIONS / 2) == 0 {
            archived(client).await;
        } else if random.random_bool(0.08) {
            value(
                client,
                &format!("BACKUP CLUSTER TO '{location}' WITH (incremental = {})", random.random_bool(0.6)),
            )
            .await;
        } else {
            schema::change(client, random).await;
        }
    }
    value(client, "DROP BACKUP SCHEDULE s").await;
    history
}

/// The point in time that the restore names, and what it has brought back.
async fn restore_cluster(workspace: &Workspace, to: Option<Timestamp>) -> Result<Checkpoint, String> {
    let to = to.map(|time| format!("--to={time}"));
    let printed = workspace.restore("restored", to.as_deref().as_slice())?;
    let (time, _) = printed.rsplit_once("the state of ").unwrap().1.split_once(" from ").unwrap();
    let server = workspace.start("restored");
    let state = schema::state(&server.client().await).await;
    server.kill();
    std::fs::remove_dir_all(workspace.path("restored")).unwrap();
    Ok(Checkpoint { time: time.parse().unwrap(), state })
}

pub(super) async fn session(server: &Server, database: &str) -> Client {
    connect(server.login().dbname(database)).await.unwrap()
}

/// No key of the newest state is a prefix of another, whoever has made it.
pub(super) async fn assert_prefix_free(location: String) {
    with_repository(location, |work, repository| {
        let dropped_spans = DroppedSpans { records: abandoned_records(), read: read_abandoned };
        let snapshot = Restore::new(work, repository, RestoreTarget::default())?.open(
            work,
            &dropped_spans,
            &std::env::temp_dir(),
        )?;
        let (mut rows, mut keys) = (snapshot.rows(txn::lasting()), vec![]);
        while rows.advance(work)? {
            keys.push(rows.current()?.0.to_vec());
        }
        keys.sort_unstable();
        assert_eq!(keys.windows(2).find(|pair| pair[1].starts_with(&pair[0])), None);
        Ok(())
    })
    .await;
}

async fn with_repository<T: Send + 'static>(
    location: String,
    then: impl FnOnce(&Work, Repository) -> backup::Result<T> + Send + 'static,
) -> T {
    let place = RepositoryConfig { location, passphrase_file: None };
    Work::run(move |work| then(work, Repository::open(work, &place)?)).await.unwrap()
}
