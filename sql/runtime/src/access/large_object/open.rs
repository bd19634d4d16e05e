//! The large object descriptors that a transaction has open.

use super::functions::Mode;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::ReadView;

/// Descriptors of one transaction, at most.
const MAX: usize = 100_000;

/// One that `lo_open` made.
#[derive(Clone)]
pub(crate) struct Open {
    pub(super) object: Oid,
    /// Where the next chunk begins.
    pub(super) at: u64,
    pub(super) mode: Mode,
    /// The fixed snapshot of a read-only descriptor.
    pub(super) view: Option<ReadView>,
    number: u64,
}

/// The descriptors of one transaction, by their number.
#[derive(Clone, Default)]
pub(crate) struct OpenObjects {
    slots: Vec<Option<Open>>,
    /// How many there have been.
    opened: u64,
    /// The object that this transaction made last: nobody else can know of it.
    made: Option<Oid>,
}

/// A savepoint to roll back to.
#[derive(Clone, Copy)]
pub(crate) struct Since(u64);

impl OpenObjects {
    pub(super) fn open(&mut self, object: Oid, mode: Mode, view: Option<ReadView>) -> Result<i32> {
        let free = self.slots.iter().position(Option::is_none).unwrap_or(self.slots.len());
        if free >= MAX {
            let message = format!("a transaction can have at most {MAX} large objects open");
            return Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message));
        }
        let open = Some(Open { object, at: 0, mode, view, number: self.opened });
        self.opened += 1;
        match self.slots.get_mut(free) {
            Some(slot) => *slot = open,
            None => self.slots.push(open),
        }
        i32::try_from(free).map_err(|_| SqlError::internal("a descriptor beyond their bound"))
    }

    /// Reports 42704 for a number that is none of an open one.
    pub(super) fn get(&mut self, descriptor: i32) -> Result<&mut Open> {
        let slot = usize::try_from(descriptor).ok().and_then(|at| self.slots.get_mut(at)?.as_mut());
        slot.ok_or_else(|| {
            let message = format!("invalid large-object descriptor: {descriptor}");
            SqlError::new(SqlState::UNDEFINED_OBJECT, message)
        })
    }

    pub(super) fn close(&mut self, descriptor: i32) -> Result<()> {
        self.get(descriptor)?;
        self.close_where(|at, _| i32::try_from(at) == Ok(descriptor));
        Ok(())
    }

    /// The object is gone.
    pub(super) fn close_all_of(&mut self, object: Oid) {
        self.close_where(|_, open| open.object == object);
    }

    fn close_where(&mut self, ends: impl Fn(usize, &Open) -> bool) {
        for (at, slot) in self.slots.iter_mut().enumerate() {
            slot.take_if(|open| ends(at, open));
        }
    }

    pub(super) fn note_made(&mut self, object: Oid) {
        self.made = Some(object);
    }

    pub(super) fn is_made(&self, object: Oid) -> bool {
        self.made == Some(object)
    }

    pub(crate) fn now(&self) -> Since {
        Since(self.opened)
    }

    /// Closes what was opened since.
    pub(crate) fn rollback_to(&mut self, since: Since) {
        self.made = None;
        self.close_where(|_, open| open.number >= since.0);
    }
}
