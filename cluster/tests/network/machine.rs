//! A machine with a disk in memory and an address, and the node that runs on it.

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::driver::Network;
use cluster::keys::{FIRST_DATA, META};
use cluster::limits::REPLACE_AFTER;
use cluster::members::Profile;
use cluster::net::{self, Host, JoinOptions, Link, Net, Operator, Security};
use cluster::snapshot::Inbox;
use cluster::{Format, Leader, Node, NodeOptions, ReserveOptions, SystemEnv};
use storage::engine::mem::MemEngine;
use storage::engine::{AnyEngine, Space, WriteBatch};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use tempfile::TempDir;

use crate::proxy::Proxy;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Small, so that a full disk is met soon.
const LOG: LogOptions = LogOptions { segment_bytes: 64 << 10, cache_bytes: 64 << 10, max_bytes: 64 << 20 };
const RESERVE_BYTES: u64 = 256 << 10;

/// The name of a version, and its format.
pub(crate) type Version = (&'static str, Format);
pub(crate) const OLD: Version = ("2.0", Format::PREVIOUS);
pub(crate) const NEW: Version = ("3.0", Format::CURRENT);

pub(crate) struct Machine {
    pub(crate) proxy: Arc<Proxy>,
    pub(crate) disk: SimVfs,
    /// What it announces at its next start.
    pub(crate) is_encrypted: bool,
    engine: Arc<AnyEngine>,
    dir: TempDir,
    running: Option<(Arc<Node>, Arc<Net>)>,
}

struct NoClients;

impl Host for NoClients {
    fn client(&self, _: Link) {}

    fn query(&self, _: Link) {}
}

/// Polls until there is a result.
pub(crate) fn comes<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(began.elapsed() < TIMEOUT, "{what} does not come");
        std::thread::sleep(Duration::from_millis(2));
    }
}

pub(crate) fn run<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, work).await }).expect("it ends")
}

/// Three voters.
pub(crate) fn three(versions: [Version; 3]) -> Vec<Machine> {
    let mut all: Vec<Machine> = vec![];
    for version in versions {
        let mut machine = Machine::at(Proxy::start());
        machine.start(version, all.first().map(Machine::address)).unwrap();
        all.push(machine);
    }
    comes("the votes", || {
        all.iter().all(|machine| machine.votes() && machine.node().is_settled()).then_some(())
    });
    all
}

/// Of those that run.
pub(crate) fn leader(all: &[Machine]) -> (usize, Leader) {
    comes("a leader", || {
        all.iter().enumerate().find_map(|(at, one)| Some((at, one.running.as_ref()?.0.leader()?)))
    })
}

pub(crate) fn write(leader: &Leader) -> Result<(), cluster::ProposeError> {
    let mut batch = WriteBatch::new();
    batch.put(Space::Intent, b"key", &[7; 8 << 10]);
    run(leader.propose(FIRST_DATA, batch)).map(drop)
}

impl Machine {
    pub(crate) fn at(proxy: Arc<Proxy>) -> Machine {
        let (disk, engine) = (SimVfs::new(1), Arc::new(MemEngine::new().into()));
        Machine { proxy, disk, is_encrypted: false, engine, dir: tempfile::tempdir().unwrap(), running: None }
    }

    pub(crate) fn start(&mut self, (version, format): Version, join: Option<String>) -> std::io::Result<()> {
        let (port, env) = (TcpListener::bind("127.0.0.1:0")?, Arc::new(SystemEnv::default()));
        *self.proxy.target.lock() = Some(port.local_addr()?);
        let knows = format.known_names().into();
        let join_options = JoinOptions {
            dir: self.dir.path().to_owned(),
            has_data: false,
            profile: Profile {
                address: self.address(),
                version: version.to_owned(),
                knows,
                is_encrypted: self.is_encrypted,
                ..Profile::default()
            },
            join: join.iter().flat_map(|list| list.split(',')).map(str::to_owned).collect(),
            security: Security::Insecure,
            sql_authority: None,
            env: env.clone(),
        };
        let inbox = Inbox { vfs: Arc::new(self.disk.clone()), dir: "/inbox".into() };
        let net = Net::new(run(net::enter(&join_options, &port))?, &join_options, inbox.clone())?;
        let network = Some(Network {
            transport: net.clone(),
            inbox,
            replace_after: REPLACE_AFTER,
            timeouts: Default::default(),
        });
        let reserve =
            Some(ReserveOptions { vfs: Arc::new(self.disk.clone()), dir: "/".into(), bytes: RESERVE_BYTES });
        let options =
            NodeOptions { node_id: net.identity().id(), network, reserve, ..NodeOptions::default() };
        let log = RaftLog::open(Arc::new(self.disk.clone()), Path::new("/log"), LOG).unwrap();
        let node = Node::start(options, self.engine.clone(), log, env).unwrap();
        net.serve(&node, port, Box::new(NoClients));
        self.running = Some((node, net));
        Ok(())
    }

    pub(crate) fn stop(&mut self) {
        *self.proxy.target.lock() = None;
        if let Some((node, net)) = self.running.take() {
            node.shutdown().unwrap();
            net.stop();
        }
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.running.as_ref().expect("it runs").0
    }

    pub(crate) fn net(&self) -> &Arc<Net> {
        &self.running.as_ref().expect("it runs").1
    }

    pub(crate) fn address(&self) -> String {
        self.proxy.address.clone()
    }

    pub(crate) fn operator(&self) -> Operator {
        Operator { address: self.address(), security: Security::Insecure }
    }

    pub(crate) fn votes(&self) -> bool {
        self.node().ranges().get(META).is_some_and(|meta| meta.voters().contains(&self.node().id()))
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.stop();
    }
}
