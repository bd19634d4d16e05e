//! Cursors that bodies of functions open. What is still open when the statement ends is the session's from then on.

use super::kept::Kept;
use super::scroll::CursorRows;
use crate::ir::OutputColumn;
use crate::parse::FetchDirection;
use crate::resources::HeldRows;
use crate::types::Datum;
use crate::{Result, SqlError, SqlState};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(super) struct Opened {
    cursors: Mutex<Vec<OpenedCursor>>,
    /// Numbers them in the order of their opening.
    next: AtomicU64,
    unnamed: AtomicU64,
}

/// A cursor with all its rows.
pub(crate) struct OpenedCursor {
    pub(crate) name: String,
    number: u64,
    pub(crate) columns: Vec<OutputColumn>,
    /// NO SCROLL.
    only_forward: bool,
    pub(crate) rows: CursorRows,
}

impl OpenedCursor {
    /// Moves the cursor; the rows on its way.
    pub(crate) fn fetch(&mut self, direction: FetchDirection) -> Result<Vec<Vec<Datum>>> {
        if self.only_forward {
            self.rows.forward(direction)?;
        }
        Ok(self.rows.scroll(direction))
    }
}

impl Kept {
    /// A name for a cursor that got none.
    pub(crate) fn unnamed_cursor(&self) -> String {
        format!("<unnamed portal {}>", self.opened.unnamed.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// 42P03 when there is one of that name.
    pub(crate) fn open(
        &self,
        name: &str,
        only_forward: bool,
        columns: Vec<OutputColumn>,
        (rows, held): (Vec<Vec<Datum>>, HeldRows),
    ) -> Result<()> {
        let mut cursors = self.opened.cursors.lock();
        if self.has_cursor(name) || cursors.iter().any(|cursor| cursor.name == name) {
            let message = format!("cursor \"{name}\" already in use");
            return Err(SqlError::new(SqlState::DUPLICATE_CURSOR, message));
        }
        let number = self.opened.next.fetch_add(1, Ordering::Relaxed);
        let rows = CursorRows { kept: rows, held, position: 0 };
        cursors.push(OpenedCursor { name: name.to_owned(), number, columns, only_forward, rows });
        Ok(())
    }

    /// Takes a cursor out, to move it or for good. 34000 when there is none of that name.
    pub(crate) fn take_opened(&self, name: &str) -> Result<OpenedCursor> {
        let mut cursors = self.opened.cursors.lock();
        let at =
            cursors.iter().position(|cursor| cursor.name == name).ok_or_else(|| no_cursor_error(name))?;
        Ok(cursors.swap_remove(at))
    }

    /// Takes out all that are open.
    pub(crate) fn take_all_opened(&self) -> Vec<OpenedCursor> {
        std::mem::take(&mut *self.opened.cursors.lock())
    }

    pub(crate) fn put_opened(&self, cursor: OpenedCursor) {
        self.opened.cursors.lock().push(cursor);
    }

    /// For going back to what is open.
    pub(crate) fn opened_mark(&self) -> u64 {
        self.opened.next.load(Ordering::Relaxed)
    }

    /// Closes what was opened since.
    pub(crate) fn close_since(&self, mark: u64) {
        self.opened.cursors.lock().retain(|cursor| cursor.number < mark);
    }
}

pub(crate) fn no_cursor_error(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
}
