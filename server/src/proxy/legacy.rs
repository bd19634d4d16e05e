//! The proxy's encodings in release 0.1.0, for links whose other end does not announce protobuf. This module goes when upgrades
//! from that release end. Nothing is added to it.
//!
//! A multiplexer's frame is stream u64 BE · kind u8 · number u32 BE:
//!
//! | kind | frame | number |
//! |---|---|---|
//! | 0, 3, 4, 5 | open, end, gone, heartbeat | 0 |
//! | 1 | data | the bytes that follow |
//! | 2 | read | the bytes that have been read |
//!
//! A handshake is the JSON that serde derives. Each control message has a type of its own:
//!
//! | type | message | body |
//! |---|---|---|
//! | 1 | session state | its JSON, or nothing if it cannot move |
//! | 2 | idle | u64 BE |
//! | 3 | leave | |
//! | 4 | keepalive | four i32 BE |

use super::multiplexer::frame::{self, Frame, StreamId};
use super::tunnel::{ControlMessage, Handshake, keepalive, numbers};
use crate::pgwire::encode::message;
use std::io;

const FRAME_HEADER: usize = 13;
const SESSION_STATE: u8 = 1;
const IDLE: u8 = 2;
const LEAVE: u8 = 3;
const KEEPALIVE: u8 = 4;

pub(super) fn put_frame(id: StreamId, frame: Frame<'_>, out: &mut Vec<u8>) {
    let (kind, number, data) = match frame {
        Frame::Open => (0, 0, &[][..]),
        Frame::Data(data) => (1, data.len(), data),
        Frame::Read(bytes) => (2, bytes, &[][..]),
        Frame::End => (3, 0, &[][..]),
        Frame::Gone => (4, 0, &[][..]),
        Frame::Heartbeat => (5, 0, &[][..]),
    };
    out.extend_from_slice(&id.0.to_be_bytes());
    out.push(kind);
    out.extend_from_slice(&u32::try_from(number).expect("within a window").to_be_bytes());
    out.extend_from_slice(data);
}

pub(super) fn take_frame<'b>(bytes: &mut &'b [u8]) -> io::Result<Option<(StreamId, Frame<'b>)>> {
    let Some((&[id @ .., kind, a, b, c, d], mut rest)) = bytes.split_first_chunk::<FRAME_HEADER>() else {
        return Ok(None);
    };
    let frame = match (kind, u32::from_be_bytes([a, b, c, d]) as usize) {
        (0, 0) => Frame::Open,
        (1, length @ ..=frame::MAX_LENGTH) => match rest.split_off(..length) {
            Some(data) => Frame::Data(data),
            None => return Ok(None),
        },
        (2, bytes) => Frame::Read(bytes),
        (3, 0) => Frame::End,
        (4, 0) => Frame::Gone,
        (5, 0) => Frame::Heartbeat,
        _ => return Err(frame::malformed()),
    };
    *bytes = rest;
    Ok(Some((StreamId(u64::from_be_bytes(id)), frame)))
}

pub(super) fn encode_handshake(handshake: &Handshake) -> io::Result<Vec<u8>> {
    if handshake.origin.rules.iter().flatten().any(|rule| rule.map.is_some()) {
        return Err(io::Error::other("release 0.1.0 knows no user name maps"));
    }
    Ok(serde_json::to_vec(handshake)?)
}

pub(super) fn decode_handshake(json: &[u8]) -> Option<Handshake> {
    serde_json::from_slice(json).ok()
}

pub(super) fn is_control(kind: u8) -> bool {
    (SESSION_STATE..=KEEPALIVE).contains(&kind)
}

pub(super) fn put_control(control: ControlMessage, out: &mut Vec<u8>) {
    match control {
        ControlMessage::SessionState(json) => {
            message(out, SESSION_STATE, |out| out.extend(json.iter().flat_map(|json| json.bytes())))
        }
        ControlMessage::IdleState(processed) => message(out, IDLE, |out| out.extend(processed.to_be_bytes())),
        ControlMessage::Leave | ControlMessage::MoveTo(_) => message(out, LEAVE, |_| {}),
        ControlMessage::Keepalive(requested) => {
            message(out, KEEPALIVE, |out| {
                out.extend(numbers(requested).iter().flat_map(|n| n.to_be_bytes()))
            });
        }
    }
}

pub(super) fn read_control(kind: u8, body: &[u8]) -> Option<ControlMessage> {
    match kind {
        SESSION_STATE if body.is_empty() => Some(ControlMessage::SessionState(None)),
        SESSION_STATE => Some(ControlMessage::SessionState(Some(std::str::from_utf8(body).ok()?.to_owned()))),
        IDLE => Some(ControlMessage::IdleState(u64::from_be_bytes(body.try_into().ok()?))),
        LEAVE => Some(ControlMessage::Leave),
        _ => {
            let numbers: &[[u8; 4]; 4] = body.as_chunks().0.try_into().ok()?;
            Some(ControlMessage::Keepalive(keepalive(numbers.map(i32::from_be_bytes))))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proxy::tunnel::ClientRequest;

    #[test]
    fn frames_are_as_the_table_says() {
        let bytes = b"\0\0\0\0\0\0\0\x07\x01\0\0\0\x02hi\0\0\0\0\0\0\x01\0\x02\0\x02\0\0";
        let (mut rest, mut encoded) = (&bytes[..], vec![]);
        for expected in [(StreamId(7), Frame::Data(b"hi")), (StreamId(256), Frame::Read(128 << 10))] {
            assert_eq!(take_frame(&mut rest).unwrap(), Some(expected));
            put_frame(expected.0, expected.1, &mut encoded);
        }
        assert_eq!(encoded, bytes);
        assert_eq!(take_frame(&mut &bytes[..14]).unwrap(), None);
        assert!(
            take_frame(&mut &b"\0\0\0\0\0\0\0\x07\x01\0\0\x80\x01"[..]).is_err(),
            "rejected by its length"
        );
    }

    #[test]
    fn control_messages_are_as_the_table_says() {
        for (control, bytes) in [
            (ControlMessage::SessionState(Some("{}".into())), &b"\x01\0\0\0\x06{}"[..]),
            (ControlMessage::SessionState(None), b"\x01\0\0\0\x04"),
            (ControlMessage::IdleState(7), b"\x02\0\0\0\x0c\0\0\0\0\0\0\0\x07"),
            (ControlMessage::Leave, b"\x03\0\0\0\x04"),
            (
                ControlMessage::Keepalive(keepalive([1, 2, 3, 4])),
                b"\x04\0\0\0\x14\0\0\0\x01\0\0\0\x02\0\0\0\x03\0\0\0\x04",
            ),
        ] {
            assert_eq!(read_control(bytes[0], &bytes[5..]).as_ref(), Some(&control));
            let mut encoded = vec![];
            put_control(control, &mut encoded);
            assert_eq!(encoded, bytes);
        }
    }

    #[test]
    fn a_handshake_is_the_json_of_the_release_and_a_term() {
        let released = concat!(
            r#"{"origin":{"peer":{"Tcp":"10.0.0.1:5"},"own":null,"is_tls":false,"certificate_hash":null,"#,
            r#""keepalive":[0,0,0,0],"client_name":null,"uid":null,"system_user":null,"rules":null},"#,
            r#""want":{"Resume":"{}"},"cancels":[{"pid":7,"secret":[1,2,3,4]}]"#,
        );
        let handshake = decode_handshake(format!("{released}}}").as_bytes()).unwrap();
        assert!(matches!(&handshake.want, ClientRequest::Resume(state) if state == "{}"));
        assert_eq!(encode_handshake(&handshake).unwrap(), format!(r#"{released},"term":null}}"#).as_bytes());
    }
}
