//! The operator owns the cluster while the clients work, and waits for its health signals and for the clients' progress.

use std::process::Command;
use std::time::{Duration, Instant};

use launcher::cluster::Cluster;
use launcher::http::is_ready;

use super::clients::{Clients, Profile};
use super::session::{POLL, Session, WAIT_TIMEOUT};
use crate::backups::command::succeed;
use crate::clock::Clocks;
use crate::disk::Disks;

pub(super) struct Operator<'a> {
    pub(super) cluster: Cluster,
    pub(super) disks: Disks,
    pub(super) clocks: Clocks,
    pub(super) session: Session,
    pub(super) clients: &'a Clients,
    /// During a fault, the probes of the healthy nodes must succeed within this time.
    pub(super) progress_bound: Duration,
    /// The longest time that they have needed during the current fault.
    pub(super) longest_pause: Duration,
}

impl Operator<'_> {
    /// Polls until `obstacle` finds none. A client's failure, or a node that exits by itself, ends the wait.
    pub(super) fn wait(&mut self, obstacle: impl FnMut(&mut Self) -> Option<String>) -> Result<(), String> {
        self.wait_within(WAIT_TIMEOUT, obstacle)
    }

    pub(super) fn wait_within(
        &mut self,
        limit: Duration,
        mut obstacle: impl FnMut(&mut Self) -> Option<String>,
    ) -> Result<(), String> {
        let began = Instant::now();
        loop {
            self.cluster.check_running()?;
            self.clients.check()?;
            match obstacle(self) {
                None => return Ok(()),
                Some(why) if began.elapsed() > limit => {
                    return Err(format!("after {limit:?}: {why}"));
                }
                Some(_) => std::thread::sleep(POLL),
            }
        }
    }

    /// Waits until each of the chosen clients has begun and completed a step.
    pub(super) fn wait_steps(&mut self, is_chosen: impl Fn(&Profile) -> bool) -> Result<(), String> {
        self.clients.demand(is_chosen);
        self.wait(|operator| operator.clients.overdue())
    }

    pub(super) fn wait_all_ready(&mut self) -> Result<(), String> {
        self.wait(|operator| operator.unready_node())
    }

    /// Waits until all nodes are ready and `phantomdb node can-stop` agrees.
    pub(super) fn wait_can_stop(&mut self, at: usize) -> Result<(), String> {
        self.wait_all_ready()?;
        let id = self.node_id(at)?;
        let node = self.cluster.node(at);
        let mut command = Command::new(&node.binary);
        command.args(["node", "can-stop", &id.to_string(), "--data-dir"]).arg(&node.data_dir);
        self.wait(|operator| operator.unready_node().or_else(|| succeed(&mut command).err()))
    }

    /// A node gets a new id whenever its volume is wiped.
    pub(super) fn node_id(&mut self, at: usize) -> Result<u64, String> {
        let port = self.cluster.target(at).port;
        let sql = format!("SELECT max(id) FROM pg_nodes WHERE sql_address LIKE '%:{port}'");
        self.session.retry(|session| session.value(&sql))
    }

    fn unready_node(&self) -> Option<String> {
        let unready = self.cluster.nodes().find(|at| !is_ready(self.cluster.http(*at)));
        unready.map(|at| format!("node {} is not ready", at + 1))
    }
}
