//! The messages between leader and follower. One statement at a time uses a stream.
//!
//! A message is its length (u32 BE) and a protobuf message of `follower.proto`: a `Query` from the leader, and from the follower
//! a `Response` after another. Only nodes of the same build exchange them, so there is no other encoding.
//!
//! Values are opaque to the schema. Each is its length (u32 BE) and its bytes as `types::opaque` has them.

use bytes::{Buf, Bytes, BytesMut};
use cluster::proto::follower::Response;
use prost::Message;
use sql_runtime::remote::broken;
use sql_types::Result;
use sql_types::types::{Datum, opaque};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

pub(super) use cluster::proto::follower::{Empty, response::Kind};

const HEAD: usize = 4;
/// See [`cluster::proto::decode`]. A query has one for each parameter and column, and four for each range.
const MAX_FIELDS: usize = 1 << 20;
/// The maximum body size: that of PostgreSQL's largest row.
const MAX_LENGTH: usize = 1 << 30;
/// Room for one read. A body gets its memory as its bytes come.
const READ_AHEAD: usize = 64 << 10;

/// Appends a message.
pub(super) fn put(out: &mut Vec<u8>, message: &impl Message) -> Result<()> {
    let length = message.encoded_len();
    if length > MAX_LENGTH {
        return Err(broken("a message is too long"));
    }
    out.reserve(HEAD + length);
    out.extend((length as u32).to_be_bytes());
    message.encode(out).map_err(broken)
}

pub(super) fn put_response(out: &mut Vec<u8>, kind: Kind) -> Result<()> {
    put(out, &Response { kind: Some(kind) })
}

pub(super) fn decode<M: Message + Default>(body: Bytes) -> Result<M> {
    cluster::proto::decode(body, MAX_FIELDS).ok_or_else(|| broken("a message is malformed"))
}

pub(super) fn decode_response(body: Bytes) -> Result<Kind> {
    decode::<Response>(body)?.kind.ok_or_else(|| broken("a message of an unknown kind"))
}

pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), messages: &[u8]) -> Result<()> {
    stream.write_all(messages).await.map_err(broken)?;
    stream.flush().await.map_err(broken)
}

/// What has been read of a stream and not taken yet.
#[derive(Default)]
pub(super) struct Inbox(BytesMut);

impl Inbox {
    /// The next message's body; fails when no byte comes for `silence`. Dropping the future loses nothing.
    pub(super) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        silence: Duration,
    ) -> Result<Bytes> {
        loop {
            if let Some(message) = self.take()? {
                return Ok(message);
            }
            if self.0.capacity() - self.0.len() < READ_AHEAD / 2 {
                self.0.reserve(READ_AHEAD);
            }
            let read = timeout(silence, stream.read_buf(&mut self.0)).await;
            if read.map_err(|_| broken("the other node is silent"))?.map_err(broken)? == 0 {
                return Err(broken("the other node has closed the stream"));
            }
        }
    }

    fn take(&mut self) -> Result<Option<Bytes>> {
        let Some(head) = self.0.first_chunk::<HEAD>() else { return Ok(None) };
        let length = u32::from_be_bytes(*head) as usize;
        if length > MAX_LENGTH {
            return Err(broken("a message is too long"));
        }
        if self.0.len() < HEAD + length {
            return Ok(None);
        }
        self.0.advance(HEAD);
        Ok(Some(self.0.split_to(length).freeze()))
    }
}

/// A value beyond the range of its length makes a message that `put` rejects.
pub(super) fn put_value(out: &mut Vec<u8>, value: &Datum) {
    let at = out.len();
    out.extend([0; 4]);
    opaque::encode(value, out);
    let length = (out.len() - at - 4) as u32;
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
}

/// What follows its length.
fn take_part(body: &mut Bytes) -> Result<Bytes> {
    let length = body.try_get_u32().map_err(broken)? as usize;
    if length > body.len() {
        return Err(broken("a message is cut short"));
    }
    Ok(body.split_to(length))
}

pub(super) fn take_values(body: &mut Bytes, count: usize) -> Result<Vec<Datum>> {
    (0..count).map(|_| opaque::decode(&take_part(body)?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::proto::follower::Rows;

    async fn first(mut bytes: &[u8]) -> Result<Bytes> {
        Inbox::default().next(&mut bytes, Duration::from_secs(60)).await
    }

    #[tokio::test]
    async fn the_bytes_are_those_of_the_header_and_cut_ones_are_rejected() {
        let (mut value, mut out) = (vec![], vec![]);
        put_value(&mut value, &Datum::Int2(7));
        put_response(&mut out, Kind::Rows(Rows { count: 1, values: value.into() })).unwrap();
        assert_eq!(out, b"\0\0\0\x0d\x12\x0b\x08\x01\x12\x07\0\0\0\x03\x02\x07\0");
        let Ok(Kind::Rows(Rows { count: 1, values: mut body })) = decode_response(first(&out).await.unwrap())
        else {
            panic!("not one row");
        };
        for cut in 0..body.len() {
            assert!(take_values(&mut body.slice(..cut), 1).is_err());
        }
        assert!(matches!(take_values(&mut body, 1).unwrap()[..], [Datum::Int2(7)]));
        for cut in 0..out.len() {
            assert!(first(&out[..cut]).await.is_err());
        }
        for cut in HEAD..out.len() {
            assert!(decode_response(Bytes::copy_from_slice(&out[HEAD..cut])).is_err());
        }
    }

    /// Its leader then runs the query itself, without waiting for a timeout.
    #[tokio::test]
    async fn a_query_of_the_release_without_protobuf_is_refused_by_its_first_bytes() {
        assert_eq!(first(b"Q\0\0\x01\0").await.unwrap_err().message(), "a message is too long");
    }
}
