//! The clocks of three nodes, whose heartbeats arrive at once.

use std::sync::atomic::{AtomicI64, Ordering::SeqCst};

use futures::future::BoxFuture;

use super::*;
use crate::liveness::Quorum;
use crate::proto::placement::{Request, Response};
use crate::remote::Fetch;
use crate::snapshot::Export;
use crate::transport::{Frame, Full, HeartbeatMessage, Transport};
use crate::{Lease, Liveness, Moment, NodeId, Term};

const BEGIN: i64 = 1_700_000_000_000;
const MONTH: i64 = 30 * 24 * 3_600_000;

#[derive(Default)]
struct Machine {
    mono: AtomicI64,
    offset: AtomicI64,
    sent: Mutex<Vec<(NodeId, HeartbeatMessage)>>,
}

impl Env for Machine {
    fn mono(&self) -> Duration {
        Duration::from_millis(self.mono.load(SeqCst).cast_unsigned())
    }

    fn wall_millis(&self) -> u64 {
        (BEGIN + self.mono.load(SeqCst) + self.offset.load(SeqCst)).cast_unsigned()
    }
}

impl Transport for Machine {
    fn heartbeat(&self, to: NodeId, heartbeat: HeartbeatMessage) {
        self.sent.lock().push((to, heartbeat));
    }

    fn send(&self, _: NodeId, _: Vec<Frame>) -> Result<(), Full> {
        Err(Full)
    }

    fn send_snapshot(&self, _: NodeId, _: Export) {}

    fn fetch(&self, _: Fetch) {}

    fn read(&self, _: NodeId, _: &Request) -> BoxFuture<'static, Option<Response>> {
        Box::pin(async { None })
    }

    fn wait(&self, _: Duration) -> bool {
        false
    }
}

/// The first one leads.
struct Nodes(Vec<(Arc<Machine>, Arc<ClusterClock>, Liveness)>);

impl Nodes {
    /// Starts a node for each offset from the true time. Further voters are down.
    fn start(offsets: &[i64], voters: u64) -> Nodes {
        let start = |(id, offset): (u64, &i64)| {
            let machine = Arc::new(Machine { offset: AtomicI64::new(*offset), ..Machine::default() });
            let clock = Arc::new(ClusterClock::new(machine.clone()));
            clock.load(Timeline::default(), true);
            let (env, transport) = (machine.clone(), machine.clone());
            let liveness =
                Liveness::new(NodeId(id), env, clock.clone(), Some(transport), Default::default(), None);
            (machine, clock, liveness)
        };
        let nodes = Nodes((1..).zip(offsets).map(start).collect());
        let (_, clock, leader) = &nodes.0[0];
        leader.set_peers((2..=offsets.len() as u64).map(NodeId).collect());
        leader.start_leading(1, Quorum([(1..=voters).map(NodeId).collect(), vec![]]));
        nodes.deliver();
        clock.open(timestamp(BEGIN), &leader.clock_origins());
        nodes.heartbeats();
        nodes
    }

    fn deliver(&self) {
        for (from, (machine, ..)) in (1..).zip(&self.0) {
            let sent = std::mem::take(&mut *machine.sent.lock());
            sent.into_iter()
                .for_each(|(to, message)| self.0[to.0 as usize - 1].2.receive(NodeId(from), message));
        }
    }

    fn pass(&self, millis: i64) {
        for (machine, ..) in &self.0 {
            machine.mono.fetch_add(millis, SeqCst);
        }
    }

    /// The leader hears of a change with the first one, and passes it on with the second.
    fn heartbeats(&self) {
        for _ in 0..2 {
            self.pass(100);
            self.0[0].2.tick();
            self.deliver();
        }
    }

    fn set(&self, offsets: &[i64]) {
        self.0.iter().zip(offsets).for_each(|((machine, ..), offset)| machine.offset.store(*offset, SeqCst));
    }

    /// How far the time of each node, and the leader's timestamps, are ahead of the true time.
    fn errors(&self) -> (Vec<i64>, i64) {
        let now = BEGIN + self.0[0].0.mono.load(SeqCst);
        let times = self.0.iter().map(|(_, clock, _)| clock.time_millis() - now).collect();
        (times, self.0[0].1.timestamp().millis().cast_signed() - now)
    }
}

#[test]
fn one_wrong_clock_moves_no_time_whether_it_jumps_or_is_wrong_from_the_start() {
    for (wrong, offset) in (0..3).flat_map(|node| [MONTH, -MONTH, 1_500].map(|offset| (node, offset))) {
        let mut offsets = [0; 3];
        offsets[wrong] = offset;
        let jumped = Nodes::start(&[0; 3], 3);
        jumped.set(&offsets);
        assert_eq!(jumped.errors(), (vec![0; 3], 0), "before any heartbeat");
        jumped.heartbeats();
        for nodes in [jumped, Nodes::start(&offsets, 3)] {
            assert_eq!(nodes.errors(), (vec![0; 3], 0), "{offsets:?}");
            let (id, (_, clock, leader)) = (NodeId(wrong as u64 + 1), &nodes.0[0]);
            assert_eq!([1, 2, 3].map(|id| leader.clock_offset_millis(NodeId(id))), offsets.map(Some));
            assert!(leader.has_wrong_clock(id) && nodes.0[wrong].2.has_wrong_clock(id));
            assert_eq!(clock.unstored_timeline(), None);
        }
    }
}

#[test]
fn when_a_majority_steps_the_time_follows_and_the_timestamps_do_not() {
    for offsets in [&[MONTH; 3][..], &[0, -MONTH, -MONTH], &[MONTH], &[-MONTH]] {
        let (count, step) = (offsets.len(), offsets[offsets.len() - 1]);
        let nodes = Nodes::start(&vec![0; count], count as u64);
        nodes.set(offsets);
        nodes.heartbeats();
        assert_eq!(nodes.errors(), (vec![step; count], 0), "{offsets:?}");
        assert_eq!(nodes.0[0].1.unstored_timeline().unwrap().lead_millis(), -step);
        nodes.set(&[0; 3]);
        nodes.heartbeats();
        assert_eq!((nodes.errors(), nodes.0[0].1.unstored_timeline()), ((vec![0; count], 0), None));
    }
}

#[test]
fn without_a_majority_the_time_runs_on_and_after_a_start_the_log_decides() {
    let jumped = Nodes::start(&[0; 2], 3);
    jumped.set(&[MONTH, 0]);
    jumped.heartbeats();
    assert_eq!(jumped.errors(), (vec![0; 2], 0));
    assert_eq!(Nodes::start(&[MONTH, 0], 3).errors(), (vec![0; 2], 0));
}

#[test]
fn late_messages_move_no_time() {
    let nodes = Nodes::start(&[0; 3], 3);
    nodes.pass(100);
    nodes.0[0].2.tick();
    nodes.pass(20_000);
    nodes.deliver();
    assert_eq!((nodes.errors(), nodes.0[0].1.unstored_timeline()), ((vec![0; 3], 0), None));
}

#[test]
fn a_month_of_sleep_is_no_step() {
    let nodes = Nodes::start(&[0], 1);
    nodes.pass(MONTH);
    assert_eq!((nodes.errors(), nodes.0[0].1.unstored_timeline()), ((vec![0], 0), None));
}

#[test]
fn the_correction_follows_a_jump_at_once_and_a_clock_that_stands_still_with_the_heartbeats() {
    let nodes = Nodes::start(&[0; 3], 3);
    let (machine, clock, _) = &nodes.0[1];
    let correction = || clock.correction_millis(machine.wall_millis().cast_signed());
    for offset in [0, MONTH, 0, -MONTH, 0] {
        nodes.set(&[0, offset, 0]);
        assert_eq!(correction(), -offset);
    }
    for stopped_for in (200..=2_000).step_by(200) {
        nodes.set(&[0, -stopped_for, 0]);
        nodes.heartbeats();
    }
    assert_eq!(correction(), 2_000);
}

/// Returns three nodes, and the valid lease of the first.
fn serving() -> (Nodes, Arc<Lease>) {
    let nodes = Nodes::start(&[0; 3], 3);
    let (machine, _, leader) = &nodes.0[0];
    let lease = Lease::new(Term(1), Ts::ZERO, leader.timeouts().election, machine.clone());
    leader.serve(Some(lease.clone()));
    nodes.heartbeats();
    assert!(lease.is_valid());
    (nodes, lease)
}

#[test]
fn a_pause_that_only_the_wall_clock_shows_expires_a_lease_and_the_acknowledgements_in_flight() {
    let (nodes, lease) = serving();
    nodes.pass(100);
    nodes.0[0].2.tick();
    nodes.set(&[60_000, 0, 0]);
    assert_eq!((lease.grant(), lease.is_valid()), (Duration::ZERO, false));
    nodes.deliver();
    nodes.deliver();
    assert_eq!((lease.grant(), lease.is_valid()), (Duration::ZERO, false));
}

#[test]
fn a_lease_is_renewed_whatever_the_wall_clock_shows() {
    let (nodes, lease) = serving();
    for offset in [MONTH, 2 * MONTH, -MONTH, 0] {
        nodes.set(&[offset, 0, 0]);
        nodes.heartbeats();
        assert!(lease.is_valid(), "{offset}");
    }
}

#[test]
fn an_epoch_that_the_wall_clock_has_expired_needs_a_grant_that_was_requested_afterwards() {
    let (machine, granted) = (Arc::new(Machine::default()), Duration::from_secs(1));
    let (epoch, sent) = (Lease::epoch(Term(1), machine.clone()), Moment::now(&*machine));
    machine.offset.store(60_000, SeqCst);
    epoch.renew_since(sent, granted);
    assert!(!epoch.is_valid());
    machine.offset.store(0, SeqCst);
    assert!(!epoch.is_valid(), "a lapse is not undone");
    epoch.renew_since(Moment::now(&*machine), granted);
    assert!(epoch.is_valid());
}
