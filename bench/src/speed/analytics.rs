//! TPC-H on the followers while TPC-B runs on the leader: what that costs the writers, and whether the results are the
//! leader's.
//!
//! The leader and all clients get one half of the CPUs, the followers the other. They stay there, and so does this process:
//! nothing is to be measured after it.

use std::path::Path;

use launcher::cluster::{Cluster, FOLLOWER_READS};
use launcher::wire::{Target, Wire};

use super::pairs::still_leads;
use super::{Sizes, cores};
use crate::analytics::stage::{connect, rows};
use crate::paired::{Side, alternate, balance_check, beside};
use crate::pgbench::{self, Script};
use crate::report;
use crate::tpch::compare::{Exactness, difference};
use crate::tpch::data::{self, Keys};
use crate::tpch::peer::Rows;
use crate::tpch::{QUERIES, Query};

/// TPC-H's tables stand still, so any snapshot gives their results. This query sees every commit of TPC-B.
const MOVING: Query = Query {
    name: "balances",
    sql: "SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(bbalance) FROM pgbench_branches), \
          count(*), sum(delta) FROM pgbench_history",
};

/// Loads the files in `csv` into a cluster that has pgbench's tables; returns its part of the report.
pub fn run(sizes: &Sizes, cluster: &mut Cluster, csv: &Path) -> Result<String, String> {
    let first = cluster.wait_healthy()?;
    data::load(&cluster.target(first), csv, Keys::Last)?;
    let leader = cluster.wait_healthy()?;
    let side = Side::of(cluster.server(leader)?);
    let cell = sizes.cells(Script::TpcbLike).next().ok_or("no number of clients is given")?;
    let compared = beside(
        || compare(cluster, &side.target),
        || pgbench::run(&sizes.pgbench(), &side.target, cell, 1).map(drop),
    )?;

    let placed = divide(cluster, leader)?;
    let mut wire = connect(&side.target)?;
    rows(&mut wire, "SET phantom.read_from = follower")?;
    let (mut requested, before) = (0, cluster.total(FOLLOWER_READS)?);
    let writers = || side.run(&sizes.pgbench(), cell, sizes.seconds);
    let mut next_query = || {
        requested += 1;
        result(&mut wire, &QUERIES[(requested - 1) % QUERIES.len()]).map(drop)
    };
    let row = alternate(cell, sizes.runs, || beside(writers, &mut next_query), writers)?;
    let on_followers = cluster.total(FOLLOWER_READS)? - before;
    still_leads(cluster, leader)?;
    Ok(format!(
        "{placed}; CPU is the leader's\n{}{requested} queries beside the writers, {on_followers} on followers\n\
         {compared}\nbalances: {}",
        report::table("with", "without", &[row]),
        balance_check(&side.target)?
    ))
}

fn divide(cluster: &Cluster, leader: usize) -> Result<String, String> {
    let (leading, following) = cores::halves()?;
    for at in cluster.nodes() {
        cores::pin(cluster.server(at)?.pid(), if at == leader { &leading } else { &following })?;
    }
    cores::pin(std::process::id(), &leading)?;
    Ok(format!("leader and clients on CPUs {leading:?}, followers on {following:?}"))
}

/// Runs each query on the leader and on a follower in one transaction, and looks where it ran.
fn compare(cluster: &Cluster, leader: &Target) -> Result<String, String> {
    let mut wire = connect(leader)?;
    let mut stayed = Vec::new();
    for query in QUERIES.iter().chain([&MOVING]) {
        rows(
            &mut wire,
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL phantom.read_from = leader",
        )?;
        let expected = result(&mut wire, query)?;
        rows(&mut wire, "SET LOCAL phantom.read_from = follower")?;
        let before = cluster.total(FOLLOWER_READS)?;
        let found = result(&mut wire, query)?;
        if cluster.total(FOLLOWER_READS)? == before {
            stayed.push(query.name);
        }
        rows(&mut wire, "COMMIT")?;
        if let Some(difference) = difference(&expected, &found, Exactness::Text) {
            return Err(format!("{}: the follower's result is not the leader's: {difference}", query.name));
        }
    }
    if !stayed.is_empty() {
        return Err(format!("{FOLLOWER_READS} did not count {stayed:?}: they ran on the leader"));
    }
    Ok(format!(
        "{} queries and pgbench's balances ran on followers with the leader's results at the same snapshot",
        QUERIES.len()
    ))
}

fn result(wire: &mut Wire, query: &Query) -> Result<Rows, String> {
    rows(wire, query.sql).map_err(|error| format!("{}: {error}", query.name))
}
