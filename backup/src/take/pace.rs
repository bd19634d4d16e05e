//! Throttles a backup: while the process has other work, it takes a twentieth of the machine's cores.

use std::time::{Duration, Instant};

const SHARE: f64 = 0.05;
/// CPU time between two pauses: short, so that no client waits long behind it.
const SLICE: Duration = Duration::from_millis(3);
/// Other threads count as busy from this part of a core on.
const BUSY: f64 = 0.2;
/// No pause is longer, so that the work notices when it is cancelled.
const MAX_PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Pace {
    /// Cores that the backup may keep busy.
    allowed: f64,
    /// Before the last pause, and after it.
    worked: Clocks,
    rested: Clocks,
}

#[derive(Clone, Copy)]
struct Clocks {
    wall: Instant,
    own: Duration,
    others: Duration,
}

impl Clocks {
    fn read() -> Clocks {
        let (own, all) = (cpu(libc::CLOCK_THREAD_CPUTIME_ID), cpu(libc::CLOCK_PROCESS_CPUTIME_ID));
        Clocks { wall: Instant::now(), own, others: all.saturating_sub(own) }
    }
}

fn cpu(clock: libc::clockid_t) -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: it writes to `time` and nowhere else.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

impl Pace {
    /// For the thread that calls.
    pub(super) fn new() -> Pace {
        let (cores, now) = (std::thread::available_parallelism().map_or(1, usize::from), Clocks::read());
        Pace { allowed: cores as f64 * SHARE, worked: now, rested: now }
    }

    /// Must be called often.
    pub(super) fn rest(&mut self) {
        if self.rested.wall.elapsed() < SLICE {
            return;
        }
        let now = Clocks::read();
        let is_busy =
            now.others.saturating_sub(self.worked.others) > (now.wall - self.worked.wall).mul_f64(BUSY);
        if is_busy {
            let due = now.own.saturating_sub(self.rested.own).div_f64(self.allowed);
            std::thread::sleep(due.saturating_sub(now.wall - self.rested.wall).min(MAX_PAUSE));
        }
        (self.worked, self.rested) = (now, Clocks::read());
    }
}
