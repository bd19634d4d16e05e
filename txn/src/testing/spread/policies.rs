//! Tables with one, three and five replicas are created and dropped at random. None weakens the keys around it.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::SpanSet;
use cluster::keys::data_outside_tables;
use cluster::placement::{Policy, Replicas};
use simulator::world::{MS, World};
use storage::key::{prefix_span, table_prefix};

use super::cluster::Cluster;
use super::placed::NODES;
use super::{TABLE_SID, passes_on, seeds};
use crate::Placements;

const CHANGES: u64 = 5;

/// The number of replicas that each storage id has asked for. Five is the default of this cluster.
type Tables = BTreeMap<u64, u8>;

fn placements(tables: &Tables) -> Placements {
    let spans = |counts: &[u8]| {
        let chosen = tables.iter().filter(|(_, count)| counts.contains(count));
        SpanSet::from_iter(chosen.map(|(sid, _)| prefix_span(&table_prefix(*sid, 0))))
    };
    let policy =
        |count| (spans(&[count]), Arc::new(Policy { replicas: Replicas::Count(count), ..Policy::default() }));
    let policies = [1, 3].map(policy).into_iter().filter(|(spans, _)| !spans.is_empty()).collect();
    Placements { policies, live: spans(&[1, 3, 5]), max_bytes: u64::MAX, ..Placements::default() }
}

/// Which table has fewer voters than it has asked for.
fn weak_table(world: &World, tables: &Tables) -> Option<String> {
    let ranges = world.leader()?.node.ranges();
    assert!(
        ranges.all_overlapping(&data_outside_tables(), |range| !range.is_placed()),
        "large objects are placed"
    );
    tables.iter().find_map(|(sid, count)| {
        let range = ranges.find(&table_prefix(*sid, 0))?;
        (range.voters().len() < usize::from(*count))
            .then(|| format!("table {sid} of {tables:?} is in {range:?}"))
    })
}

fn change_tables(cluster: &mut Cluster) {
    cluster.await_gateways();
    let mut tables = Tables::new();
    for sid in TABLE_SID..TABLE_SID + CHANGES {
        tables.retain(|_, _| cluster.world.chance(70));
        tables.insert(sid, cluster.world.pick(&[1, 1, 3, 5]).expect("there are some"));
        *cluster.services.placements.lock() = Some(placements(&tables));
        if cluster.world.chance(30) {
            cluster.run_to_a_step();
            cluster.crash_all();
        }
        let mut with_next = tables.clone();
        with_next.insert(sid + 1, 5);
        for _ in 0..300 {
            cluster.run_for(10 * MS);
            assert_eq!(weak_table(&cluster.world, &with_next), None);
        }
    }
}

#[test]
fn no_table_weakens_another_one_or_a_later_one() {
    passes_on(NODES, seeds(1), change_tables);
}
