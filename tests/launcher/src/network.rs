//! A network that can be partitioned: a namespace for each node, all on one bridge in a further namespace, the clients'.
//!
//! The machine's own network is not touched. The namespaces have names only while they are wired; after that they are
//! held by descriptors and by the processes in them, so that they go with these however a run ends.
//! It needs Linux, iproute2 and root.

use std::fs::File;
use std::net::Ipv4Addr;
use std::process::Command;

use crate::{LaunchError, io_error};

/// The first three bytes of all addresses, from the block that is set aside for benchmarks.
const SUBNET: [u8; 3] = [198, 18, 0];
/// The last byte of the clients' address; the nodes' count from 1.
const CLIENTS: u8 = 254;

/// A direction between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub from: usize,
    pub to: usize,
}

/// The namespaces.
#[derive(Debug)]
pub struct Network {
    nodes: Vec<File>,
}

impl Network {
    /// Wires `count` nodes, and moves this thread, with all that it starts from now on, to the clients' side.
    pub fn enter(count: usize) -> Result<Network, LaunchError> {
        if count >= usize::from(CLIENTS) {
            return Err(LaunchError::Failed(format!("the subnet has no room for {count} nodes")));
        }
        let [a, b, c] = SUBNET;
        let prefix = format!("phantomdb-{}-{:08x}", std::process::id(), rand::random::<u32>());
        let clients_namespace = Named::add(format!("{prefix}-clients"))?;
        clients_namespace.ip("link add switch type bridge")?;
        clients_namespace.ip(&format!("address add {a}.{b}.{c}.{CLIENTS}/24 dev switch"))?;
        clients_namespace.ip("link set switch up")?;
        let mut nodes = Vec::new();
        for at in 0..count {
            let node = Named::add(format!("{prefix}-{at}"))?;
            clients_namespace.ip(&format!("link add port{at} type veth peer name cable netns {}", node.0))?;
            clients_namespace.ip(&format!("link set port{at} master switch up"))?;
            node.ip(&format!("address add {}/24 dev cable", Network::address(at)))?;
            node.ip("link set cable up")?;
            nodes.push(node.open()?);
        }
        join(&clients_namespace.open()?)?;
        Ok(Network { nodes })
    }

    /// A node's address.
    pub fn address(at: usize) -> Ipv4Addr {
        let [a, b, c] = SUBNET;
        Ipv4Addr::new(a, b, c, at as u8 + 1)
    }

    /// Does something in a node's namespace; processes that it starts stay there.
    pub fn inside<T: Send>(
        &self,
        at: usize,
        work: impl FnOnce() -> Result<T, LaunchError> + Send,
    ) -> Result<T, LaunchError> {
        let entered = || join(&self.nodes[at]).and_then(|()| work());
        std::thread::scope(|scope| scope.spawn(entered).join().expect("starting a process does not panic"))
    }

    /// No packet passes these links any more. Clients still reach every node.
    pub fn cut(&self, links: &[Link]) -> Result<(), LaunchError> {
        self.route("add", links)
    }

    /// Heals a partition.
    pub fn heal(&self, links: &[Link]) -> Result<(), LaunchError> {
        self.route("del", links)
    }

    fn route(&self, verb: &str, links: &[Link]) -> Result<(), LaunchError> {
        links.iter().try_for_each(|link| {
            self.inside(link.from, || ip(&format!("route {verb} blackhole {}/32", Network::address(link.to))))
        })
    }
}

/// A namespace while it has a name.
struct Named(String);

impl Named {
    fn add(name: String) -> Result<Named, LaunchError> {
        ip(&format!("netns add {name}"))?;
        let named = Named(name);
        named.ip("link set lo up")?;
        Ok(named)
    }

    fn ip(&self, words: &str) -> Result<(), LaunchError> {
        ip(&format!("-n {} {words}", self.0))
    }

    fn open(&self) -> Result<File, LaunchError> {
        File::open(format!("/var/run/netns/{}", self.0)).map_err(io_error(format!("opening {}", self.0)))
    }
}

impl Drop for Named {
    fn drop(&mut self) {
        if let Err(error) = ip(&format!("netns delete {}", self.0)) {
            eprintln!("a network namespace is left behind: {error}");
        }
    }
}

fn ip(words: &str) -> Result<(), LaunchError> {
    let output = Command::new("ip").args(words.split(' ')).output();
    let output = output.map_err(io_error("running ip (Debian: iproute2)"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(LaunchError::Failed(format!("ip {words}: {}", String::from_utf8_lossy(&output.stderr).trim())))
}

/// Moves the calling thread into a namespace.
#[cfg(target_os = "linux")]
fn join(namespace: &File) -> Result<(), LaunchError> {
    use std::os::fd::AsRawFd;
    // SAFETY: setns takes a descriptor that is open and a constant, and touches no memory of ours.
    match unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) } {
        0 => Ok(()),
        _ => Err(io_error("entering a network namespace")(std::io::Error::last_os_error())),
    }
}

#[cfg(not(target_os = "linux"))]
fn join(_: &File) -> Result<(), LaunchError> {
    Err(LaunchError::Failed("network namespaces need Linux".into()))
}
