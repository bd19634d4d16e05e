//! A session's named statements and cursors, as `pg_prepared_statements` and `pg_cursors` show them: statements and portals
//! themselves belong to the session, which is busy while a statement reads these entries.

use super::opened::{CursorState, OpenCursors};
use super::profiler::Profiler;
use crate::Oid;
use crate::catalog::IndexDescriptor;
use crate::types::{self, Datum};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Default)]
pub struct SessionObjects {
    /// A B-tree would take half as much again, in each of thousands of sessions.
    statements: Mutex<FxHashMap<Box<str>, StatementEntry>>,
    pub(super) cursors: Mutex<BTreeMap<Box<str>, CursorEntry>>,
    pub(super) opened: OpenCursors,
    /// The running statement has the unnamed portal: it came by the extended protocol.
    in_portal: AtomicBool,
    pub profiler: Profiler,
    /// Of the extension `hypopg`: only EXPLAIN without ANALYZE sees them.
    pub hypothetical_indexes: Mutex<Vec<IndexDescriptor>>,
}

pub struct StatementEntry {
    pub text: Arc<str>,
    pub params: Box<[Oid]>,
    pub from_sql: bool,
    pub uses: Arc<AtomicU64>,
    pub since: i64,
    /// Uses that the plan had before it got the name.
    pub used_before: u64,
}

pub struct CursorEntry {
    pub text: Arc<str>,
    pub hold: bool,
    pub binary: bool,
    pub scroll: bool,
    pub since: i64,
    /// `None` while it is moved, and for a portal of the protocol.
    pub state: Option<CursorState>,
}

impl std::fmt::Debug for SessionObjects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SessionObjects").finish_non_exhaustive()
    }
}

impl SessionObjects {
    /// A replanned statement keeps its original time and use counts.
    pub fn put_statement(&self, name: &str, statement: StatementEntry) {
        let mut statements = self.statements.lock();
        match statements.get_mut(name) {
            Some(known) => known.uses = statement.uses,
            None => drop(statements.insert(name.into(), statement)),
        }
    }

    pub fn remove_statement(&self, name: &str) {
        self.statements.lock().remove(name);
    }

    pub fn remove_statements(&self) {
        self.statements.lock().clear();
    }

    pub fn put_cursor(&self, name: &str, cursor: impl FnOnce() -> CursorEntry) {
        let mut cursors = self.cursors.lock();
        if !cursors.contains_key(name) {
            cursors.insert(name.into(), cursor());
        }
    }

    pub fn remove_cursor(&self, name: &str) {
        self.cursors.lock().remove(name);
    }

    /// Keeps the cursors of these names.
    pub fn retain_cursors(&self, keep: impl Fn(&str) -> bool) {
        self.cursors.lock().retain(|name, _| keep(name));
    }

    pub fn set_in_portal(&self, is: bool) {
        self.in_portal.store(is, Ordering::Relaxed);
    }

    /// The rows of `pg_prepared_statements`.
    pub fn statement_rows(&self) -> Vec<Vec<Datum>> {
        let row = |name: &str, prepared: &StatementEntry| {
            let types = prepared.params.iter().map(|ty| Datum::Oid(*ty)).collect();
            // Every plan is a generic plan.
            let uses = prepared.uses.load(Ordering::Relaxed).saturating_sub(prepared.used_before);
            vec![
                Datum::text(name),
                Datum::text(&*prepared.text),
                Datum::Timestamp(prepared.since),
                Datum::Array(Arc::new(types::ArrayValue::of(Oid::REGTYPE, types))),
                Datum::Bool(prepared.from_sql),
                Datum::Int8(uses as i64),
                Datum::Int8(0),
            ]
        };
        let statements = self.statements.lock();
        let by_name: BTreeMap<_, _> = statements.iter().collect();
        by_name.into_iter().map(|(name, prepared)| row(name, prepared)).collect()
    }

    /// The rows of `pg_cursors`; `running`: the current statement and its start time.
    pub fn cursor_rows(&self, running: Option<(String, i64)>) -> Vec<Vec<Datum>> {
        let row = |name: &str, cursor: &CursorEntry| {
            vec![
                Datum::text(name),
                Datum::text(&*cursor.text),
                Datum::Bool(cursor.hold),
                Datum::Bool(cursor.binary),
                Datum::Bool(cursor.scroll),
                Datum::Timestamp(cursor.since),
            ]
        };
        let own = running.filter(|_| self.in_portal.load(Ordering::Relaxed)).map(|(text, since)| {
            let cursor = CursorEntry {
                text: text.into(),
                hold: false,
                binary: false,
                scroll: false,
                since,
                state: None,
            };
            row("", &cursor)
        });
        self.cursors.lock().iter().map(|(name, cursor)| row(name, cursor)).chain(own).collect()
    }
}
