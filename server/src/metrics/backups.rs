//! Metrics for the age of the backups of each schedule.

use super::page::Page;
use sql::shared::backups::ScheduleRow;
use storage::Ts;

const LABEL: &str = "schedule";

pub(super) fn write(page: &mut Page, schedules: &[ScheduleRow], running: usize, now: Ts) {
    page.gauge("phantomdb_backups_running", "Backups that are being taken", running as f64);
    let mut each = |name, help, value: &dyn Fn(&ScheduleRow) -> Option<f64>| {
        let values = schedules.iter().filter_map(|row| Some((&row.schedule.name, value(row)?)));
        page.gauges(name, help, LABEL, values);
    };
    // Timestamps may be ahead of the clock.
    let since = |ts: Ts| now.millis().saturating_sub(ts.millis()) as f64 / 1000.0;
    each(
        "phantomdb_backup_age_seconds",
        "Age of the data in the last backup of `schedule`; absent before its first one",
        &|row| row.last_backup.map(since),
    );
    each("phantomdb_backup_interval_seconds", "How often `schedule` is to take a backup", &|row| {
        Some(row.schedule.every.as_secs_f64())
    });
    each(
        "phantomdb_backup_archive_lag_seconds",
        "How far the archive of `schedule` is behind: what was committed since would be lost with the cluster. Up to 10 when idle; absent without an archive",
        &|row| row.archived_until.map(since),
    );
    each(
        "phantomdb_backup_failing",
        "1 if the last backup of `schedule` or the last write of its archive has failed, else 0",
        &|row| Some(f64::from(row.error.is_some())),
    );
    each("phantomdb_backup_paused", "1 while `schedule` is paused, else 0", &|row| {
        Some(f64::from(row.paused))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql::Oid;
    use sql::shared::backups::{BackupLocation, Schedule};
    use std::time::Duration;

    fn new(name: &str) -> ScheduleRow {
        let (place, hour) =
            (BackupLocation { location: "/b".into(), passphrase_file: None }, Duration::from_secs(3600));
        ScheduleRow {
            schedule: Schedule {
                id: Oid(1),
                name: name.into(),
                place,
                every: hour,
                full_every: hour * 24,
                keep: hour * 48,
                archive: true,
            },
            paused: false,
            last_backup: None,
            last_full_backup: None,
            archived_until: None,
            error: None,
        }
    }

    #[test]
    fn a_schedule_without_a_backup_has_no_age() {
        let at = |millis| Some(Ts::from_millis(millis));
        let sound = ScheduleRow { last_backup: at(10_000), archived_until: at(98_500), ..new("sound") };
        let broken = ScheduleRow { error: Some("full".into()), paused: true, ..new("a\"b") };
        let mut page = Page::default();
        write(&mut page, &[sound, broken], 1, Ts::from_millis(100_000));
        assert_eq!(
            page.text().lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>(),
            [
                "phantomdb_backups_running 1",
                r#"phantomdb_backup_age_seconds{schedule="sound"} 90"#,
                r#"phantomdb_backup_interval_seconds{schedule="sound"} 3600"#,
                r#"phantomdb_backup_interval_seconds{schedule="a\"b"} 3600"#,
                r#"phantomdb_backup_archive_lag_seconds{schedule="sound"} 1.5"#,
                r#"phantomdb_backup_failing{schedule="sound"} 0"#,
                r#"phantomdb_backup_failing{schedule="a\"b"} 1"#,
                r#"phantomdb_backup_paused{schedule="sound"} 0"#,
                r#"phantomdb_backup_paused{schedule="a\"b"} 1"#,
            ]
        );
    }
}
