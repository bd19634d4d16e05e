//! A client that prepares transactions and ends them later, so that at every crash some are open. Each adds one to a
//! slot, a row of its own, and holds its lock until it is ended.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use launcher::wire::{Target, Wire, WireError};
use rand::RngExt;

use super::worker::{End, ended, retry_after_rollback};
use super::{RESPONSE_TIMEOUT, Stats, Verdict};

const SLOTS: usize = 24;

pub(super) const TABLE: &str = "CREATE TABLE bank_slot (id int PRIMARY KEY, n bigint NOT NULL)";

/// How a prepared transaction is ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Resolution {
    Commit,
    Rollback,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Free,
    /// PREPARE TRANSACTION was sent and not acknowledged.
    Preparing,
    Prepared,
    /// The end was sent and not acknowledged.
    Ending(Resolution),
}

/// What the client knows of a slot: its acknowledged value and the transaction that holds it.
#[derive(Debug, Clone, Copy, Default)]
struct Slot {
    value: i64,
    state: State,
}

/// All slots.
#[derive(Debug, Clone, Default)]
pub struct Slots([Slot; SLOTS]);

pub(super) fn fill(wire: &mut Wire) -> Result<(), WireError> {
    wire.simple(&format!("INSERT INTO bank_slot SELECT i, 0 FROM generate_series(0, {}) i", SLOTS - 1))
        .map(drop)
}

pub(super) fn run(slots: &mut Slots, target: &Target, stop: &AtomicBool) -> Result<Stats, String> {
    let mut stats = Stats::default();
    let Ok(mut wire) = Wire::connect(target, RESPONSE_TIMEOUT) else { return Ok(stats) };
    let mut rng = rand::rng();
    while !stop.load(Ordering::SeqCst) {
        let id = rng.random_range(0..SLOTS);
        let slot = &mut slots.0[id];
        let end = match slot.state {
            State::Free => prepare(&mut wire, id, slot),
            _ => end(
                &mut wire,
                id,
                slot,
                if rng.random_bool(0.5) { Resolution::Commit } else { Resolution::Rollback },
            ),
        };
        match end.map_err(|error| format!("slot {id}: {error}"))? {
            End::Done => stats.acknowledged += 1,
            End::Retry => stats.retried += 1,
            End::Gone { commit_sent } => {
                stats.open += u64::from(commit_sent);
                break;
            }
        }
    }
    Ok(stats)
}

fn prepare(wire: &mut Wire, id: usize, slot: &mut Slot) -> Result<End, String> {
    for sql in ["BEGIN".to_owned(), format!("UPDATE bank_slot SET n = n + 1 WHERE id = {id}")] {
        if let Err(error) = wire.simple(&sql) {
            return retry_after_rollback(ended(error, false)?, wire);
        }
    }
    slot.state = State::Preparing;
    let end = wire
        .simple(&format!("PREPARE TRANSACTION 'slot {id}'"))
        .map_or_else(|error| ended(error, true), |_| Ok(End::Done))?;
    match end {
        End::Done => slot.state = State::Prepared,
        // It was rolled back instead.
        End::Retry => slot.state = State::Free,
        End::Gone { .. } => {}
    }
    Ok(end)
}

fn end(wire: &mut Wire, id: usize, slot: &mut Slot, resolution: Resolution) -> Result<End, String> {
    slot.state = State::Ending(resolution);
    let verb = if resolution == Resolution::Commit { "COMMIT" } else { "ROLLBACK" };
    match wire.simple(&format!("{verb} PREPARED 'slot {id}'")) {
        Ok(_) => slot.is_ended(resolution),
        Err(error) => return ended(error, true),
    }
    Ok(End::Done)
}

impl Slot {
    fn is_ended(&mut self, resolution: Resolution) {
        self.value += i64::from(resolution == Resolution::Commit);
        self.state = State::Free;
    }

    /// Takes note of whether the transaction is there after a crash; returns whether that may be.
    fn settle(&mut self, is_there: bool) -> bool {
        let may_be = match self.state {
            State::Free => !is_there,
            State::Prepared => is_there,
            State::Preparing | State::Ending(_) => true,
        };
        match (self.state, is_there) {
            (State::Ending(resolution), false) => self.is_ended(resolution),
            (_, true) => self.state = State::Prepared,
            (_, false) => self.state = State::Free,
        }
        may_be
    }
}

/// Every prepared transaction is there, none that was ended, each with its lock and nobody else with one.
pub(super) fn check(wire: &mut Wire, slots: &mut Slots, verdict: &mut Verdict) -> Result<(), WireError> {
    let result = wire.simple("SELECT gid FROM pg_prepared_xacts")?.pop().unwrap_or_default();
    let there: BTreeSet<String> = result.rows.into_iter().flatten().flatten().collect();
    verdict.prepared = there.len();
    for (id, slot) in slots.0.iter_mut().enumerate() {
        let known = *slot;
        let is_there = there.contains(&format!("slot {id}"));
        if !slot.settle(is_there) {
            verdict
                .faults
                .push(format!("slot {id}: prepared transaction there: {is_there}, known {known:?}"));
        }
    }
    let values = super::verify::pairs(wire, "SELECT id, n FROM bank_slot")?;
    let free = super::verify::pairs(wire, "SELECT id, n FROM bank_slot FOR UPDATE SKIP LOCKED")?;
    for (id, slot) in slots.0.iter().enumerate() {
        let id = id as i64;
        if values.get(&id) != Some(&slot.value) {
            verdict.faults.push(format!("slot {id}: {:?}, known {slot:?}", values.get(&id)));
        }
        if free.contains_key(&id) != (slot.state == State::Free) {
            verdict.faults.push(format!("slot {id}: locked: {}, known {slot:?}", !free.contains_key(&id)));
        }
    }
    Ok(())
}

/// Ends what is still prepared, alternately by commit and by rollback, and looks at the result; returns how many there were.
pub fn end_all(target: &Target, slots: &mut Slots) -> Result<usize, String> {
    let mut wire = Wire::connect(target, RESPONSE_TIMEOUT).map_err(|error| error.to_string())?;
    let prepared = slots.0.iter_mut().enumerate().filter(|(_, slot)| slot.state == State::Prepared);
    let mut count = 0;
    for ((id, slot), resolution) in
        prepared.zip([Resolution::Commit, Resolution::Rollback].into_iter().cycle())
    {
        match end(&mut wire, id, slot, resolution)? {
            End::Done => count += 1,
            _ => return Err(format!("slot {id}: cannot be ended")),
        }
    }
    let mut verdict = Verdict::default();
    check(&mut wire, slots, &mut verdict).map_err(|error| error.to_string())?;
    if verdict.faults.is_empty() { Ok(count) } else { Err(verdict.faults.join("\n  ")) }
}
