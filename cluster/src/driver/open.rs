//! Node startup: engine and log are compared, and each group is opened at the index that the engine has applied. What the
//! engine has lost then comes from the log, by `replay`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use protobuf::Message as _;
use raft::eraftpb::ConfState;
use storage::engine::{Engine as _, RangeId, Snapshot as _};
use storage::log::{GroupState, HardState, LogBatch};

use super::disk::DiskState;
use super::{Driver, InjectedBug, LeaseState, Parts, Shared, Work};
use crate::group::{Group, GroupLog};
use crate::keys::{FIRST_DATA, META};
use crate::{Descriptor, Error, Liveness, NodeId, Result};

impl<W> Driver<W> {
    /// Opens what is on the disk; on an empty one the first node makes the first two groups. Reads the whole unapplied log.
    /// Nothing is led before a tick and some iterations.
    pub fn open(parts: Parts) -> Result<Driver<W>> {
        let Parts { node, engine, log, handler, env, tso, network, reserve, injected } = parts;
        let reserve = reserve.filter(|_| injected != Some(InjectedBug::TruncationNeedsCheckpoint));
        let transport = network.as_ref().map(|network| network.transport.clone());
        let timeouts = network.as_ref().map(|network| network.timeouts).unwrap_or_default();
        let shared = Arc::new(Shared {
            ranges: Default::default(),
            members: Default::default(),
            liveness: Liveness::new(
                node,
                env.clone(),
                tso.cluster_clock().clone(),
                transport,
                timeouts,
                injected,
            ),
            followers: Default::default(),
            counters: Default::default(),
            apply_states: Default::default(),
            progress: Default::default(),
            leaders: Default::default(),
            is_directory_behind: Default::default(),
            reports: Default::default(),
            has_replicas: network.is_none().into(),
            should_yield: Default::default(),
            yields_to_clients: Default::default(),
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
        driver.replay()?;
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

    /// Opens the group of every range in the engine. A range whose birth is only in the log is opened when that is applied.
    pub(super) fn open_all(&mut self) -> Result<()> {
        self.quiesce.wake();
        let mut ranges = BTreeSet::from_iter(self.engine.ranges()?.into_iter().map(|(range, _)| range));
        ranges.extend([META, FIRST_DATA].into_iter().filter(|range| self.log.lock().state(*range).is_some()));
        ranges.retain(|range| self.fetching().is_none_or(|fetching| fetching.range != *range));
        ranges.into_iter().try_for_each(|range| self.reopen(range))?;
        self.load_ranges()?;
        self.shared.liveness.opened(self.groups.get(&META).map(Group::term));
        self.load_members()?;
        self.load_timeline()
    }

    /// Opens the group of a range that has just reached the engine. The loop applies what its log has beyond that.
    pub(super) fn open_range(&mut self, range: RangeId) -> Result<()> {
        self.reopen(range)?;
        self.put_opened(range, self.stored_descriptor(range)?);
        Ok(())
    }

    /// The same, without a change of the table of ranges.
    fn reopen(&mut self, range: RangeId) -> Result<()> {
        let descriptor = self.stored_descriptor(range)?;
        if descriptor.is_none() && range > FIRST_DATA {
            return self.remove_undescribed(range);
        }
        if let Some(placed) = descriptor.filter(Descriptor::is_placed) {
            let is_fit = self.fit_log(range)?;
            self.opened_replica(&placed, is_fit)?;
            if !is_fit {
                return Ok(());
            }
        }
        let state = self.engine.snapshot().state(range)?.unwrap_or_default();
        self.check_log(range, state.applied)?;
        self.shared.apply_states.opened(range, state);
        let group = self.open_group(range, state.applied)?;
        let is_behind = group.has_unapplied_commits();
        self.groups.insert(range, group);
        if is_behind {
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

    /// The log must continue from the entry that the engine holds.
    fn check_log(&self, range: RangeId, held: u64) -> Result<()> {
        let state = self.group_state(range)?;
        if held > state.last {
            let what = format!("the engine holds entry {held}, the raft log ends at {}", state.last);
            return Err(Error::Mismatch { range, what });
        }
        if held < state.truncated.0 {
            let what =
                format!("the engine holds entry {held}, the raft log begins after {}", state.truncated.0);
            return Err(Error::Mismatch { range, what });
        }
        Ok(())
    }

    fn group_state(&self, range: RangeId) -> Result<GroupState> {
        let what = "its raft group is not in the log".to_owned();
        self.log.lock().state(range).cloned().ok_or(Error::Mismatch { range, what })
    }
}
