//! Bytes from the socket to whole messages.
//!
//! A message is a type byte (not in startup packets), a length that counts itself, and a body.

use super::charset;
use super::kind;
use sql::types::Encoding;
use sql::{SqlError, SqlState};
use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

/// The largest message body, as PostgreSQL bounds it (1 GiB).
const MAX_MESSAGE: usize = 0x3fff_ffff;
/// The largest message before authentication, as in PostgreSQL.
const MAX_STARTUP: usize = 10_000;
/// Messages without user data stay small; PostgreSQL has the same two classes.
const MAX_SMALL_MESSAGE: usize = 10_000;
/// As in PostgreSQL. A token that lists many groups is long.
const MAX_PASSWORD_MESSAGE: usize = 65_535;
/// The buffer space reserved for one read.
const READ_BYTES: usize = 16 * 1024;
/// A buffer that grew beyond this is released once it is empty.
const MAX_IDLE_CAPACITY: usize = 1024 * 1024;

/// A message in the buffer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Frame {
    pub kind: u8,
    pub body: Range<usize>,
    /// Replaces the body if its strings were not in UTF-8.
    converted: Option<Vec<u8>>,
}

/// What has been read and not yet handled.
#[derive(Default)]
pub(crate) struct Input {
    bytes: Vec<u8>,
    start: usize,
    /// Bytes that came before those in the buffer.
    before: u64,
}

fn violation(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, message)
}

impl Input {
    pub(super) fn body<'a>(&'a self, frame: &'a Frame) -> &'a [u8] {
        frame.converted.as_deref().unwrap_or_else(|| &self.bytes[frame.body.clone()])
    }

    /// Makes `body` return the strings of the message in UTF-8.
    pub(super) fn convert(&self, frame: &mut Frame, encoding: Encoding) -> Result<(), SqlError> {
        if encoding.converts() {
            frame.converted = charset::converted(frame.kind, self.body(frame), encoding)?;
        }
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.bytes.len()
    }

    /// How many bytes of the connection have been handed out.
    pub(crate) fn taken(&self) -> u64 {
        self.before + self.start as u64
    }

    /// Returns the unconsumed bytes.
    pub(crate) fn take_unread(&mut self) -> Vec<u8> {
        self.compact();
        std::mem::take(&mut self.bytes)
    }

    /// Drops what was read: bytes before TLS must not count after it.
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.start = 0;
    }

    /// The next whole message, or `None` until more has been read. The announced length is checked
    /// before anything is allocated for it.
    pub(super) fn frame(&mut self) -> Result<Option<Frame>, SqlError> {
        let rest = &self.bytes[self.start..];
        let [kind, a, b, c, d, ..] = *rest else { return Ok(None) };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        let limit = match kind {
            kind::QUERY | kind::PARSE | kind::BIND | kind::COPY_DATA | kind::FUNCTION_CALL => MAX_MESSAGE,
            kind::EXECUTE
            | kind::DESCRIBE
            | kind::CLOSE
            | kind::SYNC
            | kind::FLUSH
            | kind::TERMINATE
            | kind::COPY_DONE
            | kind::COPY_FAIL => MAX_SMALL_MESSAGE,
            kind::PASSWORD => MAX_PASSWORD_MESSAGE,
            other => return Err(violation(format!("invalid frontend message type {other}"))),
        };
        if length < 4 || length - 4 > limit {
            return Err(violation("invalid message length"));
        }
        if rest.len() < 1 + length {
            self.reserve(1 + length);
            return Ok(None);
        }
        let body = self.start + 5..self.start + 1 + length;
        self.start = body.end;
        Ok(Some(Frame { kind, body, converted: None }))
    }

    /// The next message, if it is of this kind, whole and valid. Anything else is left to `frame`.
    pub(super) fn frame_of(&mut self, kind: u8) -> Option<Frame> {
        self.bytes.get(self.start).filter(|next| **next == kind)?;
        self.frame().ok()?
    }

    /// Whether a Sync has arrived with nothing before it but Close and Flush, so that no further statement joins the transaction.
    pub(super) fn is_sync_next(&self) -> bool {
        let mut rest = &self.bytes[self.start..];
        while let [kind::CLOSE | kind::FLUSH, a, b, c, d, ..] = *rest {
            let length = u32::from_be_bytes([a, b, c, d]) as usize;
            rest = rest.get(1 + length..).unwrap_or_default();
        }
        rest.first() == Some(&kind::SYNC)
    }

    /// Extends the last frame, a CopyData, by the whole ones that follow it in the buffer. Many clients send one for each row.
    pub(super) fn join_copy_data(&mut self, frame: &mut Frame) {
        while let [kind::COPY_DATA, a, b, c, d, ..] = self.bytes[self.start..] {
            let body = self.start + 5..self.start + 1 + u32::from_be_bytes([a, b, c, d]) as usize;
            if body.end < body.start || body.end > self.bytes.len() {
                return;
            }
            self.bytes.copy_within(body.clone(), frame.body.end);
            frame.body.end += body.len();
            self.start = body.end;
        }
    }

    /// The next packet without a type byte: startup, SSLRequest, CancelRequest.
    pub(super) fn startup(&mut self) -> Result<Option<Range<usize>>, SqlError> {
        let rest = &self.bytes[self.start..];
        let [a, b, c, d, ..] = *rest else { return Ok(None) };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if !(8..=MAX_STARTUP).contains(&length) {
            return Err(violation("invalid length of startup packet"));
        }
        if rest.len() < length {
            return Ok(None);
        }
        let body = self.start + 4..self.start + length;
        self.start = body.end;
        Ok(Some(body))
    }

    pub(super) fn slice(&self, range: Range<usize>) -> &[u8] {
        &self.bytes[range]
    }

    fn reserve(&mut self, message: usize) {
        self.compact();
        // The buffer grows with the bytes received: a length alone must not make the server allocate it.
        let known = self.bytes.len();
        let wanted = message.saturating_sub(known).min(known.max(READ_BYTES));
        self.bytes.reserve(wanted);
    }

    fn compact(&mut self) {
        self.before += self.start as u64;
        if self.start == self.bytes.len() {
            self.bytes.clear();
            self.start = 0;
            if self.bytes.capacity() > MAX_IDLE_CAPACITY {
                self.bytes = Vec::new();
            }
        } else if self.start > 0 {
            self.bytes.drain(..self.start);
            self.start = 0;
        }
    }

    /// Reads more; 0 means the client closed the connection. Safe to drop while it waits.
    pub(crate) async fn read(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
        self.compact();
        if self.bytes.capacity() == 0 {
            return poll_fn(|cx| self.poll_first(socket, cx)).await;
        }
        if self.bytes.capacity() - self.bytes.len() < READ_BYTES / 4 {
            self.bytes.reserve(READ_BYTES);
        }
        socket.read_buf(&mut self.bytes).await
    }

    /// Reads through the stack, so that a silent connection needs no buffer.
    fn poll_first(
        &mut self,
        socket: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut buffer);
        ready!(Pin::new(socket).poll_read(cx, &mut read))?;
        self.bytes.extend_from_slice(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    }

    /// Frees the buffer, apart from the unconsumed bytes.
    pub(super) fn release(&mut self) {
        self.compact();
        self.bytes.shrink_to_fit();
    }

    pub(crate) fn of(bytes: &[u8]) -> Input {
        Input { bytes: bytes.to_vec(), start: 0, before: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_and_valid_copy_data_is_joined() {
        for rest in [&b""[..], b"c\0\0\0\x04", b"d\0\0\0\x06x", b"d\0\0\0\x03"] {
            let mut input = Input::of(&[b"d\0\0\0\x05ad\0\0\0\x04d\0\0\0\x06bc", rest].concat());
            let mut frame = input.frame().unwrap().unwrap();
            input.join_copy_data(&mut frame);
            assert_eq!(input.body(&frame), b"abc");
            assert_eq!(input.take_unread(), rest);
        }
    }

    #[test]
    fn only_close_and_flush_may_precede_the_next_sync() {
        for (bytes, expected) in [
            (&b"S\0\0\0\x04"[..], true),
            (b"C\0\0\0\x06P\0H\0\0\0\x04S\0\0\0\x04", true),
            (b"", false),
            (b"H\0\0\0\x04", false),
            (b"C\0\0\0\x09S", false),
            (b"E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04", false),
        ] {
            assert_eq!(Input::of(bytes).is_sync_next(), expected, "{bytes:?}");
        }
    }

    #[test]
    fn messages_come_out_whole_and_in_order() {
        let mut input = Input::of(b"Q\0\0\0\x06a\0S\0\0\0\x04H\0\0");
        let query = input.frame().unwrap().unwrap();
        assert_eq!((query.kind, input.body(&query)), (b'Q', &b"a\0"[..]));
        let sync = input.frame().unwrap().unwrap();
        assert_eq!((sync.kind, input.body(&sync).len()), (b'S', 0));
        assert_eq!(input.frame().unwrap(), None, "half a message waits for the rest");
    }

    #[tokio::test]
    async fn a_released_buffer_stays_free_until_bytes_come_and_loses_none() {
        let ((mut client, mut server), mut input) = (tokio::io::duplex(64), Input::of(b"S\0\0\0\x04"));
        assert!(input.frame().unwrap().is_some());
        input.release();
        assert!(futures::FutureExt::now_or_never(input.read(&mut server)).is_none());
        assert_eq!(input.bytes.capacity(), 0);
        for part in [&b"H\0\0"[..], b"\0\x04"] {
            tokio::io::AsyncWriteExt::write_all(&mut client, part).await.unwrap();
            assert_eq!(input.read(&mut server).await.unwrap(), part.len());
            input.release();
        }
        assert_eq!((input.frame().unwrap().unwrap().kind, input.taken()), (b'H', 10));
    }

    #[test]
    fn bad_lengths_and_types_are_rejected_before_any_allocation() {
        for bytes in
            [&b"Q\0\0\0\x03"[..], b"Q\x7f\xff\xff\xff", b"S\0\x01\0\0", b"z\0\0\0\x04", b"B\xff\xff\xff\xff"]
        {
            let mut input = Input::of(bytes);
            let before = input.bytes.capacity();
            let error = input.frame().unwrap_err();
            assert_eq!(error.code(), SqlState::PROTOCOL_VIOLATION);
            assert_eq!(input.bytes.capacity(), before);
        }
        let mut large = Input::of(b"Q\x3f\xff\xff\xff");
        assert_eq!(large.frame().unwrap(), None);
        assert!(large.bytes.capacity() < 64 * 1024, "an announced gigabyte is not allocated");
        assert!(Input::of(b"\0\0\0\x04").startup().is_err());
        assert!(Input::of(b"\0\x0f\xff\xff").startup().is_err());
    }
}
