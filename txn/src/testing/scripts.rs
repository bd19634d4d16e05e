//! Golden scripts: sessions side by side, one command per line, the result behind `=>`.
//!
//! `tests/golden/*.txt`. A line is `session command arguments`; a command that waits returns `waits` and its result appears
//! behind the line that ended the wait. Run with `UPDATE_GOLDEN=1` to regenerate the results, then read the diff. `rules` says
//! which script guards which rule.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;

use super::TestNode;
use crate::backend::Backend;
use crate::injected::Bug;
use crate::{
    Direction, Error, Isolation, Key, KvBlock, Limits, LockMode, LockObject, LockSession, SavepointId, Span,
    TableMode, Transaction, TxnDb, TxnOptions, WaitPolicy,
};

/// The caches that every script is played with.
pub(super) const CACHES: [usize; 2] = [1 << 20, 0];

/// The table of the scripts that lock one.
const TABLE: LockObject = LockObject::Table { database: 1, table: 1 };

type Running = BoxFuture<'static, (Option<Transaction>, String)>;

#[derive(Default)]
struct Session {
    txn: Option<Transaction>,
    running: Option<Running>,
    savepoints: BTreeMap<String, SavepointId>,
}

struct Stage {
    node: Arc<TestNode>,
    db: Arc<TxnDb>,
    sessions: BTreeMap<String, Session>,
    /// A timestamp that has left the oracle and not arrived.
    late: Option<storage::Ts>,
}

/// Where the script of this name is.
pub(super) fn path(name: &str) -> std::path::PathBuf {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");
    std::path::Path::new(directory).join(name)
}

#[test]
fn the_scripts_match_their_goldens() {
    let mut seen = 0;
    for file in std::fs::read_dir(path("")).unwrap() {
        let path = file.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        for cache_bytes in CACHES {
            let played = play(&text, cache_bytes, None);
            if std::env::var_os("UPDATE_GOLDEN").is_some() {
                std::fs::write(&path, &played).unwrap();
            } else {
                assert_eq!(played, text, "{} with a cache of {cache_bytes}", path.display());
            }
        }
        seen += 1;
    }
    assert!(seen >= 5, "the scripts are there");
}

/// The script with its results. An injected bug ends it where it shows: what follows would make no sense.
pub(super) fn play(text: &str, cache_bytes: usize, bug: Option<Bug>) -> String {
    let (node, db) = TestNode::start(&Limits { cache_bytes, ..Limits::default() });
    node.participant.injected.inject(bug);
    let mut stage = Stage { node, db, sessions: BTreeMap::new(), late: None };
    let mut out = String::new();
    for line in text.lines().filter(|line| !line.starts_with("=>") && !line.starts_with("   =>")) {
        writeln!(out, "{line}").unwrap();
        if !line.starts_with('#') && !line.is_empty() {
            stage.line(line, &mut out);
        }
        if bug.is_some() && !text.starts_with(&out) {
            break;
        }
    }
    stage.node.hold(false);
    out
}

impl Stage {
    fn line(&mut self, line: &str, out: &mut String) {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["node", "hold"] => self.node.hold(true),
            ["node", "apply"] => self.node.hold(false),
            ["node", "apply_one"] => assert!(self.node.apply_next(), "nothing is held"),
            ["node", "apply_second"] => assert!(self.node.apply_nth(1), "nothing is held"),
            ["node", "timestamp_leaves"] => self.late = self.node.next_ts().ok(),
            ["node", "timestamp_arrives"] => self.node.deliver_late(self.late.take().expect("one has left")),
            ["node", "counts"] => writeln!(out, "=> {}", self.counts()).unwrap(),
            ["node", "split", key] => self.node.split(key.as_bytes()),
            ["node", "resolve"] => drop(self.node.run_jobs()),
            ["node", "reject"] => assert!(self.node.reject_next(), "nothing is held"),
            ["node", "forget_locks"] => self.node.participant.locks.forget_all(),
            [name, ref command @ ..] => {
                let session = self.sessions.entry(name.to_string()).or_default();
                assert!(session.running.is_none(), "{name} still waits: {line}");
                session.begin(&self.db, command);
                if !session.poll(name, true, out) {
                    writeln!(out, "=> waits").unwrap();
                }
            }
            [] => {}
        }
        let mut moved = true;
        while moved {
            moved = false;
            for (name, session) in &mut self.sessions {
                moved |= session.running.is_some() && session.poll(name, false, out);
            }
        }
    }
}

impl Stage {
    fn counts(&self) -> String {
        let total = self.db.metrics();
        format!(
            "{} commits, {} of them in several ranges; {} conflicts, {} of them under READ COMMITTED",
            total.commits, total.range_spanning_commits, total.conflicts, total.read_committed_conflicts
        )
    }
}

impl Session {
    /// Polls the running command; writes its result if it has one.
    fn poll(&mut self, name: &str, own_line: bool, out: &mut String) -> bool {
        let Some(running) = &mut self.running else { return true };
        let Some((txn, result)) = running.now_or_never() else { return false };
        self.txn = txn;
        self.running = None;
        if own_line {
            writeln!(out, "=> {result}").unwrap();
        } else {
            writeln!(out, "   => {name} {result}").unwrap();
        }
        true
    }

    fn begin(&mut self, db: &Arc<TxnDb>, command: &[&str]) {
        let mut txn = self.txn.take();
        match *command {
            ["begin", level] => {
                let isolation = match level {
                    "rr" => Isolation::RepeatableRead,
                    "ser" => Isolation::Serializable,
                    _ => Isolation::ReadCommitted,
                };
                txn = Some(db.begin(TxnOptions { isolation, ..TxnOptions::default() }));
            }
            ["savepoint", name] => {
                let id = txn.as_mut().expect("in a transaction").savepoint();
                self.savepoints.insert(name.into(), id);
            }
            ["rollback_to", name] => {
                txn.as_mut().expect("in a transaction").rollback_to(self.savepoints[name]).unwrap();
            }
            ["release", name] => {
                txn.as_mut().expect("in a transaction").release(self.savepoints[name]).unwrap();
            }
            ["await_writers"] => {
                let locks = LockSession::new(db.clone(), 0);
                self.running = Some(await_writers(txn, locks).boxed());
                return;
            }
            _ => {
                let txn = txn.expect("in a transaction");
                let command: Vec<String> = command.iter().map(|word| word.to_string()).collect();
                self.running = Some(run(txn, command).boxed());
                return;
            }
        }
        self.txn = txn;
        self.running = Some(std::future::ready((self.txn.take(), "ok".to_string())).boxed());
    }
}

/// Waits for those who are writing the table, as the builder of an index does.
async fn await_writers(txn: Option<Transaction>, locks: LockSession) -> (Option<Transaction>, String) {
    let awaited = locks.await_holders(TABLE, TableMode::Share, None, |_| ()).await;
    (txn, awaited.map_or_else(|error| describe(&error), |()| "ok".into()))
}

async fn run(mut txn: Transaction, command: Vec<String>) -> (Option<Transaction>, String) {
    let words: Vec<&str> = command.iter().map(String::as_str).collect();
    let result = match words[..] {
        ["commit"] => {
            let result = match txn.commit().await {
                Ok(_) => "committed".into(),
                Err(error) => describe(&error),
            };
            return (None, result);
        }
        ["rollback"] => {
            txn.rollback();
            return (None, "rolled back".into());
        }
        ["get", key] => {
            txn.start_statement();
            show(txn.view().get(key.as_bytes()).await)
        }
        ["again", key] => show(txn.view().get(key.as_bytes()).await),
        ["latest", key] => show(txn.get_latest(key.as_bytes()).await),
        ["scan", lo, hi] => scan(&mut txn, lo, hi, Direction::Forward).await,
        ["scan", lo, hi, "back"] => scan(&mut txn, lo, hi, Direction::Reverse).await,
        ["lock", key, mode] => lock(&mut txn, key, mode, WaitPolicy::Wait { timeout: None }).await,
        ["lock", key, mode, "nowait"] => lock(&mut txn, key, mode, WaitPolicy::NoWait).await,
        ["lock", key, mode, "skip"] => lock(&mut txn, key, mode, WaitPolicy::Skip).await,
        ["write_table"] => {
            let wait = WaitPolicy::Wait { timeout: None };
            let locked = txn.lock_table(TABLE, TableMode::RowExclusive, wait).await;
            locked.map_or_else(|error| describe(&error), |()| "ok".into())
        }
        ["put", key, row] => {
            txn.put(word(key), row.to_owned().into());
            "ok".into()
        }
        ["insert", key, row] => {
            txn.insert(word(key), row.to_owned().into(), 1);
            "ok".into()
        }
        ["delete", key] => {
            txn.delete(word(key));
            "ok".into()
        }
        ["put_own", key, row] => {
            txn.put_own(word(key), row.to_owned().into());
            "ok".into()
        }
        ["delete_own", key] => {
            txn.delete_own(word(key));
            "ok".into()
        }
        ["require_span", lo, hi] => {
            let ts = txn.statement_ts();
            txn.require_span(span(lo, hi), ts);
            "ok".into()
        }
        _ => panic!("no such command: {words:?}"),
    };
    (Some(txn), result)
}

async fn lock(txn: &mut Transaction, key: &str, mode: &str, wait: WaitPolicy) -> String {
    txn.start_statement();
    let mode = match mode {
        "key_share" => LockMode::KeyShare,
        "share" => LockMode::Share,
        "no_key" => LockMode::NoKeyUpdate,
        _ => LockMode::Update,
    };
    match txn.lock(&[word(key)], mode, wait).await {
        Err(error) => describe(&error),
        Ok(locked) if locked[0].skipped => "skipped".into(),
        Ok(mut locked) => {
            let changed = if locked[0].changed_since_snapshot { " (changed)" } else { "" };
            format!("locked {}{changed}", show(Ok(locked.remove(0).newest)))
        }
    }
}

async fn scan(txn: &mut Transaction, lo: &str, hi: &str, direction: Direction) -> String {
    txn.start_statement();
    let mut scan = txn.view().scan(span(lo, hi), direction);
    let (mut block, mut rows) = (KvBlock::new(), vec![]);
    while scan.next_block(2, 1 << 20, &mut block).await.unwrap() {
        for (key, row) in block.iter() {
            rows.push(format!("{}={}", String::from_utf8_lossy(key), String::from_utf8_lossy(row)));
        }
    }
    rows.join(" ")
}

fn span(lo: &str, hi: &str) -> Span {
    Span { lo: lo.as_bytes().to_vec(), hi: hi.as_bytes().to_vec() }
}

fn word(text: &str) -> Key {
    Key::copy_from_slice(text.as_bytes())
}

fn show(row: crate::Result<Option<bytes::Bytes>>) -> String {
    match row {
        Ok(Some(row)) => String::from_utf8_lossy(&row).into_owned(),
        Ok(None) => "nothing".into(),
        Err(error) => describe(&error),
    }
}

fn describe(error: &Error) -> String {
    match error {
        Error::WriteConflict { key } => format!("write conflict on {}", String::from_utf8_lossy(key)),
        Error::DuplicateKey { key, constraint } => {
            format!("duplicate key {} of constraint {constraint}", String::from_utf8_lossy(key))
        }
        other => other.to_string(),
    }
}
