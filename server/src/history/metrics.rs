//! This node's metrics over time, for the console's charts and `pg_metrics_history`.
//!
//! `sample` says what is recorded, and `ring` has the file's format.

mod ring;
mod sample;

use crate::role::Role;
use cluster::proto::history::{Metrics, Page, Read, Record, record::Body};
use ring::{COARSE, FINE};
use sample::{Reading, Sample};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Seconds.
pub(crate) const RETENTION: u64 = COARSE.retention();
/// About one point for every two pixels of a chart.
const MAX_POINTS: u64 = 360;
const PAGE_RECORDS: usize = 2000;
/// 2000-01-01 in Unix time.
const EPOCH: i64 = 946_684_800;

#[derive(Clone)]
pub(crate) struct MetricHistory(Arc<Path>);

/// Series over the same times. A value is `None` where nothing was recorded.
#[derive(Serialize)]
pub(crate) struct Chart {
    /// Unix times in seconds.
    times: Vec<u64>,
    series: BTreeMap<&'static str, Vec<Option<f32>>>,
}

impl MetricHistory {
    pub(crate) fn new(data_dir: &Path) -> MetricHistory {
        MetricHistory(data_dir.join("metrics-history").into())
    }

    /// Takes a sample at each step until dropped. A failed write leaves a gap, and does not affect the node.
    pub(crate) async fn record(self, role: Arc<Role>) {
        let (clock, step_millis) = (role.node.cluster.cluster_clock().clone(), FINE.step * 1000);
        let now_millis = || clock.time_millis().unsigned_abs();
        let (mut previous, mut is_failing) = (None, false);
        loop {
            let (history, role, time) = (self.clone(), role.clone(), (now_millis() + step_millis / 2) / 1000);
            let step = tokio::task::spawn_blocking(move || {
                let reading = Reading::of(&role);
                let stored =
                    previous.map_or(Ok(()), |previous| history.store(time, &reading.since(&previous)));
                (reading, stored)
            });
            let Ok((reading, stored)) = step.await else { return };
            if let (Err(error), false) = (&stored, is_failing) {
                tracing::warn!(%error, "the metric history cannot be written");
            }
            (previous, is_failing) = (Some(reading), stored.is_err());
            tokio::time::sleep(Duration::from_millis(step_millis - now_millis() % step_millis)).await;
        }
    }

    fn store(&self, time: u64, sample: &Sample) -> io::Result<()> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&self.0)?;
        FINE.write(&file, time, sample)?;
        let start = time - time % COARSE.step;
        COARSE.write(&file, start, &Sample::mean(&FINE.read(&file, start..start + COARSE.step)?))
    }

    fn file(&self) -> io::Result<Option<File>> {
        match File::open(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            file => file.map(Some),
        }
    }

    /// Each time is read from the finest ring that still has it. `Read::from` is a Unix time.
    pub(super) fn page(&self, read: Read, now: i64) -> io::Result<Page> {
        let unix = |micros: i64| u64::try_from(micros.div_euclid(1_000_000) + EPOCH).unwrap_or(0);
        let (now, mut page) = (unix(now), Page::default());
        let Some(file) = self.file()? else { return Ok(page) };
        let first_fine = now.saturating_sub(FINE.retention()).next_multiple_of(COARSE.step);
        let mut time = unix(read.since).max(now.saturating_sub(RETENTION)).max(read.from);
        while time <= now.min(unix(read.until)) && page.next.is_none() {
            let ring = if time < first_fine || u64::from(read.step) >= COARSE.step { COARSE } else { FINE };
            let step = u64::from(read.step).clamp(1, RETENTION).next_multiple_of(ring.step);
            let start = time - time % step;
            let (samples, micros) =
                (ring.read(&file, start..start + step)?, (start.cast_signed() - EPOCH) * 1_000_000);
            if !samples.is_empty() && micros < read.until {
                let body = Some(Body::Metrics(Metrics { metrics: Sample::mean(&samples).metrics() }));
                page.records.push(Record { time: micros, body, ..Record::default() });
            }
            time = start + step;
            page.next = (page.records.len() == PAGE_RECORDS).then_some(time);
        }
        Ok(page)
    }

    /// The last `seconds` before `now`. Reads the file.
    pub(crate) fn chart(&self, now: u64, seconds: u64) -> io::Result<Chart> {
        let ring = if seconds <= FINE.retention() { FINE } else { COARSE };
        let step = seconds.div_ceil(MAX_POINTS).next_multiple_of(ring.step);
        let first = now.saturating_sub(seconds).next_multiple_of(step);
        let file = self.file()?;
        let mut chart =
            Chart { times: (first..=now).step_by(step as usize).collect(), series: BTreeMap::new() };
        for time in &chart.times {
            let samples = file.as_ref().map(|file| ring.read(file, *time..time + step)).transpose()?;
            for (name, value) in Sample::mean(&samples.unwrap_or_default()).series() {
                chart.series.entry(name).or_default().push(Some(value).filter(|value| value.is_finite()));
            }
        }
        Ok(chart)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    const START: u64 = 20_000 * 86_400;

    fn sessions(history: &MetricHistory, now: u64, seconds: u64) -> Vec<Option<f32>> {
        history.chart(now, seconds).unwrap().series.remove("sessions").unwrap()
    }

    fn store(history: &MetricHistory, time: u64, value: f32) {
        history.store(time, &Sample([value; sample::VALUES])).unwrap();
    }

    #[test]
    fn missing_overwritten_and_damaged_samples_are_gaps() {
        let dir = tempfile::tempdir().unwrap();
        let history = MetricHistory::new(dir.path());
        assert_eq!(sessions(&history, START, 5), [None, None]);
        store(&history, START, 1.0);
        store(&history, START + 10, 3.0);
        assert_eq!(sessions(&MetricHistory::new(dir.path()), START + 10, 10), [Some(1.0), None, Some(3.0)]);
        assert_eq!(sessions(&history, START + 86_410, 10), [None, None, None]);
        OpenOptions::new().write(true).open(&history.0).unwrap().write_all_at(b"torn", 20).unwrap();
        assert_eq!(sessions(&history, START + 10, 10), [None, None, Some(3.0)]);
    }

    #[test]
    fn long_spans_have_means_that_outlive_the_samples() {
        let dir = tempfile::tempdir().unwrap();
        let history = MetricHistory::new(dir.path());
        store(&history, START, 1.0);
        store(&history, START + 5, 3.0);
        store(&history, START + 86_400, 7.0);
        let points = sessions(&history, START + 86_400, RETENTION);
        assert!(points.len() as u64 <= MAX_POINTS + 1);
        assert_eq!(points.into_iter().flatten().collect::<Vec<_>>(), [2.0, 7.0]);
    }
}
