//! Comparisons of two addresses under the same script. Each returns its part of the report.

use std::path::Path;
use std::time::Duration;

use launcher::cluster::Cluster;
use launcher::phantomdb::Phantomdb;
use launcher::{LaunchError, Server, postgres};

use super::Sizes;
use crate::paired::{Side, alternate, balance_check, statement};
use crate::pgbench::Script;
use crate::report::{self, Row};

/// One node against one of another build.
pub fn alone(sizes: &Sizes, subject: &Phantomdb, baseline: &Phantomdb) -> Result<String, String> {
    let start = |node: &Phantomdb| -> Result<Server, String> {
        let mut server = node.start()?;
        server.wait_ready(Duration::from_secs(60))?;
        sizes.load(&server.target)?;
        Ok(server)
    };
    let (subject, baseline) = (start(subject)?, start(baseline)?);
    let mut rows = Vec::new();
    for script in [Script::SelectOnly, Script::TpcbLike] {
        rows.extend(compare(sizes, script, &Side::of(&subject), &Side::of(&baseline))?);
    }
    let balances = balance_check(&subject.target)?;
    Ok(format!("{}balances: {balances}", report::table("binary", "baseline", &rows)))
}

/// TPC-B on a loaded cluster against PostgreSQL with two standbys, which are made in `dir`.
pub fn replicated(
    sizes: &Sizes,
    cluster: &mut Cluster,
    dir: &Path,
    shared_buffers: &str,
) -> Result<String, String> {
    postgres::open_to_others(dir)?;
    let servers = postgres::start_replicated(&sizes.programs, dir, shared_buffers)?;
    let peer = Side { target: servers[0].target.clone(), pids: servers.iter().map(Server::pid).collect() };
    sizes.load(&peer.target)?;
    statement(&peer.target, "VACUUM")?;
    statement(&peer.target, "ANALYZE")?;
    let standbys =
        statement(&peer.target, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'")?;
    if standbys != "2" {
        return Err(format!("PostgreSQL has {standbys} synchronous standbys, not 2"));
    }
    let leader = cluster.wait_healthy()?;
    let subject = side(cluster, leader)?;
    let rows = compare(sizes, Script::TpcbLike, &subject, &peer)?;
    still_leads(cluster, leader)?;
    let balances = (balance_check(&subject.target)?, balance_check(&peer.target)?);
    let table = report::table("phantomdb", "postgres", &rows);
    Ok(format!("{table}balances: phantomdb {}, postgres {}", balances.0, balances.1))
}

/// Point reads on a loaded cluster through a follower's address against the leader's.
pub fn relayed(sizes: &Sizes, cluster: &mut Cluster) -> Result<String, String> {
    let leader = cluster.wait_healthy()?;
    let (relayed, direct) = (side(cluster, cluster.next(leader))?, side(cluster, leader)?);
    let rows = compare(sizes, Script::SelectOnly, &relayed, &direct)?;
    still_leads(cluster, leader)?;
    Ok(report::table("follower", "leader", &rows).trim_end().to_owned())
}

fn compare(sizes: &Sizes, script: Script, subject: &Side, peer: &Side) -> Result<Vec<Row>, String> {
    let row = |cell| {
        let run = |side: &Side| side.run(&sizes.pgbench(), cell, sizes.seconds);
        alternate(cell, sizes.runs, || run(subject), || run(peer))
    };
    sizes.cells(script).map(row).collect()
}

/// One node's address, with the CPU time of all.
fn side(cluster: &Cluster, at: usize) -> Result<Side, LaunchError> {
    let pids = cluster.nodes().map(|at| cluster.server(at).map(Server::pid)).collect::<Result<_, _>>()?;
    Ok(Side { target: cluster.target(at), pids })
}

/// Results of "the leader" mean nothing if another node led meanwhile.
pub(super) fn still_leads(cluster: &mut Cluster, leader: usize) -> Result<(), String> {
    match cluster.wait_healthy()? {
        now if now == leader => Ok(()),
        now => Err(format!("the lease went from node {} to node {} during the runs", leader + 1, now + 1)),
    }
}
