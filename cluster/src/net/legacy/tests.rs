//! The bytes that release 0.1.0 writes and reads.

use storage::engine::ApplyState;

use super::*;
use crate::net::link::{Hello, Purpose, Welcome};
use crate::net::request::Reply;
use crate::net::transfer::Verdict;
use crate::net::wire::Encoding;

fn parse<P: LegacyPayload>(bytes: &[u8]) -> Option<P> {
    P::from_legacy(Bytes::copy_from_slice(bytes))
}

fn encode(payload: &impl LegacyPayload) -> Vec<u8> {
    let mut out = vec![];
    payload.put_legacy(&mut out);
    out
}

fn assert_golden<P: LegacyPayload + PartialEq + std::fmt::Debug>(payload: P, bytes: &[u8]) {
    assert_eq!(encode(&payload), bytes);
    assert_eq!(parse(bytes), Some(payload));
}

fn assert_json<P: LegacyPayload>(json: &str) {
    assert_eq!(String::from_utf8(encode(&parse::<P>(json.as_bytes()).expect(json))).unwrap(), json);
}

#[test]
fn frames_are_the_documented_picture_and_cut_ones_are_rejected() {
    let entry = Entry { term: 6, index: 9, data: Bytes::from_static(b"ab"), ..Entry::default() };
    let message = Message {
        msg_type: MessageType::MsgAppend,
        to: 2,
        from: 1,
        term: 6,
        log_term: 5,
        index: 8,
        commit: 7,
        entries: vec![entry].into(),
        ..Message::default()
    };
    let both = vec![Frame::Raft { range: RangeId(2), retained: 4, message }, Frame::Campaign(RangeId(3))];
    let mut bytes = *b"\0\x02\x04\x03\x02\x01\x06\x05\x08\x07\0\0\0\0\x01\0\x06\x09\x02ab\x01\x03";
    assert_golden(both, &bytes);
    assert!((1..bytes.len() - 2).all(|cut| parse::<Vec<Frame>>(&bytes[..cut]).is_none()));
    bytes[3] = MessageType::MsgPropose as u8;
    assert_eq!(parse::<Vec<Frame>>(&bytes), None, "nobody proposes over the network");
    assert_golden(vec![Frame::TruncationPoint(vec![(RangeId(2), 9)])], b"\x02\x01\x02\x09");
    assert_golden(vec![(RangeId(2), ApplyState { applied: 300, term: 4 })], b"\x02\xac\x02\x04");
}

#[test]
fn heartbeats_are_the_documented_picture() {
    let (term, sent, serves, wall_millis) = (3, Duration::from_nanos(7), Some(Term(2)), 9);
    let heartbeat = |is_in_sync| HeartbeatMessage::Heartbeat {
        term,
        sent,
        serves,
        is_spare: true,
        is_in_sync,
        wall_millis,
    };
    assert_golden(heartbeat(false), b"\0\x03\x07\x02\x09\x01\0");
    assert_golden(
        HeartbeatMessage::LeaseAck {
            term,
            sent,
            duration: crate::limits::ELECTION_TIMEOUT,
            is_blank: true,
            wall_millis,
        },
        b"\x01\x03\x07\x01\x09",
    );
    assert_golden(HeartbeatMessage::Release { term, successor: Some(NodeId(2)) }, b"\x02\x03\x02");
    assert_golden(HeartbeatMessage::Trouble(Trouble::Busy), b"\x03\0\0");
    assert_golden(HeartbeatMessage::Trouble(Trouble::DiskLow), b"\x03\x01\x01");
    // The release omits the last number of these.
    assert_eq!(parse(b"\0\x03\x07\x02\x09\x01"), Some(heartbeat(true)));
    assert_eq!(parse(b"\x03\x01"), Some(HeartbeatMessage::Trouble(Trouble::DiskFull)));
}

#[test]
fn a_hello_of_the_release_announces_no_protobuf() {
    let json = r#"{"version":"0.1.0","purpose":"Pulses","caller":{"Node":{"id":1,"address":"a:1","start":{"count":2,"nonce":3},"to":2}}}"#;
    let hello: Hello = serde_json::from_str(json).unwrap();
    assert_eq!((hello.purpose, hello.encoding()), (Purpose::Heartbeats, Encoding::Legacy));
}

#[test]
fn requests_and_their_answers_are_the_json_of_the_release() {
    let profile =
        r#"{"address":"a:1","sql_address":"a:2","locality":"zone=z","version":"0.1.0","knows":["x"]}"#;
    assert_json::<Request>(&format!(r#"{{"Join":{{"profile":{profile},"wall_millis":9}}}}"#));
    assert_json::<Request>(&format!(
        r#"{{"Announce":{{"node":2,"profile":{profile},"start":{{"count":2,"nonce":3}}}}}}"#
    ));
    assert_json::<Request>(r#"{"SetState":{"node":2,"state":"draining"}}"#);
    assert_json::<Request>(r#""Status""#);
    for reply in [
        r#"{"Ok":"Done"}"#,
        r#"{"Ok":{"Joined":{"cluster":7,"node":2,"credentials":{"authority":"a","authority_key":"b","certificate":"c","key":"d"}}}}"#,
        r#"{"Err":{"TooOld":{"lacks":"x","version":"0.1.0"}}}"#,
        r#"{"Err":{"Removed":{"node":2}}}"#,
    ] {
        assert_json::<Result<Reply, Rejection>>(reply);
    }
    assert_json::<Welcome>(r#"{"Ok":[1,2]}"#);
    assert_json::<Welcome>(r#"{"Err":"Token"}"#);
    assert_json::<Verdict>(r#"{"Ok":null}"#);
    assert_json::<Verdict>(r#"{"Err":{"Later":"busy"}}"#);
}
