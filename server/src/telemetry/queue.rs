//! Lines in transit to standard error. One thread writes them; whoever logs only appends to a buffer.
//!
//! A line that finds the buffer full, or whose write fails, is dropped and counted. The count is logged after the next write that
//! succeeds.

use parking_lot::{Condvar, Mutex};
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

/// The maximum number of queued bytes. A blocked write may hold the same amount.
const MAX_BYTES: usize = 8 << 20;
/// The part of the queue that clients can fill with errors and logins: the rest stays for the audit and the server's own lines.
const MAX_CLIENT_BYTES: usize = 2 << 20;

pub(super) struct Queue {
    state: Mutex<QueueState>,
    filled: Condvar,
    emptied: Condvar,
    dropped: AtomicU64,
}

struct QueueState {
    /// Whole lines.
    waiting: Vec<u8>,
    is_writing: bool,
}

impl Queue {
    pub(super) const fn new() -> Queue {
        Queue {
            state: Mutex::new(QueueState { waiting: Vec::new(), is_writing: false }),
            filled: Condvar::new(),
            emptied: Condvar::new(),
            dropped: AtomicU64::new(0),
        }
    }

    pub(super) fn start(&'static self) -> io::Result<()> {
        // Not through `io::stderr()`, whose lock would be held for as long as a write waits.
        let file = File::from(io::stderr().as_fd().try_clone_to_owned()?);
        std::thread::Builder::new().name("log-lines".into()).spawn(move || self.write_to(file)).map(drop)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped.load(Relaxed)
    }

    pub(super) fn flush(&self, timeout: Duration) {
        let is_busy = |state: &mut QueueState| state.is_writing || !state.waiting.is_empty();
        self.emptied.wait_while_for(&mut self.state.lock(), is_busy, timeout);
    }

    fn push(&self, line: &str, room: usize) {
        let mut state = self.state.lock();
        if state.waiting.len() + line.len() > room {
            self.dropped.fetch_add(1, Relaxed);
            return;
        }
        state.waiting.extend_from_slice(line.as_bytes());
        drop(state);
        self.filled.notify_one();
    }

    /// Waits for lines.
    fn take(&self) -> Vec<u8> {
        let mut state = self.state.lock();
        state.is_writing = false;
        self.emptied.notify_all();
        self.filled.wait_while(&mut state, |state| state.waiting.is_empty());
        state.is_writing = true;
        std::mem::take(&mut state.waiting)
    }

    fn write_to(&self, file: File) {
        let (mut output, mut reported) = (Output { to: file, is_torn: false }, 0);
        loop {
            let lost = output.write(&self.take());
            let dropped = self.dropped.fetch_add(lost, Relaxed) + lost;
            if lost == 0 && std::mem::replace(&mut reported, dropped) != dropped {
                tracing::error!(
                    total = dropped,
                    "lines of the log were dropped: standard error did not take them"
                );
            }
        }
    }
}

struct Output<W> {
    to: W,
    /// What was written last ends in the middle of a line.
    is_torn: bool,
}

impl<W: Write> Output<W> {
    /// How many of the lines were not written whole.
    fn write(&mut self, lines: &[u8]) -> u64 {
        let mut left = lines;
        self.is_torn = self.is_torn && self.to.write_all(b"\n").is_err();
        if !self.is_torn {
            while !left.is_empty() {
                match self.to.write(left) {
                    Ok(written @ 1..) => left = &left[written..],
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Ok(0) | Err(_) => break,
                }
            }
            self.is_torn = lines[..lines.len() - left.len()].last().is_some_and(|last| *last != b'\n');
        }
        left.iter().filter(|byte| **byte == b'\n').count() as u64
    }
}

/// Takes one event, which the subscriber hands over in one piece.
pub(super) struct Line {
    queue: &'static Queue,
    room: usize,
}

impl MakeWriter<'_> for &'static Queue {
    type Writer = Line;

    fn make_writer(&self) -> Line {
        Line { queue: self, room: MAX_BYTES }
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Line {
        let is_of_client = matches!(event.target(), sql::log::CONNECTION | sql::log::STATEMENT);
        Line { queue: self, room: if is_of_client { MAX_CLIENT_BYTES } else { MAX_BYTES } }
    }
}

impl Write for Line {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        self.queue.push(&one_line(&String::from_utf8_lossy(event)), self.room);
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes, in a form that is also valid JSON, any remaining character that could start a line or control a terminal.
fn one_line(event: &str) -> String {
    let mut line = String::with_capacity(event.len());
    for c in event.strip_suffix('\n').unwrap_or(event).chars() {
        if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}') {
            let _ = write!(line, "\\u{:04x}", u32::from(c));
        } else {
            line.push(c);
        }
    }
    line.push('\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_a_full_disk_has_torn_is_counted_and_spoils_no_other() {
        let (mut before, mut after) = ([0; 6], [0; 6]);
        let mut output = Output { to: &mut before[..], is_torn: false };
        assert_eq!(output.write(b"one\ntwo\nthree\n"), 2);
        assert_eq!(output.write(b"four\n"), 1);
        output.to = &mut after[..];
        assert_eq!(output.write(b"five\n"), 0);
        assert_eq!([before, after].concat(), b"one\ntw\nfive\n");
    }
}
