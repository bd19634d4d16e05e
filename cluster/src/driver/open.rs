//! Node startup: engine and log are compared, what the engine has lost is replayed from the log, and only then is a group
//! opened, so that raft sees an engine behind its commit index only where an entry lacks its `prerequisites`.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use protobuf::Message as _;
use raft::eraftpb::ConfState;
use storage::engine::{Engine as _, RangeId, Snapshot as _};
use storage::log::{GroupState, HardState, LogBatch};

use super::disk::DiskState;
use super::{Driver, InjectedBug, LeaseState, Parts, Shared, Work};
use crate::group::{Group, GroupLog, to_raft};
use crate::keys::{FIRST_DATA, META};
use crate::limits::REPLAY_CHUNK_BYTES;
use crate::{Descriptor, Error, Liveness, NodeId, Result};

impl<W> Driver<W> {
    /// Opens what is on the disk; on an empty one the first node makes the first two groups. Reads the whole unapplied log.
    /// Nothing is led before a tick and some iterations.
    pub fn open(parts: Parts) -> Result<Driver<W>> {
        let Parts { node, engine, log, handler, env, tso, network, reserve, injected } = parts;
        let reserve = reserve.filter(|_| injected != Some(InjectedBug::TruncationNeedsCheckpoint));
        let transport = network.as_ref().map(|network| network.transport.clone());
        let shared = Arc::new(Shared {
            ranges: Default::default(),
            members: Default::default(),
            liveness: Liveness::new(node, env.clone(), transport, injected),
            followers: Default::default(),
            counters: Default::default(),
            apply_states: Default::default(),
            needs_all_ranges: Default::default(),
            progress: Default::default(),
            leaders: Default::default(),
            is_directory_behind: Default::default(),
            lacks_voters: Default::default(),
            removed_spans: Default::default(),
        });
        let mut driver = Driver {
            node,
            engine,
            log: Arc::new(Mutex::new(log)),
            handler,
            env,
            tso,
            network,
            shared,
            groups: BTreeMap::new(),
            lease_state: LeaseState::Following,
            delegations: Default::default(),
            gateway: Default::default(),
            span_move: None,
            placed: Default::default(),
            timers: Default::default(),
            transfers: BTreeMap::new(),
            catch_up: Default::default(),
            stalled_voters: Default::default(),
            truncation_points: Default::default(),
            disk: DiskState::new(reserve),
            quiesce: Default::default(),
            work: Work::default(),
            replies: vec![],
            full_until: None,
            applied_bytes: 0,
            injected,
        };
        driver.settle_inbox()?;
        if driver.log.lock().groups().is_empty() && node == NodeId::FIRST_NODE {
            driver.bootstrap()?;
        }
        driver.check_engine()?;
        driver.open_all()?;
        driver.remove_orphans()?;
        Ok(driver)
    }

    /// A snapshot that was being installed is installed again; one that was arriving is thrown away.
    fn settle_inbox(&self) -> Result<()> {
        let Some(network) = &self.network else { return Ok(()) };
        if let Some(applied_indexes) = network.inbox.decided()? {
            self.finish_install(&network.inbox, &applied_indexes)?;
        }
        network.inbox.clear()
    }

    /// Opens every group. The replay of one may have to wait for that of a later one.
    pub(super) fn open_all(&mut self) -> Result<()> {
        self.quiesce.wake();
        loop {
            let before = self.applied();
            self.open_each()?;
            if !self.groups.values().any(Group::has_unapplied_commits) || self.applied() == before {
                break;
            }
        }
        self.load_ranges()?;
        self.shared.liveness.opened(self.groups.get(&META).map(Group::term));
        self.load_members()
    }

    /// In the order of their ids: a range is born by an entry of one with a smaller id. One whose birth is in the log but not
    /// known as committed is opened when that is applied.
    fn open_each(&mut self) -> Result<()> {
        let (mut next, stored) =
            (RangeId(0), Vec::from_iter(self.engine.ranges()?.into_iter().map(|(range, _)| range)));
        loop {
            // A range that was being fetched may have no log yet.
            let groups = self.log.lock().groups();
            let Some(range) = groups.iter().chain(&stored).copied().filter(|range| *range >= next).min()
            else {
                return Ok(());
            };
            next = RangeId(range.0 + 1);
            let is_fetching = self.fetching().is_some_and(|fetching| fetching.range == range);
            if range <= FIRST_DATA || self.engine.snapshot().state(range)?.is_some() && !is_fetching {
                self.reopen(range)?;
            }
        }
    }

    /// Replays what the engine lacks of a range, and opens its group.
    pub(super) fn open_range(&mut self, range: RangeId) -> Result<()> {
        self.reopen(range)?;
        self.put_opened(range, self.stored_descriptor(range)?);
        Ok(())
    }

    /// The same, without a change of the table of ranges.
    fn reopen(&mut self, range: RangeId) -> Result<()> {
        if let Some(placed) = self.stored_descriptor(range)?.filter(Descriptor::is_placed) {
            let is_fit = self.fit_log(range)?;
            self.opened_replica(&placed, is_fit)?;
            if !is_fit {
                return Ok(());
            }
        }
        let applied = self.replay(range)?;
        self.shared.apply_states.opened(range, self.engine.snapshot().state(range)?.unwrap_or_default());
        let group = self.open_group(range, applied)?;
        let is_blocked = group.has_unapplied_commits();
        self.groups.insert(range, group);
        if is_blocked {
            self.touch(range);
        }
        Ok(())
    }

    /// The replicas are those of the descriptor, which the engine holds in step with `applied`. Before the first one is written
    /// they are those of the bootstrap.
    pub(super) fn open_group(&self, range: RangeId, applied: u64) -> Result<Group<W>> {
        let state = self.group_state(range)?;
        let replicas = match self.stored_descriptor(range)? {
            Some(descriptor) => descriptor.conf_state(),
            None => ConfState::parse_from_bytes(&state.conf_state)
                .map_err(|_| storage::Error::Malformed { what: "raft configuration" })?,
        };
        let log = GroupLog::open(range, Arc::clone(&self.log), (&state, replicas), applied)?;
        Group::open(self.node, log, applied)
    }

    pub(super) fn stored_descriptor(&self, range: RangeId) -> Result<Option<Descriptor>> {
        Descriptor::load(&self.engine.snapshot(), range)
    }

    pub(super) fn descriptor(&self, range: RangeId) -> Result<Descriptor> {
        Ok(self
            .stored_descriptor(range)?
            .ok_or(storage::Error::Malformed { what: "range without descriptor" })?)
    }

    /// One voter, nothing in the log: the groups every node begins with.
    fn bootstrap(&mut self) -> Result<()> {
        let voters = ConfState { voters: vec![self.node.0], ..ConfState::default() };
        let voters = voters
            .write_to_bytes()
            .map_err(|e| Error::Raft { range: META, what: format!("configuration does not encode: {e}") })?;
        let mut batch = LogBatch::new();
        for range in [META, FIRST_DATA] {
            batch.hard_state(range, HardState { term: 0, vote: 0, commit: 0 });
            batch.conf_state(range, voters.clone());
        }
        let mut log = self.log.lock();
        log.append(&batch)?;
        log.sync()?;
        Ok(())
    }

    /// Every range of the engine must have its group: a log that is gone takes its ranges with it.
    fn check_engine(&self) -> Result<()> {
        for (range, _) in self.engine.ranges()? {
            if self.log.lock().state(range).is_none()
                && !self.stored_descriptor(range)?.is_some_and(|it| it.is_placed())
            {
                let what = "the data directory holds its data but not its raft log".to_owned();
                return Err(Error::Mismatch { range, what });
            }
        }
        Ok(())
    }

    /// Applies what was committed and did not survive in the engine; returns the applied index.
    fn replay(&mut self, range: RangeId) -> Result<u64> {
        let state = self.group_state(range)?;
        let held = self.engine.snapshot().state(range)?.unwrap_or_default().applied;
        if held > state.last {
            let what = format!("the engine holds entry {held}, the raft log ends at {}", state.last);
            return Err(Error::Mismatch { range, what });
        }
        if held < state.truncated.0 {
            let what =
                format!("the engine holds entry {held}, the raft log begins after {}", state.truncated.0);
            return Err(Error::Mismatch { range, what });
        }
        let mut applied = held;
        while applied < state.hard_state.commit {
            let (low, high) = (applied + 1, state.hard_state.commit + 1);
            let entries = self.log.lock().entries(range, low, high, REPLAY_CHUNK_BYTES)?;
            if entries.first().is_none_or(|e| e.index != low) {
                let what = format!("entry {low} is missing from the raft log");
                return Err(Error::Mismatch { range, what });
            }
            let (count, replayed) =
                (entries.len(), self.replay_entries(range, entries.into_iter().map(to_raft))?);
            applied += replayed as u64;
            if replayed < count {
                break;
            }
        }
        tracing::info!(range = range.0, from = held, to = applied, "replayed");
        Ok(applied)
    }

    fn group_state(&self, range: RangeId) -> Result<GroupState> {
        let what = "its raft group is not in the log".to_owned();
        self.log.lock().state(range).cloned().ok_or(Error::Mismatch { range, what })
    }
}
