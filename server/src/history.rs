//! This node's history (`docs/operating/history.md`). It is in local files and never in the raft log, so it is available without a
//! majority, and an idle cluster commits nothing.
//!
//! `metrics` has a file of its own. Everything else is records in `segments`, one ring for each topic: the samples of sessions,
//! what sessions have left with the `Recorder`, and the log. `remote` carries requests between nodes.

pub(crate) mod metrics;
pub(crate) mod remote;
mod segments;

use crate::encryption::key_records;
use crate::role::Role;
use crate::telemetry;
use cluster::proto::history::{Page, Read, Record, Request, Topic, record::Body, request::Kind};
use metrics::MetricHistory;
use parking_lot::Mutex;
use segments::Ring;
use sql::history::Sampler;
use sql::shared::Recorder;
use sql::types::now;
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::vfs::EncryptedDir;
use tokio::runtime::Handle;
use tokio::time::MissedTickBehavior;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Microseconds: the interval of statements, and how often a plan's texts are recorded again.
const MINUTE: i64 = 60_000_000;
const HOUR: i64 = 60 * MINUTE;

/// The name of each topic's files, and their size in MiB.
const RINGS: [(Topic, &str, u64); 6] = [
    (Topic::Statements, "statements", 48),
    (Topic::Plans, "plans", 16),
    (Topic::Activity, "activity", 48),
    (Topic::Conflicts, "conflicts", 4),
    (Topic::Captures, "captures", 4),
    (Topic::Log, "log", 4),
];

pub(crate) struct History {
    pub(crate) metrics: MetricHistory,
    pub(crate) recorder: Recorder,
    files: Mutex<Files>,
    encrypted_dir: Option<Arc<EncryptedDir>>,
    /// One with several threads.
    runtime: Handle,
}

struct Files {
    rings: BTreeMap<Topic, Ring>,
    /// The start of the minute that the recorder is counting.
    minute: i64,
    /// The plans that were recorded in its hour: role, database, statement and plan.
    plans: HashSet<(u32, u32, i64, i64)>,
    is_failing: bool,
}

fn floor(time: i64, step: i64) -> i64 {
    time.saturating_sub(time.rem_euclid(step))
}

fn topic_of(record: &Record) -> Option<Topic> {
    Some(match record.body.as_ref()? {
        Body::Metrics(_) => Topic::Metrics,
        Body::Statement(_) => Topic::Statements,
        Body::Plan(_) => Topic::Plans,
        Body::Activity(_) => Topic::Activity,
        Body::Conflict(_) => Topic::Conflicts,
        Body::Capture(_) => Topic::Captures,
        Body::LogLine(_) => Topic::Log,
        Body::EncryptionKey(_) => Topic::EncryptionKeys,
    })
}

impl History {
    pub(crate) fn new(data_dir: &Path, encrypted_dir: Option<Arc<EncryptedDir>>) -> Arc<History> {
        let ring =
            |(topic, name, mebibytes)| (topic, Ring::new(data_dir.join("history"), name, mebibytes << 20));
        let (rings, minute) = (RINGS.map(ring).into(), floor(now(), MINUTE));
        Arc::new(History {
            metrics: MetricHistory::new(data_dir),
            recorder: Recorder::default(),
            files: Mutex::new(Files { rings, minute, plans: HashSet::new(), is_failing: false }),
            encrypted_dir,
            runtime: Handle::current(),
        })
    }

    /// Records until it is dropped. A failed write leaves a gap, and does not affect the node.
    pub(crate) async fn record(role: Arc<Role>) {
        let sessions = async {
            let (mut sampler, mut ticks) = (Sampler::default(), tokio::time::interval(SAMPLE_INTERVAL));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            loop {
                ticks.tick().await;
                let role = role.clone();
                let step = tokio::task::spawn_blocking(move || {
                    let services = role.all_services();
                    role.node
                        .history
                        .write(sampler.sample(services.iter().map(|it| (&*it.sql, &*it.sessions))));
                    sampler
                });
                let Ok(same) = step.await else { return };
                sampler = same;
            }
        };
        tokio::join!(
            sessions,
            role.node.history.metrics.clone().record(role.clone()),
            role.checker.record(&role)
        );
    }

    /// Writes these records, and those that are waiting.
    fn write(&self, mut records: Vec<Record>) {
        let mut files = self.files.lock();
        if floor(now(), MINUTE) != files.minute {
            records.extend(files.end_minute(&self.recorder));
        }
        records.extend(self.recorder.take_queued().into_iter().chain(telemetry::take_recent()));
        files.append(records);
    }

    /// Before the process ends.
    pub(crate) fn close(&self) {
        let records = self.files.lock().end_minute(&self.recorder);
        self.write(records);
    }

    /// The answer to a request of this node or another. It runs on a thread that may block.
    pub(crate) fn answer(self: &Arc<History>, request: Request) -> impl Future<Output = Page> + use<> {
        let history = self.clone();
        let answered = self.runtime.spawn_blocking(move || match request.kind {
            Some(Kind::Read(read)) => history.page(read).map_err(|error| error.to_string()),
            Some(Kind::Capture(capture)) => {
                let requested = history.recorder.request_capture(capture);
                requested.map(|()| Page::default()).map_err(|error| error.message().to_owned())
            }
            Some(Kind::Checks(_)) | None => Err("the request is unknown".to_owned()),
        });
        async {
            let page = answered.await.unwrap_or_else(|error| Err(error.to_string()));
            page.unwrap_or_else(|error| Page { error: Some(error), ..Page::default() })
        }
    }

    fn page(&self, read: Read) -> io::Result<Page> {
        let topic = Topic::try_from(read.topic).map_err(io::Error::other)?;
        let since = match topic {
            Topic::Metrics => return self.metrics.page(read, now()),
            Topic::EncryptionKeys => {
                let records = key_records(self.encrypted_dir.as_deref()).map_err(io::Error::other)?;
                return Ok(Page { records, ..Page::default() });
            }
            Topic::Statements => floor(read.since, MINUTE),
            Topic::Plans => floor(read.since, HOUR),
            _ => read.since,
        };
        self.write(vec![]);
        let (files, times) = (self.files.lock(), since..read.until);
        let mut page = files.rings[&topic].page(&times, read.from)?;
        if page.next.is_none()
            && matches!(topic, Topic::Statements | Topic::Plans)
            && times.contains(&files.minute)
        {
            let current = self.recorder.plans.current(files.minute);
            page.records.extend(current.into_iter().filter(|record| topic_of(record) == Some(topic)));
        }
        Ok(page)
    }
}

impl Files {
    fn end_minute(&mut self, recorder: &Recorder) -> Vec<Record> {
        let mut records = recorder.plans.end(self.minute);
        records.retain(|Record { role, database, query_id, body, .. }| match body {
            Some(Body::Plan(plan)) => self.plans.insert((*role, *database, *query_id, plan.plan_id)),
            _ => true,
        });
        let ended = std::mem::replace(&mut self.minute, floor(now(), MINUTE));
        if floor(ended, HOUR) != floor(self.minute, HOUR) {
            self.plans.clear();
        }
        records
    }

    fn append(&mut self, records: Vec<Record>) {
        if records.is_empty() {
            return;
        }
        let mut written = Ok(());
        for (topic, ring) in &mut self.rings {
            written =
                written.and(ring.append(records.iter().filter(|record| topic_of(record) == Some(*topic))));
        }
        if let (Err(error), false) = (&written, self.is_failing) {
            tracing::warn!(%error, "the history cannot be written");
        }
        self.is_failing = written.is_err();
        if self.is_failing {
            self.plans.clear();
        }
    }
}
