//! What sessions leave for the node's history, until the server writes it to its files (`docs/operating/history.md`). It belongs to the
//! process, and so outlives a lease.

use super::stats::PlanIntervals;
use cluster::proto::history::{CaptureRequest, Record};
use parking_lot::Mutex;
use sql_types::{Result, SqlError, SqlState};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Conflicts and captures between two writes, which are a second apart. Further ones are dropped.
const MAX_QUEUED: usize = 256;
const MAX_CAPTURE_REQUESTS: usize = 100;
const CAPTURE_EXPIRY: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub struct Recorder {
    pub plans: PlanIntervals,
    queued: Mutex<Vec<Record>>,
    captures: Mutex<Vec<(CaptureRequest, Instant)>>,
    has_captures: AtomicBool,
}

impl Recorder {
    /// `record` is not called if the queue is full.
    pub fn queue(&self, record: impl FnOnce() -> Record) {
        if self.queued.lock().len() < MAX_QUEUED {
            let record = record();
            self.queued.lock().push(record);
        }
    }

    pub fn take_queued(&self) -> Vec<Record> {
        std::mem::take(&mut *self.queued.lock())
    }

    /// It replaces the requester's earlier request for the same statement.
    pub fn request_capture(&self, request: CaptureRequest) -> Result<()> {
        self.with_captures(|all| {
            all.retain(|(old, _)| {
                (old.query_id, old.role, old.session_role)
                    != (request.query_id, request.role, request.session_role)
            });
            if all.iter().filter(|(old, _)| old.role == request.role).count() >= MAX_CAPTURE_REQUESTS {
                let message = format!("a role can wait for at most {MAX_CAPTURE_REQUESTS} captures");
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
            }
            all.push((request, Instant::now()));
            Ok(())
        })
    }

    #[inline]
    pub fn has_captures(&self) -> bool {
        self.has_captures.load(Relaxed)
    }

    /// Whether a role that `may_see` the execution has requested a capture of the statement.
    pub fn wants_capture(&self, query_id: i64, may_see: impl Fn(&CaptureRequest) -> bool) -> bool {
        self.with_captures(|all| {
            all.iter().any(|(request, _)| request.query_id == query_id && may_see(request))
        })
    }

    /// Removes the requests that an execution of so many microseconds fulfils; `false`: there are none.
    pub fn claim_capture(
        &self,
        query_id: i64,
        micros: u64,
        may_see: impl Fn(&CaptureRequest) -> bool,
    ) -> bool {
        let is_met = |(request, _): &mut (CaptureRequest, Instant)| {
            request.query_id == query_id && request.min_micros <= micros && may_see(request)
        };
        self.with_captures(|all| all.extract_if(.., is_met).count() > 0)
    }

    fn with_captures<T>(&self, work: impl FnOnce(&mut Vec<(CaptureRequest, Instant)>) -> T) -> T {
        let mut all = self.captures.lock();
        all.retain(|(_, requested)| requested.elapsed() < CAPTURE_EXPIRY);
        let result = work(&mut all);
        self.has_captures.store(!all.is_empty(), Relaxed);
        result
    }
}
