//! `phantomdb restore`: a new data directory of one node, with the state of a cluster at one point in time. With `--nodes` it
//! lacks the rows of the tables, which the new cluster loads (`role::restoring`).
//!
//! The file `RESTORING` is created first, and removed when all other files are durable. No node starts in such a directory, and
//! another restore starts over.

use super::commands::{here, size};
use super::dropped_spans;
use crate::cli::Restore;
use crate::encryption::encrypt;
use crate::node::open_storage;
use crate::private::make_private;
use crate::start::{StartError, failed, print};
use crate::store::{RESTORING, Store};
use backup::{BackupId, PendingRestore, Plan, RepositoryConfig, RestoreSnapshot, RestoreTarget, Work, time};
use cluster::keys::user_tables;
use cluster::{Env, NodeOptions, SystemEnv};
use jiff::civil::DateTime;
use jiff::{Timestamp, tz::TimeZone};
use sql::shared::restore_id;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;
use storage::engine::Span;
use storage::engine::hybrid::{self, HybridOptions};
use storage::vfs::{DirLock, KEYS, RealVfs, Vfs};
use txn::{Limits, TxnDb};

/// Rows come as files, bypassing the engine's memory.
const ENGINE_BYTES: usize = 256 << 20;
/// What may be in a directory that counts as empty: a file system's own, and the lock.
const NOTHING: [&str; 2] = ["lost+found", "LOCK"];
/// What a restore makes.
const DIRECTORIES: [&str; 3] = ["log", hybrid::DIRECTORIES[0], hybrid::DIRECTORIES[1]];
const FILES: [&str; 6] = [KEYS, "KEYS.tmp", "STORE", "STORE.tmp", "FEATURES", "FEATURES.tmp"];

/// A clock that is past the restored timestamp, whatever this machine's says: new commits must lie above all versions.
struct After(SystemEnv, Ts);

impl Env for After {
    fn mono(&self) -> Duration {
        self.0.mono()
    }

    fn wall_millis(&self) -> u64 {
        self.0.wall_millis().max(self.1.millis() + 1)
    }
}

/// What the cluster needs to load the rows of the tables.
struct Pending {
    nodes: u16,
    place: RepositoryConfig,
    backup: Option<BackupId>,
}

pub async fn run(options: Restore) -> Result<(), StartError> {
    let (at, dir) = (options.to.as_deref().map(parse_timestamp).transpose()?, options.data_dir);
    let restore_target = RestoreTarget { at, backup: options.backup.map(BackupId), database: None };
    // The nodes that read it later have other working directories.
    let absolute = |file: String| std::path::absolute(&file).map_or(file, |path| path.display().to_string());
    let place = here(options.from, options.passphrase_file.map(absolute))?;
    let pending = options.nodes.map(|nodes| Pending {
        nodes,
        place: place.clone(),
        backup: restore_target.backup.clone(),
    });
    check_empty(&dir).map_err(failed)?;
    let masters = options.keys.read().map_err(StartError)?;
    Work::run(move |work| {
        let repository = backup::Repository::open(work, &place)?;
        if repository.is_encrypted() && masters.is_none() {
            print("Warning: the backups are encrypted, but without --encryption-key-file the new directory is not\n");
        }
        let mut restore = backup::Restore::new(work, repository, restore_target)?;
        let _lock = begin(&dir)?;
        let entries = loop {
            clear(&dir)?;
            masters.clone().map(|masters| encrypt(&dir, masters)).transpose()?;
            let snapshot = restore.open(work, &dropped_spans(), &dir)?;
            print(&format!("Restoring {}\n", describe(restore.plan())));
            match load(work, (&restore, &snapshot), pending.as_ref(), &dir) {
                Ok(entries) => break entries,
                Err(error) => restore.fall_back(error)?,
            }
        };
        restore.warnings().iter().for_each(|warning| print(&format!("Warning: {warning}\n")));
        Store::restored(&dir, pending.is_some())?;
        let start = format!("phantomdb start --data-dir {}", dir.display());
        print(&match &pending {
            None => format!("Done: {entries} rows and index entries. Next: {start}\n"),
            Some(Pending { nodes, .. }) => format!(
                "Done, except for the rows of the tables. Next: {start} --rpc-addr ADDRESS\n\
                 They are loaded when the cluster has {nodes} nodes. Each node must be able to read the backups.\n"
            ),
        });
        Ok(())
    })
    .await
    .map_err(failed)
}

fn parse_timestamp(text: &str) -> Result<Ts, StartError> {
    let in_utc = |_| TimeZone::UTC.to_timestamp(text.parse::<DateTime>()?);
    // A time zone given by name would be silently ignored.
    let read = text.parse::<Timestamp>().or_else(in_utc).ok().filter(|_| !text.contains('['));
    let millis = read.and_then(|at| u64::try_from(at.as_millisecond()).ok());
    let bad = || {
        failed(format!(
            "--to: \"{}\" is not a time like 2026-12-23 10:15:07 or 2026-12-23 11:15:07+01",
            text.escape_debug()
        ))
    };
    Ok(Ts::from_millis(millis.ok_or_else(bad)?.min(Ts::MAX.millis())))
}

/// The point in time, the backups and their cluster.
pub(super) fn describe(plan: &Plan) -> String {
    let backups: Vec<_> =
        plan.backups.iter().map(|backup| format!("{} ({})", backup.id, size(backup.bytes()))).collect();
    let cluster = plan.cluster().map(|id| format!(" of cluster {id}")).unwrap_or_default();
    let archive = if plan.has_archive() { ", and the archive" } else { "" };
    format!("the state of {} from {}{cluster}{archive}", time(plan.time), backups.join(", "))
}

fn check_empty(dir: &Path) -> backup::Result<()> {
    let names = if RealVfs.exists(dir)? { RealVfs.list(dir)? } else { vec![] };
    if names.iter().any(|name| name == RESTORING) || names.iter().all(|name| NOTHING.contains(&&name[..])) {
        return Ok(());
    }
    Err(backup::Error::Wrong(format!("{} is not empty: a restore makes a new data directory", dir.display())))
}

fn io(op: &'static str, path: &Path, source: std::io::Error) -> storage::Error {
    storage::Error::Io { op, path: path.to_owned(), source }
}

/// Takes the directory.
fn begin(dir: &Path) -> backup::Result<DirLock> {
    make_private(dir).map_err(|source| io("make", dir, source))?;
    let lock = RealVfs.lock(&dir.join("LOCK"))?;
    check_empty(dir)?;
    RealVfs.create(&dir.join(RESTORING))?;
    RealVfs.sync_dir(dir)?;
    Ok(lock)
}

/// Removes what an earlier attempt has left.
fn clear(dir: &Path) -> storage::Result<()> {
    for path in DIRECTORIES.map(|name| dir.join(name)).into_iter().filter(|path| path.exists()) {
        std::fs::remove_dir_all(&path).map_err(|source| io("remove", &path, source))?;
    }
    FILES
        .map(|name| dir.join(name))
        .iter()
        .filter(|path| path.exists())
        .try_for_each(|path| RealVfs.remove(path))
}

fn disable_subscriptions(db: &Arc<TxnDb>) -> backup::Result<()> {
    let disabled = tokio::runtime::Handle::current().block_on(sql::subscriber::disable_all(db));
    for name in disabled.map_err(|error| backup::Error::Wrong(error.to_string()))? {
        print(&format!("Warning: subscription \"{}\" is disabled\n", name.escape_debug()));
    }
    Ok(())
}

/// Uses a private node that opens no ports. The data is durable on return.
fn load(
    work: &Work,
    (restore, snapshot): (&backup::Restore, &RestoreSnapshot),
    pending: Option<&Pending>,
    dir: &Path,
) -> backup::Result<u64> {
    // The cluster could not go back to an earlier state if it found damage.
    if pending.is_some() && restore.has_fallback() {
        snapshot.check(work, &[user_tables()])?;
    }
    let of_node = |error: cluster::Error| txn::Error::Cluster(Box::new(error));
    let (engine, log) =
        open_storage(dir, &HybridOptions::within(ENGINE_BYTES)).map_err(backup::Error::Wrong)?;
    let env = Arc::new(After(SystemEnv::default(), snapshot.ts()));
    let node = cluster::Node::start(NodeOptions::default(), engine, log, env).map_err(of_node)?;
    let leader = node.leader().ok_or_else(|| of_node(cluster::Error::NotAlone))?;
    let loaded = TxnDb::new(leader, Limits::default()).map_err(Into::into);
    let loaded = loaded.and_then(|db| fill(work, (restore, snapshot), pending, &db));
    let closed = node.shutdown().map_err(of_node);
    loaded.and_then(|entries| Ok(closed.map(|()| entries)?))
}

fn fill(
    work: &Work,
    (restore, snapshot): (&backup::Restore, &RestoreSnapshot),
    pending: Option<&Pending>,
    db: &Arc<TxnDb>,
) -> backup::Result<u64> {
    let (ts, runtime) = (snapshot.ts(), tokio::runtime::Handle::current());
    let span = pending.map_or_else(txn::lasting, |_| Span { hi: user_tables().lo, ..txn::lasting() });
    let entries = snapshot.load(work, db, span, |_, _| Ok(()))?;
    runtime.block_on(db.forget_before(ts))?;
    restore.record_origin(db)?;
    runtime.block_on(restore_id::renew(db, ts))?;
    if let Some(Pending { nodes, place, backup }) = pending {
        PendingRestore::begin(db, (place.clone(), backup.clone()), ts, usize::from(*nodes))?;
    }
    disable_subscriptions(db).map(|()| entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_in_utc_unless_it_has_an_offset() {
        for text in ["2026-12-23 10:15:07", "2026-12-23T10:15:07Z", "2026-12-23 11:15:07.000+01"] {
            assert_eq!(time(parse_timestamp(text).unwrap()), "2026-12-23 10:15:07.000+00");
        }
        for text in [
            "yesterday",
            "1969-01-01 00:00:00",
            "2026-12-23 10:15:07[Europe/Berlin]",
            "2026-12-23 10:15:07 CET",
        ] {
            assert!(parse_timestamp(text).is_err(), "{text}");
        }
    }
}
