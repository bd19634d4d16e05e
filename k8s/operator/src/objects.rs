//! The Kubernetes objects of a resource, and what they mean to a decision.

use crate::error::{Result, invalid};
use crate::kubernetes::{Client, bytes, is_terminating, items, text};
use crate::manifests::{CONTAINER, PREDECESSOR, REVISION};
use crate::resource::{PodTemplate, Resource, hex, parse_hex, revision};
use base64::prelude::*;
use decision::{
    Claim, ClaimState, Cluster, ClusterId, NodeId, Observation, Ordinal, Pod, PodState, Record, Revision,
    Spec, Uid,
};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;

pub(crate) struct Objects {
    pub(crate) pods: BTreeMap<Ordinal, Value>,
    pub(crate) claims: BTreeMap<Ordinal, Value>,
    pub(crate) statefulset: Option<Value>,
    pub(crate) record: Record,
    pub(crate) join_token: Secret,
    pub(crate) password: Secret,
    /// Newest first.
    pub(crate) master_keys: Vec<String>,
    pub(crate) template: PodTemplate,
}

pub(crate) struct Secret {
    pub(crate) name: String,
    /// Null if it does not exist.
    pub(crate) object: Value,
}

impl Secret {
    pub(crate) fn read(client: &Client, resource: &Resource, name: &str) -> Result<Secret> {
        Ok(Secret {
            name: name.to_owned(),
            object: client.get(&resource.secret_path(name))?.unwrap_or_default(),
        })
    }

    pub(crate) fn get(&self, key: &str) -> Option<String> {
        let content = BASE64_STANDARD.decode(self.object["data"][key].as_str()?).ok()?;
        Some(String::from_utf8_lossy(&content).trim_end_matches(['\r', '\n']).to_owned())
            .filter(|it| !it.is_empty())
    }

    pub(crate) fn require(&self, key: &str) -> Result<String> {
        self.get(key)
            .map_or_else(|| invalid(format!("the Secret {} with the key {key} is missing", self.name)), Ok)
    }
}

impl Objects {
    pub(crate) fn read(client: &Client, resource: &Resource) -> Result<Objects> {
        let secret = |name: &String| Secret::read(client, resource, name);
        let list = |plural, prefix| -> Result<BTreeMap<Ordinal, Value>> {
            let all = client.list(&format!(
                "{}?labelSelector={}",
                resource.collection(plural),
                resource.selector()
            ))?;
            let ordinal =
                |object: &Value| resource.ordinal_of(text(&object["metadata"]["name"]).strip_prefix(prefix)?);
            Ok(all.into_iter().filter_map(|object| Some((ordinal(&object)?, object))).collect())
        };
        let mut template = resource.spec.template.clone();
        let certificate =
            template.tls_secret.as_ref().map(secret).transpose()?.and_then(|it| it.get("tls.crt"));
        let keys =
            template.key_secret().map(secret).transpose()?.and_then(|it| it.get("keys")).unwrap_or_default();
        let master_keys = Vec::from_iter(
            keys.lines()
                .map(str::trim)
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
                .map(str::to_owned),
        );
        template.backup_passphrase_secret =
            resource.spec.backup.as_ref().and_then(|it| it.passphrase_secret.clone());
        template.certificate_digest = certificate.map(|it| hex(revision(it).0));
        template.master_key_digest = master_keys.first().map(|it| hex(revision(it).0));
        Ok(Objects {
            statefulset: client.get(&resource.statefulset_path())?,
            record: record(&secret(&resource.child("initialized"))?),
            join_token: secret(&resource.child("join-token"))?,
            password: secret(&resource.child("password"))?,
            pods: list("pods", "")?,
            claims: list("persistentvolumeclaims", "data-")?,
            master_keys,
            template,
        })
    }

    /// No database has existed under this name.
    pub(crate) fn is_new(&self) -> bool {
        self.record == Record::Absent && self.claims.is_empty() && self.statefulset.is_none()
    }

    /// Of the running servers, the ready ones first.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let pods = [PodState::Ready, PodState::Unready]
            .into_iter()
            .flat_map(|state| self.pods.values().filter(move |pod| pod_state(pod) == state));
        pods.filter_map(|pod| text(&pod["status"]["podIP"]).parse().ok())
    }

    pub(crate) fn observation(
        &self,
        resource: &Resource,
        objection: Option<&str>,
        cluster: Option<Cluster>,
    ) -> Result<Observation> {
        let spec = &resource.spec;
        Ok(Observation {
            spec: Spec {
                replicas: spec.replicas,
                revision: revision(&self.template),
                storage_bytes: bytes(&spec.storage.size)?,
                credentials_generation: spec.credentials_generation,
                backup: spec.backup.as_ref().map(revision),
                is_paused: spec.paused,
                is_valid: objection.is_none(),
            },
            stable_revision: resource.status.stable_template.as_ref().map(revision),
            record: self.record,
            has_statefulset: self.statefulset.is_some(),
            pods: self.pods.iter().map(|(&ordinal, object)| (ordinal, pod(object))).collect(),
            claims: self
                .claims
                .iter()
                .map(|(&ordinal, object)| Ok((ordinal, claim(object)?)))
                .collect::<Result<_>>()?,
            has_staged_token: self.join_token.get("next").is_some(),
            cluster,
        })
    }
}

fn record(secret: &Secret) -> Record {
    match secret.get("cluster").as_deref().and_then(parse_hex) {
        Some(id) => Record::Cluster(ClusterId(id)),
        None if secret.object.is_null() => Record::Absent,
        None => Record::WithoutId,
    }
}

fn uid(object: &Value) -> Uid {
    Uid(text(&object["metadata"]["uid"]).to_owned())
}

fn pod(object: &Value) -> Pod {
    let revision = parse_hex(text(&object["metadata"]["annotations"][REVISION])).map(Revision);
    Pod { uid: uid(object), revision, state: pod_state(object) }
}

fn pod_state(pod: &Value) -> PodState {
    let status = &pod["status"];
    let server = items(&status["containerStatuses"]).find(|it| it["name"] == CONTAINER);
    match server.filter(|server| !server["state"]["running"].is_null()) {
        _ if is_terminating(pod) => PodState::Terminating,
        _ if matches!(text(&status["phase"]), "Succeeded" | "Failed") => PodState::Finished,
        None => PodState::Down,
        Some(_) if items(&status["conditions"]).any(|it| it["type"] == "Ready" && it["status"] == "True") => {
            PodState::Ready
        }
        Some(server) if server["started"] == true => PodState::Unready,
        Some(_) => PodState::Starting,
    }
}

pub(crate) fn claim(object: &Value) -> Result<Claim> {
    Ok(Claim {
        uid: uid(object),
        bytes: bytes(text(&object["spec"]["resources"]["requests"]["storage"]))?,
        state: match text(&object["status"]["phase"]) {
            _ if is_terminating(object) => ClaimState::Terminating,
            "Bound" => ClaimState::Bound,
            _ => ClaimState::Unbound,
        },
        predecessor: text(&object["metadata"]["annotations"][PREDECESSOR]).parse().ok().map(NodeId),
    })
}
