//! `phantomdb recover`: the directory of a stopped node becomes a cluster of its own, when a majority is lost permanently.

use crate::cli::Recover;
use crate::node::{inbox, open_storage};
use crate::start::{StartError, failed, print};
use crate::store::Store;
use cluster::driver::{Driver, Network, Parts, Recovery};
use cluster::limits::REPLACE_AFTER;
use cluster::net::Identity;
use cluster::proto::placement::{Request, Response};
use cluster::remote::Fetch;
use cluster::snapshot::Export;
use cluster::transport::{Frame, Full, HeartbeatMessage, Transport};
use cluster::{NoHandler, NodeId, SystemEnv, Tso};
use futures::future::BoxFuture;
use sql::catalog::CatalogSnapshot;
use sql::catalog::store::stored_catalogs;
use sql::node::contents_of;
use std::sync::Arc;
use storage::engine::Engine as _;
use storage::engine::hybrid::HybridOptions;
use storage::vfs::{RealVfs, Vfs};

/// Enough to replay a log.
const ENGINE_BYTES: usize = 256 << 20;

/// A driver that is never stepped sends no messages.
struct Offline;

impl Transport for Offline {
    fn heartbeat(&self, _: NodeId, _: HeartbeatMessage) {}

    fn send(&self, _: NodeId, _: Vec<Frame>) -> Result<(), Full> {
        Err(Full)
    }

    fn send_snapshot(&self, _: NodeId, _: Export) {}

    fn fetch(&self, _: Fetch) {}

    fn read(&self, _: NodeId, _: &Request) -> BoxFuture<'static, Option<Response>> {
        Box::pin(async { None })
    }

    fn wait(&self, _: std::time::Duration) -> bool {
        false
    }
}

pub fn run(options: &Recover) -> Result<(), StartError> {
    let dir = &options.data_dir;
    crate::encryption::unlock(dir, &options.keys).map_err(StartError)?;
    let no_member =
        || failed(format!("{} is not the data directory of a member of a cluster", dir.display()));
    let node = Identity::of_directory(dir).map_err(failed)?.ok_or_else(no_member)?;
    let _lock = RealVfs.lock(&dir.join("LOCK")).map_err(failed)?;
    Store::open(dir).map_err(StartError)?;
    let (engine, log) = open_storage(dir, &HybridOptions::within(ENGINE_BYTES)).map_err(StartError)?;
    let env = Arc::new(SystemEnv::default());
    let tso = Arc::new(Tso::new(env.clone(), Box::new(|| {})));
    let network = Some(Network {
        transport: Arc::new(Offline),
        inbox: inbox(dir),
        replace_after: REPLACE_AFTER,
        timeouts: Default::default(),
    });
    let parts = Parts {
        node,
        engine: engine.clone(),
        log,
        handler: Arc::new(NoHandler),
        env,
        tso: tso.clone(),
        network,
        reserve: None,
        injected: None,
    };
    let driver = Driver::<()>::open(parts).map_err(failed)?;
    let catalogs = stored_catalogs(&engine.snapshot()).unwrap_or_else(|error| {
        print(&format!("The catalog cannot be read, so this report names no tables: {error}\n"));
        vec![]
    });
    let mut recovery = driver.survey().map_err(failed)?;
    recovery.known_until = tso.cluster_clock().timeline().time_of(recovery.known_until);
    print(&report(node, &recovery, &catalogs));
    if !options.accept_data_loss {
        print(
            "Nothing was changed. Run this on every node that is left, and add --accept-data-loss on the one that knows most.\n",
        );
        return Ok(());
    }
    // First: what follows must never reach the former peers, also if it is interrupted.
    let cluster = Identity::secede(dir).map_err(failed)?;
    driver.recover_alone().map_err(failed)?;
    print(&format!(
        "Done: this is now cluster {cluster}. Start this node, and let others join it with empty directories.\n"
    ));
    Ok(())
}

fn report(node: NodeId, recovery: &Recovery, catalogs: &[Arc<CatalogSnapshot>]) -> String {
    let list = |ids: Vec<u64>| ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    let voters = list(recovery.voters.iter().map(|id| id.0).collect());
    let others = list(recovery.others.iter().map(|member| member.id.0).collect());
    let millis = i64::try_from(recovery.known_until.millis()).unwrap_or(i64::MAX);
    let until = jiff::Timestamp::from_millisecond(millis)
        .map_or_else(|error| error.to_string(), |at| format!("{at:.0}"));
    let torn = match recovery.data_ranges {
        0 | 1 => "",
        _ => {
            "may tear    the last transactions: each range keeps what it has. The node rebuilds all indexes and validates all foreign keys\n"
        }
    };
    let losses = [("all rows", &recovery.lost), ("the newer rows", &recovery.outdated)];
    let lost = String::from_iter(losses.into_iter().flat_map(|(rows, ranges)| {
        ranges.iter().map(move |range| {
            let holders = list(range.replicas.iter().map(|replica| replica.node.0).collect());
            let contents = contents_of(catalogs, &range.spans);
            let contents = String::from_iter(contents.iter().map(|it| format!("                {it}\n")));
            format!("loses       {rows} of range {}, which is on nodes {holders}\n{contents}", range.range.0)
        })
    }));
    format!(
        "node        {}, of the voters {voters}\n\
         knows       commits up to about {until}, and {} entries in all\n\
         may lose    commits that only other nodes had, which were acknowledged to their clients\n\
         may gain    {} entries that it holds unconfirmed, whose clients may have got no response\n\
         {torn}\
         {lost}\
         removes     nodes {others}\n",
        node.0, recovery.entries, recovery.uncertain_entries,
    )
}
