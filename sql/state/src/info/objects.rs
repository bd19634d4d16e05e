//! A session's named statements and cursors, as `pg_prepared_statements` and `pg_cursors` show them: statements and portals
//! themselves belong to the session, which is busy while a statement reads these entries. A function executes a prepared statement
//! from its entry. What it prepares or deallocates is noted, and the session follows when the calling statement ends.

use super::opened::{CursorState, OpenCursors};
use super::profiler::Profiler;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::IndexDescriptor;
use sql_catalog::ir::OutputColumn;
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Statements one session may keep; a client that leaks them gets 53400 before the node runs out of memory.
const MAX_STATEMENTS: usize = 100_000;

#[derive(Default)]
pub struct SessionObjects {
    /// A B-tree would take half as much again, in each of thousands of sessions.
    statements: Mutex<FxHashMap<Box<str>, StatementEntry>>,
    /// The names that functions have prepared or deallocated in the running statement.
    changed_statements: Mutex<BTreeSet<Box<str>>>,
    has_changed_statements: AtomicBool,
    pub(super) cursors: Mutex<BTreeMap<Box<str>, CursorEntry>>,
    pub(super) opened: OpenCursors,
    /// The running statement has the unnamed portal: it came by the extended protocol.
    in_portal: AtomicBool,
    pub profiler: Profiler,
    /// Of the extension `hypopg`: only EXPLAIN without ANALYZE sees them.
    pub hypothetical_indexes: Mutex<Vec<IndexDescriptor>>,
}

#[derive(Clone)]
pub struct StatementEntry {
    pub text: Arc<str>,
    /// Where the statement itself is in `text`.
    pub range: Range<usize>,
    /// Whether it has AS OF SYSTEM TIME.
    pub is_historical: bool,
    pub columns: Option<Arc<[OutputColumn]>>,
    pub params: Box<[Oid]>,
    pub from_sql: bool,
    pub uses: Arc<AtomicU64>,
    pub since: i64,
    /// Uses that the plan had before it got the name.
    pub used_before: u64,
}

impl StatementEntry {
    /// Returns the statement without the PREPARE around it.
    pub fn source(&self) -> &str {
        &self.text[self.range.clone()]
    }
}

pub fn no_statement(name: &str) -> SqlError {
    let message = match name {
        "" => "unnamed prepared statement does not exist".to_owned(),
        name => format!("prepared statement \"{name}\" does not exist"),
    };
    SqlError::new(SqlState::INVALID_SQL_STATEMENT_NAME, message)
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

    /// Fails with 26000 if there is no statement of that name.
    pub fn statement(&self, name: &str) -> Result<StatementEntry> {
        self.statements.lock().get(name).cloned().ok_or_else(|| no_statement(name))
    }

    /// Fails with 42P05 if the name is taken, and with 53400 if the session has too many statements.
    pub fn check_statement_free(&self, name: &str) -> Result<()> {
        let statements = self.statements.lock();
        if statements.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_PREPARED_STATEMENT, message));
        }
        if statements.len() >= MAX_STATEMENTS {
            let message = format!("a session can keep at most {MAX_STATEMENTS} prepared statements");
            return Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    /// Adds a statement that a function has prepared. As in PostgreSQL, no rollback undoes this.
    pub fn prepare(&self, name: &str, statement: StatementEntry) -> Result<()> {
        self.check_statement_free(name)?;
        self.put_statement(name, statement);
        self.note_changed(vec![name.into()]);
        Ok(())
    }

    /// Removes a statement for a function, or without a name all of them.
    pub fn deallocate(&self, name: Option<&str>) -> Result<()> {
        let names = match name {
            Some(name) => {
                vec![self.statements.lock().remove_entry(name).ok_or_else(|| no_statement(name))?.0]
            }
            None => self.statements.lock().drain().map(|(name, _)| name).collect(),
        };
        self.note_changed(names);
        Ok(())
    }

    fn note_changed(&self, names: Vec<Box<str>>) {
        self.changed_statements.lock().extend(names);
        self.has_changed_statements.store(true, Ordering::Relaxed);
    }

    #[inline]
    pub fn has_changed_statements(&self) -> bool {
        self.has_changed_statements.load(Ordering::Relaxed)
    }

    pub fn take_changed_statements(&self) -> BTreeSet<Box<str>> {
        self.has_changed_statements.store(false, Ordering::Relaxed);
        std::mem::take(&mut *self.changed_statements.lock())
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
                prepared.columns.as_ref().map_or(Datum::Null, |columns| {
                    Datum::array(Oid::REGTYPE, columns.iter().map(|it| Datum::Oid(it.ty.oid)).collect())
                }),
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
