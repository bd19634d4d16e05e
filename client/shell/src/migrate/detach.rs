//! Removes what an import has created on either side, except the imported objects.

use super::handover;
use super::server::{Server, wait_until};
use super::state::{Phase, State};
use crate::Exit;
use crate::print::say;
use transfer::Result;

const OBJECT_IN_USE: &str = "55006";

/// Cleans the target also if the source is out of reach, which may be for good.
pub(super) fn run(mut source: Result<Server>, target: &mut Server, state: &State) -> Result<Exit> {
    let (name, fallback) = (state.name(), state.fallback_name());
    if let Ok(source) = &mut source {
        state.lock_source(source)?;
        unsubscribe(source, &fallback)?;
    }
    unsubscribe(target, &name)?;
    unpublish(target, &fallback)?;
    if state.phase == Phase::Fallback {
        // A killed --fall-back may have left it read-only.
        handover::make_writable(target)?;
    }
    let mut source = source.map_err(|mut error| {
        error.hint = Some(format!(
            "PhantomDB is detached. Repeat the command when the source is back, since it keeps WAL until then, or \
             until SELECT pg_drop_replication_slot('{name}') there. If it is gone for good, run \
             DROP SCHEMA phantomdb_import CASCADE in PhantomDB."
        ));
        error
    })?;
    unpublish(&mut source, &name)?;
    if matches!(state.phase, Phase::ReadOnly | Phase::FellBack) {
        handover::make_writable(&mut source)?;
    }
    State::remove(target)?;
    say("dropped the slot, the publication and the subscription; the tables stay as they are")?;
    Ok(Exit::Success)
}

/// Drops a subscription without contacting its publisher.
pub(super) fn unsubscribe(subscriber: &mut Server, name: &str) -> Result<()> {
    if subscriber.has_subscription(name)? {
        subscriber.execute(&format!("ALTER SUBSCRIPTION {name} DISABLE"))?;
        subscriber.execute(&format!("ALTER SUBSCRIPTION {name} SET (slot_name = NONE)"))?;
        subscriber.execute(&format!("DROP SUBSCRIPTION {name}"))?;
    }
    Ok(())
}

/// Drops the slot and the publication of this name.
pub(super) fn unpublish(publisher: &mut Server, name: &str) -> Result<()> {
    let slot = format!("pg_replication_slots WHERE slot_name = '{name}'");
    wait_until(|| {
        match publisher.execute(&format!("SELECT pg_drop_replication_slot(slot_name) FROM {slot}")) {
            Err(error) if error.code == OBJECT_IN_USE => publisher
                .execute(&format!("SELECT pg_terminate_backend(active_pid) FROM {slot}"))
                .map(|()| false),
            result => result.map(|()| true),
        }
    })?;
    publisher.execute(&format!("DROP PUBLICATION IF EXISTS {name}"))
}
