//! The descriptor of a range: its spans, its replicas and their epochs. Replicated state of its own group, except that an entry
//! of another group can take spans away (`driver::move_spans`).
//!
//! Format, integers are LEB128 varints:
//!
//! | field | bytes | meaning |
//! |---|---|---|
//! | format | 1 | 1: one span. 2: several. 3: as 2, of a range that has ceded spans. 4: as 2, of a placed range |
//! | range | varint | id of the range and its group |
//! | spans | varint | how many follow; not in format 1 |
//! | span | varint, n, varint, n | lower and upper bound (user keys); an empty upper bound is open |
//! | conf version, version | varint ×2 | epochs: of the replica set, of the spans |
//! | replicas | varint | how many follow |
//! | replica | varint ×2, 1 | node, replica id (never used again), role: 0 voter, 1 learner, 2 incoming, 3 outgoing |
//! | placed | varint ×2 | format 4 only: the range that it is frozen for or 0, and 1 if it has been large |

use std::collections::BTreeSet;

use raft::eraftpb::{ConfChangeType, ConfChangeV2, ConfState};
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{AnySnapshot, RangeId, Span, WriteBatch};

use crate::{NodeId, Result, Route, SpanSet, keys};

const ONE_SPAN: u8 = 1;
const SPAN_SET: u8 = 2;
const HAS_CEDED: u8 = 3;
const PLACED: u8 = 4;
/// Replicas a descriptor can name: bounds what a decoder allocates.
const MAX_REPLICAS: u64 = 1024;
/// Replicas that are added later get ids from here on. Every build must compute the same.
const FIRST_ADDED_REPLICA: u64 = 64;

/// Whether a replica's vote counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Role {
    Voter = 0,
    Learner = 1,
    /// While the voters change: one of the new ones only.
    Incoming = 2,
    /// While the voters change: one of the old ones only, and a learner afterwards.
    Outgoing = 3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replica {
    pub node: NodeId,
    pub replica: u64,
    pub role: Role,
}

/// A range, as its own group knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descriptor {
    pub range: RangeId,
    /// Never empty.
    pub spans: SpanSet,
    /// Rises with every change of the replicas.
    pub conf_version: u64,
    /// Rises with every change of the spans.
    pub version: u64,
    /// Spans have moved from it to another range, so its own log does not order all of its versions.
    pub has_ceded: bool,
    pub replicas: Vec<Replica>,
    /// `None`: it is a global range, which every node stores.
    pub placed: Option<Placed>,
}

/// Of a range that has replicas of its own. Of two placed ranges that share a key, the later one has the higher `version`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Placed {
    /// It takes no writes, and is about to be merged into that range.
    pub frozen_for: Option<RangeId>,
    /// Only such a range is merged for being small. Another one may have been split off on purpose.
    pub was_large: bool,
}

impl Placed {
    pub(crate) fn put(self, out: &mut Vec<u8>) {
        put_varint(out, self.frozen_for.map_or(0, |range| range.0));
        put_varint(out, self.was_large.into());
    }

    pub(crate) fn read(rest: &mut &[u8]) -> Option<Placed> {
        let frozen_for = Some(RangeId(get_varint(rest)?)).filter(|range| range.0 != 0);
        Some(Placed { frozen_for, was_large: get_varint(rest)? != 0 })
    }
}

/// The keys that a range gives to a new one when it splits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SplitAt {
    /// All from this key on.
    Key(Vec<u8>),
    /// Those in these spans.
    Spans(SpanSet),
}

impl Descriptor {
    /// A range with one voter.
    pub(crate) fn first(range: RangeId, span: Span, node: NodeId) -> Descriptor {
        let replicas = vec![Replica { node, replica: 1, role: Role::Voter }];
        let spans = span.into();
        Descriptor { range, spans, conf_version: 1, version: 1, has_ceded: false, replicas, placed: None }
    }

    /// What is left of this range, and a new one on the same nodes with the other keys. `None`: one of them would be empty.
    pub fn split(&self, at: &SplitAt, child: RangeId) -> Option<(Descriptor, Descriptor)> {
        let (kept, spans) = self.halves(at)?;
        let parent = Descriptor { spans: kept, version: self.version + 1, ..self.clone() };
        let replicas = self.replicas.iter().zip(1..).map(|(r, replica)| Replica { replica, ..*r }).collect();
        let (version, placed) = match self.placed {
            Some(_) => (parent.version, Some(Placed::default())),
            None => (1, None),
        };
        let child =
            Descriptor { range: child, spans, conf_version: 1, version, has_ceded: false, replicas, placed };
        Some((parent, child))
    }

    /// This range with other marks. A global range becomes placed by that.
    pub(crate) fn marked(self, placed: Placed) -> Descriptor {
        Descriptor { conf_version: self.conf_version + 1, has_ceded: false, placed: Some(placed), ..self }
    }

    /// This range after it has taken all keys of `source`.
    pub(crate) fn merged(self, source: &Descriptor) -> Descriptor {
        assert_eq!(
            source.frozen_for(),
            Some(self.range),
            "only a range that is frozen for this one merges into it"
        );
        let spans = self.spans.iter().chain(source.spans.iter()).cloned().collect();
        Descriptor { spans, version: self.version.max(source.version) + 1, ..self }
    }

    pub fn is_placed(&self) -> bool {
        self.placed.is_some()
    }

    /// Whether it is never placed, so that the meta leader always leads it.
    pub fn stays_global(&self) -> bool {
        !self.is_placed() && (self.range <= keys::FIRST_DATA || !self.spans.meets(&keys::user_tables()))
    }

    /// Its keys, without those of mark slots and log shards.
    pub fn spans_without_slots(&self) -> SpanSet {
        self.spans.difference(&keys::slots().into())
    }

    /// The range that this one is to be merged into, if it holds nothing but the start of that range's mark slot or log shard.
    pub fn slot_for(&self) -> Option<RangeId> {
        let (owner, slot) =
            keys::slot_of(&self.spans.first()?.lo).filter(|(owner, _)| *owner != self.range)?;
        (self.contains(&slot.lo) && self.spans.difference(&slot.into()).is_empty()).then_some(owner)
    }

    pub fn frozen_for(&self) -> Option<RangeId> {
        self.placed?.frozen_for
    }

    /// Whether this is later than a descriptor of the same range, or of some of the same keys. Global ranges are known only from
    /// the node's own replicas, which never go back.
    pub(crate) fn supersedes(&self, other: &Descriptor) -> bool {
        match (self.is_placed(), other.is_placed()) {
            (true, true) => (self.version, self.conf_version) > (other.version, other.conf_version),
            (_, is_placed) => !is_placed && self != other,
        }
    }

    /// The keys of the engine that a replica has in both spaces, beside those in `spill` areas.
    pub(crate) fn engine_spans(&self) -> SpanSet {
        self.spans.iter().cloned().chain([keys::all_local(self.range)]).collect()
    }

    /// This range and `target`, after its keys in `spans` have moved there. `None`: that would be none of its keys, or all.
    pub fn cede(&self, spans: &SpanSet, target: &Descriptor) -> Option<(Descriptor, Descriptor)> {
        if [keys::META, target.range].contains(&self.range)
            || target.range == keys::META
            || self.is_placed()
            || target.is_placed()
        {
            return None;
        }
        let (kept, given) = self.halves(&SplitAt::Spans(spans.clone()))?;
        let source = Descriptor { spans: kept, version: self.version + 1, has_ceded: true, ..self.clone() };
        let spans = target.spans.iter().chain(given.iter()).cloned().collect();
        Some((source, Descriptor { spans, version: target.version + 1, ..target.clone() }))
    }

    /// Whether a split leaves keys on both sides. One that does not must not be proposed: no replica could apply it.
    pub fn can_split(&self, at: &SplitAt) -> bool {
        self.range != keys::META && self.halves(at).is_some()
    }

    fn halves(&self, at: &SplitAt) -> Option<(SpanSet, SpanSet)> {
        let given = match at {
            SplitAt::Key(key) => self.spans.intersection(&Span { lo: key.clone(), hi: vec![] }.into()),
            SplitAt::Spans(spans) => self.spans.intersection(spans),
        };
        let kept = self.spans.difference(&given);
        (!kept.is_empty() && !given.is_empty()).then_some((kept, given))
    }

    /// This range after a change of its replicas. Voters change by joint consensus only.
    pub(crate) fn changed(mut self, change: &ConfChangeV2) -> Descriptor {
        self.conf_version += 1;
        for single in &change.changes {
            let node = NodeId(single.node_id);
            match (single.change_type, self.replicas.iter_mut().find(|replica| replica.node == node)) {
                (ConfChangeType::AddNode, Some(replica)) => replica.role = Role::Incoming,
                (ConfChangeType::AddLearnerNode, Some(replica)) => replica.role = Role::Outgoing,
                (ConfChangeType::RemoveNode, _) => self.replicas.retain(|replica| replica.node != node),
                (_, None) => {
                    // Above the ids of a range's birth, and of all changes before.
                    let replica = FIRST_ADDED_REPLICA + self.conf_version;
                    self.replicas.push(Replica { node, replica, role: Role::Learner });
                }
            }
        }
        for replica in self.replicas.iter_mut().filter(|_| change.leave_joint()) {
            replica.role = match replica.role {
                Role::Voter | Role::Incoming => Role::Voter,
                Role::Learner | Role::Outgoing => Role::Learner,
            };
        }
        self
    }

    /// The nodes that have one of these roles.
    pub fn nodes(&self, roles: &[Role]) -> Vec<NodeId> {
        self.replicas.iter().filter(|replica| roles.contains(&replica.role)).map(|r| r.node).collect()
    }

    /// The voters, once a change that is in progress has ended.
    pub fn voters(&self) -> Vec<NodeId> {
        self.nodes(&[Role::Voter, Role::Incoming])
    }

    /// The voters before the change that is in progress; none if there is none.
    pub(crate) fn former_voters(&self) -> Vec<NodeId> {
        if self.is_joint() { self.nodes(&[Role::Voter, Role::Outgoing]) } else { vec![] }
    }

    /// Whether the voters are changing: a commit needs a majority of the old ones and of the new ones.
    pub fn is_joint(&self) -> bool {
        self.replicas.iter().any(|replica| matches!(replica.role, Role::Incoming | Role::Outgoing))
    }

    pub fn has_replica(&self, node: NodeId) -> bool {
        self.replicas.iter().any(|replica| replica.node == node)
    }

    /// The replicas in raft's words.
    pub(crate) fn conf_state(&self) -> ConfState {
        let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
        ConfState {
            voters: ids(self.voters()),
            learners: ids(self.nodes(&[Role::Learner])),
            voters_outgoing: ids(self.former_voters()),
            learners_next: ids(self.nodes(&[Role::Outgoing])),
            ..ConfState::default()
        }
    }

    /// The batch that stores it.
    pub(crate) fn stored(&self) -> WriteBatch {
        let mut batch = WriteBatch::new();
        self.put(&mut batch);
        batch
    }

    pub(crate) fn put(&self, batch: &mut WriteBatch) {
        assert!(!self.spans.is_empty() && !self.voters().is_empty(), "a range has keys and voters: {self:?}");
        let nodes = BTreeSet::from_iter(self.replicas.iter().map(|replica| replica.node));
        assert_eq!(nodes.len(), self.replicas.len(), "a node has one replica of a range at most: {self:?}");
        keys::put(batch, keys::descriptor(self.range), &self.encode());
    }

    /// As an engine holds it; a range that was just bootstrapped has none.
    pub fn load(engine: &AnySnapshot, range: RangeId) -> Result<Option<Descriptor>> {
        keys::get(engine, &keys::descriptor(range))?.map(|bytes| Descriptor::decode(&bytes)).transpose()
    }

    /// Names this range as it is now.
    pub fn route(&self) -> Route {
        Route { range: self.range, version: Some(self.version) }
    }

    /// Whether a user key belongs to this range.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.spans.contains(key)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let format = match self.spans.len() {
            _ if self.is_placed() => PLACED,
            _ if self.has_ceded => HAS_CEDED,
            1 => ONE_SPAN,
            _ => SPAN_SET,
        };
        let mut out = vec![format];
        put_varint(&mut out, self.range.0);
        match format {
            ONE_SPAN => put_span(&mut out, &self.spans[0]),
            _ => put_spans(&mut out, &self.spans),
        }
        put_varint(&mut out, self.conf_version);
        put_varint(&mut out, self.version);
        put_varint(&mut out, self.replicas.len() as u64);
        for replica in &self.replicas {
            put_varint(&mut out, replica.node.0);
            put_varint(&mut out, replica.replica);
            out.push(replica.role as u8);
        }
        self.placed.inspect(|placed| placed.put(&mut out));
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Descriptor> {
        let malformed = storage::Error::Malformed { what: "range descriptor" };
        Ok(read(bytes).ok_or(malformed)?)
    }
}

fn read(bytes: &[u8]) -> Option<Descriptor> {
    let (&format, mut rest) = bytes.split_first()?;
    let range = RangeId(get_varint(&mut rest)?);
    let spans = match format {
        ONE_SPAN => read_span(&mut rest)?.into(),
        SPAN_SET | HAS_CEDED | PLACED => read_spans(&mut rest)?,
        _ => return None,
    };
    let conf_version = get_varint(&mut rest)?;
    let version = get_varint(&mut rest)?;
    let count = get_varint(&mut rest)?;
    if count > MAX_REPLICAS {
        return None;
    }
    let replicas = (0..count).map(|_| read_replica(&mut rest)).collect::<Option<Vec<_>>>()?;
    let placed = if format == PLACED { Some(Placed::read(&mut rest)?) } else { None };
    let is_whole = rest.is_empty() && !spans.is_empty();
    is_whole.then_some(Descriptor {
        range,
        spans,
        conf_version,
        version,
        has_ceded: format == HAS_CEDED,
        replicas,
        placed,
    })
}

pub(crate) fn put_spans(out: &mut Vec<u8>, spans: &SpanSet) {
    put_varint(out, spans.len() as u64);
    spans.iter().for_each(|span| put_span(out, span));
}

fn put_span(out: &mut Vec<u8>, span: &Span) {
    for bound in [&span.lo, &span.hi] {
        put_varint(out, bound.len() as u64);
        out.extend_from_slice(bound);
    }
}

pub(crate) fn read_spans(rest: &mut &[u8]) -> Option<SpanSet> {
    (0..get_varint(rest)?).map(|_| read_span(rest)).collect()
}

fn read_span(rest: &mut &[u8]) -> Option<Span> {
    Some(Span { lo: read_bound(rest)?, hi: read_bound(rest)? })
}

fn read_bound(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let len = usize::try_from(get_varint(rest)?).ok()?;
    let (bound, tail) = rest.split_at_checked(len)?;
    *rest = tail;
    Some(bound.to_vec())
}

fn read_replica(rest: &mut &[u8]) -> Option<Replica> {
    let node = NodeId(get_varint(rest)?);
    let replica = get_varint(rest)?;
    let (&role, tail) = rest.split_first()?;
    *rest = tail;
    let role = match role {
        0 => Role::Voter,
        1 => Role::Learner,
        2 => Role::Incoming,
        3 => Role::Outgoing,
        _ => return None,
    };
    Some(Replica { node, replica, role })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spans::parse;

    #[test]
    fn the_bytes_are_the_documented_picture() {
        let span = Span { lo: vec![3], hi: vec![] };
        let descriptor = Descriptor::first(RangeId(2), span, NodeId(1));
        let bytes = descriptor.encode();
        assert_eq!(bytes, b"\x01\x02\x01\x03\x00\x01\x01\x01\x01\x01\x00");
        assert_eq!(Descriptor::decode(&bytes).unwrap(), descriptor);
        for cut in 0..bytes.len() {
            assert!(Descriptor::decode(&bytes[..cut]).is_err(), "cut at {cut}");
        }
        assert!(Descriptor::decode(&[&bytes[..], b"x"].concat()).is_err());
        assert!(descriptor.contains(b"\x03k") && !descriptor.contains(b"\x02k"));
    }

    #[test]
    fn several_spans_have_a_format_of_their_own() {
        let one = Descriptor::first(RangeId(2), Span { lo: vec![3], hi: vec![] }, NodeId(1));
        let descriptor = Descriptor { spans: parse("a-c m-"), ..one };
        let bytes = descriptor.encode();
        assert_eq!(bytes, b"\x02\x02\x02\x01a\x01c\x01m\x00\x01\x01\x01\x01\x01\x00");
        assert_eq!(Descriptor::decode(&bytes).unwrap(), descriptor);
        for cut in 0..bytes.len() {
            assert!(Descriptor::decode(&bytes[..cut]).is_err(), "cut at {cut}");
        }
        assert!(Descriptor::decode(b"\x02\x02\x00\x01\x01\x00").is_err(), "no span");
    }

    #[test]
    fn spans_move_to_another_range_but_not_all_of_them() {
        let range = |id, spans| Descriptor::first(RangeId(id), parse(spans)[0].clone(), NodeId(1));
        let (source, target) = range(2, "a-m").cede(&parse("k-p"), &range(3, "m-")).unwrap();
        assert_eq!((&source.spans, &target.spans), (&parse("a-k"), &parse("k-")));
        assert_eq!((source.version, target.version, target.has_ceded), (2, 2, false));
        assert_eq!(source.encode(), b"\x03\x02\x01\x01a\x01k\x01\x02\x01\x01\x01\x00");
        assert_eq!(Descriptor::decode(&source.encode()).unwrap(), source);
        for (spans, target) in [("a-", &target), ("x-", &target), ("c-d", &source), ("c-d", &range(1, "x-"))]
        {
            assert_eq!(source.cede(&parse(spans), target), None, "{spans}");
        }
    }

    #[test]
    fn halves_tile_the_spans_and_neither_is_empty() {
        let whole = Descriptor::first(RangeId(2), parse("c-x")[0].clone(), NodeId(1));
        let (parent, child) = whole.split(&SplitAt::Key("m".into()), RangeId(7)).unwrap();
        assert_eq!((parent.spans, child.spans), (parse("c-m"), parse("m-x")));
        assert_eq!((parent.version, child.version, child.range), (2, 1, RangeId(7)));
        let (parent, child) = whole.split(&SplitAt::Spans(parse("e-g p-")), RangeId(7)).unwrap();
        assert_eq!((&parent.spans, child.spans), (&parse("c-e g-p"), parse("e-g p-x")));
        let (parent, child) = parent.split(&SplitAt::Key("g".into()), RangeId(8)).unwrap();
        assert_eq!((parent.spans, child.spans), (parse("c-e"), parse("g-p")));
        let keys = ["c", "x", "a"].map(|key| SplitAt::Key(key.into()));
        for at in keys.into_iter().chain(["a-", "a-c x-", ""].map(|spans| SplitAt::Spans(parse(spans)))) {
            assert!(!whole.can_split(&at) && whole.split(&at, RangeId(7)).is_none(), "{at:?}");
        }
    }
}
