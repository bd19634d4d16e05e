//! One raft group on this node: the raft state machine, and the waiters of its entries.
//!
//! A group is a pure machine. Proposals, messages and `campaign` step it; `collect` moves what it wants done (entries to write,
//! hard state, committed entries, messages) into the driver's task; `persisted` and `applied` notify it that the driver has
//! done so. It is never ticked: the driver says when to campaign (`vote`) and when to look after followers (`followers`), and
//! a group that nobody speaks to costs nothing.

mod followers;
mod logger;
mod store;
mod vote;

use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::{Entry, EntryType, HardState, Message};
use raft::{Config, RawNode, StateRole};
use storage::Ts;
use storage::engine::RangeId;

use crate::command::Command;
use crate::driver::Fence;
use crate::limits::{MAX_BATCH_BYTES, MAX_COMMITTED_BYTES, MAX_QUEUED_BYTES};
use crate::{Error, NodeId, ProposeError, Result};

pub(crate) use store::{GroupLog, SharedLog, from_raft, to_raft};
use vote::Candidacy;

/// Ticks are required by the library's configuration; nothing ticks.
const ELECTION_TICKS: usize = 10;
/// Append messages in flight to one follower.
const MAX_INFLIGHT: usize = 64;
/// Together they bound what the loop reads from its disk at once for a follower that catches up.
const MAX_APPEND_BYTES: u64 = 128 << 10;

/// Who waits for an entry of this group.
#[derive(Debug)]
pub(crate) enum Origin<W> {
    /// A caller of `propose`.
    Client(W),
    /// The loop itself moves the limit of the timestamp oracle to this value.
    TsoLimit(Ts),
    /// The loop itself gives a range its first descriptor.
    Descriptor,
    /// The loop itself begins a lease: every timestamp below `stored` may have been issued, `limit` is the new bound.
    Opening { stored: Ts, limit: Ts },
    /// The meta leader records descriptors.
    Directory,
    /// The loop itself begins an assignment.
    Fence { range: RangeId, fence: Fence },
    /// A proposal of the meta leader to a placed range.
    Forwarded { range: RangeId, from: NodeId, fence: Fence, sequence: u64 },
}

/// A proposal on its way through the log. The command stays at hand so that applying it needs no
/// second decoding.
pub(crate) struct Waiting<W> {
    pub(crate) index: u64,
    term: u64,
    pub(crate) command: Command,
    pub(crate) origin: Origin<W>,
}

/// How far this node has come with leading the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leadership {
    /// Not leader, or the first entry of the term is not applied yet.
    None,
    /// Everything before this leader's term is applied. It takes no proposals yet, or no more.
    Begun,
    /// It takes the proposals of the node's lease or epoch.
    Served,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Global,
    /// Its leader has proposed to place it, and takes nothing else.
    Placing,
    Placed,
}

pub(crate) struct Group<W> {
    pub(crate) range: RangeId,
    pub(crate) leadership: Leadership,
    /// Every replica holds the log up to here, as the leader said last.
    pub(crate) retained: u64,
    candidacy: Candidacy,
    /// The driver has the group on its list of those with something to do.
    pub(crate) queued: bool,
    raw: RawNode<GroupLog>,
    /// A split is in flight: proposers must look up the range of their keys again.
    splitting: bool,
    scope: Scope,
    waiting: VecDeque<Waiting<W>>,
    /// Newest ready that is written and not yet reported as persisted, and its term.
    unpersisted: Option<(u64, u64)>,
    /// The term that the log holds durably.
    durable_term: u64,
    /// Messages with entries that have gone to each replica.
    appends_sent: BTreeMap<NodeId, u64>,
}

/// What `collect` found to do for a group.
#[derive(Default)]
pub(crate) struct Collected {
    pub(crate) entries: Vec<Entry>,
    pub(crate) hard_state: Option<HardState>,
    pub(crate) must_sync: bool,
    pub(crate) committed: Vec<Entry>,
    /// A leader's: they may leave before its own sync.
    pub(crate) early: Vec<Message>,
    /// Votes and acknowledgements: they leave when what they speak of is durable.
    pub(crate) late: Vec<Message>,
}

impl<W> Group<W> {
    /// A group whose engine has applied everything up to `applied`, which must lie in the log.
    pub(crate) fn open(node: NodeId, log: GroupLog, applied: u64) -> Result<Group<W>> {
        let range = log.range();
        let config = Config {
            id: node.0,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: 1,
            applied,
            max_size_per_msg: MAX_APPEND_BYTES,
            max_inflight_msgs: MAX_INFLIGHT,
            pre_vote: true,
            check_quorum: false,
            // Followers learn of a commit with the next entry, or the next look at them.
            skip_bcast_commit: true,
            max_uncommitted_size: 2 * (MAX_QUEUED_BYTES as u64 + MAX_BATCH_BYTES as u64),
            max_committed_size_per_ready: MAX_COMMITTED_BYTES,
            ..Config::default()
        };
        let raw = RawNode::new(&config, log, &logger::forward(range))
            .map_err(|e| Error::Raft { range, what: e.to_string() })?;
        Ok(Group {
            range,
            leadership: Leadership::None,
            retained: 0,
            candidacy: Candidacy::default(),
            queued: false,
            durable_term: raw.raft.term,
            raw,
            appends_sent: BTreeMap::new(),
            splitting: false,
            scope: Scope::Global,
            waiting: VecDeque::new(),
            unpersisted: None,
        })
    }

    pub(crate) fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(crate) fn term(&self) -> u64 {
        self.raw.raft.term
    }

    pub(crate) fn hard_state(&self) -> HardState {
        self.raw.raft.hard_state()
    }

    /// The only voter leads before its log has taken the term. After a crash or a full disk it would lead in the same one
    /// again: until the term is durable nobody must hear of it.
    pub(crate) fn is_term_durable(&self) -> bool {
        self.durable_term == self.term()
    }

    pub(crate) fn last_index(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    /// An entry is known to be committed: if the log has it, it will be applied.
    pub(crate) fn commit_to(&mut self, index: u64, term: u64) -> bool {
        !self.leads() && self.raw.raft.raft_log.maybe_commit(index, term)
    }

    /// Puts a command into the log; gives the origin back when the group takes none.
    pub(crate) fn propose(
        &mut self,
        command: Command,
        origin: Origin<W>,
    ) -> Result<(), (Origin<W>, ProposeError)> {
        if !self.leads() {
            return Err((origin, ProposeError::NotLeader));
        }
        let proposed = match &command {
            Command::Replicas(change) => self.raw.propose_conf_change(vec![], change.clone()),
            _ => self.raw.propose(vec![], command.encode()),
        };
        if proposed.is_err() {
            return Err((origin, ProposeError::Overloaded));
        }
        self.splitting |= matches!(command, Command::Split(_));
        if matches!(command, Command::Place { .. }) {
            self.scope = Scope::Placing;
        }
        let index = self.raw.raft.raft_log.last_index();
        self.waiting.push_back(Waiting { index, term: self.raw.raft.term, command, origin });
        Ok(())
    }

    pub(crate) fn is_splitting(&self) -> bool {
        self.splitting
    }

    pub(crate) fn is_placed(&self) -> bool {
        self.scope == Scope::Placed
    }

    pub(crate) fn is_placing(&self) -> bool {
        self.scope == Scope::Placing
    }

    /// From now on it is led only by assignment.
    pub(crate) fn place(&mut self) {
        if std::mem::replace(&mut self.scope, Scope::Placed) != Scope::Placed
            && self.leadership == Leadership::Served
        {
            self.leadership = Leadership::Begun;
        }
    }

    /// The newest fence that this leader has proposed and not applied.
    pub(crate) fn proposed_fence(&self) -> Option<Fence> {
        self.waiting.iter().rev().find_map(|waiting| match waiting.origin {
            Origin::Fence { fence, .. } => Some(fence),
            _ => None,
        })
    }

    /// The split is applied.
    pub(crate) fn has_split(&mut self) {
        self.splitting = false;
    }

    /// Takes what raft wants done. Entries are readable through the group's log from here on.
    pub(crate) fn collect(&mut self) -> Option<Collected> {
        self.raw.mut_store().end_iteration();
        if !self.raw.has_ready() {
            return None;
        }
        let mut ready = self.raw.ready();
        let mut collected = Collected {
            hard_state: ready.hs().cloned(),
            must_sync: ready.must_sync(),
            committed: ready.take_committed_entries(),
            entries: ready.take_entries(),
            early: ready.take_messages(),
            late: ready.take_persisted_messages(),
        };
        self.announce_truncation(&mut collected.early);
        self.number_heartbeats(&mut collected.early);
        if !self.is_term_durable() {
            collected.late.append(&mut collected.early);
        }
        self.unpersisted = Some((ready.number(), self.term()));
        self.raw.mut_store().extend(&collected.entries);
        if let Some(hard_state) = &collected.hard_state {
            self.raw.mut_store().set_hard_state(hard_state.clone());
        }
        self.raw.advance_append_async(ready);
        Some(collected)
    }

    /// Everything collected so far is durable.
    pub(crate) fn persisted(&mut self) {
        if let Some((number, term)) = self.unpersisted.take() {
            self.durable_term = term;
            self.raw.on_persist_ready(number);
        }
    }

    /// The waiter of `entry`, if it was proposed here. Waiters of entries that another term has replaced are added to `lost`.
    pub(crate) fn waiting_for(&mut self, entry: &Entry, lost: &mut Vec<Origin<W>>) -> Option<Waiting<W>> {
        while let Some(first) = self.waiting.front() {
            if first.index > entry.index {
                return None;
            }
            let first = self.waiting.pop_front().expect("the front was just looked at");
            if first.index == entry.index && first.term == entry.term {
                return Some(first);
            }
            lost.push(first.origin);
        }
        None
    }

    /// Whether `collect` would find more.
    pub(crate) fn has_more(&self) -> bool {
        self.raw.has_ready()
    }

    /// Removes all waiters, each with the index of its entry: leadership is gone.
    pub(crate) fn abandon(&mut self) -> Vec<(u64, Origin<W>)> {
        self.splitting = false;
        if self.is_placing() {
            self.scope = Scope::Global;
        }
        self.waiting.drain(..).map(|w| (w.index, w.origin)).collect()
    }

    /// The engine holds everything up to `index`.
    pub(crate) fn applied(&mut self, index: u64) {
        self.raw.advance_apply_to(index);
        self.raw.mut_store().forget_to(index);
    }

    /// Whether `entry` is the one raft made when this node became leader.
    pub(crate) fn begins_leadership(&self, entry: &Entry) -> bool {
        let is_empty = entry.entry_type == EntryType::EntryNormal && entry.data.is_empty();
        is_empty && self.leads() && entry.term == self.raw.raft.term
    }

    /// The log has dropped entries.
    pub(crate) fn compacted(&mut self, truncated: (u64, u64)) {
        self.raw.mut_store().set_truncated(truncated);
    }

    /// The clients among those who wait, who are then forgotten: for an injected bug.
    pub(crate) fn take_clients(&mut self) -> Vec<(u64, W)> {
        let mut clients = vec![];
        for waiting in std::mem::take(&mut self.waiting) {
            match waiting.origin {
                Origin::Client(waiter) => clients.push((waiting.index, waiter)),
                _ => self.waiting.push_back(waiting),
            }
        }
        clients
    }

    /// Whether the whole log is applied.
    pub(crate) fn is_applied(&self) -> bool {
        self.applied_index() == self.last_index()
    }

    pub(crate) fn has_unapplied_commits(&self) -> bool {
        self.applied_index() < self.raw.raft.raft_log.committed
    }

    /// The indexes of the entries that are committed and not applied.
    pub(crate) fn unapplied_commits(&self) -> std::ops::Range<u64> {
        self.applied_index() + 1..self.raw.raft.raft_log.committed + 1
    }

    pub(crate) fn applied_index(&self) -> u64 {
        self.raw.raft.raft_log.applied
    }
}
