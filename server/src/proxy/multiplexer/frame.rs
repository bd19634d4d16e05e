//! The bytes on a multiplexer's link. A frame is a length u8, a `FrameHeader` of that length (`proxy.proto`), and for data
//! the stream's bytes. These follow the header, so that they are copied only into and out of the link's buffer.

use cluster::proto::proxy::FrameHeader;
use cluster::proto::proxy::frame_header::Kind;
use prost::Message;
use std::io;

/// Of the data in one frame.
pub(in crate::proxy) const MAX_LENGTH: usize = 32 << 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::proxy) struct StreamId(pub(in crate::proxy) u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::proxy) enum Frame<'b> {
    Open,
    Data(&'b [u8]),
    Read(usize),
    End,
    Gone,
    Heartbeat,
}

pub(in crate::proxy) fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the other node has sent a malformed frame")
}

impl<'b> Frame<'b> {
    pub(super) fn put(self, id: StreamId, out: &mut Vec<u8>) {
        let (kind, bytes, data) = match self {
            Frame::Open => (Kind::Open, 0, &[][..]),
            Frame::Data(data) => (Kind::Data, data.len(), data),
            Frame::Read(bytes) => (Kind::Read, bytes, &[][..]),
            Frame::End => (Kind::End, 0, &[][..]),
            Frame::Gone => (Kind::Gone, 0, &[][..]),
            Frame::Heartbeat => (Kind::Heartbeat, 0, &[][..]),
        };
        let bytes = u32::try_from(bytes).expect("within a window");
        let header = FrameHeader { stream: id.0, kind: kind.into(), bytes };
        out.push(u8::try_from(header.encoded_len()).expect("three numbers"));
        header.encode(out).expect("a vector grows");
        out.extend_from_slice(data);
    }

    /// Takes the first frame off the bytes, if it is whole.
    pub(super) fn take(bytes: &mut &'b [u8]) -> io::Result<Option<(StreamId, Frame<'b>)>> {
        let header =
            bytes.split_first().and_then(|(length, rest)| rest.split_at_checked(usize::from(*length)));
        let Some((header, mut rest)) = header else { return Ok(None) };
        let header = FrameHeader::decode(header).map_err(|_| malformed())?;
        let frame = match (Kind::try_from(header.kind), header.bytes as usize) {
            (Ok(Kind::Open), 0) => Frame::Open,
            (Ok(Kind::Data), length @ ..=MAX_LENGTH) => match rest.split_off(..length) {
                Some(data) => Frame::Data(data),
                None => return Ok(None),
            },
            (Ok(Kind::Read), bytes) => Frame::Read(bytes),
            (Ok(Kind::End), 0) => Frame::End,
            (Ok(Kind::Gone), 0) => Frame::Gone,
            (Ok(Kind::Heartbeat), 0) => Frame::Heartbeat,
            _ => return Err(malformed()),
        };
        *bytes = rest;
        Ok(Some((StreamId(header.stream), frame)))
    }
}
