//! What has been proposed, acknowledged and applied anywhere; and what must hold of it.
//!
//! Each command leaves a marker that nothing overwrites, in one space of the engine, and writes or deletes one of a few slots
//! in the other. So an engine shows which commands it has applied, also those that came by a replay or a snapshot.

use std::collections::BTreeMap;

use cluster::{Descriptor, NodeId, ProposeError, Route, SpanSet, Term, keys};
use storage::Ts;
use storage::engine::{AnySnapshot, Op, RangeId, ReadMode, Snapshot as _, Space, WriteBatch};

use crate::world::Verdict;

pub const SLOTS: u64 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandState {
    Open,
    /// Some engine has held it.
    Applied,
    Acknowledged {
        index: u64,
    },
    Rejected(ProposeError),
    /// A later lease has begun to serve without it.
    Overtaken,
}

pub struct Command {
    pub route: Route,
    pub term: Term,
    pub proposed_at: u64,
    pub fate: CommandState,
}

#[derive(Default)]
pub struct Ledger {
    /// By id.
    pub commands: Vec<Command>,
    /// The acknowledged command with the highest id, of each range.
    pub newest: BTreeMap<RangeId, u64>,
    /// By parent and the version that it had: the index of the split, and the new range.
    pub splits: BTreeMap<(RangeId, u64), (u64, RangeId)>,
    /// The floors of the leases that have been valid.
    pub floors: BTreeMap<Term, Ts>,
    /// The newest timestamp issued under each lease.
    given: BTreeMap<Term, Ts>,
    leaders: BTreeMap<(RangeId, u64), NodeId>,
    /// Hashes by range and index: of the batch there, and of the state behind it.
    batches: BTreeMap<(RangeId, u64), u32>,
    states: BTreeMap<(RangeId, u64), u32>,
    /// Hashes of the rows of placed ranges, by range and index.
    pub(crate) placed_states: BTreeMap<(RangeId, u64), u32>,
    /// By range and version.
    spans: BTreeMap<(RangeId, u64), SpanSet>,
    /// The longest sequence of markers that an engine has shown.
    markers: BTreeMap<RangeId, Vec<u64>>,
}

pub fn key(range: RangeId, number: u64) -> Vec<u8> {
    [&[3][..], &range.0.to_be_bytes(), &number.to_be_bytes()].concat()
}

pub fn id_of(marker: &[u8]) -> u64 {
    u64::from_be_bytes(*marker.last_chunk().expect("a marker ends with an id"))
}

pub fn is_descriptor(key: &[u8]) -> bool {
    keys::owner(key).is_some_and(|range| key.starts_with(&keys::descriptor(range)))
}

impl Ledger {
    /// A new command, which writes `bytes` to a slot or deletes it.
    pub fn propose(&mut self, command: Command, bytes: Option<usize>) -> (u64, WriteBatch) {
        let (id, range, mut batch) = (self.commands.len() as u64, command.route.range, WriteBatch::new());
        let is_late = self.serving().is_some_and(|newest| command.term < newest);
        self.commands.push(Command {
            fate: if is_late { CommandState::Overtaken } else { CommandState::Open },
            ..command
        });
        batch.put(Space::Intent, &key(range, id), &[]);
        let mut slot = key(range, id % SLOTS);
        storage::mvcc::push_suffix(&mut slot, Ts::ZERO);
        match bytes {
            Some(bytes) => batch.put(Space::Data, &slot, &id.to_be_bytes().repeat(1 + bytes / 8)),
            None => batch.delete(Space::Data, &slot),
        }
        (id, batch)
    }

    /// The newest lease that has been valid.
    pub fn serving(&self) -> Option<Term> {
        self.floors.last_key_value().map(|(term, _)| *term)
    }

    pub fn holds(&self, engine: &AnySnapshot, id: u64) -> bool {
        let marker = key(self.commands[id as usize].route.range, id);
        engine.get(Space::Intent, &marker, ReadMode::Block).expect("memory does not fail").is_some()
    }

    pub fn leads(&mut self, node: NodeId, leads: &[(RangeId, u64)]) -> Verdict {
        for (range, term) in leads {
            let first = *self.leaders.entry((*range, *term)).or_insert(node);
            if first != node {
                return Err(format!(
                    "I1: nodes {} and {} lead range {} in term {term}",
                    first.0, node.0, range.0
                ));
            }
        }
        Ok(())
    }

    /// A handler has been notified of a batch.
    pub fn applied(&mut self, range: RangeId, index: u64, batch: &WriteBatch) -> Verdict {
        // The spans in a descriptor also depend on how far other ranges are applied: `spans` checks them.
        let is_descriptor = |op| matches!(op, Op::Put { key, .. } if is_descriptor(key));
        let hash = if batch.iter().any(is_descriptor) { 0 } else { crc32c::crc32c(batch.as_bytes()) };
        if *self.batches.entry((range, index)).or_insert(hash) != hash {
            return Err(format!("I2: another node has applied another entry {index} of range {}", range.0));
        }
        match batch.iter().next() {
            Some(Op::Put { space: Space::Intent, key, .. }) if !self.commands.is_empty() => {
                self.seen(id_of(key))
            }
            _ => Ok(()),
        }
    }

    fn seen(&mut self, id: u64) -> Verdict {
        let command = &mut self.commands[id as usize];
        match command.fate {
            CommandState::Rejected(why) => {
                return Err(format!("I3: command {id} is applied, and was rejected: {why}"));
            }
            CommandState::Overtaken => {
                return Err(format!("I6: command {id} is applied after its lease"));
            }
            CommandState::Open => command.fate = CommandState::Applied,
            CommandState::Applied | CommandState::Acknowledged { .. } => {}
        }
        Ok(())
    }

    pub fn acknowledged(&mut self, id: u64, index: u64) -> Verdict {
        let command = &mut self.commands[id as usize];
        if command.fate != CommandState::Applied {
            return Err(format!("I3: command {id} is acknowledged, and is {:?}", command.fate));
        }
        command.fate = CommandState::Acknowledged { index };
        let newest = self.newest.entry(command.route.range).or_default();
        *newest = id.max(*newest);
        Ok(())
    }

    pub fn rejected(&mut self, id: u64, why: ProposeError) -> Verdict {
        match std::mem::replace(&mut self.commands[id as usize].fate, CommandState::Rejected(why)) {
            CommandState::Open | CommandState::Overtaken => Ok(()),
            _ => Err(format!("I3: command {id} was applied, and is rejected: {why}")),
        }
    }

    pub fn split(&mut self, parent: RangeId, version: u64, child: RangeId, index: u64) {
        self.splits.insert((parent, version), (index, child));
    }

    /// A lease is valid for the first time; what older ones have left open is decided by what its engine holds.
    pub fn lease_began(&mut self, term: Term, floor: Ts, engine: &AnySnapshot) -> Verdict {
        if let Some((older, ts)) = self.given.range(..term).find(|(_, ts)| **ts >= floor) {
            return Err(format!("I6: lease {} begins at {floor}, lease {} gave out {ts}", term.0, older.0));
        }
        self.floors.insert(term, floor);
        self.given.entry(term).or_insert(floor);
        for id in 0..self.commands.len() {
            let Command { term: older, fate, .. } = self.commands[id];
            let is_decided = matches!(fate, CommandState::Rejected(_) | CommandState::Overtaken);
            if older >= term || is_decided || self.holds(engine, id as u64) {
                continue;
            }
            if fate != CommandState::Open {
                return Err(format!("I3: lease {} begins without command {id}, which is {fate:?}", term.0));
            }
            self.commands[id].fate = CommandState::Overtaken;
        }
        Ok(())
    }

    /// Whether or not its lease is valid, a timestamp stays below the floors of later leases.
    pub fn timestamp(&mut self, term: Term, ts: Ts) -> Verdict {
        let before = self.given.insert(term, ts).unwrap_or(Ts::ZERO);
        let later = self.floors.range(Term(term.0 + 1)..).next().map_or(Ts::MAX, |(_, floor)| *floor);
        if ts <= before || ts >= later {
            return Err(format!(
                "I7: lease {} gives out {ts} after {before}; the next begins at {later}",
                term.0
            ));
        }
        Ok(())
    }

    /// An engine has applied a range up to `index`.
    pub fn state(&mut self, range: RangeId, index: u64, hash: u32, markers: Vec<u64>) -> Verdict {
        if *self.states.entry((range, index)).or_insert(hash) != hash {
            return Err(format!("I2: range {} was something else at index {index}", range.0));
        }
        markers.iter().try_for_each(|id| self.seen(*id))?;
        for (id, command) in (0..).zip(&self.commands).filter(|(_, command)| command.route.range == range) {
            let CommandState::Acknowledged { index: at } = command.fate else { continue };
            if (at <= index) != markers.binary_search(&id).is_ok() {
                return Err(format!(
                    "I3: range {} at {index} is wrong about command {id} of index {at}",
                    range.0
                ));
            }
            let split = command.route.version.and_then(|version| self.splits.get(&(range, version)));
            if split.is_some_and(|(split_at, _)| *split_at < at) {
                return Err(format!("I5: command {id} was applied after its range had split"));
            }
        }
        let longest = self.markers.entry(range).or_default();
        if !longest.iter().zip(&markers).all(|(a, b)| a == b) {
            return Err(format!("I2: range {} at index {index} has another history", range.0));
        }
        if markers.len() > longest.len() {
            *longest = markers;
        }
        Ok(())
    }

    /// An engine holds this descriptor.
    pub fn spans(&mut self, engine: &AnySnapshot, range: &Descriptor) -> Verdict {
        let (id, version) = (range.range, range.version);
        if *self.spans.entry((id, version)).or_insert_with(|| range.spans.clone()) != range.spans {
            return Err(format!("I2: range {} had other spans in version {version}", id.0));
        }
        let is_older = |command: &Command| {
            matches!(command.fate, CommandState::Applied | CommandState::Acknowledged { .. })
                && command.route.range == id
                && command.route.version.is_some_and(|routed| routed < version)
        };
        match (0..).zip(&self.commands).find(|(at, command)| is_older(command) && !self.holds(engine, *at)) {
            Some((at, _)) => Err(format!("I9: range {} has version {version} before command {at}", id.0)),
            None => Ok(()),
        }
    }

    /// Only the outcomes of the commands and the timestamps are retained.
    pub fn forget_history(&mut self) {
        let Ledger { commands, floors, given, splits, .. } = std::mem::take(self);
        *self = Ledger { commands, floors, given, splits, ..Ledger::default() };
    }
}
