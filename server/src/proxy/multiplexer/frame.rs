//! The bytes on a multiplexer's link: frames of stream u64 BE · kind u8 · number u32 BE.
//!
//! | kind | number | meaning |
//! |---|---|---|
//! | 0 | 0 | a new stream; both ends may send a window of bytes |
//! | 1 | at most 32 KiB | this many bytes of the stream follow |
//! | 2 | | this many bytes have been read: as many more may be sent |
//! | 3 | 0 | the sender writes no more |
//! | 4 | 0 | the sender neither writes nor reads any more |
//! | 5 | 0 | of stream 0: a heartbeat |

use super::state::StreamId;
use std::io;

pub(super) const MAX_LENGTH: usize = 32 << 10;
const HEADER: usize = 13;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Frame<'b> {
    Open,
    Data(&'b [u8]),
    Read(usize),
    End,
    Gone,
    Heartbeat,
}

pub(super) fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the other node has sent a malformed frame")
}

impl<'b> Frame<'b> {
    pub(super) fn put(self, id: StreamId, out: &mut Vec<u8>) {
        let (kind, number, data) = match self {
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

    /// Takes the first frame off the bytes, if it is whole.
    pub(super) fn take(bytes: &mut &'b [u8]) -> io::Result<Option<(StreamId, Frame<'b>)>> {
        let Some((&[id @ .., kind, a, b, c, d], mut rest)) = bytes.split_first_chunk::<HEADER>() else {
            return Ok(None);
        };
        let frame = match (kind, u32::from_be_bytes([a, b, c, d]) as usize) {
            (0, 0) => Frame::Open,
            (1, length @ ..=MAX_LENGTH) => match rest.split_off(..length) {
                Some(data) => Frame::Data(data),
                None => return Ok(None),
            },
            (2, bytes) => Frame::Read(bytes),
            (3, 0) => Frame::End,
            (4, 0) => Frame::Gone,
            (5, 0) => Frame::Heartbeat,
            _ => return Err(malformed()),
        };
        *bytes = rest;
        Ok(Some((StreamId(u64::from_be_bytes(id)), frame)))
    }
}
