//! A commit is dated near the true time, whatever the clock of one node shows. One client increments a counter and notes the
//! true times, and `AS OF SYSTEM TIME` must show the value that the counter had then.

use std::time::Duration;

use rand::RngExt;

use super::Workload;
use crate::clock::true_time;
use crate::mixed::clients::Client;
use crate::mixed::restores::{OUT_OF_REACH, timestamp};
use crate::mixed::session::{Attempt, Session, require};

/// Clocks that count as right may differ a little, and timestamps wait out a small step.
const TOLERANCE: Duration = Duration::from_secs(4);
/// The reads go back far enough to find a commit that is dated too early, and stay within the run's `--gc-ttl`.
const MAX_AGE: Duration = TOLERANCE.saturating_mul(3);

pub(super) struct Timeline;

/// An increment that was acknowledged.
struct Increment {
    value: u64,
    began: Duration,
    ended: Duration,
}

impl Workload for Timeline {
    fn schema(&self) -> String {
        "CREATE TABLE timeline (id int PRIMARY KEY, n int); INSERT INTO timeline VALUES (0, 0)".into()
    }

    fn contents(&self) -> &'static [&'static str] {
        &["timeline"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let mut increments = vec![];
        vec![Client::new("timeline", move |session| step(session, &mut increments)).expecting(&OUT_OF_REACH)]
    }
}

fn step(session: &mut Session, increments: &mut Vec<Increment>) -> Attempt {
    let began = true_time();
    let value = session.value("UPDATE timeline SET n = n + 1 WHERE id = 0 RETURNING n")?;
    increments.push(Increment { value, began, ended: true_time() });

    let time = (began - MAX_AGE.mul_f64(session.rng.random())).max(increments[0].ended);
    let literal = timestamp(session, time)?.literal();
    let seen = session.value(&format!("SELECT n FROM timeline AS OF SYSTEM TIME {literal}"))?;
    check(increments, time, seen)
}

fn check(increments: &[Increment], time: Duration, seen: u64) -> Attempt {
    let missed = increments.iter().find(|it| it.value > seen && it.ended + TOLERANCE < time);
    require(missed.is_none(), || format!("a commit is dated over {TOLERANCE:?} late"))?;
    let foreseen = increments.iter().find(|it| it.value <= seen && time + TOLERANCE < it.began);
    require(foreseen.is_none(), || format!("a commit is dated over {TOLERANCE:?} early"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_from_another_time_is_a_violation() {
        let at = Duration::from_secs;
        let increments =
            [1, 2, 3].map(|value| Increment { value, began: at(10 * value), ended: at(10 * value) });
        let accepted =
            |time| Vec::from_iter((0..4).filter(|seen| check(&increments, at(time), *seen).is_ok()));
        assert_eq!(accepted(20), [1, 2]);
        assert_eq!(accepted(25), [2]);
    }
}
