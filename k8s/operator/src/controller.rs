//! The loop of one resource: observe, decide, report, act.

use crate::actions::Round;
use crate::database::backups::Schedule;
use crate::database::members;
use crate::error::Result;
use crate::kubernetes::{Client, is_terminating, path_of};
use crate::objects::Objects;
use crate::resource::{Resource, compact};
use crate::status::{AVAILABLE, RECONCILED, Status, VALID, VOLUMES_RESIZED};
use crate::{log, manifests, validation, volumes};
use decision::{Action, Confirmation, Step, next};
use serde::Deserialize;
use serde_json::Value;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The pauses between rounds. The cluster's state cannot be watched, so the controller polls.
const AFTER_ACTION: Duration = Duration::from_millis(200);
const WHILE_BUSY: Duration = Duration::from_secs(2);
const WHILE_IDLE: Duration = Duration::from_secs(5);

struct Controller<'a> {
    client: &'a Client,
    started_at: Instant,
    confirmation: Confirmation,
    /// The last action, if it has failed. The status shows the error while that action is retried.
    failure: Option<(Action, String)>,
}

/// Returns when the resource is gone.
pub(crate) fn run(client: &Client, path: &str) {
    let mut controller = Controller {
        client,
        started_at: Instant::now(),
        confirmation: Confirmation::default(),
        failure: None,
    };
    loop {
        let pause = match client.get(path) {
            Ok(Some(object)) if !is_terminating(&object) => controller.reconcile(object),
            Ok(_) => return,
            Err(error) => Err(error),
        };
        sleep(pause.unwrap_or_else(|error| {
            log(path, error);
            controller.confirmation = Confirmation::default();
            WHILE_BUSY
        }));
    }
}

impl Controller<'_> {
    fn reconcile(&mut self, mut object: Value) -> Result<Duration> {
        let (resource, now) = (Resource::deserialize(&object)?, self.started_at.elapsed());
        let mut status = resource.status.clone();
        (status.observed_generation, status.selector) = (resource.metadata.generation, resource.selector());
        let decided = observe(self.client, &resource, &mut status)
            .map(|mut round| (self.decide(&mut round, &mut status), round));
        // A failure here must not hold up a repair.
        let upkeep = decided.as_ref().map_or(Ok(()), |(_, round)| round.maintain());
        if let Some(error) = decided.as_ref().err().or(upkeep.as_ref().err()) {
            status.set_condition(RECONCILED, Some(("Error", error.to_string())));
        }
        if object["status"] != compact(&status) {
            object["status"] = compact(&status);
            self.client.replace(&format!("{}/status", path_of(&object)), &object)?;
        }
        let (step, round) = decided?;
        match self.confirmation.admit(&step, now) {
            // The Secrets of a new cluster are generated only while it has no volume.
            _ if upkeep.is_err() && round.objects.is_new() => Ok(WHILE_BUSY),
            Some(action) => self.act(&round, action).map(|()| AFTER_ACTION),
            None if step == Step::Done => Ok(WHILE_IDLE),
            None => Ok(WHILE_BUSY),
        }
    }

    fn decide(&mut self, round: &mut Round, status: &mut Status) -> Step {
        // A slow query must not delay a repair, or age the observation on which a pod is evicted.
        if matches!(next(&round.observed), Step::Wait(_)) {
            observe_backups(round, status);
        }
        let step = next(&round.observed);
        status.set_step(&step, &round.objects.template);
        let resize = volumes::resize_problem(round.objects.claims.values());
        if step == Step::Done && resize.as_ref().is_some_and(|(reason, _)| *reason == volumes::RESIZE_FAILED)
        {
            status.set_condition(RECONCILED, resize.clone());
        }
        status.set_condition(VOLUMES_RESIZED, resize);
        self.failure.take_if(
            |(failed, _)| !matches!(&step, Step::Act(action) | Step::Confirm(action) if action == failed),
        );
        if let Some((action, error)) = &self.failure {
            status.set_condition(RECONCILED, Some(("Error", format!("cannot {action}: {error}"))));
        }
        step
    }

    fn act(&mut self, round: &Round, action: Action) -> Result<()> {
        let (metadata, message) = (&round.resource.metadata, action.to_string());
        log(&format!("{}/{}", metadata.namespace, metadata.name), &message);
        let result = round.take(&action);
        self.failure = result.as_ref().err().map(|error| (action, error.to_string()));
        result?;
        self.client.create(&manifests::event(round.resource, &message)).map(drop)
    }
}

/// The leader is asked last, so its report is newer than the objects.
fn observe<'a>(client: &'a Client, resource: &'a Resource, status: &mut Status) -> Result<Round<'a>> {
    let objects = Objects::read(client, resource)?;
    let objection = validation::objection(client, resource, &objects)?;
    let contact = members::contact(resource, &objects);
    status.set_condition(AVAILABLE, contact.as_ref().err().map(|error| ("NoLeader", error.to_string())));
    let (endpoint, cluster) = contact.ok().unzip();
    let observed = objects.observation(resource, objection.as_deref(), cluster)?;
    status.set_condition(VALID, objection.map(|message| ("InvalidSpec", message)));
    // A running node switches to a new key by itself, even if the rest of the resource is invalid.
    if validation::check_master_keys(client, resource, &objects).is_ok() {
        let newest = objects.template.master_key_digest.clone();
        status.master_keys.extend(newest.filter(|key| !status.master_keys.contains(key)));
    }
    status.set_counts(&observed);
    Ok(Round { client, resource, objects, observed, endpoint })
}

/// A cluster without the operator's backups need not give it a password.
fn observe_backups(round: &mut Round, status: &mut Status) {
    let schedules = match round.resource.spec.backup.is_some() || status.has_backup_schedule {
        true => round.backups().and_then(|backups| backups.schedules()),
        false => Ok(vec![]),
    };
    status.set_backups(&round.observed, &schedules);
    if let Some(cluster) = &mut round.observed.cluster {
        cluster.schedules = schedules.ok().map(|all| all.iter().filter_map(Schedule::revision).collect());
    }
}
