//! The session's cursors, which its statements and the bodies of its functions share by name. What a body opens or closes is
//! noted, and the session's portals follow when the statement ends.

use super::objects::{CursorEntry, SessionObjects};
use parking_lot::Mutex;
use sql_catalog::ir::OutputColumn;
use sql_types::{Result, SqlError, SqlState};
use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Portals that one session may hold open.
pub(crate) const MAX_PORTALS: usize = 10_000;

/// A cursor's execution state; only higher layers know its type.
pub type CursorState = Box<dyn Any + Send>;

#[derive(Default)]
pub(super) struct OpenCursors {
    changes: Mutex<Changes>,
    has_changes: AtomicBool,
    /// Numbers cursors in the order of their opening.
    next: AtomicU64,
    unnamed: AtomicU64,
}

/// Changes by function bodies that are not yet applied to the portals.
#[derive(Default)]
pub struct Changes {
    pub closed: Vec<String>,
    pub opened: Vec<OpenedCursor>,
}

pub struct OpenedCursor {
    pub name: String,
    number: u64,
    pub columns: Arc<[OutputColumn]>,
}

impl SessionObjects {
    /// Generates a name for an unnamed cursor.
    pub fn unnamed_cursor(&self) -> String {
        format!("<unnamed portal {}>", self.opened.unnamed.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// 42P03 when there is a cursor of that name.
    pub fn check_unused(&self, name: &str) -> Result<()> {
        let cursors = self.cursors.lock();
        if cursors.contains_key(name) {
            return Err(SqlError::new(
                SqlState::DUPLICATE_CURSOR,
                format!("cursor \"{name}\" already in use"),
            ));
        }
        check_room(cursors.len())
    }

    /// A body opens a cursor.
    pub fn open(&self, name: &str, cursor: CursorEntry, columns: Arc<[OutputColumn]>) {
        self.cursors.lock().insert(name.into(), cursor);
        let number = self.opened.next.fetch_add(1, Ordering::Relaxed);
        self.opened.changes.lock().opened.push(OpenedCursor { name: name.to_owned(), number, columns });
        self.opened.has_changes.store(true, Ordering::Relaxed);
    }

    /// Closes a cursor for a function body and returns its execution state.
    pub fn close(&self, name: &str) -> Result<CursorState> {
        let state = self.take_cursor(name)?;
        self.remove_cursor(name);
        let mut changes = self.opened.changes.lock();
        match changes.opened.iter().rposition(|cursor| cursor.name == name) {
            Some(at) => drop(changes.opened.remove(at)),
            None => changes.closed.push(name.to_owned()),
        }
        self.opened.has_changes.store(true, Ordering::Relaxed);
        Ok(state)
    }

    /// Takes a cursor out to move it; `return_cursor` brings it back. 34000 when there is none of that name.
    pub fn take_cursor(&self, name: &str) -> Result<CursorState> {
        let mut cursors = self.cursors.lock();
        cursors
            .get_mut(name)
            .ok_or_else(|| no_cursor_error(name))?
            .state
            .take()
            .ok_or_else(|| cannot_run(name))
    }

    pub fn return_cursor(&self, name: &str, state: CursorState) {
        if let Some(cursor) = self.cursors.lock().get_mut(name) {
            cursor.state = Some(state);
        }
    }

    pub fn take_changes(&self) -> Option<Changes> {
        self.opened.has_changes.load(Ordering::Relaxed).then(|| {
            self.opened.has_changes.store(false, Ordering::Relaxed);
            std::mem::take(&mut *self.opened.changes.lock())
        })
    }

    /// A savepoint for the set of open cursors.
    pub fn opened_mark(&self) -> u64 {
        self.opened.next.load(Ordering::Relaxed)
    }

    /// Closes what bodies have opened since, in the running statement.
    pub fn close_since(&self, mark: u64) {
        let is_newer = |cursor: &mut OpenedCursor| cursor.number >= mark;
        let newer: Vec<OpenedCursor> = self.opened.changes.lock().opened.extract_if(.., is_newer).collect();
        newer.iter().for_each(|cursor| self.remove_cursor(&cursor.name));
    }

    pub fn has_cursor(&self, name: &str) -> bool {
        self.cursors.lock().contains_key(name)
    }
}

/// Rejects a new portal if the limit is reached.
pub fn check_room(open: usize) -> Result<()> {
    if open < MAX_PORTALS {
        return Ok(());
    }
    let message = format!("a session can hold at most {MAX_PORTALS} portals");
    Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message))
}

pub fn no_cursor_error(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
}

/// For a cursor that is being moved, or whose query has failed.
pub fn cannot_run(name: &str) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("portal \"{name}\" cannot be run"))
}
