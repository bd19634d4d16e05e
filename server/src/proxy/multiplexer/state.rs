//! What the streams of a multiplexer and the task that carries them share: buffers, windows and who waits for what.

use super::frame::{Frame, MAX_LENGTH, StreamId, malformed};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::io;
use std::task::{Context, Poll, Waker};
use tokio::io::ReadBuf;

/// Bytes of one stream that may be in flight and unread: 500 MB/s at a round trip of a millisecond, and all that a large result
/// can put in front of the others' responses.
pub(super) const WINDOW: usize = 512 << 10;
/// The sessions of a multiplexer share one of the leader's threads; more clients get another multiplexer.
pub(super) const MAX_STREAMS: usize = 64;
/// A buffer that grew beyond this is given back once it is empty.
const MAX_IDLE_CAPACITY: usize = 2 * MAX_LENGTH;
/// The same for each stream, of which there may be thousands.
const MAX_IDLE_LANE_CAPACITY: usize = 4 << 10;

pub(super) struct MultiplexerState {
    streams: FxHashMap<StreamId, StreamState>,
    last: StreamId,
    /// For the link.
    frames: Vec<u8>,
    carrier: Option<Waker>,
    /// Heartbeats that this end has sent since it last heard the other one.
    missed_heartbeats: u32,
    is_closed: bool,
}

/// One stream.
#[derive(Default)]
struct StreamState {
    unread: VecDeque<u8>,
    /// Bytes that were read and not yet acknowledged to the other end.
    unacknowledged: usize,
    /// Bytes that were written and not yet acknowledged by the other end.
    in_flight: usize,
    other: Other,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// What a stream's other end still does.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Other {
    #[default]
    ReadsAndWrites,
    Reads,
    Nothing,
}

fn wake(waiting: &mut Option<Waker>) {
    if let Some(waker) = waiting.take() {
        waker.wake();
    }
}

fn wait<T>(waiting: &mut Option<Waker>, cx: &Context<'_>) -> Poll<T> {
    if !waiting.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
        *waiting = Some(cx.waker().clone());
    }
    Poll::Pending
}

impl MultiplexerState {
    pub(super) fn new() -> MultiplexerState {
        MultiplexerState {
            streams: FxHashMap::default(),
            last: StreamId::default(),
            frames: vec![],
            carrier: None,
            missed_heartbeats: 0,
            is_closed: false,
        }
    }

    pub(super) fn open(&mut self) -> Option<StreamId> {
        if self.is_closed || self.streams.len() >= MAX_STREAMS {
            return None;
        }
        self.last.0 += 1;
        self.streams.insert(self.last, StreamState::default());
        self.say(self.last, Frame::Open);
        Some(self.last)
    }

    pub(super) fn say(&mut self, id: StreamId, frame: Frame<'_>) {
        if !self.is_closed {
            frame.put(id, &mut self.frames);
            wake(&mut self.carrier);
        }
    }

    /// Returns for how many heartbeats the other end has been silent.
    pub(super) fn heartbeat(&mut self) -> u32 {
        self.say(StreamId::default(), Frame::Heartbeat);
        self.missed_heartbeats = self.missed_heartbeats.saturating_add(1);
        self.missed_heartbeats
    }

    /// Swaps the buffer of sent frames with the buffer of pending frames.
    pub(super) fn poll_frames(&mut self, cx: &Context<'_>, frames: &mut Vec<u8>) -> Poll<()> {
        frames.clear();
        if self.frames.is_empty() {
            frames.shrink_to(MAX_IDLE_CAPACITY);
            self.frames.shrink_to(MAX_IDLE_CAPACITY);
            return wait(&mut self.carrier, cx);
        }
        std::mem::swap(frames, &mut self.frames);
        Poll::Ready(())
    }

    pub(super) fn hear(&mut self, id: StreamId, frame: Frame<'_>) -> io::Result<()> {
        self.missed_heartbeats = 0;
        match (self.streams.get_mut(&id), frame) {
            (Some(lane), _) => return lane.hear(frame),
            (None, Frame::Open) => drop(self.streams.insert(id, StreamState::default())),
            // A heartbeat; or this end has dropped the stream, and the other one did not know yet.
            (None, _) => {}
        }
        Ok(())
    }

    /// Reads nothing at the stream's end.
    pub(super) fn poll_read(&mut self, cx: &Context<'_>, id: StreamId, into: &mut ReadBuf<'_>) -> Poll<()> {
        let lane = self.lane(id);
        if lane.unread.is_empty() && lane.other == Other::ReadsAndWrites {
            lane.unread.shrink_to(MAX_IDLE_LANE_CAPACITY);
            return wait(&mut lane.reader, cx);
        }
        let first = lane.unread.as_slices().0;
        let read = first.len().min(into.remaining());
        into.put_slice(&first[..read]);
        lane.unread.drain(..read);
        lane.unacknowledged += read;
        if lane.unacknowledged >= WINDOW / 4 {
            let unacknowledged = std::mem::take(&mut lane.unacknowledged);
            self.say(id, Frame::Read(unacknowledged));
        }
        Poll::Ready(())
    }

    pub(super) fn poll_write(
        &mut self,
        cx: &Context<'_>,
        id: StreamId,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let lane = self.lane(id);
        if lane.other == Other::Nothing {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if lane.in_flight == WINDOW {
            return wait(&mut lane.writer, cx);
        }
        let written = bytes.len().min(WINDOW - lane.in_flight).min(MAX_LENGTH);
        lane.in_flight += written;
        self.say(id, Frame::Data(&bytes[..written]));
        Poll::Ready(Ok(written))
    }

    /// Whether the other end writes no more. What it wrote before may still be there to be read.
    pub(super) fn has_ended(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_none_or(|lane| lane.other != Other::ReadsAndWrites)
    }

    pub(super) fn forget(&mut self, id: StreamId) {
        if self.streams.remove(&id).is_some_and(|lane| lane.other != Other::Nothing) {
            self.say(id, Frame::Gone);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns whether it is closed now.
    pub(super) fn close_if_unused(&mut self) -> bool {
        if self.streams.is_empty() {
            self.close();
        }
        self.is_closed
    }

    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.frames = vec![];
        self.streams.values_mut().for_each(|lane| lane.end(Other::Nothing));
    }

    fn lane(&mut self, id: StreamId) -> &mut StreamState {
        self.streams.get_mut(&id).expect("a stream has its lane until it is dropped")
    }
}

impl StreamState {
    fn hear(&mut self, frame: Frame<'_>) -> io::Result<()> {
        match frame {
            Frame::Data(data) if self.unread.len() + self.unacknowledged + data.len() <= WINDOW => {
                self.unread.extend(data);
                wake(&mut self.reader);
            }
            Frame::Read(bytes) if bytes <= self.in_flight => {
                self.in_flight -= bytes;
                wake(&mut self.writer);
            }
            Frame::End => self.end(Other::Reads),
            Frame::Gone => self.end(Other::Nothing),
            Frame::Open | Frame::Heartbeat | Frame::Data(_) | Frame::Read(_) => return Err(malformed()),
        }
        Ok(())
    }

    fn end(&mut self, other: Other) {
        self.other = other;
        wake(&mut self.reader);
        wake(&mut self.writer);
    }
}
