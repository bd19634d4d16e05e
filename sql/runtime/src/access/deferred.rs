//! Deferred constraints: the modes that SET CONSTRAINTS has set, and the checks pending until the transaction ends. Pending
//! checks count against the node's query memory.
//!
//! `keys`: foreign keys that wait, with their values `packed`. `shared`: unique keys. `triggers`: constraint triggers.

pub mod keys;
pub mod packed;
pub mod shared;
pub mod triggers;

use crate::resources::{Engine, HeldBytes};
use keys::{Cause, Missing, WaitingKeys};
use parking_lot::Mutex;
use shared::Shared;
use sql_plan::plan::ForeignKeyPlan;
use sql_plan::table::TableCodec;
use sql_syntax::words::Deferral;
use sql_types::{Oid, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use triggers::{WaitingTrigger, WaitingTriggers};
use txn::Key;

/// Bytes that a row with a key beside another one takes, and a row that an exclusion constraint watches.
const SHARED_BYTES: usize = 320;
const EXCLUDED_BYTES: usize = 2 * size_of::<Excluded>();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// At the end of each statement.
    Immediate,
    /// At the end of the transaction.
    Deferred,
}

/// The part of a transaction that a savepoint restores.
#[derive(Clone, Debug, Default)]
pub struct ConstraintState {
    /// SET CONSTRAINTS ALL.
    all: Option<Timing>,
    /// Constraints named since, by OID.
    named: BTreeMap<Oid, Timing>,
    pub waiting: WaitingKeys,
    pub triggers: WaitingTriggers,
    /// Deferred foreign keys whose rows were found: PostgreSQL looks for them when the transaction ends, and keeps the
    /// tables from changes until then.
    followed: Arc<BTreeMap<Oid, Followed>>,
    /// Rows that have a deferrable unique key beside another row, by their entries.
    pub shared: Arc<BTreeMap<Key, Shared>>,
    /// Numbers them in the order of writing.
    pub(super) next_shared: u64,
    /// New rows of tables with exclusion constraints.
    pub excluded: Arc<Vec<Excluded>>,
    /// The memory of all that, one account for all savepoints.
    held: Arc<Mutex<HeldBytes>>,
}

/// The table of a foreign key, and when that may be checked.
#[derive(Clone, Copy, Debug)]
struct Followed {
    table: Oid,
    deferral: Deferral,
}

impl ConstraintState {
    /// When a constraint is checked now.
    pub fn timing(&self, constraint: Oid, deferral: Deferral) -> Timing {
        let initially = match deferral {
            Deferral::Never => return Timing::Immediate,
            Deferral::OnRequest => Timing::Immediate,
            Deferral::Initially => Timing::Deferred,
        };
        self.named.get(&constraint).copied().or(self.all).unwrap_or(initially)
    }

    /// SET CONSTRAINTS ALL, or for some constraints.
    pub fn set(&mut self, constraints: Option<&[Oid]>, timing: Timing) {
        match constraints {
            Some(constraints) => {
                self.named.extend(constraints.iter().map(|oid| (*oid, timing)));
            }
            None => {
                self.all = Some(timing);
                self.named.clear();
            }
        }
        if timing == Timing::Immediate && !self.followed.is_empty() {
            let mut followed = std::mem::take(&mut self.followed);
            Arc::make_mut(&mut followed).retain(|constraint, followed| {
                self.timing(*constraint, followed.deferral) == Timing::Deferred
            });
            self.followed = followed;
        }
    }

    /// Keeps a key for the transaction's end.
    pub fn wait(&mut self, engine: &Engine, missing: &Missing) -> Result<()> {
        self.waiting.push(missing);
        self.require_room(engine)
    }

    /// A row refers to another one by a key that may be deferred.
    pub fn follow(&mut self, reference: &ForeignKeyPlan) {
        let (constraint, deferral) = (reference.key.oid, reference.key.deferral());
        if deferral != Deferral::Never
            && self.timing(constraint, deferral) == Timing::Deferred
            && !self.followed.contains_key(&constraint)
        {
            let followed = Followed { table: reference.child.table.oid, deferral };
            Arc::make_mut(&mut self.followed).insert(constraint, followed);
        }
    }

    /// As `wait`, with the key's values as `packed` has them.
    pub fn wait_packed(
        &mut self,
        engine: &Engine,
        reference: &Arc<ForeignKeyPlan>,
        values: &[u8],
    ) -> Result<()> {
        self.waiting.push_packed(reference, Cause::Referencing, values);
        self.require_room(engine)
    }

    /// Keeps a trigger for the transaction's end.
    pub fn wait_for_trigger(&mut self, engine: &Engine, trigger: WaitingTrigger) -> Result<()> {
        self.triggers.push(trigger);
        self.require_room(engine)
    }

    /// Fails with 53200 when there is no memory for the pending checks.
    pub fn require_room(&self, engine: &Engine) -> Result<()> {
        let rows = self.shared.len() * SHARED_BYTES + self.excluded.len() * EXCLUDED_BYTES;
        self.held.lock().set(engine, self.waiting.bytes() + self.triggers.bytes() + rows).map_err(|error| {
            error.with_hint(
                "Put referenced rows before the rows that refer to them, and change fewer rows at once.",
            )
        })
    }

    /// Keys that the transaction's end has to look at, and triggers that it runs.
    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len() + self.shared.len() + self.triggers.len()
    }

    pub fn has_waiting_triggers(&self) -> bool {
        self.triggers.len() > 0
    }

    pub fn has_waiting(&self) -> bool {
        self.waiting_count() > 0 || !self.excluded.is_empty()
    }

    /// Whether the checks that wait are quick, apart from waits.
    pub fn is_checked_soon(&self) -> bool {
        self.waiting_count() == self.waiting.len()
            && self.excluded.is_empty()
            && self.waiting.are_few_lookups()
    }

    /// Whether a check that waits concerns the table.
    pub fn waits_for(&self, table: Oid) -> bool {
        let concerns = |reference: &ForeignKeyPlan| {
            reference.child.table.oid == table || reference.parent.table.oid == table
        };
        let deferred = |excluded: &Excluded| excluded.unchecked && excluded.codec.table.oid == table;
        self.waiting.any_reference(concerns)
            || self.triggers.newest_first().any(|trigger| trigger.codec.table.oid == table)
            || self.followed.values().any(|followed| followed.table == table)
            || self.shared.values().any(|shared| shared.table == table)
            || self.excluded.iter().any(deferred)
    }
}

/// A new row, or one with new values, that a constraint watches.
#[derive(Clone, Debug)]
pub struct Excluded {
    pub codec: Arc<TableCodec>,
    /// Position among the table's indexes.
    pub index: usize,
    pub row: Key,
    /// The constraint is deferrable, and has not been checked yet.
    pub unchecked: bool,
}
