//! `pg_capture`: a statement that someone waits for runs with an instrument, and is recorded if it is slow enough.

use super::lifecycle::{Session, Step};
use super::statements::Prepared;
use crate::{dispatch, explain};
use cluster::proto::history::{self as proto, record::Body};
use sql_catalog::privilege::disclosure::{Source, Viewer};
use sql_runtime::access::instrument::Instrument;
use sql_state::log::bounded;
use sql_state::shared::stats::micros_between;
use sql_syntax::secrets::shown_statement;
use sql_types::types::{Datum, now};
use sql_types::{Oid, Result};
use std::sync::Arc;
use std::time::Duration;

/// Those that decide what a statement reads, and how.
const SETTINGS: [&str; 7] = [
    "search_path",
    "default_transaction_isolation",
    "row_security",
    "statement_timeout",
    "phantom.executor",
    "phantom.columnar",
    "TimeZone",
];
/// Further values are left out, and so is a longer plan.
const MAX_PARAMETERS: usize = 100;
const MAX_PLAN_BYTES: usize = 256 << 10;

/// An execution that may be recorded.
pub(super) struct Capture {
    prepared: Arc<Prepared>,
    params: Vec<Datum>,
    /// `Session::lock_wait_time` before it.
    waited: Duration,
}

impl Session {
    fn is_visible_to(&self, request: &proto::CaptureRequest) -> bool {
        let requester = Viewer {
            catalog: &self.info.catalog,
            role: Oid(request.role),
            session_role: request.session_role.map(Oid),
        };
        requester
            .may_see(Source::Execution { role: self.info.role, session_role: Some(self.info.session_role) })
    }

    #[inline]
    pub(super) fn wants_capture(&self, prepared: &Prepared) -> bool {
        let recorder = self.node.options.cluster.recorder().filter(|recorder| recorder.has_captures());
        recorder.is_some_and(|recorder| {
            // The text of another statement may hold secrets, and it has no plan.
            prepared.plan.as_ref().is_some_and(|plan| plan.outline().is_some())
                && recorder.wants_capture(self.query_id(prepared), |request| self.is_visible_to(request))
        })
    }

    pub(super) fn lock_wait_time(&self) -> Duration {
        self.locks().table().map_or(Duration::ZERO, |table| table.waits().total())
    }

    /// Before each attempt. `waited`: `None` unless a capture is wanted.
    pub(super) fn begin_capture(
        &mut self,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        waited: Option<Duration>,
    ) {
        let capture =
            |waited| Box::new(Capture { prepared: prepared.clone(), params: params.to_vec(), waited });
        self.counters.capture = waited.map(capture);
        if let Some(handle) = &mut self.txn.handle {
            (handle.outline, handle.instrument) = (None, waited.map(|_| Instrument::at_depth(0)));
        }
    }

    /// The execution has ended, or has been suspended. Nothing here can fail it.
    pub(super) async fn end_capture(&mut self, capture: Capture, step: &Result<Step>) {
        let (Capture { prepared, params, waited }, node) = (capture, self.node.clone());
        let instrument = self.txn.handle.as_mut().and_then(|handle| handle.instrument.take());
        let (micros, query_id) = (micros_between(self.statement_start, now()), self.query_id(&prepared));
        let (Some(recorder), Some(statement), Some(plan)) =
            (node.options.cluster.recorder(), &prepared.statement, &prepared.plan)
        else {
            return;
        };
        if !recorder.claim_capture(query_id, micros, |request| self.is_visible_to(request)) {
            return;
        }
        let mut measured = None;
        if let (Some(handle), Some(instrument)) = (&mut self.txn.handle, instrument) {
            // A cancel or a timeout is a reason to capture, and must not stop this.
            let (cancel, mut notices) = (Default::default(), vec![]);
            let mut cx = dispatch::context(&node, handle, &self.info, &cancel, &mut notices);
            let time = Duration::from_micros(micros);
            measured = explain::captured((statement, plan), &params, (&instrument, time), &mut cx).await.ok();
        }
        let call = sql_plan::expr::CallContext::new(&self.info, &plan.catalog);
        let parameter = |(ty, value): (&Oid, &Datum)| proto::Parameter {
            text: call.io().to_text(*ty, value).map(|text| bounded(&text).into_owned()),
        };
        let capture = proto::Capture {
            query: bounded(&shown_statement(statement)).into_owned(),
            parameters: plan.params.iter().zip(&params).take(MAX_PARAMETERS).map(parameter).collect(),
            settings: SETTINGS
                .iter()
                .filter_map(|name| Some(format!("{name}={}", self.settings.show(name).ok()?)))
                .collect(),
            micros,
            lock_wait_micros: self.lock_wait_time().saturating_sub(waited).as_micros() as u64,
            error: step
                .as_ref()
                .err()
                .map(|error| format!("{}: {}", error.code().code(), bounded(error.message()))),
            plan: measured.filter(|plan| plan.len() <= MAX_PLAN_BYTES),
            session_role: Some(self.info.session_role.0),
        };
        let (time, role, database) = (self.statement_start, self.info.role.0, self.info.database.0);
        recorder.queue(|| proto::Record {
            time,
            role,
            database,
            query_id,
            body: Some(Body::Capture(capture)),
        });
    }
}
