//! Runs the decision function against a model of Kubernetes (`world`) and of the cluster (`database`), in ticks of a second.
//!
//! A run has a period of `faults` and changes of the resource, and must then converge. Each part of an observation has its own
//! age, and may predate the operator's last action. The operator crashes before and after actions. `actions` checks each
//! one against the true state. `cases` has single decisions. `PHANTOM_SEEDS` is the number of runs; `PHANTOM_SEED` traces one.

mod actions;
mod cases;
mod database;
mod faults;
mod world;

use decision::*;
use fastrand::Rng;
use std::collections::VecDeque;
use std::time::Duration;
use world::World;

type Tick = u64;

/// The greatest age of a read.
const MAX_STALENESS: Tick = CONFIRMATION_DELAY.as_secs() - 1;
const FAULTY_TICKS: Tick = 400;
const MAX_TICKS: Tick = 2000;
/// A run has converged when the operator has had nothing to do for so long.
const QUIET_TICKS: Tick = 30;

type Decide = fn(Observation) -> Step;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

fn stale_read(history: &VecDeque<Observation>, rng: &mut Rng) -> Observation {
    let mut any = || &history[rng.usize(..history.len())];
    let resource = any();
    Observation {
        spec: resource.spec,
        stable_revision: resource.stable_revision,
        record: any().record,
        has_statefulset: any().has_statefulset,
        pods: any().pods.clone(),
        claims: any().claims.clone(),
        has_staged_token: any().has_staged_token,
        cluster: any().cluster.clone(),
    }
}

fn run(seed: u64, decide: Decide) -> Result<(), String> {
    let is_traced = variable("PHANTOM_SEED").is_some();
    let mut world = World::new(seed);
    let (mut history, mut confirmation, mut busy_at) = (VecDeque::new(), Confirmation::default(), 0);
    while world.now < MAX_TICKS {
        world.tick();
        faults::inject(&mut world);
        history.truncate(MAX_STALENESS as usize);
        history.push_front(world.observe());
        let observed = stale_read(&history, &mut world.rng);
        let step = decide(observed.clone());
        if is_traced {
            eprintln!("{}: {step:?}\n    {:?}", world.now, history[0]);
        }
        let action = confirmation.admit(&step, Duration::from_secs(world.now));
        let crashes = world.rng.u8(..100) < if action.is_some() { 30 } else { 3 };
        if let Some(action) = action.filter(|_| !crashes || world.rng.bool()) {
            actions::apply(&mut world, &observed, &action)
                .map_err(|why| format!("tick {}: {action}: {why}", world.now))?;
        }
        if crashes {
            confirmation = Confirmation::default();
        }
        let end = if world.is_lost { Step::Wait(Obstacle::VolumesLost) } else { Step::Done };
        if step != end || world.now <= FAULTY_TICKS {
            busy_at = world.now;
        } else if world.now > busy_at + QUIET_TICKS {
            return world.check_converged();
        }
    }
    Err(format!("no convergence: {:?}", decide(world.observe())))
}

#[test]
fn runs_are_safe_and_converge() {
    let seeds =
        variable("PHANTOM_SEED").map_or(0..variable("PHANTOM_SEEDS").unwrap_or(300), |seed| seed..seed + 1);
    let threads = std::thread::available_parallelism().unwrap().get();
    let check = |seed| assert_eq!(run(seed, |observed| next(&observed)), Ok(()), "PHANTOM_SEED={seed}");
    std::thread::scope(|scope| {
        for share in (0..threads).map(|first| seeds.clone().skip(first).step_by(threads)) {
            scope.spawn(move || share.for_each(check));
        }
    });
}

/// Each of these is an operator that overlooks one thing.
mod finds_an_operator_that {
    use super::*;

    #[track_caller]
    fn assert_found(violation: &str, decide: Decide) {
        assert!((0..2000).any(|seed| run(seed, decide).is_err_and(|why| why.contains(violation))));
    }

    fn members(observed: &mut Observation) -> impl Iterator<Item = &mut Member> {
        observed.cluster.iter_mut().flat_map(|cluster| &mut cluster.members)
    }

    #[test]
    fn trusts_readiness_alone() {
        assert_found("stops a needed node", |mut observed| {
            members(&mut observed).for_each(|member| member.can_stop = Ok(()));
            next(&observed)
        });
    }

    #[test]
    fn confirms_nothing() {
        assert_found("stops a needed node", |observed| match next(&observed) {
            Step::Confirm(action) => Step::Act(action),
            step => step,
        });
    }

    #[test]
    fn counts_on_terminating_pods() {
        assert_found("stops a needed node", |mut observed| {
            for pod in observed.pods.values_mut().filter(|pod| pod.state == PodState::Terminating) {
                (pod.state, pod.revision) = (PodState::Ready, Some(observed.spec.revision));
            }
            next(&observed)
        });
    }

    #[test]
    fn does_not_await_a_removal() {
        assert_found("deletes a member's volume", |mut observed| {
            for member in members(&mut observed).filter(|member| member.state != MemberState::Active) {
                member.state = MemberState::Removed;
            }
            next(&observed)
        });
    }

    #[test]
    fn takes_a_new_claim_for_the_old_one() {
        assert_found("no convergence", |mut observed| {
            observed.claims.values_mut().for_each(|claim| claim.predecessor = None);
            next(&observed)
        });
    }

    #[test]
    fn does_not_record_the_cluster() {
        assert_found("an empty database", |mut observed| {
            observed.record = observed.cluster.as_ref().map_or(Record::Absent, |it| Record::Cluster(it.id));
            next(&observed)
        });
    }

    #[test]
    fn switches_tokens_early() {
        assert_found("loses the join token", |observed| match next(&observed) {
            Step::Act(Action::RotateCredentials) => Step::Act(Action::PromoteToken),
            step => step,
        });
    }
}
