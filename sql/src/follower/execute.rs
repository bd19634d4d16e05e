//! One statement on a follower: bound as the leader has bound it, run at the leader's snapshot, its rows as messages.

use super::reader::Shared;
use super::request::Request;
use super::wire::{self, Empty, Kind};
use crate::dispatch;
use cluster::proto::follower::{self as proto, Context};
use rustc_hash::FxHashMap;
use sql_catalog::cancel::CancelToken;
use sql_plan::plan::{self, Plan, PlanContext};
use sql_runtime::access::{Progress, RowSink, TxnHandle};
use sql_runtime::remote::{Reader, broken, encode_report, is_of_node};
use sql_state::info::SessionInfo;
use sql_state::info::effects::Effect;
use sql_types::error::Notice;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::Ts;
use tokio::sync::mpsc;
use txn::{Access, Isolation, TxnOptions};

/// Bytes of rows in one message, but for its last row.
const MESSAGE_BYTES: usize = 64 << 10;
/// The maximum number of plans that one stream caches; beyond it the cache is cleared.
const MAX_PLANS: usize = 64;
/// The maximum length of a text whose plan is worth caching.
const MAX_CACHED_LENGTH: usize = 4096;

/// What a stream caches for as long as its statements come with the same context.
pub(super) struct StreamCache {
    context: Context,
    session: SessionInfo,
    plans: FxHashMap<(String, Vec<Oid>), Arc<Plan>>,
}

pub(super) struct QueryExecution {
    pub(super) shared: Arc<Shared>,
    pub(super) reader: Reader,
    pub(super) request: Request,
    pub(super) cancel: CancelToken,
    /// Takes all messages but the last ones.
    pub(super) out: mpsc::Sender<Vec<u8>>,
}

/// A finished statement, successful or not.
pub(super) struct Ended {
    pub(super) messages: Vec<u8>,
    pub(super) remembered: StreamCache,
}

impl QueryExecution {
    /// An error is this node's, not the statement's.
    pub(super) async fn give(self, params: Vec<Datum>, remembered: Option<StreamCache>) -> Result<Ended> {
        let QueryExecution { shared, reader, request, .. } = &self;
        let origin = &request.origin;
        let mut remembered = match remembered.filter(|known| known.context == origin.context) {
            Some(known) => known,
            None => {
                let (context, session) =
                    (origin.context.clone(), origin.session_info(reader.catalog.clone())?);
                StreamCache { context, session, plans: FxHashMap::default() }
            }
        };
        let info = Arc::new(origin.statement_info(&remembered.session));
        let plan = remembered.plan(request, &info)?;
        shared.statements.fetch_add(1, Ordering::Relaxed);
        Ok(Ended { messages: self.run(&plan, params, &info).await?, remembered })
    }

    /// Returns the last messages.
    async fn run(&self, plan: &Arc<Plan>, params: Vec<Datum>, info: &Arc<SessionInfo>) -> Result<Vec<u8>> {
        let options = TxnOptions { isolation: Isolation::RepeatableRead, access: Access::ReadOnly };
        let mut txn = TxnHandle::new(options, plan.catalog.clone(), info.locks.clone());
        let (node, snapshot) = (&self.reader.node, &self.request.origin.snapshot);
        txn.read_at(node, Ts(snapshot.ts))?;
        txn.closed_snapshot = Some(Box::new(snapshot.clone()));
        let mut execution = dispatch::start(plan, params);
        loop {
            let (mut rows, mut notices) = (Rows::default(), vec![]);
            let mut cx = dispatch::context(node, &mut txn, info, &self.cancel, &mut notices);
            let progress = execution.run(&mut cx, None, &mut rows).await;
            (self.reader.check)()?;
            let mut messages = rows.messages(notices, info)?;
            match progress {
                Ok(Progress::Paused | Progress::Suspended) => {
                    self.out.send(messages).await.map_err(broken)?
                }
                Ok(Progress::Done(_)) => {
                    return wire::put_response(&mut messages, Kind::Complete(Empty {})).map(|()| messages);
                }
                Err(error)
                    if is_of_node(&error) || error.code().class() == SqlState::INTERNAL_ERROR.class() =>
                {
                    return Err(error);
                }
                Err(error) => {
                    let report = encode_report("ERROR", &error);
                    return wire::put_response(&mut messages, Kind::Error(report)).map(|()| messages);
                }
            }
        }
    }
}

impl StreamCache {
    /// Fails unless the text binds as on the leader: to a follower-safe query that the role may run, with the same columns.
    fn plan(&mut self, request: &Request, info: &Arc<SessionInfo>) -> Result<Arc<Plan>> {
        let key = (request.text.clone(), request.params.clone());
        let is_good = |plan: &Plan| {
            let columns = plan.columns.iter().flatten().map(|column| column.ty.oid);
            plan.follower_safe.as_ref().is_some_and(|follower_safe| follower_safe.binds_alike(info))
                && plan.params == request.params
                && columns.eq(request.columns.iter().copied())
        };
        if let Some(known) = self.plans.get(&key).filter(|known| is_good(known)) {
            return Ok(known.clone());
        }
        let statement = sql_syntax::parse(&request.text)?.pop().ok_or_else(|| broken("an empty query"))?;
        let cx = PlanContext { catalog: info.catalog.clone(), info: info.clone() };
        let plan = plan::prepare(&cx, &statement, &request.params)?;
        if !is_good(&plan) {
            return Err(broken("the query means something else on the follower"));
        }
        if self.plans.len() >= MAX_PLANS {
            self.plans.clear();
        }
        if request.text.len() <= MAX_CACHED_LENGTH {
            self.plans.insert(key, plan.clone());
        }
        Ok(plan)
    }
}

/// The rows of one message.
#[derive(Default)]
struct Rows {
    count: u32,
    values: Vec<u8>,
}

impl Rows {
    /// Behind the notices that came with them.
    fn messages(self, mut notices: Vec<Notice>, info: &SessionInfo) -> Result<Vec<u8>> {
        for effect in info.effects.take() {
            let Effect::Warning(error) = effect else { return Err(broken("the query changes its session")) };
            notices.push(Notice { severity: "WARNING", error });
        }
        let mut out = vec![];
        for notice in &notices {
            wire::put_response(&mut out, Kind::Notice(encode_report(notice.severity, &notice.error)))?;
        }
        if self.count > 0 {
            let rows = proto::Rows { count: self.count, values: self.values.into() };
            wire::put_response(&mut out, Kind::Rows(rows))?;
        }
        Ok(out)
    }
}

impl RowSink for Rows {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        row.iter().for_each(|value| wire::put_value(&mut self.values, value));
        self.count += 1;
        Ok(())
    }

    /// Rows without columns count too.
    fn is_full(&self) -> bool {
        self.values.len() + self.count as usize >= MESSAGE_BYTES
    }
}
