//! All changes to a cluster: the decided action, and the upkeep of objects that needs no decision.

use crate::database::backups::Backups;
use crate::database::members::Endpoint;
use crate::error::{Error, Result};
use crate::kubernetes::{Client, is_terminating, path_of, text};
use crate::manifests::{self, LOCALITY, is_current};
use crate::objects::Objects;
use crate::resource::{Resource, hex};
use base64::prelude::*;
use decision::{Action, Observation, Ordinal, Record, Template, Uid};
use serde_json::{Value, json};

/// What one round has read.
pub(crate) struct Round<'a> {
    pub(crate) client: &'a Client,
    pub(crate) resource: &'a Resource,
    pub(crate) objects: Objects,
    pub(crate) observed: Observation,
    pub(crate) endpoint: Option<Endpoint>,
}

impl Round<'_> {
    pub(crate) fn take(&self, action: &Action) -> Result<()> {
        let Round { client, resource, objects, .. } = self;
        let response = match *action {
            // It is part of the status.
            Action::RecordTemplate => return Ok(()),
            Action::Decommission(node) => return self.endpoint()?.request("decommission", node),
            Action::Recommission(node) => return self.endpoint()?.request("recommission", node),
            Action::RotateCredentials => {
                return self.endpoint()?.rotate(&objects.join_token.require("next")?);
            }
            Action::ScheduleBackups => return self.backups()?.update(resource.spec.backup.as_ref()),
            Action::RecordCluster(id) => {
                let data = json!({"initialized": "true", "cluster": hex(id.0)});
                client.apply(&manifests::secret(resource, &resource.child("initialized"), data))
            }
            Action::OrphanPods => {
                client.delete(&resource.statefulset_path(), &json!({"propagationPolicy": "Orphan"}))
            }
            Action::CreateClaim { ordinal, predecessor } => {
                client.create(&manifests::claim(resource, ordinal, predecessor))
            }
            Action::GrowClaim(ordinal) => {
                client.patch(&resource.claim_path(ordinal), &manifests::claim_size(resource))
            }
            Action::DeleteClaim(ordinal, ref uid) => client.delete(&resource.claim_path(ordinal), &only(uid)),
            Action::CreatePod(ordinal, template) => self.create_pod(ordinal, template),
            Action::DeletePod(ordinal, ref uid) => {
                let mut options = only(uid);
                options["preconditions"]["resourceVersion"] =
                    objects.pods[&ordinal]["metadata"]["resourceVersion"].clone();
                client.delete(&resource.pod_path(ordinal), &options)
            }
            Action::EvictPod(ordinal, ref uid) => self.evict(ordinal, uid),
            Action::StageToken => {
                self.update_tokens(json!({"next": BASE64_STANDARD.encode(random_secret()?)}))
            }
            Action::PromoteToken => {
                self.update_tokens(json!({"token": objects.join_token.object["data"]["next"], "next": null}))
            }
        };
        response.map(drop)
    }

    fn endpoint(&self) -> Result<&Endpoint> {
        self.endpoint.as_ref().ok_or_else(|| Error::Command("no leader responds".to_owned()))
    }

    pub(crate) fn backups(&self) -> Result<Backups> {
        Ok(Backups {
            address: self.endpoint()?.address,
            password: self.objects.password.require("password")?,
        })
    }

    fn create_pod(&self, ordinal: Ordinal, template: Template) -> Result<Value> {
        let template = match template {
            Template::Desired => &self.objects.template,
            Template::Stable => self.resource.status.stable_template.as_ref().expect("it was observed"),
        };
        let leader = self
            .observed
            .cluster
            .as_ref()
            .and_then(|cluster| cluster.members.iter().find(|it| it.id == cluster.leader));
        self.client.create(&manifests::pod(
            self.resource,
            template,
            ordinal,
            self.objects.record,
            leader.map(|it| it.ordinal),
        )?)
    }

    fn evict(&self, ordinal: Ordinal, uid: &Uid) -> Result<Value> {
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": self.resource.child(ordinal)},
            "deleteOptions": only(uid),
        });
        self.client.post(&format!("{}/eviction", self.resource.pod_path(ordinal)), &eviction)
    }

    /// Fails if the Secret has changed since it was read.
    fn update_tokens(&self, data: Value) -> Result<Value> {
        let secret = &self.objects.join_token.object;
        let metadata = json!({"resourceVersion": secret["metadata"]["resourceVersion"]});
        self.client.patch(&path_of(secret), &json!({"metadata": metadata, "data": data}))
    }

    pub(crate) fn maintain(&self) -> Result<()> {
        if self.observed.spec.is_paused || self.observed.has_statefulset {
            return Ok(());
        }
        self.set_localities()?;
        if !self.observed.spec.is_valid {
            return Ok(());
        }
        // Validation has required both, unless the cluster is new.
        for (secret, key) in [(&self.objects.join_token, "token"), (&self.objects.password, "password")] {
            if secret.object.is_null() {
                self.client.create(&manifests::secret(
                    self.resource,
                    &secret.name,
                    json!({key: random_secret()?}),
                ))?;
            }
        }
        self.update_service(&manifests::headless_service(self.resource))?;
        // Until then, a loss of all volumes would give the clients an empty database.
        if self.objects.record != Record::Absent {
            self.update_service(&manifests::client_service(self.resource))?;
        }
        self.update_disruption_budget()
    }

    fn set_localities(&self) -> Result<()> {
        for (&ordinal, pod) in &self.objects.pods {
            let (metadata, machine) = (&pod["metadata"], text(&pod["spec"]["nodeName"]));
            if machine.is_empty() || is_terminating(pod) || !metadata["annotations"][LOCALITY].is_null() {
                continue;
            }
            // Kubernetes deletes the pods of a machine that is gone.
            if let Some(machine) = self.client.get(&format!("/api/v1/nodes/{machine}"))? {
                let metadata = json!({"uid": metadata["uid"], "annotations": {LOCALITY: locality(&machine)}});
                self.client.patch(&self.resource.pod_path(ordinal), &json!({"metadata": metadata}))?;
            }
        }
        Ok(())
    }

    fn update_service(&self, service: &Value) -> Result<()> {
        if !self.client.get(&path_of(service))?.is_some_and(|found| is_current(&found, service)) {
            self.client.apply(service)?;
        }
        Ok(())
    }

    fn update_disruption_budget(&self) -> Result<()> {
        let spec = &self.resource.spec;
        let leaving = self.objects.pods.range(spec.replicas..).count();
        let budget = manifests::disruption_budget(self.resource, spec.replicas as usize + leaving);
        let path = path_of(&budget);
        match (self.client.get(&path)?, spec.disruption_budget) {
            (Some(found), true) if !is_current(&found, &budget) => {
                self.client.patch(&path, &budget).map(drop)
            }
            (Some(found), false) if found["spec"]["selector"] == budget["spec"]["selector"] => {
                self.client.delete(&path, &json!({})).map(drop)
            }
            (None, true) => self.client.create(&budget).map(drop),
            _ => Ok(()),
        }
    }
}

fn only(uid: &Uid) -> Value {
    json!({"preconditions": {"uid": uid.0}})
}

/// The newline tells an empty locality from a missing annotation.
fn locality(machine: &Value) -> String {
    let label = |level| {
        machine["metadata"]["labels"][format!("topology.kubernetes.io/{level}")]
            .as_str()
            .filter(|it| !it.is_empty())
    };
    let parts = ["region", "zone"].into_iter().filter_map(|level| Some(format!("{level}={}", label(level)?)));
    Vec::from_iter(parts).join(",") + "\n"
}

fn random_secret() -> Result<String> {
    let random = ring::rand::generate::<[u8; 24]>(&ring::rand::SystemRandom::new());
    let bytes = random.map_err(|_| std::io::Error::other("the system has no random numbers"))?.expose();
    Ok(BASE64_URL_SAFE.encode(bytes))
}
