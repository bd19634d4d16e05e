//! The loop thread: mailbox -> driver -> replies.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use super::checkpoint::Checkpointer;
use super::mailbox::{Ending, Mailbox, Ticket};
use crate::driver::{Driver, Event, Step};
use crate::lease::nanos;
use crate::limits::{
    DISK_FULL_LOG_INTERVAL, ENGINE_FULL_PAUSE, MAX_ITERATION_BYTES, MAX_ITERATION_EVENTS, SEAL_AFTER, TICK,
};
use crate::metrics::Counters;
use crate::transport::Frame;
use crate::{Env, Error, Result};

/// The threads of a node.
pub(super) struct Threads {
    iterations: JoinHandle<()>,
    checkpoints: JoinHandle<()>,
    checkpointer: Arc<Checkpointer>,
}

impl Threads {
    pub(super) fn spawn(
        driver: Driver<Ticket>,
        mailbox: Arc<Mailbox>,
        checkpointer: Arc<Checkpointer>,
        env: Arc<dyn Env>,
        tick_at: Option<Duration>,
    ) -> Result<Threads> {
        let own = Arc::clone(&checkpointer);
        let checkpoints = spawn("checkpoint", move || own.run())?;
        let own = Arc::clone(&checkpointer);
        let iterations = spawn("loop", move || {
            let (ending, full_logged_at) = (mailbox.clone(), None);
            match (Loop { driver, mailbox, checkpointer: own, env, tick_at, full_logged_at }).run() {
                // As after kill -9: the next start replays the log.
                Err(Error::Storage(storage::Error::DiskFull { .. })) if ending.is_closed() => Ok(()),
                ended => ended,
            }
        })?;
        Ok(Threads { iterations, checkpoints, checkpointer })
    }

    pub(super) fn stop(self, mailbox: &Mailbox, ending: Ending) -> Result<()> {
        mailbox.end(ending);
        let iterations = self.iterations.join();
        self.checkpointer.end();
        let checkpoints = self.checkpoints.join();
        // Either thread ends the process rather than unwind.
        iterations.and(checkpoints).map_err(|_| Error::ShuttingDown)
    }
}

/// Runs `work` on a thread whose failure ends the process.
fn spawn(name: &'static str, work: impl FnOnce() -> Result<()> + Send + 'static) -> Result<JoinHandle<()>> {
    let guarded = move || match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(())) => {}
        Ok(Err(error @ (Error::Stale { .. } | Error::Diverged { .. }))) => step_out(&error),
        Ok(Err(error)) => fatal(name, &error.to_string()),
        Err(_) => fatal(name, "panicked"),
    };
    let builder = std::thread::Builder::new().name(name.into());
    builder.spawn(guarded).map_err(|source| Error::Thread { name, source })
}

/// Ends the process: what is in memory can no longer be trusted to be what is on the disk.
#[expect(clippy::disallowed_methods, reason = "the one place that aborts the process")]
fn fatal(thread: &str, what: &str) -> ! {
    tracing::error!(thread, what, "a thread that must not fail has failed");
    eprintln!("phantomdb: fatal: {thread} thread: {what}");
    std::process::abort()
}

/// Ends the process: nothing has failed here, but this directory and its cluster do not belong together.
fn step_out(why: &Error) -> ! {
    eprintln!("phantomdb: {why}");
    // SAFETY: ends the process at once, without destructors that other threads could meet.
    unsafe { libc::_exit(1) }
}

/// Iterates for as long as that gets the node anywhere without others: before any thread runs.
pub(super) fn begin(driver: &mut Driver<Ticket>) -> Result<()> {
    driver.step(Event::Tick);
    loop {
        match driver.advance()? {
            Step::Rejected => return Err(super::device_full()),
            Step::Idle => return Ok(()),
            Step::Appended | Step::Synced | Step::Applied => {}
        }
    }
}

struct Loop {
    driver: Driver<Ticket>,
    mailbox: Arc<Mailbox>,
    checkpointer: Arc<Checkpointer>,
    env: Arc<dyn Env>,
    /// `None`: the node has no network, and nothing of it is timed.
    tick_at: Option<Duration>,
    full_logged_at: Option<Duration>,
}

impl Loop {
    fn run(mut self) -> Result<()> {
        let (mut events, mut busy_at) = (vec![], self.env.mono());
        loop {
            let seal_at = self.driver.wants_seal().then_some(busy_at + SEAL_AFTER);
            let timeout =
                seal_at.into_iter().chain(self.tick_at).min().map(|at| at.saturating_sub(self.env.mono()));
            match self.mailbox.take(&mut events, timeout) {
                Ok(()) => {}
                Err(Ending::Clean) => return self.finish(),
                Err(Ending::Abrupt) => return Ok(()),
            }
            let (now, is_quiet) = (self.env.mono(), events.is_empty());
            if is_quiet && seal_at.is_some_and(|at| at <= now) {
                self.driver.seal()?;
            }
            // Behind the others: what has come may be the very thing that a timer waits for.
            if self.tick_at.is_some_and(|at| at <= now) {
                self.tick_at = Some(now + TICK);
                events.push(Event::Tick);
            }
            let ended = self.iterations(&mut events, now)?;
            busy_at = if is_quiet { busy_at } else { ended };
        }
    }

    /// Processes the events; returns the time at which it finished.
    fn iterations(&mut self, events: &mut Vec<Event<Ticket>>, mut begin: Duration) -> Result<Duration> {
        let mut waiting = events.drain(..).peekable();
        while waiting.peek().is_some() {
            self.driver.shared().liveness.iterations(Some(begin));
            self.step_some(&mut waiting);
            self.advance()?;
            let (shared, end) = (self.driver.shared(), self.env.mono());
            shared.liveness.iterations(None);
            Counters::add(&shared.counters.iterations, 1);
            Counters::add(&shared.counters.iteration_nanos, nanos(end.saturating_sub(begin)));
            begin = end;
        }
        Ok(begin)
    }

    /// Steps as many events as make up one log record and one engine batch.
    fn step_some(&mut self, waiting: &mut impl Iterator<Item = Event<Ticket>>) {
        let mut bytes = 0;
        for event in waiting.take(MAX_ITERATION_EVENTS) {
            bytes += match &event {
                Event::Propose { batch, .. } | Event::ProposeInEpoch { batch, .. } => batch.as_bytes().len(),
                Event::Frames(_, frames) => frames.iter().map(Frame::bytes).sum(),
                _ => 0,
            };
            self.driver.step(event);
            if bytes >= MAX_ITERATION_BYTES {
                break;
            }
        }
    }

    /// Advances until nothing is left; sends replies as soon as they are ready.
    fn advance(&mut self) -> Result<()> {
        loop {
            match self.driver.advance() {
                Ok(Step::Idle) => break,
                Ok(Step::Appended | Step::Synced) => {}
                Ok(Step::Applied) => {
                    self.driver.shared().liveness.waits_for_disk(None);
                    self.reply();
                }
                Ok(Step::Rejected) => {
                    self.reply();
                    self.checkpointer.hurry();
                }
                Err(Error::Storage(storage::Error::DiskFull { .. })) if !self.mailbox.is_closed() => {
                    self.pause()
                }
                Err(error) => return Err(error),
            }
        }
        self.mailbox.set_engine_full(false);
        self.reply();
        if self.driver.take_checkpoint_request() {
            self.checkpointer.hurry();
        }
        let bytes = self.driver.take_applied_bytes();
        self.checkpointer.applied(bytes, || self.driver.log_pressure());
        Ok(())
    }

    fn reply(&mut self) {
        for (ticket, result) in self.driver.take_replies() {
            self.mailbox.reply(ticket, result);
        }
    }

    /// The engine's device is full. What is committed stays in the log and is applied when there is
    /// room; until then nothing new is let in.
    fn pause(&mut self) {
        let now = self.env.mono();
        if self.full_logged_at.is_none_or(|at| at + DISK_FULL_LOG_INTERVAL <= now) {
            self.full_logged_at = Some(now);
            tracing::error!("no space left on device: the engine cannot apply and waits for room");
        }
        self.mailbox.set_engine_full(true);
        // For the other nodes this is a disk that has hung for long enough.
        self.driver.shared().liveness.waits_for_disk(Some(Duration::ZERO));
        std::thread::sleep(ENGINE_FULL_PAUSE);
    }

    /// A clean end: engine durable, log truncated to it and sealed.
    fn finish(mut self) -> Result<()> {
        self.driver.leave();
        self.reply();
        self.driver.flush()?;
        let durable = self.checkpointer.checkpoint()?;
        self.driver.step(Event::Durable(durable));
        while self.driver.advance()? != Step::Idle {}
        self.reply();
        self.driver.seal()
    }
}
