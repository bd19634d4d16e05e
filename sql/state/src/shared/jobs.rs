//! The jobs of a node, their progress and their control requests. The module `jobs` does their work.

pub(super) mod record;

use super::backups::ScheduleAction;
use parking_lot::Mutex;
use record::{JobKind, JobRecord, JobState};
use sql_types::{Oid, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{Notify, OwnedRwLockReadGuard, RwLock, watch};
use txn::{Holders, TxnDb};

/// What a job is to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobRequest {
    Resume,
    Pause,
    Cancel,
    /// The node stops: the job resumes after a restart.
    Stop,
}

/// The phase of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Beginning,
    AwaitingWriters,
    Filling,
}

impl Phase {
    /// As PostgreSQL's progress view calls it.
    pub fn name(self, of: JobKind) -> &'static str {
        match (self, of) {
            (Phase::Beginning, _) => "initializing",
            (Phase::AwaitingWriters, _) => "waiting for writers before build",
            (Phase::Filling, JobKind::Index) => "building index: scanning table",
            (Phase::Filling, JobKind::ShadowTable) => "rewriting table",
        }
    }
}

/// A job's progress, in addition to its stored record.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    pub phase: Phase,
    /// The session that waits for the job.
    pub session: Option<i32>,
    pub holders: Holders,
    /// About how many rows there are.
    pub rows: u64,
}

/// A job of this node.
pub struct Job {
    pub record: Mutex<JobRecord>,
    pub progress: Mutex<Progress>,
    pub order: watch::Sender<JobRequest>,
    pub is_driven: AtomicBool,
    /// The writers that were active at the start have ended, so all writers now maintain the index.
    pub is_stored: AtomicBool,
}

impl Job {
    pub fn new(record: JobRecord) -> Arc<Job> {
        let order = if record.state == JobState::Running { JobRequest::Resume } else { JobRequest::Pause };
        Arc::new(Job {
            record: Mutex::new(record),
            progress: Mutex::default(),
            order: watch::Sender::new(order),
            is_driven: AtomicBool::new(false),
            is_stored: AtomicBool::new(false),
        })
    }

    pub fn record(&self) -> JobRecord {
        self.record.lock().clone()
    }

    pub fn progress(&self) -> Progress {
        self.progress.lock().clone()
    }

    pub fn order(&self) -> JobRequest {
        *self.order.borrow()
    }

    /// Whether the job needs a driver: it has work to do, or is to be removed.
    pub fn wants_driver(&self) -> bool {
        let has_failed = matches!(self.record.lock().state, JobState::Failed(_));
        match self.order() {
            JobRequest::Resume => !has_failed,
            JobRequest::Cancel => true,
            JobRequest::Pause | JobRequest::Stop => false,
        }
    }

    /// It stays as its report says, without a driver.
    pub fn fail(&self, report: JobRecord) {
        *self.record.lock() = report;
        self.order.send_if_modified(|order| {
            let goes_on = *order == JobRequest::Resume;
            *order = if goes_on { JobRequest::Pause } else { *order };
            goes_on
        });
    }
}

/// The jobs of a node.
#[derive(Default)]
pub struct Jobs {
    all: Mutex<BTreeMap<Oid, Arc<Job>>>,
    /// Notified when a job may need a driver.
    pub bell: Notify,
    pub is_closing: AtomicBool,
    /// Drivers hold this lock shared, so holding it exclusively proves that none runs.
    driving: Arc<RwLock<()>>,
}

/// The driver of a job. If it is dropped early, another driver continues the job.
pub struct Driver {
    jobs: Arc<Jobs>,
    job: Arc<Job>,
    _driving: OwnedRwLockReadGuard<()>,
}

impl Driver {
    pub fn job(&self) -> &Arc<Job> {
        &self.job
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.job.progress.lock().session = None;
        self.job.is_driven.store(false, Ordering::Release);
        self.jobs.bell.notify_one();
    }
}

impl Jobs {
    /// Loads the jobs that the node had when it stopped; `start` resumes them.
    pub async fn load(db: &Arc<TxnDb>) -> Result<Jobs> {
        let jobs = Jobs::default();
        for record in record::all(&db.view(db.snapshot_ts())).await? {
            jobs.all.lock().insert(record.id, Job::new(record));
        }
        Ok(jobs)
    }

    /// All jobs, by id.
    pub fn list(&self) -> Vec<Arc<Job>> {
        self.all.lock().values().cloned().collect()
    }

    /// Takes up a job whose row has been committed, for the session that waits for it. `None`: the node stops, and the job
    /// resumes after a restart.
    pub fn begin(self: &Arc<Jobs>, record: JobRecord, session: i32) -> Option<Driver> {
        let (id, job) = (record.id, Job::new(record));
        // Driven before others can see it.
        let driver = self.drive(&job, Some(session))?;
        self.all.lock().insert(id, job);
        Some(driver)
    }

    pub fn remove(&self, job: &Job) {
        self.all.lock().remove(&job.record().id);
    }

    /// Drives a job; `None`: it has a driver, or the node stops.
    pub fn drive(self: &Arc<Jobs>, job: &Arc<Job>, session: Option<i32>) -> Option<Driver> {
        let driving = self.driving.clone().try_read_owned().ok()?;
        if self.is_closing.load(Ordering::Acquire) || job.is_driven.swap(true, Ordering::AcqRel) {
            return None;
        }
        job.progress.lock().session = session;
        Some(Driver { jobs: self.clone(), job: job.clone(), _driving: driving })
    }

    /// Returns whether the job has received the request.
    pub fn control(&self, id: Oid, action: ScheduleAction) -> bool {
        match action {
            ScheduleAction::Pause => self.pause(id),
            ScheduleAction::Resume => self.resume(id),
            ScheduleAction::Remove => self.cancel(id),
        }
    }

    /// The job stops after its next block and keeps what is done; `false`: there is no such job to pause.
    pub fn pause(&self, id: Oid) -> bool {
        self.send_request(id, JobRequest::Pause, |order| order == JobRequest::Resume)
    }

    /// Resumes a paused job.
    pub fn resume(&self, id: Oid) -> bool {
        let has_failed = |job: &Arc<Job>| matches!(job.record.lock().state, JobState::Failed(_));
        let can_go_on = self.all.lock().get(&id).is_some_and(|job| !has_failed(job));
        can_go_on && self.send_request(id, JobRequest::Resume, |order| order == JobRequest::Pause)
    }

    /// Cancels the job and drops its index. For a failed job only the report is left to remove.
    pub fn cancel(&self, id: Oid) -> bool {
        self.send_request(id, JobRequest::Cancel, |order| {
            matches!(order, JobRequest::Resume | JobRequest::Pause)
        })
    }

    fn send_request(&self, id: Oid, order: JobRequest, when: impl Fn(JobRequest) -> bool) -> bool {
        let Some(job) = self.all.lock().get(&id).cloned() else { return false };
        let was_sent = job.order.send_if_modified(|now| {
            let takes = when(*now);
            *now = if takes { order } else { *now };
            takes
        });
        self.bell.notify_one();
        was_sent
    }

    /// Stops all jobs; they resume after a restart.
    pub fn close(&self) {
        self.is_closing.store(true, Ordering::Release);
        for job in self.list() {
            job.order.send_replace(JobRequest::Stop);
        }
        self.bell.notify_one();
    }

    /// Waits until nobody drives a job any more.
    pub async fn stopped(&self) {
        self.close();
        drop(self.driving.write().await);
    }
}
