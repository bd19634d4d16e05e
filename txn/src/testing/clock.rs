//! AS OF reads under the shipped oracle, with pauses and with clocks that disagree.

use std::pin::pin;
use std::sync::Arc;

use futures::FutureExt;
use futures::executor::block_on;
use storage::Ts;

use super::machine::{DurableState, Machine};
use super::{TestNode, key, table};
use crate::{Limits, TxnDb, TxnOptions};

const MINUTE: u64 = 60_000_000;

fn drive<T>(machine: &Machine, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let iteration = |_| {
        (&mut work).now_or_never().or_else(|| {
            machine.advance(u32::MAX);
            None
        })
    };
    (0..1000).find_map(iteration).expect("it waits for nothing but the node")
}

fn write(machine: &Machine, db: &Arc<TxnDb>, row: &'static str) -> Ts {
    let mut txn = db.begin(TxnOptions::default());
    txn.put(key(1), row.into());
    drive(machine, txn.commit()).unwrap().ts.unwrap()
}

fn read(machine: &Machine, db: &Arc<TxnDb>, timestamp: Ts) -> String {
    drive(machine, db.seal(timestamp)).unwrap();
    String::from_utf8(block_on(db.view(timestamp).get(&key(1))).unwrap().unwrap().to_vec()).unwrap()
}

#[test]
fn a_commit_after_a_pause_has_the_time_at_which_it_happened() {
    for buffer_bytes in [1 << 20, 1] {
        let durable_state = DurableState::new(1, Limits { buffer_bytes, ..Limits::default() });
        let (machine, db) = Machine::start(&durable_state, None).unwrap();
        write(&machine, &db, "old");
        durable_state.clock.pass(MINUTE);
        let within = db.clock();
        durable_state.clock.pass(MINUTE);
        assert_eq!(write(&machine, &db, "new").millis(), db.clock().millis());
        assert_eq!(read(&machine, &db, within), "old");
    }
}

#[test]
fn a_timestamp_that_was_read_stays_as_it_was_under_a_leader_whose_clock_is_behind() {
    let mut durable_state = DurableState::new(1, Limits::default());
    let (machine, db) = Machine::start(&durable_state, None).unwrap();
    write(&machine, &db, "old");
    durable_state.clock.pass(60 * MINUTE);
    let timestamp = db.clock();
    assert_eq!(read(&machine, &db, timestamp), "old");
    machine.kill();
    durable_state.cut_power();

    durable_state.clock = Arc::default();
    durable_state.clock.pass(MINUTE);
    let (machine, db) = Machine::start(&durable_state, None).unwrap();
    assert!(db.clock() >= timestamp, "the timestamps go on, however far the wall clock is behind");
    assert!(write(&machine, &db, "new") > timestamp);
    assert_eq!(read(&machine, &db, timestamp), "old");
}

#[test]
fn commits_just_after_a_restart_have_the_times_at_which_they_happened() {
    let mut durable_state = DurableState::new(1, Limits::default());
    for step_micros in [7_000, 250_000, 1_005_000, 1_010_000, 1_020_000, 1_040_000] {
        let (machine, db) = Machine::start(&durable_state, None).unwrap();
        let mut before = "first";
        write(&machine, &db, before);
        for row in ["second", "third", "fourth"] {
            durable_state.clock.pass(step_micros - 2_000);
            let [earlier] = machine.timeline().timestamps_at(db.clock())[..] else {
                panic!("no clock was set")
            };
            durable_state.clock.pass(2_000);
            let (committed, timeline) = (write(&machine, &db, row), machine.timeline());
            assert!(
                db.clock().millis().abs_diff(timeline.time_of(committed).millis()) <= 10,
                "{step_micros}"
            );
            durable_state.clock.pass(1_000);
            assert_eq!(read(&machine, &db, timeline.relative_timestamp(db.clock())), row);
            assert_eq!(read(&machine, &db, earlier), std::mem::replace(&mut before, row));
        }
        machine.kill();
        durable_state.cut_power();
    }
}

#[test]
fn the_last_change_of_a_span_may_be_a_deletion_or_not_moved_yet() {
    let (node, db) = TestNode::start(&Limits { buffer_bytes: 4 << 10, ..Limits::default() });
    let last = || block_on(db.last_change(table())).unwrap();
    assert_eq!(last(), Ts::ZERO);
    let mut large = db.begin(TxnOptions::default());
    (0..500).for_each(|n| large.put(key(n), "large".into()));
    let ts = block_on(large.commit()).unwrap().ts.unwrap();
    assert_eq!((db.gauges().large_txns, last()), (1, ts));
    node.run_jobs();
    assert_eq!((db.gauges().large_txns, last()), (0, ts));
    let mut small = db.begin(TxnOptions::default());
    small.delete(key(7));
    assert_eq!(block_on(small.commit()).unwrap().ts, Some(last()));
}
