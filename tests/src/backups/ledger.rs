//! Whether a restored bank is a state that the living one had: whole transfers, and of the acknowledged ones a prefix
//! in time.

use std::time::Instant;

use bench::paired::statement;
use launcher::wire::Target;

use crate::load::paced::Commit;
use crate::load::{self, Memory};

/// What a restored bank holds.
pub(super) struct Restored {
    /// What its clients go on with.
    pub memory: Memory,
    /// When the first commit that it lacks was acknowledged.
    pub first_missing: Option<Instant>,
}

/// Each client's lines must have no gap, and the balances and the index fit them. `commits` are the acknowledged ones.
pub(super) fn check(target: &Target, clients: usize, commits: &[Commit]) -> Result<Restored, String> {
    let mut memory = Memory::new(clients);
    for (id, worker) in memory.workers.iter_mut().enumerate() {
        let sql = format!("SELECT coalesce(max(seq), 0) FROM bank_ledger WHERE worker = {id}");
        worker.seq = statement(target, &sql)?.parse().map_err(|error| format!("{sql}: {error}"))?;
    }
    let verdict = load::verify(target, &mut memory).map_err(|error| format!("reading the bank: {error}"))?;
    if !verdict.faults.is_empty() {
        return Err(verdict.faults.join("; "));
    }
    Ok(Restored { first_missing: first_missing(&memory, commits)?, memory })
}

/// Fails if a commit is there that began after a missing one was acknowledged.
fn first_missing(found: &Memory, commits: &[Commit]) -> Result<Option<Instant>, String> {
    let is_there = |commit: &&Commit| commit.seq <= found.workers[commit.client].seq;
    let (there, missing): (Vec<&Commit>, Vec<&Commit>) = commits.iter().partition(is_there);
    let Some(first) = missing.into_iter().min_by_key(|commit| commit.ended) else { return Ok(None) };
    match there.into_iter().find(|commit| commit.began > first.ended) {
        None => Ok(Some(first.ended)),
        Some(later) => Err(format!(
            "line {}/{} is missing, and {}/{} is there, which began after it was acknowledged",
            first.client, first.seq, later.client, later.seq
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_prefix_in_time_passes() {
        let zero = Instant::now();
        let at = |second| zero + Duration::from_secs(second);
        let commit = |client, seq, began, ended| Commit { client, seq, began: at(began), ended: at(ended) };
        let commits = [commit(0, 1, 0, 2), commit(1, 1, 1, 3), commit(1, 2, 4, 5)];
        let check = |first, second| {
            let mut found = Memory::new(2);
            (found.workers[0].seq, found.workers[1].seq) = (first, second);
            first_missing(&found, &commits)
        };
        assert_eq!(check(1, 2), Ok(None));
        assert_eq!(check(1, 1), Ok(Some(at(5))));
        assert_eq!(check(0, 1), Ok(Some(at(2))), "these two overlapped");
        assert!(check(0, 2).is_err());
    }
}
