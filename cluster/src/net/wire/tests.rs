use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use storage::engine::{ApplyState, RangeId};

use super::*;
use crate::NodeId;
use crate::net::link::Welcome;
use crate::net::request::{Reply, Request};
use crate::net::transfer::Verdict;
use crate::net::{ClusterId, Rejection};
use crate::proto::admin::{self as proto, reply, request};
use crate::snapshot::AppliedIndexes;
use crate::transport::{Frame, HeartbeatMessage, Trouble};

fn encode(payload: impl Payload) -> Vec<u8> {
    let mut out = vec![];
    put(&mut out, payload);
    out.split_off(HEADER)
}

fn parse<P: Payload>(payload: &[u8]) -> Option<P> {
    super::parse(payload.to_vec()).ok()
}

/// An empty message would be taken for a keepalive probe.
fn assert_reads_back<P: Payload + Clone + PartialEq + std::fmt::Debug>(payload: P) {
    let bytes = encode(payload.clone());
    assert!(!bytes.is_empty());
    assert_eq!(parse(&bytes), Some(payload));
}

/// For the types that cannot be compared, this starts from the message.
fn assert_message_reads_back<P: Payload<Proto: PartialEq + std::fmt::Debug>>(message: P::Proto) {
    let bytes = message.encode_to_vec();
    assert_eq!(parse::<P>(&bytes).unwrap().into_proto(), message);
    assert!((0..bytes.len()).all(|cut| parse::<P>(&bytes[..cut]).is_none()), "{message:?}");
}

fn raft_frame(msg_type: MessageType, term: u64, entries: Vec<Entry>) -> Vec<Frame> {
    let message = Message {
        msg_type,
        to: 2,
        from: 1,
        term,
        log_term: 5,
        index: 8,
        commit: 7,
        commit_term: 3,
        reject: true,
        reject_hint: 11,
        context: Bytes::from_static(b"c"),
        entries: entries.into(),
        ..Message::default()
    };
    vec![Frame::Raft { range: RangeId(12), retained: 4, message }]
}

fn entry(entry_type: EntryType) -> Entry {
    Entry { entry_type, term: 6, index: 9, data: Bytes::from_static(b"ab"), ..Entry::default() }
}

#[test]
fn frames_read_back() {
    use EntryType::*;
    use MessageType::*;
    let entries = [EntryNormal, EntryConfChange, EntryConfChangeV2].map(entry);
    let kinds = [MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgHeartbeatResponse, MsgTimeoutNow];
    let votes = [MsgRequestVote, MsgRequestVoteResponse, MsgRequestPreVote, MsgRequestPreVoteResponse];
    for kind in kinds.into_iter().chain(votes) {
        assert_reads_back(raft_frame(kind, 6, entries.to_vec()));
    }
    assert_reads_back(vec![Frame::Campaign(RangeId(3)), Frame::TruncationPoint(vec![(RangeId(2), 9)])]);
    assert_reads_back(vec![(RangeId(2), ApplyState { applied: 300, term: 4 })]);
}

#[test]
fn the_data_of_an_entry_stays_in_the_payload() {
    let payload = encode(raft_frame(MessageType::MsgAppend, 6, vec![entry(EntryType::EntryNormal)]));
    let memory = payload.as_ptr_range();
    let frames: Vec<Frame> = super::parse(payload).unwrap();
    let [Frame::Raft { message, .. }] = &frames[..] else { panic!("{frames:?}") };
    assert!(memory.contains(&message.entries[0].data.as_ptr()));
}

#[test]
fn a_frame_that_is_cut_local_or_unknown_is_refused() {
    let is_refused = |bytes: &[u8]| parse::<Vec<Frame>>(bytes).is_none();
    let append = encode(raft_frame(MessageType::MsgAppend, 6, vec![entry(EntryType::EntryNormal)]));
    assert!((1..append.len()).all(|cut| is_refused(&append[..cut])));
    assert!(is_refused(&encode(raft_frame(MessageType::MsgPropose, 6, vec![]))));
    assert!(is_refused(&encode(raft_frame(MessageType::MsgAppend, 0, vec![]))));
    assert!(is_refused(b"\x0a\x02\x78\x01"), "a frame of kind 15");
    assert!(is_refused(b"\x0a\xff\xff\xff\xff\x7f"), "a frame of 32 GiB");
}

#[test]
fn the_most_entries_that_a_leader_sends_are_taken_and_far_more_are_not() {
    let is_taken = |count| {
        let frames = raft_frame(MessageType::MsgAppend, 6, vec![entry(EntryType::EntryNormal); count]);
        parse::<Vec<Frame>>(&encode(frames)).is_some()
    };
    assert!(is_taken(crate::limits::APPEND_MESSAGE_BYTES * 3 / 4));
    assert!(!is_taken(300_000));
}

#[test]
fn heartbeats_read_back_and_later_fields_are_ignored() {
    let (term, sent, wall_millis) = (3, Duration::from_nanos(300), 9);
    assert_reads_back(HeartbeatMessage::LeaseAck {
        term,
        sent,
        duration: Duration::from_secs(2),
        is_blank: true,
        wall_millis,
    });
    assert_reads_back(HeartbeatMessage::Release { term, successor: Some(NodeId(2)) });
    for trouble in [Trouble::Busy, Trouble::DiskLow, Trouble::DiskFull] {
        assert_reads_back(HeartbeatMessage::Trouble(trouble));
    }
    assert_eq!(parse(b"\x1a\x04\x08\x03\x78\x01"), Some(HeartbeatMessage::Release { term, successor: None }));
    assert_eq!(parse::<HeartbeatMessage>(b"\x20\x63"), None, "trouble 99");
}

#[test]
fn requests_and_replies_read_back_and_cut_ones_are_refused() {
    let [address, sql_address, locality, version] = ["a:1", "a:2", "zone=z", "1"].map(str::to_owned);
    let profile = Some(proto::Profile {
        address,
        sql_address,
        locality,
        version,
        knows: vec!["x".into()],
        is_encrypted: true,
    });
    let states =
        (1..=4).map(|state| request::Kind::SetState(proto::SetState { node: 2, state, may_shrink: true }));
    for kind in states.chain([
        request::Kind::Join(proto::Join { profile: profile.clone(), wall_millis: 9 }),
        request::Kind::Announce(proto::Announce { node: 4, profile, start_count: 2, start_nonce: u64::MAX }),
        request::Kind::Status(proto::Empty {}),
        request::Kind::Reload(proto::Empty {}),
        request::Kind::ResetAccess("v".into()),
    ]) {
        assert_message_reads_back::<Request>(proto::Request { kind: Some(kind) });
    }
    let [authority, authority_key, certificate, key] = ["a", "b", "c", "d"].map(str::to_owned);
    let sql_authority = Some(proto::SqlAuthority { certificate: "e".into(), key: "f".into() });
    let credentials = Some(proto::Credentials {
        authority,
        authority_key,
        certificate,
        key,
        sql_authority,
        ..Default::default()
    });
    let nodes = vec![proto::NodeStatus {
        id: 1,
        locality: "region=r".into(),
        state: 1,
        live: Some(false),
        disk_full: true,
        lag: Some(0),
        lag_bytes: Some(5),
        clock_offset_ms: Some(-3),
        ..Default::default()
    }];
    let status =
        proto::Status { cluster: 7, leader: Some(1), term: Some(2), ranges: 3, nodes, ..Default::default() };
    for kind in [
        reply::Kind::Done(proto::Empty {}),
        reply::Kind::Joined(proto::Joined { cluster: 7, node: 2, credentials }),
        reply::Kind::Status(status),
    ] {
        assert_message_reads_back::<Result<Reply, Rejection>>(proto::Reply { kind: Some(kind) });
    }
}

#[test]
fn every_rejection_reads_back_and_no_welcome_looks_like_json() {
    use Rejection::*;
    let plain = [NoNode, Protocol(3), Security, Cluster(ClusterId(7)), Unjoined, Token, WrongNode];
    let rejections = plain.into_iter().chain([
        Removed { node: NodeId(2) },
        Stale { node: NodeId(2) },
        TooOld { lacks: "x".into(), version: "1".into() },
        Unreachable { address: "a".into(), why: "b".into() },
        Later("a".into()),
        Never("b".into()),
    ]);
    for welcome in rejections.map(Err).chain([Ok(vec![]), Ok(b"{".to_vec())]) {
        assert!(!encode(welcome.clone()).starts_with(b"{"));
        assert_reads_back::<Verdict>(welcome.clone().map(drop));
        assert_reads_back::<Welcome>(welcome);
    }
    let reply: Result<Reply, Rejection> = parse(&encode(Err::<Reply, _>(Token))).unwrap();
    assert_eq!(reply.err(), Some(Token));
}

#[tokio::test]
async fn a_flipped_bit_or_a_wild_length_is_refused() {
    let mut bytes = vec![];
    put(&mut bytes, HeartbeatMessage::Trouble(Trouble::Busy));
    assert_eq!(read_message(&mut &bytes[..], MAX_SMALL_LENGTH).await.unwrap(), b"\x20\x01");
    for at in [3, HEADER] {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x40;
        assert!(read_message(&mut &damaged[..], MAX_SMALL_LENGTH).await.is_err());
    }
}

proptest! {
    #[test]
    fn damage_causes_no_panic(damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4)) {
        let mut bytes = encode(raft_frame(MessageType::MsgAppend, 6, vec![entry(EntryType::EntryNormal)]));
        for (at, byte) in damage {
            *at.get_mut(&mut bytes) = byte;
        }
        drop(parse::<Vec<Frame>>(&bytes));
        let _ = parse::<HeartbeatMessage>(&bytes);
        drop(parse::<AppliedIndexes>(&bytes));
        drop(parse::<Request>(&bytes));
    }
}
