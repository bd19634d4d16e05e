//! The wire format between nodes, after the preamble (`link`).
//!
//! Everything travels in messages: `length u32 LE · crc32c u32 LE · payload`. A payload is a protobuf message of
//! `cluster/proto`, which `replication`, `liveness`, `admin` and `rotation` convert to this crate's types.
//!
//! The hello is JSON, and the chunks of a snapshot are write batches. Among frames and heartbeats there are empty messages, and
//! against their direction single bytes travel (`keepalive`).

mod admin;
mod liveness;
mod replication;
mod rotation;
#[cfg(test)]
mod tests;

use std::io;

use prost::Message as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::link::Link;

pub(super) const HEADER: usize = 8;
/// Above the entries that one group can have for a follower in one iteration, and above the largest row.
pub(super) const MAX_LENGTH: usize = 256 << 20;
/// Of hellos, requests and heartbeats.
pub(super) const MAX_SMALL_LENGTH: usize = 1 << 20;

/// A type that travels as a protobuf message.
pub(super) trait Payload: Sized {
    type Proto: prost::Message + Default;
    /// For the error about a malformed one.
    const NAME: &'static str;
    const MAX_LENGTH: usize = MAX_SMALL_LENGTH;
    /// See [`crate::proto::decode`]. Enough for the status of 4,000 nodes, since it lists the removed ones.
    const MAX_FIELDS: usize = 1 << 16;

    fn into_proto(self) -> Self::Proto;
    /// `None` if something is missing, unknown or out of range.
    fn from_proto(proto: Self::Proto) -> Option<Self>;
}

/// Appends a message.
pub(super) fn put(out: &mut Vec<u8>, payload: impl Payload) {
    put_message(out, |out| payload.into_proto().encode(out).expect("a vector grows"));
}

/// The data of Raft entries is not copied.
pub(super) fn parse<P: Payload>(payload: Vec<u8>) -> io::Result<P> {
    let parsed = crate::proto::decode(payload.into(), P::MAX_FIELDS).and_then(P::from_proto);
    parsed.ok_or_else(|| malformed(&format!("{} is malformed", P::NAME)))
}

pub(super) async fn write(link: &mut Link, payload: impl Payload) -> io::Result<()> {
    let mut out = vec![];
    put(&mut out, payload);
    link.write_all(&out).await?;
    link.flush().await
}

pub(super) async fn read<P: Payload>(link: &mut Link) -> io::Result<P> {
    parse(read_message(link, P::MAX_LENGTH).await?)
}

/// Appends a message with the payload that `fill` appends.
pub(super) fn put_message(out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER]);
    fill(out);
    let (header, payload) = out[start..].split_at_mut(HEADER);
    header[..4].copy_from_slice(&u32::try_from(payload.len()).unwrap_or(u32::MAX).to_le_bytes());
    header[4..].copy_from_slice(&crc32c::crc32c(payload).to_le_bytes());
}

pub(super) fn empty_message() -> Vec<u8> {
    let mut out = vec![];
    put_message(&mut out, |_| {});
    out
}

pub(super) async fn write_message(to: &mut (impl AsyncWrite + Unpin), payload: &[u8]) -> io::Result<()> {
    let mut out = Vec::with_capacity(HEADER + payload.len());
    put_message(&mut out, |out| out.extend_from_slice(payload));
    to.write_all(&out).await?;
    to.flush().await
}

pub(super) async fn write_json(
    to: &mut (impl AsyncWrite + Unpin),
    value: &impl serde::Serialize,
) -> io::Result<()> {
    write_message(to, &serde_json::to_vec(value)?).await
}

/// Reads no byte beyond the message.
pub(super) async fn read_message(
    from: &mut (impl AsyncRead + Unpin),
    max_bytes: usize,
) -> io::Result<Vec<u8>> {
    let header = from.read_u64_le().await?;
    let (length, sum) = (header as u32 as usize, (header >> 32) as u32);
    if length > max_bytes {
        return Err(malformed("a message is too long"));
    }
    let mut payload = vec![0; length];
    from.read_exact(&mut payload).await?;
    if crc32c::crc32c(&payload) == sum { Ok(payload) } else { Err(malformed("a checksum does not match")) }
}

pub(super) fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
