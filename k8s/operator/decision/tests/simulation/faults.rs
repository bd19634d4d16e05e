//! What users and machines do to a cluster.

use crate::world::{BAD_IMAGE, BAD_NETWORK, World};
use crate::{FAULTY_TICKS, QUIET_TICKS};
use decision::*;

pub(crate) fn inject(world: &mut World) {
    if world.now < FAULTY_TICKS {
        match world.rng.u8(..30) {
            0 => change_spec(world),
            1 => world.disturb(break_something),
            _ => {}
        }
    } else if world.now == FAULTY_TICKS {
        let spec = &mut world.objects.spec;
        (spec.is_paused, spec.is_valid) = (false, true);
        if [BAD_IMAGE, BAD_NETWORK].contains(&spec.revision) {
            spec.revision = Revision(0);
        }
    } else if world.now == FAULTY_TICKS + QUIET_TICKS && world.rng.u8(..10) == 0 {
        lose_all_volumes(world);
    } else if world.now.is_multiple_of(FAULTY_TICKS) {
        delete_isolated_pods(world);
    }
}

fn change_spec(world: &mut World) {
    let (spec, rng) = (&mut world.objects.spec, &mut world.rng);
    (spec.is_paused, spec.is_valid) = (rng.u8(..20) == 0, rng.u8(..10) != 0);
    match rng.u8(..12) {
        0..4 => spec.replicas = rng.u32(3..=7),
        4..7 => spec.revision = Revision(rng.u64(..4)),
        7 => spec.revision = BAD_IMAGE,
        8 => spec.revision = BAD_NETWORK,
        9 => spec.storage_bytes += 1,
        10 => spec.credentials_generation += 1,
        _ => spec.backup = rng.bool().then(|| Revision(rng.u64(..))),
    }
}

fn break_something(world: &mut World) {
    let Some(&ordinal) = world.rng.choice(world.objects.pods.keys()) else { return };
    match world.rng.u8(..7) {
        0 => world.set_state(ordinal, PodState::Down),
        1 => world.set_state(ordinal, PodState::Terminating),
        2 if !world.objects.has_statefulset => world.set_state(ordinal, PodState::Finished),
        3 => world.database.leader = None,
        4 | 5 if survives_a_lost_volume(world) => {
            world.objects.claims.entry(ordinal).and_modify(|claim| claim.state = ClaimState::Terminating);
            if world.rng.bool() {
                world.set_state(ordinal, PodState::Down);
                world.set_state(ordinal, PodState::Terminating);
            }
        }
        _ => {
            if let Some(id) = world.node_at(ordinal) {
                world.database.nodes[id].caught_up_at[1..].fill(world.now + world.rng.u64(..40));
            }
        }
    }
}

fn survives_a_lost_volume(world: &World) -> bool {
    let has_volume = |&id: &usize| world.node_at(world.database.nodes[id].ordinal) == Some(id);
    world.objects.claims.values().all(|claim| claim.state != ClaimState::Terminating)
        && world.database.voters.iter().all(|voters| voters.len() > 1 && voters.iter().all(has_volume))
}

/// Only a cluster that has been handed to its users counts.
fn lose_all_volumes(world: &mut World) {
    if world.objects.stable_revision.is_some() && world.database.leader.is_some() {
        world.objects.pods.clear();
        world.objects.claims.clear();
        world.database = Default::default();
        world.is_lost = true;
    }
}

/// The operator stops no running server without the leader's consent. The manual leaves these pods to the user.
fn delete_isolated_pods(world: &mut World) {
    for (ordinal, pod) in world.objects.pods.clone() {
        let is_needed = world.node_at(ordinal).is_some_and(|id| world.needed_nodes().contains(&id));
        if pod.revision == Some(BAD_NETWORK) && (is_needed || world.database.leader.is_none()) {
            world.set_state(ordinal, PodState::Terminating);
        }
    }
}
