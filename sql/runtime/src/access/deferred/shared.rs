//! Rows that duplicate a deferrable unique key, until the key is checked.

use super::ConstraintState;
use crate::resources::Engine;
use bytes::Bytes;
use sql_plan::table::IndexCodec;
use sql_syntax::words::Deferral;
use sql_types::{Oid, Result};
use std::sync::Arc;
use txn::Key;

/// A row whose key another one has.
#[derive(Clone, Debug)]
pub struct Shared {
    pub table: Oid,
    pub index: Oid,
    pub constraint: Oid,
    pub deferral: Deferral,
    /// The entry of the row that has the key for its own.
    pub own: Key,
    /// The row, as entries hold it.
    pub row: Bytes,
    pub number: u64,
}

impl ConstraintState {
    /// From which number on `settle` looks at the keys that are shared from now on.
    pub fn shared_from_now(&self) -> u64 {
        self.next_shared
    }

    pub fn share(&mut self, engine: &Engine, beside: Key, shared: Shared) -> Result<()> {
        self.require_room(engine)?;
        let number = self.next_shared;
        self.next_shared += 1;
        Arc::make_mut(&mut self.shared).insert(beside, Shared { number, ..shared });
        Ok(())
    }

    /// The entry is gone, or in another place; `false`: it was not beside another one.
    pub fn forget(&mut self, beside: &Key) -> bool {
        self.shared.contains_key(beside) && Arc::make_mut(&mut self.shared).remove(beside).is_some()
    }

    /// The first row beside the one that has a key for its own.
    pub fn next_beside(&self, own: &Key) -> Option<(Key, Bytes)> {
        let all = Key::from(IndexCodec::all_beside(own));
        let (beside, shared) = self.shared.range(all..).next()?;
        (shared.own == *own).then(|| (beside.clone(), shared.row.clone()))
    }
}
