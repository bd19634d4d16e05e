//! Holds an action back until every observation has led to it for some time.

use crate::{Action, Step};
use std::time::Duration;

/// The leader notices a failed node within 1 s and a lagging replica within 2 s, and `/ready` follows within 4 s.
pub const CONFIRMATION_DELAY: Duration = Duration::from_secs(5);

/// A restart of the operator forgets this, which only begins the delay again.
#[derive(Default)]
pub struct Confirmation {
    pending: Option<(Action, Duration)>,
}

impl Confirmation {
    /// The action to take now, if any. `now` is a monotonic time.
    pub fn admit(&mut self, step: &Step, now: Duration) -> Option<Action> {
        let pending = self.pending.take();
        match step {
            Step::Act(action) => Some(action.clone()),
            Step::Confirm(action) => {
                let since = pending.filter(|(earlier, _)| earlier == action).map_or(now, |(_, since)| since);
                if now >= since + CONFIRMATION_DELAY {
                    return Some(action.clone());
                }
                self.pending = Some((action.clone(), since));
                None
            }
            Step::Wait(_) | Step::Done => None,
        }
    }
}
