//! The resource's status: its conditions, and the few facts that the operator has to remember.

use crate::database::backups::Schedule;
use crate::error::Result;
use crate::resource::{PodTemplate, hex};
use decision::{Action, Observation, PodState, Record, Step};
use serde::{Deserialize, Serialize};

pub(crate) const VALID: &str = "Valid";
pub(crate) const AVAILABLE: &str = "Available";
pub(crate) const RECONCILED: &str = "Reconciled";
pub(crate) const VOLUMES_RESIZED: &str = "VolumesResized";
const BACKUPS_WORKING: &str = "BackupsWorking";
/// Kubernetes quotes whole objects in some errors.
const MAX_MESSAGE_CHARS: usize = 2000;

#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    pub(crate) observed_generation: u64,
    pub(crate) selector: String,
    conditions: Vec<Condition>,
    replicas: usize,
    ready_replicas: usize,
    updated_replicas: usize,
    cluster_id: Option<String>,
    credentials_generation: Option<u64>,
    last_backup: Option<String>,
    pub(crate) has_backup_schedule: bool,
    pub(crate) master_keys: Vec<String>,
    pub(crate) stable_template: Option<PodTemplate>,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Condition {
    r#type: String,
    status: String,
    reason: String,
    message: String,
    observed_generation: u64,
    last_transition_time: String,
}

/// The reason and message of a false condition.
pub(crate) type Problem = (&'static str, String);

impl Status {
    pub(crate) fn set_condition(&mut self, name: &str, problem: Option<Problem>) {
        let status = if problem.is_none() { "True" } else { "False" };
        let (reason, message) = problem.unwrap_or((name, String::new()));
        let unchanged = self.conditions.iter().find(|it| it.r#type == name && it.status == status);
        let condition = Condition {
            r#type: name.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.chars().take(MAX_MESSAGE_CHARS).collect(),
            observed_generation: self.observed_generation,
            last_transition_time: unchanged
                .map_or_else(crate::timestamp, |it| it.last_transition_time.clone()),
        };
        match self.conditions.iter_mut().find(|it| it.r#type == name) {
            Some(earlier) => *earlier = condition,
            None => self.conditions.push(condition),
        }
    }

    pub(crate) fn set_counts(&mut self, observed: &Observation) {
        self.replicas = observed.pods.len();
        self.ready_replicas = observed.pods.values().filter(|pod| pod.state == PodState::Ready).count();
        self.updated_replicas =
            observed.pods.values().filter(|pod| pod.revision == Some(observed.spec.revision)).count();
        self.cluster_id = if let Record::Cluster(id) = observed.record { Some(hex(id.0)) } else { None };
        if let Some(cluster) = &observed.cluster {
            self.credentials_generation = cluster.credentials.map(|it| it.generation);
        }
    }

    /// The status is stored before the step is taken, so a crash forgets no key or schedule that may be in use.
    pub(crate) fn set_step(&mut self, step: &Step, template: &PodTemplate) {
        match step {
            Step::Act(Action::RecordTemplate) => self.stable_template = Some(template.clone()),
            Step::Act(Action::ScheduleBackups) => self.has_backup_schedule = true,
            Step::Done => self.master_keys = Vec::from_iter(template.master_key_digest.clone()),
            _ => {}
        }
        let problem = match step {
            Step::Act(action) | Step::Confirm(action) => Some(("Progressing", format!("next: {action}"))),
            Step::Wait(obstacle) => Some((obstacle.reason(), obstacle.to_string())),
            Step::Done => None,
        };
        self.set_condition(RECONCILED, problem);
    }

    pub(crate) fn set_backups(&mut self, observed: &Observation, schedules: &Result<Vec<Schedule>>) {
        let schedules = match schedules {
            Ok(schedules) => schedules,
            Err(error) => {
                return self.set_condition(BACKUPS_WORKING, Some(("QueryFailed", error.to_string())));
            }
        };
        let current = schedules.iter().find(|it| it.revision() == observed.spec.backup);
        self.has_backup_schedule = !schedules.is_empty();
        self.last_backup = current.and_then(|it| it.last_backup.clone());
        let problem = match current {
            _ if observed.spec.backup.is_none() => {
                return self.conditions.retain(|it| it.r#type != BACKUPS_WORKING);
            }
            None => Some(("NotScheduled", "see the condition Reconciled".to_owned())),
            Some(Schedule { error: Some(error), .. }) => Some(("BackupFailed", error.clone())),
            Some(Schedule { last_backup: None, .. }) => {
                Some(("NoBackupYet", "the first backup is running".to_owned()))
            }
            Some(_) => None,
        };
        self.set_condition(BACKUPS_WORKING, problem);
    }
}
