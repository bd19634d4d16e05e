//! Extracts control messages (`tunnel`) from the leader's byte stream, at any chunk boundaries. Messages for the client are
//! streamed through, so a large row is never buffered whole.

use super::tunnel::{CONTROL, ControlMessage, MAX_CONTROL_LENGTH, read_control};
use crate::pgwire::kind;
use std::io;

const HEADER: usize = 5;
/// The prefix of the body of a FATAL error.
const FATAL: &[u8] = b"SFATAL";

/// An event in the demultiplexed stream.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Demultiplexed {
    /// The beginning of a message for the client.
    Message,
    /// The same, of an error that ends the session.
    Fatal,
    ControlMessage(ControlMessage),
}

#[derive(Default)]
pub(super) struct Demultiplexer {
    /// Part of a header, of an error's first field, or of one of the leader's own messages.
    held: Vec<u8>,
    /// Bytes that are left of a message for the client.
    passing: usize,
}

impl Demultiplexer {
    /// Whether the client has got whole messages only.
    pub(super) fn is_between_messages(&self) -> bool {
        self.passing == 0
    }

    pub(super) fn demultiplex(
        &mut self,
        mut bytes: &[u8],
        out: &mut Vec<u8>,
        mut seen: impl FnMut(Demultiplexed),
    ) -> io::Result<()> {
        let malformed =
            || io::Error::new(io::ErrorKind::InvalidData, "the leader has sent a malformed message");
        loop {
            let passed = bytes.split_off(..self.passing.min(bytes.len())).unwrap_or_default();
            out.extend_from_slice(passed);
            self.passing -= passed.len();
            if !self.hold(&mut bytes, HEADER) {
                return Ok(());
            }
            let [kind, a, b, c, d, ..] = self.held[..] else { return Err(malformed()) };
            let body = (u32::from_be_bytes([a, b, c, d]) as usize).checked_sub(4).ok_or_else(malformed)?;
            if kind != CONTROL {
                let looked_at = if kind == kind::ERROR_RESPONSE { body.min(FATAL.len()) } else { 0 };
                if !self.hold(&mut bytes, HEADER + looked_at) {
                    return Ok(());
                }
                seen(if self.held[HEADER..] == *FATAL {
                    Demultiplexed::Fatal
                } else {
                    Demultiplexed::Message
                });
                out.append(&mut self.held);
                self.passing = body - looked_at;
            } else if body > MAX_CONTROL_LENGTH {
                return Err(malformed());
            } else if self.hold(&mut bytes, HEADER + body) {
                seen(Demultiplexed::ControlMessage(
                    read_control(&self.held[HEADER..]).ok_or_else(malformed)?,
                ));
                self.held.clear();
            } else {
                return Ok(());
            }
        }
    }

    /// Whether this many bytes are held now.
    fn hold(&mut self, bytes: &mut &[u8], wanted: usize) -> bool {
        let more = wanted.saturating_sub(self.held.len()).min(bytes.len());
        self.held.extend_from_slice(bytes.split_off(..more).unwrap_or_default());
        self.held.len() >= wanted
    }
}

#[cfg(test)]
mod tests {
    use super::super::tunnel::put_control;
    use super::*;
    use cluster::proto::proxy::{Empty, Keepalive, SessionState};

    #[test]
    fn the_client_gets_its_messages_alone_wherever_the_bytes_are_cut() {
        let asides = || {
            [
                ControlMessage::SessionState(SessionState { serialized: Some("{}".into()) }),
                ControlMessage::Keepalive(Keepalive { idle: 1, interval: 2, count: 3, user_timeout: 4 }),
                ControlMessage::SessionState(SessionState { serialized: None }),
                ControlMessage::Idle(0),
                ControlMessage::Idle(7),
                ControlMessage::Leave(Empty {}),
            ]
        };
        // A row that holds what looks like one of the leader's messages.
        let for_client = b"D\0\0\0\x09\x03\0\0\0\x04E\0\0\0\x0cSERROR\0\0E\0\0\0\x0cSFATAL\0\x001\0\0\0\x04";
        let mut bytes = for_client.to_vec();
        asides().into_iter().for_each(|control| put_control(&mut bytes, control));
        for size in 1..=bytes.len() {
            let (mut demultiplexer, mut out, mut seen) = (Demultiplexer::default(), vec![], vec![]);
            bytes
                .chunks(size)
                .for_each(|chunk| demultiplexer.demultiplex(chunk, &mut out, |one| seen.push(one)).unwrap());
            assert_eq!(out, for_client);
            let messages = [
                Demultiplexed::Message,
                Demultiplexed::Message,
                Demultiplexed::Fatal,
                Demultiplexed::Message,
            ]
            .into_iter();
            assert_eq!(seen, messages.chain(asides().map(Demultiplexed::ControlMessage)).collect::<Vec<_>>());
        }
        for malformed in [&b"\x05\x7f\0\0\0"[..], b"\x05\0\0\0\x04", b"\x05\0\0\0\x05\x10"] {
            assert!(Demultiplexer::default().demultiplex(malformed, &mut vec![], drop).is_err());
        }
    }
}
