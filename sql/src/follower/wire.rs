//! The messages between leader and follower. One statement at a time uses a stream.
//!
//! A message is a kind (one byte), the length of its body (u32, big-endian as all numbers here) and the body:
//!
//! | kind | from | body |
//! |---|---|---|
//! | `Q` query | leader | length u32, JSON of `Request`, the values of the parameters |
//! | `A` alive | follower | nothing: it is at work |
//! | `R` rows | follower | count u32, the values of each |
//! | `N` notice, `E` error | follower | JSON of `Report`; an error ends the statement |
//! | `C` complete | follower | nothing |
//! | `D` declined | follower | why, as text: the trouble is the follower's, not the statement's |
//!
//! A value is its length u32 and its bytes as `types::opaque` has them.

use crate::error::{Fields, Notice};
use crate::types::{Datum, opaque};
use crate::{Result, SqlError, SqlState};
use bytes::{Buf, Bytes, BytesMut};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

pub(super) const QUERY: u8 = b'Q';
pub(super) const ALIVE: u8 = b'A';
pub(super) const ROWS: u8 = b'R';
pub(super) const NOTICE: u8 = b'N';
pub(super) const ERROR: u8 = b'E';
pub(super) const COMPLETE: u8 = b'C';
pub(super) const DECLINED: u8 = b'D';

const HEAD: usize = 5;
/// The maximum body size: that of PostgreSQL's largest row.
const MAX_LENGTH: usize = 1 << 30;
/// Room for one read. A body gets its memory as its bytes come.
const READ_AHEAD: usize = 64 << 10;

const SEVERITIES: [&str; 6] = ["ERROR", "WARNING", "NOTICE", "INFO", "LOG", "DEBUG"];

/// A failure of the other node or of the connection to it.
pub(super) fn broken(why: impl ToString) -> SqlError {
    SqlError::new(SqlState::CONNECTION_FAILURE, why.to_string())
}

/// Appends a message.
pub(super) fn put(out: &mut Vec<u8>, kind: u8, body: &[&[u8]]) -> Result<()> {
    let length: usize = body.iter().map(|part| part.len()).sum();
    if length > MAX_LENGTH {
        return Err(broken("a message is too long"));
    }
    out.push(kind);
    out.extend((length as u32).to_be_bytes());
    body.iter().for_each(|part| out.extend_from_slice(part));
    Ok(())
}

pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), messages: &[u8]) -> Result<()> {
    stream.write_all(messages).await.map_err(broken)?;
    stream.flush().await.map_err(broken)
}

/// What has been read of a stream and not taken yet.
#[derive(Default)]
pub(super) struct Inbox(BytesMut);

impl Inbox {
    /// The next message's kind and body; fails when no byte comes for `silence`. Dropping the future loses nothing.
    pub(super) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        silence: Duration,
    ) -> Result<(u8, Bytes)> {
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

    fn take(&mut self) -> Result<Option<(u8, Bytes)>> {
        let Some(&[kind, a, b, c, d]) = self.0.first_chunk::<HEAD>() else { return Ok(None) };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > MAX_LENGTH {
            return Err(broken("a message is too long"));
        }
        if self.0.len() < HEAD + length {
            return Ok(None);
        }
        self.0.advance(HEAD);
        Ok(Some((kind, self.0.split_to(length).freeze())))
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

pub(super) fn take_count(body: &mut Bytes) -> Result<usize> {
    Ok(body.try_get_u32().map_err(broken)? as usize)
}

/// What follows its length.
pub(super) fn take_part(body: &mut Bytes) -> Result<Bytes> {
    let length = take_count(body)?;
    if length > body.len() {
        return Err(broken("a message is cut short"));
    }
    Ok(body.split_to(length))
}

pub(super) fn take_values(body: &mut Bytes, count: usize) -> Result<Vec<Datum>> {
    (0..count).map(|_| opaque::decode(&take_part(body)?)).collect()
}

pub(super) fn to_json(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(broken)
}

pub(super) fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(bytes).map_err(broken)
}

/// An error or a notice.
#[derive(Serialize, Deserialize)]
struct Report {
    severity: String,
    fields: Fields,
}

pub(super) fn put_report(out: &mut Vec<u8>, kind: u8, severity: &str, error: &SqlError) -> Result<()> {
    let report = Report { severity: severity.to_owned(), fields: error.fields().clone() };
    put(out, kind, &[&to_json(&report)?])
}

pub(super) fn take_report(body: &[u8]) -> Result<Notice> {
    let Report { severity, fields } = from_json(body)?;
    let severity = SEVERITIES.into_iter().find(|known| *known == severity);
    Ok(Notice { severity: severity.ok_or_else(|| broken("an unknown severity"))?, error: fields.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn first(mut bytes: &[u8]) -> Result<(u8, Bytes)> {
        Inbox::default().next(&mut bytes, Duration::from_secs(60)).await
    }

    #[tokio::test]
    async fn the_bytes_are_those_of_the_header_and_cut_ones_are_rejected() {
        let (mut value, mut out) = (vec![], vec![]);
        put_value(&mut value, &Datum::Int2(7));
        put(&mut out, ROWS, &[&1_u32.to_be_bytes(), &value]).unwrap();
        assert_eq!(out, b"R\0\0\0\x0b\0\0\0\x01\0\0\0\x03\x02\x07\0");
        let (kind, mut body) = first(&out).await.unwrap();
        assert_eq!((kind, take_count(&mut body).unwrap()), (ROWS, 1));
        for cut in 0..body.len() {
            assert!(take_values(&mut body.slice(..cut), 1).is_err());
        }
        assert!(matches!(take_values(&mut body, 1).unwrap()[..], [Datum::Int2(7)]));
        for cut in 0..out.len() {
            assert!(first(&out[..cut]).await.is_err());
        }
        assert_eq!(first(b"R\xff\xff\xff\xff").await.unwrap_err().message(), "a message is too long");
    }

    #[test]
    fn a_report_keeps_its_fields() {
        let error =
            SqlError::new(SqlState::CHECK_VIOLATION, "no").with_hint("yes").with_constraint("c").at(3);
        let mut out = vec![];
        put_report(&mut out, NOTICE, "WARNING", &error).unwrap();
        let notice = take_report(&out[HEAD..]).unwrap();
        assert_eq!((notice.severity, notice.error), ("WARNING", error));
    }
}
