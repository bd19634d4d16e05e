//! Repositories of names alone. Times are small numbers, and a backup's id is its time.

use super::*;
use crate::archive::{ArchiveEpoch, SegmentFile};
use crate::store::Listed;

pub(crate) fn at(millis: u64) -> Ts {
    Ts::from_millis(millis)
}

/// Backups: time, parent, epoch. Epochs: start, parent, from, base, and the ends of the segments that follow each other.
pub(crate) fn contents(backups: &[[u64; 3]], epochs: &[([u64; 4], &[u64])]) -> Contents {
    let given = |millis: u64| Some(millis).filter(|millis| *millis != 0);
    let backup = |[ts, parent, epoch]: &[u64; 3]| Manifest {
        id: BackupId(ts.to_string()),
        cluster: None,
        ts: at(*ts),
        parent: given(*parent).map(|parent| BackupId(parent.to_string())),
        database: None,
        epoch: given(*epoch).map(|epoch| at(epoch).0),
        version: String::new(),
        entries_read: None,
        has_timeline: false,
        parts: vec![],
    };
    let mut archive = vec![];
    for ([start, parent, from, base], ends) in epochs {
        let epoch = ArchiveEpoch {
            start: at(*start),
            parent: given(*parent).map(at),
            from: at(*from),
            base: given(*base).map(at),
            is_partial: false,
        };
        for (from, to) in [from].into_iter().chain(*ends).zip(*ends) {
            let name = SegmentFile { epoch, to: at(*to), from: at(*from), number: 0, is_last: true }.name();
            archive.push(Listed { name, bytes: 1, written: at(*to) });
        }
    }
    let mut contents = Contents { backups: backups.iter().map(backup).collect(), ..Contents::default() };
    contents.add_archive(archive);
    contents
}

fn without_segment(old: Contents, to: u64) -> Contents {
    let mut contents = Contents { backups: old.backups, ..Contents::default() };
    contents.add_archive(old.archive.into_iter().filter(|file| file.written != at(to)).collect());
    contents
}

/// The backups, then each segment as epoch and end, with the end of what counts.
fn described(contents: &Contents, to: Option<u64>, backup: Option<&str>) -> String {
    let restore_target =
        RestoreTarget { at: to.map(at), backup: backup.map(|id| BackupId(id.to_owned())), database: None };
    let segment = |changes: &Changes| {
        let file = changes.file;
        format!("{}/{}<={}", file.epoch.start.millis(), file.to.millis(), changes.to.millis())
    };
    match contents.plan(&restore_target) {
        Ok(plan) => {
            let backups = plan.backups.iter().map(|backup| backup.id.0.clone());
            backups.chain(plan.changes.iter().map(segment)).collect::<Vec<_>>().join(" ")
        }
        Err(error) => error.to_string().replace("1970-01-01 00:00:00.", "").replace("+00", ""),
    }
}

#[test]
fn a_partial_epoch_serves_only_a_database_and_only_beyond_the_complete_ones() {
    let with_partial = |ends: &[u64]| {
        let mut all = contents(&[[12, 0, 10]], &[([10, 0, 10, 0], ends), ([35, 10, 20, 12], &[40, 50])]);
        all.epochs.get_mut(&at(35)).unwrap().epoch.is_partial = true;
        all
    };
    let reach = |all: &Contents, to: Option<u64>, database: Option<&str>| {
        let target = RestoreTarget { at: to.map(at), backup: None, database: database.map(str::to_owned) };
        all.plan_partial(&target).map(|plan| plan.ts.millis())
    };
    let (waiting, caught_up) = (with_partial(&[20, 30]), with_partial(&[20, 30, 60]));
    assert_eq!(described(&waiting, None, None), "12 10/20<=30 10/30<=30");
    assert_eq!(waiting.restorable(), [(at(12), at(30))]);
    assert_eq!(reach(&waiting, None, None), None);
    let times = [None, Some(25), Some(45), Some(55)];
    assert_eq!(times.map(|to| reach(&waiting, to, Some("shop"))), [Some(50), None, Some(45), None]);
    assert_eq!(times.map(|to| reach(&caught_up, to, Some("shop"))), [None; 4]);
    assert_eq!(described(&caught_up, None, None), "12 10/20<=60 10/30<=60 10/60<=60");
}

#[test]
fn a_timestamp_is_the_newest_backup_before_it_and_the_segments_behind_that() {
    let all = contents(&[[12, 0, 10], [35, 12, 10]], &[([10, 0, 10, 0], &[20, 30, 40, 50])]);
    assert_eq!(described(&all, Some(25), None), "12 10/20<=25 10/30<=25");
    assert_eq!(described(&all, None, None), "12 35 10/40<=50 10/50<=50");
    assert_eq!(described(&all, None, Some("12")), "12");
    assert_eq!(described(&all, Some(11), None), "no backup and archive lead to 011; there is 012 to 050");
    assert_eq!(described(&all, Some(51), None), "no backup and archive lead to 051; there is 012 to 050");
}

#[test]
fn without_an_owner_only_the_times_of_earlier_releases_are_known() {
    let earlier = || contents(&[[12, 0, 10]], &[([10, 0, 10, 0], &[20, 30])]);
    assert_eq!(earlier().timestamp_at(at(25), None).unwrap(), at(25));
    let (mut backed_up, mut archived) = (earlier(), earlier());
    backed_up.backups[0].has_timeline = true;
    archived.bounds.ends.insert(at(10), at(30));
    for later in [backed_up, archived] {
        assert!(later.timestamp_at(at(25), None).unwrap_err().to_string().contains("OWNER"));
        assert_eq!(described(&later, None, None), "12 10/20<=30 10/30<=30");
    }
}

#[test]
fn a_gap_is_never_crossed_and_never_taken_for_the_end() {
    let all = without_segment(contents(&[[12, 0, 10]], &[([10, 0, 10, 0], &[20, 30, 40])]), 30);
    assert_eq!(described(&all, None, None), "no backup and archive lead to 040; there is 012 to 020");
    assert_eq!(described(&all, Some(20), None), "12 10/20<=20");
}

#[test]
fn a_directory_that_was_set_back_takes_nothing_from_the_history_it_has_left() {
    // The second epoch remembers the archive up to 20 and the backup 12; backup 35 is of what it has lost.
    let all = contents(
        &[[12, 0, 10], [35, 12, 10]],
        &[([10, 0, 10, 0], &[20, 30, 40]), ([50, 10, 20, 12], &[55, 60])],
    );
    assert_eq!(described(&all, None, None), "12 10/20<=20 50/55<=60 50/60<=60");
    assert_eq!(described(&all, Some(52), None), "12 10/20<=20 50/55<=52");
    // What it has lost is still what there was then.
    assert_eq!(described(&all, Some(38), None), "12 35 10/40<=38");
}

#[test]
fn a_backup_that_the_next_leader_remembers_serves_although_the_archive_was_behind() {
    let all = contents(&[[25, 0, 10]], &[([10, 0, 10, 0], &[20]), ([50, 10, 10, 25], &[55])]);
    assert_eq!(described(&all, None, None), "25 50/55<=55");
}

#[test]
fn a_backup_distinguishes_two_clusters_that_write_concurrently() {
    let all = contents(
        &[[12, 0, 10], [42, 12, 10], [44, 12, 30]],
        &[([10, 0, 10, 0], &[20, 40, 60]), ([30, 10, 20, 12], &[35, 55])],
    );
    assert!(described(&all, Some(50), None).starts_with("two clusters have written here"));
    assert_eq!(described(&all, Some(50), Some("42")), "12 42 10/60<=50");
    assert_eq!(described(&all, Some(50), Some("44")), "12 44 30/55<=50");
    assert_eq!(described(&all, Some(25), None), "12 10/20<=25 10/40<=25");
    assert_eq!(described(&all, Some(33), Some("44")), "12 10/20<=20 30/35<=33");
    assert!(described(&all, None, None).starts_with("two clusters have written here"));
}

#[test]
fn an_incremental_backup_without_its_parent_is_passed_over_or_named() {
    let all = contents(&[[12, 0, 10], [35, 22, 10]], &[([10, 0, 10, 0], &[30, 40])]);
    assert_eq!(described(&all, None, None), "12 10/30<=40 10/40<=40");
    assert!(described(&all, None, Some("35")).contains("manifests/22"));
}

#[test]
fn restore_falls_back_from_a_damaged_backup_unless_it_was_requested() {
    let damaged = |mut all: Contents| {
        all.damaged.insert(BackupId("35".into()), Error::Missing { file: "rows".into() });
        all
    };
    let backups = [[12, 0, 10], [35, 0, 10], [38, 35, 10]];
    let archived = damaged(contents(&backups, &[([10, 0, 10, 0], &[30, 40])]));
    assert_eq!(described(&archived, None, None), "12 10/30<=40 10/40<=40");
    assert_eq!(described(&archived, Some(35), None), "12 10/30<=35 10/40<=35");
    assert_eq!(described(&archived, None, Some("38")), "backup file \"rows\" is missing");
    let alone = damaged(contents(&backups, &[]));
    assert_eq!(described(&alone, None, None), "12");
    assert_eq!(described(&alone, Some(35), None), "backup file \"rows\" is missing");
}
