//! The sessions of one scene, each on a thread of its own, and one that watches who is blocked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use launcher::wire::{QueryResult, Target, Wire, WireError};

use super::result::{self, Processes};
use crate::runner::Protocol;

/// Timeout for one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for results between polls for blocked sessions.
const LISTEN: Duration = Duration::from_millis(2);

type Reply = (String, Result<Vec<QueryResult>, WireError>);

struct Session {
    pid: i32,
    statements: Sender<String>,
    thread: JoinHandle<()>,
}

/// One scene under way.
pub struct Scene<'a> {
    target: &'a Target,
    protocol: Protocol,
    schema: &'a str,
    title: String,
    sessions: BTreeMap<String, Session>,
    processes: Processes,
    /// Sessions that have not responded yet.
    pending: BTreeSet<String>,
    replies: (Sender<Reply>, Receiver<Reply>),
    watcher: Option<Wire>,
}

impl<'a> Scene<'a> {
    pub fn new(target: &'a Target, protocol: Protocol, schema: &'a str, title: &str) -> Scene<'a> {
        Scene {
            target,
            protocol,
            schema,
            title: title.to_owned(),
            sessions: BTreeMap::new(),
            processes: Processes::new(),
            pending: BTreeSet::new(),
            replies: mpsc::channel(),
            watcher: None,
        }
    }

    pub fn title(&self) -> &str {
        &self.title
    }

    /// Sends a statement and returns everything that happens until every session is idle or blocked.
    pub fn step(&mut self, name: &str, sql: &str, until_finished: bool) -> Result<Vec<String>, String> {
        if self.pending.contains(name) {
            return Err(format!("{}: session {name} still waits; it cannot run {sql:?}", self.title));
        }
        self.open(name).map_err(|error| format!("session {name}: {error}"))?;
        self.sessions[name].statements.send(sql.to_owned()).map_err(|error| error.to_string())?;
        self.pending.insert(name.to_owned());
        let mut results = self.settle(until_finished.then_some(name))?;
        let mut lines = match results.remove(name) {
            Some(lines) => lines,
            None => vec!["waits".to_owned()],
        };
        for (other, late) in results {
            lines.extend(late.into_iter().map(|line| format!("{other}: {line}")));
        }
        Ok(lines)
    }

    /// Ends the sessions; an error if one of them still waits.
    pub fn end(self) -> Result<(), String> {
        let waiting: Vec<&str> = self.pending.iter().map(String::as_str).collect();
        let outcome = match &waiting[..] {
            [] => Ok(()),
            names => Err(format!("  {}: ends while {} wait", self.title, names.join(", "))),
        };
        let (idle, _blocked): (Vec<_>, Vec<_>) =
            self.sessions.into_iter().partition(|(name, _)| !self.pending.contains(name));
        // The threads of blocked sessions end when their blockers do.
        for (_, Session { statements, thread, .. }) in idle {
            drop(statements);
            thread.join().map_err(|_| "a session's thread panicked".to_owned())?;
        }
        outcome
    }

    fn open(&mut self, name: &str) -> Result<(), WireError> {
        if self.sessions.contains_key(name) {
            return Ok(());
        }
        let mut wire = Wire::connect(self.target, STEP_TIMEOUT)?;
        wire.simple(&format!("SET search_path TO {}", self.schema))?;
        let pid = wire.cancel_key.map_or(0, |(pid, _)| pid);
        let (statements, inbox) = mpsc::channel();
        let (replies, own, protocol) = (self.replies.0.clone(), name.to_owned(), self.protocol);
        let thread = std::thread::spawn(move || serve(wire, protocol, &own, &inbox, &replies));
        self.processes.insert(pid, name.to_owned());
        self.sessions.insert(name.to_owned(), Session { pid, statements, thread });
        Ok(())
    }

    /// Collects results until every session is idle or blocked by one that is, permanently.
    fn settle(&mut self, must_finish: Option<&str>) -> Result<BTreeMap<String, Vec<String>>, String> {
        let mut results = BTreeMap::new();
        let deadline = Instant::now() + STEP_TIMEOUT;
        while !self.pending.is_empty() {
            if let Ok((name, reply)) = self.replies.1.recv_timeout(LISTEN) {
                self.pending.remove(&name);
                results.insert(name, result::lines(&reply, &self.processes));
                continue;
            }
            let blocked =
                self.all_blocked().map_err(|error| format!("polling for blocked sessions: {error}"))?;
            if blocked && must_finish.is_none_or(|name| results.contains_key(name)) {
                return Ok(results);
            }
            if Instant::now() > deadline {
                return Err(format!("{}: no response in {STEP_TIMEOUT:?}", self.title));
            }
        }
        Ok(results)
    }

    /// Whether every pending session waits for an idle one, directly or not. Those in a cycle do not: the server is about to
    /// break it.
    fn all_blocked(&mut self) -> Result<bool, WireError> {
        let mut free: BTreeSet<i32> = self.idle();
        let mut waiting: Vec<(i32, Vec<i32>)> = Vec::new();
        for name in self.pending.clone() {
            let pid = self.sessions[&name].pid;
            waiting.push((pid, self.blockers(pid)?));
        }
        loop {
            let before = waiting.len();
            waiting.retain(|(pid, blockers)| {
                let reaches = blockers.iter().any(|blocker| free.contains(blocker));
                if reaches {
                    free.insert(*pid);
                }
                !reaches
            });
            if waiting.is_empty() || waiting.len() == before {
                return Ok(waiting.is_empty());
            }
        }
    }

    fn idle(&self) -> BTreeSet<i32> {
        let idle = self.sessions.iter().filter(|(name, _)| !self.pending.contains(*name));
        // 0 stands for a prepared transaction.
        idle.map(|(_, session)| session.pid).chain([0]).collect()
    }

    fn blockers(&mut self, pid: i32) -> Result<Vec<i32>, WireError> {
        let watcher = match &mut self.watcher {
            Some(watcher) => watcher,
            none => none.insert(Wire::connect(self.target, STEP_TIMEOUT)?),
        };
        let result = watcher.simple(&format!("SELECT pg_blocking_pids({pid})"))?;
        let list = result.first().and_then(QueryResult::single).unwrap_or("{}");
        Ok(list.trim_matches(['{', '}']).split(',').filter_map(|pid| pid.parse().ok()).collect())
    }
}

fn serve(mut wire: Wire, protocol: Protocol, name: &str, inbox: &Receiver<String>, replies: &Sender<Reply>) {
    while let Ok(sql) = inbox.recv() {
        let several = sql.contains(';');
        let reply = match protocol {
            Protocol::Extended if !several => wire.extended(&sql, &[]).map(|result| vec![result]),
            _ => wire.simple(&sql),
        };
        // Nobody listens any more when the scene was given up.
        if replies.send((name.to_owned(), reply)).is_err() {
            return;
        }
    }
}
