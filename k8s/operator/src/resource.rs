//! A `PhantomCluster`, and the names of its objects, which are those of the chart. `deploy/crd.yaml` describes the fields.

use crate::status::Status;
use decision::{Ordinal, Revision};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) const API_VERSION: &str = "phantomdb.io/v1alpha1";

#[derive(Deserialize)]
pub(crate) struct Resource {
    pub(crate) metadata: Metadata,
    pub(crate) spec: Spec,
    #[serde(default)]
    pub(crate) status: Status,
}

#[derive(Deserialize)]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) uid: String,
    pub(crate) generation: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Spec {
    pub(crate) replicas: u32,
    pub(crate) storage: Storage,
    pub(crate) service: Service,
    pub(crate) backup: Option<Backup>,
    pub(crate) credentials_generation: u64,
    pub(crate) disruption_budget: bool,
    pub(crate) helm_release: Option<String>,
    pub(crate) cluster_domain: String,
    pub(crate) paused: bool,
    #[serde(flatten)]
    pub(crate) template: PodTemplate,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Storage {
    pub(crate) size: String,
    pub(crate) class_name: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Service {
    pub(crate) r#type: String,
    pub(crate) port: u16,
    pub(crate) annotations: Option<Value>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Backup {
    pub(crate) location: String,
    pub(crate) every: String,
    pub(crate) full_every: String,
    pub(crate) keep: String,
    pub(crate) archive: bool,
    pub(crate) take_over: bool,
    pub(crate) passphrase_secret: Option<String>,
}

/// All that restarts the pods when it changes. A new field has to be an `Option` without a default in the CRD, or
/// upgrading the operator would restart every cluster.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PodTemplate {
    pub(crate) image: String,
    pub(crate) resources: Value,
    pub(crate) anti_affinity: String,
    pub(crate) user_id: Value,
    pub(crate) extra_args: Option<Vec<String>>,
    pub(crate) pod_overlay: Option<Value>,
    pub(crate) access_rules: Option<String>,
    pub(crate) tls_secret: Option<String>,
    pub(crate) encryption: Option<Encryption>,
    pub(crate) restore_from: Option<Restore>,
    // `Objects::read` derives the rest.
    pub(crate) backup_passphrase_secret: Option<String>,
    pub(crate) certificate_digest: Option<String>,
    pub(crate) master_key_digest: Option<String>,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Encryption {
    KeySecret(String),
    KeyCommand(String),
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Restore {
    pub(crate) location: String,
    pub(crate) to: Option<String>,
    pub(crate) backup: Option<String>,
    pub(crate) passphrase_secret: Option<String>,
}

impl PodTemplate {
    pub(crate) fn key_secret(&self) -> Option<&String> {
        match self.encryption.as_ref()? {
            Encryption::KeySecret(name) => Some(name),
            Encryption::KeyCommand(_) => None,
        }
    }

    pub(crate) fn restore_passphrase_secret(&self) -> Option<&String> {
        self.restore_from.as_ref()?.passphrase_secret.as_ref()
    }
}

impl Resource {
    /// `NAME-SUFFIX`. A pod's suffix is its ordinal.
    pub(crate) fn child(&self, suffix: impl std::fmt::Display) -> String {
        format!("{}-{suffix}", self.metadata.name)
    }

    pub(crate) fn claim_name(&self, ordinal: Ordinal) -> String {
        format!("data-{}", self.child(ordinal))
    }

    pub(crate) fn ordinal_of(&self, pod_name: &str) -> Option<Ordinal> {
        pod_name.rsplit('-').next()?.parse().ok().filter(|ordinal| self.child(ordinal) == pod_name)
    }

    /// What follows a pod's name in its DNS name.
    pub(crate) fn domain(&self) -> String {
        format!("{}.{}.svc.{}", self.child("nodes"), self.metadata.namespace, self.spec.cluster_domain)
    }

    pub(crate) fn instance(&self) -> &str {
        self.spec.helm_release.as_ref().unwrap_or(&self.metadata.name)
    }

    pub(crate) fn labels(&self) -> Value {
        json!({"app.kubernetes.io/name": "phantomdb", "app.kubernetes.io/instance": self.instance()})
    }

    pub(crate) fn selector(&self) -> String {
        format!("app.kubernetes.io/name=phantomdb,app.kubernetes.io/instance={}", self.instance())
    }

    pub(crate) fn collection(&self, plural: &str) -> String {
        format!("/api/v1/namespaces/{}/{plural}", self.metadata.namespace)
    }

    pub(crate) fn pod_path(&self, ordinal: Ordinal) -> String {
        format!("{}/{}", self.collection("pods"), self.child(ordinal))
    }

    pub(crate) fn claim_path(&self, ordinal: Ordinal) -> String {
        format!("{}/{}", self.collection("persistentvolumeclaims"), self.claim_name(ordinal))
    }

    pub(crate) fn secret_path(&self, name: &str) -> String {
        format!("{}/{name}", self.collection("secrets"))
    }

    pub(crate) fn statefulset_path(&self) -> String {
        format!("/apis/apps/v1/namespaces/{}/statefulsets/{}", self.metadata.namespace, self.metadata.name)
    }
}

/// The JSON of a value without its null fields, as Kubernetes stores it.
pub(crate) fn compact(value: impl Serialize) -> Value {
    match json!(value) {
        Value::Object(fields) => {
            fields.into_iter().filter(|(_, it)| !it.is_null()).map(|(name, it)| (name, compact(it))).collect()
        }
        other => other,
    }
}

pub(crate) fn revision(value: impl Serialize) -> Revision {
    let hash = digest(&SHA256, compact(value).to_string().as_bytes());
    Revision(u64::from_be_bytes(*hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes")))
}

pub(crate) fn hex(number: u64) -> String {
    format!("{number:016x}")
}

pub(crate) fn parse_hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, the new operator would restart all pods.
    #[test]
    fn a_revision_depends_only_on_the_resource() {
        let template = PodTemplate { image: "phantomdb:0.2.0".into(), ..Default::default() };
        assert_eq!(hex(revision(template).0), "865355143f9d7c65");
    }
}
