//! Clients that repeat a step, each on a thread of its own, and the progress that the operator can demand of them.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use rand::RngExt;

use super::session::{Attempt, POLL, Session};

/// A client changes its node before this share of its steps.
const RECONNECT_SHARE: f64 = 0.05;

pub(super) struct Client<'a> {
    profile: Profile,
    step: Box<dyn FnMut(&mut Session) -> Attempt + Send + 'a>,
}

#[derive(Clone, Copy)]
pub(super) struct Profile {
    pub(super) name: &'static str,
    /// The mean pause between two steps, as a multiple of the run's pace.
    pub(super) paces: u32,
    /// The client cannot work while the table `scratch` is unavailable.
    pub(super) needs_scratch: bool,
    /// The client is the probe of this node, and connects to no other.
    pub(super) probes: Option<usize>,
    expected_errors: &'static [&'static str],
}

impl<'a> Client<'a> {
    pub(super) fn new(name: &'static str, step: impl FnMut(&mut Session) -> Attempt + Send + 'a) -> Self {
        Client {
            profile: Profile { name, paces: 1, needs_scratch: false, probes: None, expected_errors: &[] },
            step: Box::new(step),
        }
    }

    /// Makes an expensive step this many times rarer.
    pub(super) fn every(mut self, paces: u32) -> Self {
        self.profile.paces = paces;
        self
    }

    /// Accepts these SQLSTATEs beside the transient ones. Any other error fails the run.
    pub(super) fn expecting(mut self, codes: &'static [&'static str]) -> Self {
        self.profile.expected_errors = codes;
        self
    }

    pub(super) fn needing_scratch(mut self) -> Self {
        self.profile.needs_scratch = true;
        self
    }

    pub(super) fn probing(mut self, at: usize) -> Self {
        self.profile.probes = Some(at);
        self
    }
}

#[derive(Default)]
struct Progress {
    steps: u64,
    errors: u64,
    last_error: Option<String>,
    /// The operator waits for a successful step that began after this time.
    demanded_at: Option<Instant>,
    has_ended: bool,
}

/// The state that the clients share with the operator.
pub(super) struct Clients {
    pace: Duration,
    profiles: Vec<Profile>,
    progress: Mutex<Vec<Progress>>,
    is_stopped: AtomicBool,
    first_failure: OnceLock<String>,
}

impl Clients {
    pub(super) fn new(clients: &[Client<'_>], pace: Duration) -> Clients {
        Clients {
            pace,
            profiles: clients.iter().map(|client| client.profile).collect(),
            progress: Mutex::new(clients.iter().map(|_| Progress::default()).collect()),
            is_stopped: AtomicBool::new(false),
            first_failure: OnceLock::new(),
        }
    }

    /// Runs the client at this index until `stop`.
    pub(super) fn work(&self, at: usize, mut client: Client<'_>, mut session: Session) {
        session.only_node = client.profile.probes;
        let mean_pause = self.pace * client.profile.paces;
        while self.pause(at, mean_pause.mul_f64(session.rng.random_range(0.0..2.0))) {
            if session.rng.random_bool(RECONNECT_SHARE) {
                session.disconnect();
            }
            let began = Instant::now();
            let Err(failure) = (client.step)(&mut session) else {
                let progress = &mut self.progress()[at];
                progress.steps += 1;
                progress.last_error = None;
                progress.demanded_at.take_if(|demanded_at| *demanded_at <= began);
                continue;
            };
            let description = session.describe(&failure);
            if !failure.is_transient() && !failure.has_sqlstate(client.profile.expected_errors) {
                self.first_failure.get_or_init(|| format!("client {}: {description}", client.profile.name));
            }
            session.recover_from(&failure);
            let progress = &mut self.progress()[at];
            progress.errors += 1;
            progress.last_error = Some(description);
        }
        self.progress()[at].has_ended = true;
    }

    /// Returns whether the client goes on. A demand cuts the pause short.
    fn pause(&self, at: usize, length: Duration) -> bool {
        let began = Instant::now();
        loop {
            std::thread::sleep(POLL.min(length.saturating_sub(began.elapsed())));
            if self.is_stopped.load(SeqCst) {
                return false;
            }
            if began.elapsed() >= length || self.progress()[at].demanded_at.is_some() {
                return true;
            }
        }
    }

    /// Demands a new successful step of some clients.
    pub(super) fn demand(&self, is_chosen: impl Fn(&Profile) -> bool) {
        for (profile, progress) in self.profiles.iter().zip(self.progress().iter_mut()) {
            progress.demanded_at = is_chosen(profile).then(Instant::now);
        }
    }

    /// Demands a successful step of the clients that have had none.
    pub(super) fn demand_first_steps(&self) {
        for progress in self.progress().iter_mut() {
            progress.demanded_at = (progress.steps == 0).then(Instant::now);
        }
    }

    /// Describes the clients that have not met the demand, if there are any.
    pub(super) fn overdue(&self) -> Option<String> {
        self.describe(|progress| progress.demanded_at.is_some())
    }

    /// Describes the clients that have not ended, if there are any.
    pub(super) fn running(&self) -> Option<String> {
        self.describe(|progress| !progress.has_ended)
    }

    pub(super) fn stop(&self) {
        self.is_stopped.store(true, SeqCst);
    }

    /// Fails once a client has met a violation or an unexpected error.
    pub(super) fn check(&self) -> Result<(), String> {
        self.first_failure.get().cloned().map_or(Ok(()), Err)
    }

    pub(super) fn summary(&self) -> String {
        let progress = self.progress();
        let counts = self.profiles.iter().zip(progress.iter());
        let counts =
            counts.map(|(profile, it)| format!("{} {}/{}", profile.name, it.steps, it.steps + it.errors));
        format!("successful steps: {}", counts.collect::<Vec<_>>().join(", "))
    }

    fn describe(&self, is_chosen: impl Fn(&Progress) -> bool) -> Option<String> {
        let mut lines = Vec::new();
        for (profile, progress) in self.profiles.iter().zip(self.progress().iter()) {
            if is_chosen(progress) {
                let error = progress.last_error.as_deref().unwrap_or("no response");
                let node = profile.probes.map(|at| format!(" of node {}", at + 1)).unwrap_or_default();
                lines.push(format!("client {}{node}: {error}", profile.name));
            }
        }
        (!lines.is_empty()).then(|| lines.join("\n  "))
    }

    fn progress(&self) -> MutexGuard<'_, Vec<Progress>> {
        self.progress.lock().expect("a client does not panic")
    }
}
