//! What a list of acknowledged commits, in the order of their responses, shows about an outage.

use std::time::{Duration, Instant};

use crate::load::paced::Commit;

/// From a fault to the response of the first commit that was begun after it. One that was under way shows nothing: the old
/// leader may have decided it.
pub fn resumed(commits: &[Commit], fault: Instant) -> Option<Duration> {
    since(commits, fault).iter().find(|commit| commit.began >= fault).map(|commit| commit.ended - fault)
}

/// The longest time without a response between two times.
pub fn longest_gap(commits: &[Commit], from: Instant, to: Instant) -> Duration {
    let results = since(commits, from).iter().map(|commit| commit.ended).take_while(|ended| *ended < to);
    let mut last = from;
    results.chain([to]).map(|at| at - std::mem::replace(&mut last, at)).max().unwrap_or_default()
}

fn since(commits: &[Commit], instant: Instant) -> &[Commit] {
    &commits[commits.partition_point(|commit| commit.ended < instant)..]
}

/// `median 512 ms, worst 730 ms`.
pub fn summary(times: impl IntoIterator<Item = Duration>) -> String {
    let times: Vec<f64> = times.into_iter().map(|time| time.as_secs_f64() * 1e3).collect();
    let worst = times.iter().copied().fold(f64::NAN, f64::max);
    format!("median {:.0} ms, worst {worst:.0} ms", bench::report::median(&times, |ms| *ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_that_was_under_way_is_no_resumption() {
        let (zero, ms) = (Instant::now(), Duration::from_millis);
        let commits = [(0, 5), (95, 102), (99, 700), (690, 710), (720, 730)].map(|(began, ended)| Commit {
            client: 0,
            seq: 0,
            began: zero + ms(began),
            ended: zero + ms(ended),
        });
        assert_eq!(resumed(&commits, zero + ms(100)), Some(ms(610)));
        assert_eq!(resumed(&commits, zero + ms(721)), None);
        assert_eq!(longest_gap(&commits, zero + ms(100), zero + ms(800)), ms(598));
        assert_eq!(longest_gap(&commits, zero + ms(705), zero + ms(800)), ms(70));
        assert_eq!(summary([ms(3), ms(9), ms(1)]), "median 3 ms, worst 9 ms");
    }
}
