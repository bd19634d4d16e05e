//! Runs the checks of this node, and asks the other nodes for theirs.

use super::facts::{self, ClusterState, Database, Facts, FailingSubscription, MAX_FINDINGS, Machine};
use super::facts::{OpenTransaction, Sequence, Slot};
use super::fallback::Waits;
use super::list::{CHECKS, Check, Scope};
use super::probe::{Demand, Probe};
use super::trends::{self, Counters, SAMPLE_INTERVAL, Trends};
use crate::history::remote;
use crate::role::{Role, Services};
use cluster::NodeId;
use cluster::proto::history::{CheckOutcome, CheckRequest, Request, request::Kind};
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use sql::SqlError;
use sql::node::SqlNode;
use sql::saga_runner::StuckSaga;
use sql::shared::NodeRow;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// A read of an unavailable range would wait for ever. This is shorter than the patience of a statement.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
/// A node that is not live is still asked, because it answers at once if only its disk is full.
const SILENT_NODE_TIMEOUT: Duration = Duration::from_millis(500);
const NOT_LEADER: &str = "this node does not lead";

/// A node's id, and its outcomes or the reason why it has given none.
pub(crate) type Answer = (u64, Result<Vec<CheckOutcome>, String>);

pub(crate) struct Checker {
    role: Weak<Role>,
    runtime: Handle,
    trends: Arc<Mutex<Trends>>,
    fallbacks: Arc<Mutex<Waits>>,
    probes: Probes,
}

#[derive(Default)]
struct Probes {
    machine: Probe<Machine>,
    cluster: Probe<ClusterState>,
    sessions: Probe<Vec<OpenTransaction>>,
    slots: Probe<Vec<Slot>>,
    sagas: Probe<Vec<(Database, StuckSaga)>>,
    subscriptions: Probe<Vec<FailingSubscription>>,
    sequences: Probe<Vec<Sequence>>,
}

impl Checker {
    /// The checks run on the current runtime, which must have several threads.
    pub(crate) fn new(role: Weak<Role>) -> Arc<Checker> {
        Arc::new(Checker {
            role,
            runtime: Handle::current(),
            trends: Arc::default(),
            fallbacks: Arc::default(),
            probes: Probes::default(),
        })
    }

    /// Feeds the trends until it is dropped.
    pub(crate) async fn record(&self, role: &Arc<Role>) {
        let samples = async {
            loop {
                let own = role.clone();
                let Ok(counters) = spawn_blocking(move || Counters::of(&own)).await else { return };
                self.trends.lock().add_sample(trends::time(role), counters);
                sleep(SAMPLE_INTERVAL).await;
            }
        };
        let leases = async {
            let mut leaseholder = role.node.cluster.leaseholder();
            let mut last = leaseholder.borrow_and_update().term();
            while leaseholder.changed().await.is_ok() {
                let term = leaseholder.borrow_and_update().term();
                if term.is_some_and(|term| last.replace(term).is_some_and(|last| last != term)) {
                    self.trends.lock().add_lease_change(trends::time(role));
                }
            }
        };
        tokio::join!(samples, leases);
    }

    /// Runs the checks of this node, and on the meta leader also those of the cluster. It takes at most the demand's patience.
    pub(crate) fn run(&self, demand: Demand) -> BoxFuture<'_, Vec<CheckOutcome>> {
        Box::pin(async move {
            let Some(role) = self.role.upgrade() else { return vec![] };
            let leading = role.leading();
            let facts = self.gather(role, leading.clone(), demand).await;
            let runs_here = |check: &&Check| check.scope == Scope::Node || leading.is_some();
            CHECKS.iter().filter(runs_here).map(|check| outcome(check, &facts)).collect()
        })
    }

    async fn gather(&self, role: Arc<Role>, leading: Option<Arc<Services>>, demand: Demand) -> Facts {
        let (probes, own, trends) = (&self.probes, role.clone(), self.trends.clone());
        let machine = probes.machine.read(demand, blocking(move || Ok(facts::machine(&own, &trends))));
        let Some(leading) = leading else {
            return Facts {
                machine: machine.await,
                cluster: Err(NOT_LEADER.to_owned()),
                sessions: Err(NOT_LEADER.to_owned()),
                slots: Err(NOT_LEADER.to_owned()),
                sagas: Err(NOT_LEADER.to_owned()),
                subscriptions: Err(NOT_LEADER.to_owned()),
                sequences: Err(NOT_LEADER.to_owned()),
            };
        };
        let (sql, services) = (leading.sql.clone(), leading.clone());
        let (machine, cluster, sessions, slots, sagas, subscriptions, sequences) = tokio::join!(
            machine,
            probes.cluster.read(demand, blocking(move || facts::cluster(&role, &services))),
            probes.sessions.read(demand, blocking(move || facts::sessions(&leading))),
            probes.slots.read(demand, stored(sql.clone(), facts::slots(sql.clone(), self.fallbacks.clone()))),
            probes.sagas.read(demand, stored(sql.clone(), facts::sagas(sql.clone()))),
            probes.subscriptions.read(demand, stored(sql.clone(), facts::subscriptions(sql.clone()))),
            probes.sequences.read(demand, stored(sql.clone(), facts::sequences(sql.clone()))),
        );
        Facts { machine, cluster, sessions, slots, sagas, subscriptions, sequences }
    }

    /// Has all members run their checks at the same time. Any thread may block on the answers.
    pub(crate) fn ask_all(
        self: &Arc<Checker>,
        nodes: Vec<NodeRow>,
    ) -> BoxFuture<'static, sql::Result<Vec<Answer>>> {
        let members = nodes.iter().filter(|node| node.state != "removed");
        let asking = Vec::from_iter(members.map(|node| self.clone().ask(node.id, node.live)));
        let answers = self.runtime.spawn(join_all(asking));
        Box::pin(async { answers.await.map_err(|error| SqlError::internal(error.to_string())) })
    }

    async fn ask(self: Arc<Checker>, node: u64, is_live: bool) -> Answer {
        let remote = self.role.upgrade().and_then(|role| {
            let net = role.node.net.clone().filter(|_| node != role.node.cluster.id().0)?;
            let patience =
                if is_live { Demand::FRESH.patience + remote::TIMEOUT } else { SILENT_NODE_TIMEOUT };
            let request = Request { kind: Some(Kind::Checks(CheckRequest {})) };
            Some(role.node.history.ask(net, NodeId(node), request, patience))
        });
        let Some(page) = remote else { return (node, Ok(self.run(Demand::FRESH).await)) };
        let outcomes = match page.await {
            Ok(page) if page.error.is_none() => Ok(page.checks),
            Ok(_) => Err(format!("node {node} runs a version that has no checks")),
            Err(_) => Err(format!("node {node} did not answer")),
        };
        (node, outcomes)
    }
}

fn outcome(check: &Check, facts: &Facts) -> CheckOutcome {
    let name = check.name.to_owned();
    match (check.rule)(facts) {
        Ok(mut findings) => {
            findings.truncate(MAX_FINDINGS);
            CheckOutcome { name, findings, unknown: None }
        }
        Err(reason) => CheckOutcome { name, findings: vec![], unknown: Some(reason) },
    }
}

/// Measures a fact on a thread that may block.
async fn blocking<T: Send + 'static>(
    measure: impl FnOnce() -> sql::Result<T> + Send + 'static,
) -> Result<T, String> {
    let measured = spawn_blocking(measure).await.map_err(|error| error.to_string())?;
    measured.map_err(|error| error.message().to_owned())
}

/// Reads a fact from the store. The read is abandoned after a timeout, and when the lease ends.
async fn stored<T>(node: Arc<SqlNode>, read: impl Future<Output = sql::Result<T>>) -> Result<T, String> {
    tokio::select! {
        biased;
        () = node.stops() => Err(NOT_LEADER.to_owned()),
        read = timeout(READ_TIMEOUT, Box::pin(read)) => match read {
            Ok(read) => read.map_err(|error| error.message().to_owned()),
            Err(_) => Err("the read has timed out, perhaps because a range is unavailable".to_owned()),
        },
    }
}
