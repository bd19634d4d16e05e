//! Cuts the network of a cluster under load, and probes every node meanwhile: the majority must serve, and a node that is cut
//! off from it must reject statements instead of hanging or executing them.

use std::time::{Duration, Instant};

use clap::ValueEnum;
use launcher::cluster::Cluster;
use launcher::network::Link;
use launcher::wire::{Target, Wire, WireError};

use crate::classify::{ErrorClass, classify};

/// After so long a majority counts as one that does not serve, and a minority as one that hangs.
const LIMIT: Duration = Duration::from_secs(30);
/// How long a cut lasts at least: several lease durations, so that whatever it sets off happens.
const MIN_HOLD: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(10);

const TABLE: &str = "CREATE TABLE IF NOT EXISTS history_probe (nothing int)";

/// How the network is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Shape {
    /// Nothing passes between one node and the others.
    Whole,
    /// One node hears the others and is not heard, or the other way round.
    OneWay,
    /// Each node reaches only its neighbours in a ring. A ring of three would be no cut, so it is open beside the
    /// leader: only one node reaches both others.
    Ring,
}

/// What the clients met during one cut. Times are from the cut, or from the question if that came later.
#[derive(Clone, Debug)]
pub struct Observation {
    pub shape: Shape,
    /// Until a write that was begun after the cut was acknowledged.
    pub served: Duration,
    /// If a node was cut off: until it had rejected a write of an open session, and then a new client.
    pub rejected: Option<(Duration, Duration)>,
}

/// The links that the `iteration`th cut of a shape takes, and the node that it cuts off from the majority. That is the
/// leader twice, then a follower.
fn links(shape: Shape, iteration: usize, leader: usize, nodes: usize) -> (Vec<Link>, Option<usize>) {
    let victim = if iteration % 3 == 2 { (leader + 1) % nodes } else { leader };
    let place = |at: usize| (at + nodes - leader) % nodes;
    let is_cut = |link: &Link| match shape {
        Shape::Whole => link.from == victim || link.to == victim,
        Shape::OneWay if iteration.is_multiple_of(2) => link.from == victim,
        Shape::OneWay => link.to == victim,
        Shape::Ring => match place(link.from).abs_diff(place(link.to)) {
            1 => false,
            apart => nodes == 3 || apart != nodes - 1,
        },
    };
    let all = (0..nodes).flat_map(|from| (0..nodes).map(move |to| Link { from, to }));
    let cut = all.filter(|link| link.from != link.to && is_cut(link)).collect();
    (cut, (shape != Shape::Ring).then_some(victim))
}

/// Cuts the network, probes the nodes, heals the network, and waits until the cluster is healthy.
pub fn strike(cluster: &mut Cluster, shape: Shape, iteration: usize) -> Result<Observation, String> {
    let leader = cluster.wait_healthy()?;
    let (links, victim) = links(shape, iteration, leader, cluster.nodes().len());
    let network = cluster.network().ok_or("only nodes in namespaces can be cut apart")?;
    let majority: Vec<_> =
        cluster.nodes().filter(|at| Some(*at) != victim).map(|at| cluster.target(at)).collect();
    let requested = victim.unwrap_or(leader);
    let session = Wire::connect(&cluster.target(requested), LIMIT)
        .and_then(|mut wire| wire.simple(TABLE).map(|_| wire));
    let session = session.map_err(|error| format!("before a cut: {error}"))?;

    network.cut(&links)?;
    let cut = Instant::now();
    let (served, rejected) = std::thread::scope(|scope| {
        let target = cluster.target(requested);
        let rejected = victim.map(|_| scope.spawn(move || rejects(session, &target, cut)));
        (serves(&majority, cut), rejected.map(|thread| thread.join().expect("a client does not panic")))
    });
    std::thread::sleep(MIN_HOLD.saturating_sub(cut.elapsed()));
    // In a ring the old leader may serve at first and lose its lease later.
    let served = served.and_then(|served| serves(&majority, Instant::now()).map(|_| served));
    network.heal(&links)?;

    let failed = |error: String| format!("{shape:?} cut of {links:?}, node {} leading: {error}", leader + 1);
    let observation = Observation {
        shape,
        served: served.map_err(failed)?,
        rejected: rejected.transpose().map_err(failed)?,
    };
    cluster.wait_healthy().map_err(|error| failed(format!("healed: {error}")))?;
    Ok(observation)
}

fn write(wire: &mut Wire) -> Result<(), WireError> {
    wire.simple("INSERT INTO history_probe VALUES (0)").map(drop)
}

/// Writes through all these nodes at once, each until it or another one has acknowledged; returns the earliest.
fn serves(targets: &[Target], since: Instant) -> Result<Duration, String> {
    let first = std::sync::OnceLock::new();
    let probe = |target: &Target| loop {
        match Wire::connect(target, LIMIT).and_then(|mut wire| write(&mut wire)) {
            Ok(()) => break Ok(*first.get_or_init(|| since.elapsed())),
            Err(error) if classify(&error) == ErrorClass::Fault || since.elapsed() > LIMIT => {
                break Err(format!("the majority does not serve at {}: {error}", target.host));
            }
            Err(_) => match first.get() {
                Some(first) => break Ok(*first),
                None => std::thread::sleep(PAUSE),
            },
        }
    };
    std::thread::scope(|scope| {
        let clients: Vec<_> = targets.iter().map(|target| scope.spawn(|| probe(target))).collect();
        let results = clients.into_iter().map(|client| client.join().expect("a client does not panic"));
        results.collect::<Result<Vec<_>, _>>()?.pop().ok_or_else(|| "there is no majority".to_owned())
    })
}

/// A write in a session from before the cut, then one of a new client.
fn rejects(mut session: Wire, target: &Target, cut: Instant) -> Result<(Duration, Duration), String> {
    let rejected = |result: Result<(), WireError>, since: Instant| match result {
        Ok(()) => Err("the minority acknowledged a write".to_owned()),
        Err(error) if classify(&error) == ErrorClass::Fault => {
            Err(format!("the minority did not reject the statement: {error}"))
        }
        Err(_) => Ok(since.elapsed()),
    };
    let open = rejected(write(&mut session), cut)?;
    let requested = Instant::now();
    let new = rejected(Wire::connect(target, LIMIT).and_then(|mut wire| write(&mut wire)), requested)?;
    Ok((open, new))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(shape: Shape, iteration: usize) -> (Vec<(usize, usize)>, Option<usize>) {
        let (links, victim) = links(shape, iteration, 1, 3);
        (links.iter().map(|link| (link.from, link.to)).collect(), victim)
    }

    #[test]
    fn shapes_around_the_second_of_three_nodes() {
        assert_eq!(cut(Shape::Whole, 0), (vec![(0, 1), (1, 0), (1, 2), (2, 1)], Some(1)));
        assert_eq!(cut(Shape::Whole, 2), (vec![(0, 2), (1, 2), (2, 0), (2, 1)], Some(2)));
        assert_eq!(cut(Shape::OneWay, 0), (vec![(1, 0), (1, 2)], Some(1)));
        assert_eq!(cut(Shape::OneWay, 1), (vec![(0, 1), (2, 1)], Some(1)));
        assert_eq!(cut(Shape::Ring, 0), (vec![(0, 1), (1, 0)], None));
    }

    #[test]
    fn a_larger_ring_is_closed() {
        let (links, _) = links(Shape::Ring, 0, 0, 5);
        let reached = |from| 4 - links.iter().filter(|link| link.from == from).count();
        assert_eq!((0..5).map(reached).collect::<Vec<_>>(), [2; 5]);
    }
}
