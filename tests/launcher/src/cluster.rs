//! Several nodes of PhantomDB on one machine, each with its own directory and with ports that stay the same over
//! restarts: on loopback, or each in a namespace of a [`Network`].
//!
//! Nodes are indexed from 0 in the order of their first start. Directories (`node1`), output files (`node1.out`) and messages
//! count from 1.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use crate::http::{Metrics, is_ready};
use crate::network::Network;
use crate::phantomdb::{Access, Phantomdb};
use crate::throttle::Throttle;
use crate::wire::{Target, Wire};
use crate::{LaunchError, Server, free_port, io_error, last_output};

/// The counter of statements that a node ran for the leader.
pub const FOLLOWER_READS: &str = "phantomdb_follower_reads_total";

/// With this argument a cluster is healthy only when all its followers are gateways.
pub const SPREAD_ALWAYS: &str = "--spread=always";
/// So small that the tables of a test lie in several ranges.
const SPREAD_RANGE_SIZE: &str = "--range-size=16KiB";

/// How long a node may take to start, and a cluster to be healthy again.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a node may take to end after SIGTERM: several times what it guarantees.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// How often nodes are polled while somebody waits for them; each request costs them time.
const POLL: Duration = Duration::from_millis(50);
/// A follower has caught up when it lacks no more entries than a load keeps in flight.
const CAUGHT_UP_ENTRIES: f64 = 200.0;

/// The nodes, running or not. Dropping it kills them.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Member>,
    network: Option<Network>,
}

#[derive(Debug)]
struct Member {
    node: Phantomdb,
    sql: SocketAddr,
    http: SocketAddr,
    rpc: SocketAddr,
    throttle: Option<Throttle>,
    server: Option<Server>,
}

impl Cluster {
    /// Lays out `count` nodes like `model`, with their directories below the model's. None runs yet.
    pub fn new(model: &Phantomdb, count: usize, network: Option<Network>) -> Result<Cluster, LaunchError> {
        if count == 0 {
            return Err(LaunchError::Failed("a cluster needs a node".into()));
        }
        let ports = (0..3 * count).map(|_| free_port()).collect::<Result<Vec<_>, _>>()?;
        let address = |at: usize, which: usize| {
            let host = network.as_ref().map_or(Ipv4Addr::LOCALHOST, |_| Network::address(at));
            SocketAddr::from((host, ports[3 * at + which]))
        };
        let token = format!("{:032x}", rand::random::<u128>());
        let member = |at: usize| {
            let mut node = model.clone();
            node.data_dir = model.data_dir.join(format!("node{}", at + 1));
            node.arguments.push(format!("--rpc-addr={}", address(at, 2)));
            node.arguments.extend((at > 0).then(|| format!("--join={}", address(0, 2))));
            match node.access {
                Access::Password => node.arguments.push(format!("--join-token={token}")),
                Access::Trust if network.is_some() => node.arguments.push("--insecure-anywhere".into()),
                Access::Trust => {}
            }
            Member {
                node,
                sql: address(at, 0),
                http: address(at, 1),
                rpc: address(at, 2),
                throttle: None,
                server: None,
            }
        };
        Ok(Cluster { members: (0..count).map(member).collect(), network })
    }

    /// Starts `count` nodes on loopback and waits until they are healthy.
    pub fn on_loopback(model: &Phantomdb, count: usize) -> Result<Cluster, LaunchError> {
        let mut cluster = Cluster::new(model, count, None)?;
        cluster.bootstrap()?;
        Ok(cluster)
    }

    /// The first start: one node after the other, so that their ids are in their order.
    pub fn bootstrap(&mut self) -> Result<(), LaunchError> {
        for at in self.nodes() {
            self.start(at)?;
            self.wait_ready(at)?;
        }
        self.wait_healthy().map(drop)
    }

    /// All nodes.
    pub fn nodes(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    /// How a node is started; a change counts from its next start.
    pub fn node(&mut self, at: usize) -> &mut Phantomdb {
        &mut self.members[at].node
    }

    /// The other nodes reach this one through a slow link. For a node on loopback, before its first start.
    pub fn throttle(&mut self, at: usize, bytes_per_second: u32) -> Result<(), LaunchError> {
        let member = &mut self.members[at];
        let throttle = member.throttle.insert(Throttle::start(member.rpc, bytes_per_second)?);
        member.node.arguments.push(format!("--advertise-addr={}", throttle.address));
        Ok(())
    }

    /// The namespaces, if the nodes have some.
    pub fn network(&self) -> Option<&Network> {
        self.network.as_ref()
    }

    /// Where clients reach a node.
    pub fn target(&self, at: usize) -> Target {
        let sql = self.members[at].sql;
        Target { host: sql.ip().to_string(), ..Target::local(sql.port()) }
    }

    /// Where clients reach each node.
    pub fn targets(&self) -> Vec<Target> {
        self.nodes().map(|at| self.target(at)).collect()
    }

    /// For clients whose connections are dealt over all nodes, which are on loopback.
    pub fn dealt_target(&self, at: usize) -> Target {
        let others = self.nodes().filter(|other| *other != at);
        Target { other_ports: others.map(|other| self.target(other).port).collect(), ..self.target(at) }
    }

    /// A node's HTTP address.
    pub fn http(&self, at: usize) -> SocketAddr {
        self.members[at].http
    }

    /// The process of a node; fails if it is down.
    pub fn server(&self, at: usize) -> Result<&Server, LaunchError> {
        self.members[at].server.as_ref().ok_or_else(|| down(at))
    }

    /// Starts a node's process and does not wait for it.
    pub fn start(&mut self, at: usize) -> Result<(), LaunchError> {
        let member = &mut self.members[at];
        let start = || member.node.start_at(member.sql, member.http);
        let server = match &self.network {
            Some(network) => network.inside(at, start),
            None => start(),
        };
        member.server = Some(server?);
        Ok(())
    }

    /// kill -9, and waits for the end.
    pub fn kill(&mut self, at: usize) -> Result<(), LaunchError> {
        self.members[at].server.take().ok_or_else(|| down(at))?.kill();
        Ok(())
    }

    /// SIGTERM, and waits for the end.
    pub fn terminate(&mut self, at: usize) -> Result<ExitStatus, LaunchError> {
        self.members[at].server.take().ok_or_else(|| down(at))?.terminate(STOP_TIMEOUT)
    }

    /// Kills a node and removes its data. At its next start it joins the others as a new member.
    pub fn wipe(&mut self, at: usize) -> Result<(), LaunchError> {
        self.kill(at)?;
        let others = self.nodes().filter(|other| *other != at);
        let addresses: Vec<String> = others.map(|other| self.members[other].rpc.to_string()).collect();
        let node = self.node(at);
        node.arguments.retain(|argument| !argument.starts_with("--join="));
        node.arguments.push(format!("--join={}", addresses.join(",")));
        std::fs::remove_dir_all(&node.data_dir).map_err(io_error(format!("wiping node {}", at + 1)))
    }

    /// Makes the cluster place the ranges of all tables from now on. The nodes must need no password.
    pub fn place_ranges(&mut self) -> Result<(), LaunchError> {
        // The first table with a policy starts the placement, which outlasts the table.
        self.wait_row("CREATE TABLE IF NOT EXISTS first_placed () WITH (replicas = all); SELECT 1")?;
        self.wait_row("SELECT 1 FROM pg_ranges WHERE placement <> 'global'")?;
        // The range of a dropped table keeps its last policy.
        self.wait_row("ALTER TABLE first_placed RESET (replicas); SELECT 1")?;
        let default_voters = if self.members.len() >= 5 { 5 } else { 3 };
        self.wait_row(&format!(
            "SELECT 1 FROM pg_ranges WHERE placement <> 'global'
             HAVING bool_and(state = 'ok' AND cardinality(voters || learners) <= {default_voters})"
        ))?;
        self.wait_row("DROP TABLE IF EXISTS first_placed; SELECT 1")
    }

    /// Repeats statements until the last of them returns a row.
    fn wait_row(&mut self, sql: &str) -> Result<(), LaunchError> {
        self.wait(|cluster| {
            let results =
                Wire::connect(&cluster.target(0), HEALTHY_TIMEOUT).and_then(|mut wire| wire.simple(sql));
            match results {
                Ok(results) if results.last().is_some_and(|last| !last.rows.is_empty()) => Ok(()),
                Ok(_) => Err(LaunchError::Failed(format!("{sql}: no row"))),
                Err(error) => Err(LaunchError::Failed(format!("{sql}: {error}"))),
            }
        })
    }

    /// A node's metrics now.
    pub fn metrics(&self, at: usize) -> Result<Metrics, LaunchError> {
        Metrics::read(self.http(at))
    }

    /// The sum of a counter over all nodes, each since its last start.
    pub fn total(&self, counter: &str) -> Result<u64, LaunchError> {
        self.nodes().map(|at| self.metrics(at)?.count(counter)).sum()
    }

    /// The node after `at`, in a circle.
    pub fn next(&self, at: usize) -> usize {
        (at + 1) % self.members.len()
    }

    /// Waits until every node is ready, is a voter if it should be, and has caught up; returns the leader.
    pub fn wait_healthy(&mut self) -> Result<usize, LaunchError> {
        self.wait(Cluster::check_healthy)
    }

    /// Waits until a node's `/ready` returns 200.
    pub fn wait_ready(&mut self, at: usize) -> Result<(), LaunchError> {
        self.wait(|cluster| cluster.check_ready(at))
    }

    /// Waits for a leader, however far the others are behind; returns it and the term of its lease.
    pub fn wait_leader(&mut self) -> Result<(usize, u64), LaunchError> {
        let (leader, metrics) = self.wait(Cluster::leader)?;
        Ok((leader, metrics.count("phantomdb_lease_term")?))
    }

    /// Fails if a node has ended by itself.
    pub fn check_running(&mut self) -> Result<(), LaunchError> {
        for (at, member) in self.members.iter_mut().enumerate() {
            if let Some(status) = member.server.as_mut().map(Server::ended).transpose()?.flatten() {
                let last = last_output(&member.node.data_dir);
                return Err(LaunchError::Failed(format!("node {} ended with {status}:\n{last}", at + 1)));
            }
        }
        Ok(())
    }

    /// Polls until `check` succeeds; a node that ends by itself meanwhile is a failure at once.
    fn wait<T>(&mut self, check: impl Fn(&Cluster) -> Result<T, LaunchError>) -> Result<T, LaunchError> {
        let began = Instant::now();
        loop {
            self.check_running()?;
            match check(self) {
                Ok(result) => return Ok(result),
                Err(why) if began.elapsed() > HEALTHY_TIMEOUT => {
                    return Err(LaunchError::Failed(format!("after {HEALTHY_TIMEOUT:?}: {why}")));
                }
                Err(_) => std::thread::sleep(POLL),
            }
        }
    }

    fn check_ready(&self, at: usize) -> Result<(), LaunchError> {
        let not_ready = || LaunchError::Failed(format!("node {} is not ready", at + 1));
        is_ready(self.http(at)).then_some(()).ok_or_else(not_ready)
    }

    fn check_healthy(&self) -> Result<usize, LaunchError> {
        self.nodes().try_for_each(|at| self.check_ready(at))?;
        let (leader, metrics) = self.leader()?;
        let count = self.members.len() as u64;
        let (live, voters) = (metrics.count("phantomdb_nodes_live")?, metrics.count("phantomdb_voters")?);
        let lag = metrics.values("phantomdb_replication_lag_entries").fold(0.0, f64::max);
        let is_spread = self.members[leader].node.arguments.iter().any(|argument| argument == SPREAD_ALWAYS);
        // During an upgrade, a new node is no gateway of an old leader.
        let is_mixed =
            self.members.iter().any(|member| member.node.binary != self.members[leader].node.binary);
        if is_spread && !is_mixed && self.total("phantomdb_gateway")? != count - 1 {
            return Err(LaunchError::Failed("not all followers are gateways".into()));
        }
        if live == count && voters == voters_of(count) && lag <= CAUGHT_UP_ENTRIES {
            return Ok(leader);
        }
        Err(LaunchError::Failed(format!(
            "{live} of {count} nodes live, {voters} vote, one lacks {lag} entries"
        )))
    }

    /// The one node that says that it serves, and its metrics. All nodes must respond.
    fn leader(&self) -> Result<(usize, Metrics), LaunchError> {
        let mut leaders = Vec::new();
        for at in self.nodes() {
            let metrics = self.metrics(at)?;
            if metrics.count("phantomdb_leader")? == 1 {
                leaders.push((at, metrics));
            }
        }
        let one = <[_; 1]>::try_from(leaders).map(|[leader]| leader);
        one.map_err(|leaders| LaunchError::Failed(format!("{} nodes claim leadership", leaders.len())))
    }
}

/// The model of nodes without passwords whose directories lie in `dir`, which is made.
pub fn model(binary: &Path, dir: &Path, arguments: &[String]) -> Result<Phantomdb, LaunchError> {
    std::fs::create_dir_all(dir).map_err(io_error(format!("making {}", dir.display())))?;
    Ok(Phantomdb { arguments: arguments.to_vec(), ..Phantomdb::new(binary, dir) })
}

/// The arguments of nodes, and if `spread` those that put sessions and range leaders on all of them. Sessions then stay at their
/// clients' nodes, so that many transactions use the ranges of other nodes.
pub fn arguments(given: &[String], spread: bool) -> Vec<String> {
    let has_size = given.iter().any(|argument| argument.starts_with("--range-size"));
    let own = [SPREAD_ALWAYS, "--set=phantom.follow_data=off"]
        .into_iter()
        .chain((!has_size).then_some(SPREAD_RANGE_SIZE));
    own.filter(|_| spread).map(str::to_owned).chain(given.iter().cloned()).collect()
}

/// The server gives votes to an odd number of nodes, five at most.
fn voters_of(nodes: u64) -> u64 {
    match nodes {
        ..=2 => 1,
        3..=4 => 3,
        5.. => 5,
    }
}

fn down(at: usize) -> LaunchError {
    LaunchError::Failed(format!("node {} does not run", at + 1))
}
