//! Claims, Secrets, Services, the PodDisruptionBudget and events.

use super::pod::{HTTP_PORT, RPC_PORT, SQL_PORT};
use super::{PREDECESSOR, REVISION};
use crate::resource::{API_VERSION, Resource, compact, hex, revision};
use decision::{NodeId, Ordinal};
use serde_json::{Value, json};

/// An object that outlives the resource.
fn unowned(resource: &Resource, kind: &str, name: &str) -> Value {
    let metadata =
        json!({"name": name, "namespace": resource.metadata.namespace, "labels": resource.labels()});
    json!({"apiVersion": "v1", "kind": kind, "metadata": metadata})
}

/// An object that Kubernetes deletes with the resource.
pub(super) fn owned(resource: &Resource, kind: &str, name: &str, spec: Value) -> Value {
    let (mut object, mut owner) = (unowned(resource, kind, name), reference(resource));
    owner["controller"] = json!(true);
    object["metadata"]["ownerReferences"] = json!([owner]);
    object["spec"] = spec;
    object
}

fn reference(resource: &Resource) -> Value {
    let metadata = &resource.metadata;
    json!({"apiVersion": API_VERSION, "kind": "PhantomCluster", "name": metadata.name, "uid": metadata.uid})
}

fn with_revision(mut object: Value) -> Value {
    object["metadata"]["annotations"][REVISION] = json!(hex(revision(&object).0));
    object
}

pub(crate) fn is_current(found: &Value, rendered: &Value) -> bool {
    found["metadata"]["annotations"][REVISION] == rendered["metadata"]["annotations"][REVISION]
}

pub(crate) fn claim(resource: &Resource, ordinal: Ordinal, predecessor: Option<NodeId>) -> Value {
    let mut claim = unowned(resource, "PersistentVolumeClaim", &resource.claim_name(ordinal));
    claim["metadata"]["annotations"][PREDECESSOR] = json!(predecessor.map(|node| node.0.to_string()));
    claim["spec"] = claim_size(resource)["spec"].take();
    claim["spec"]["accessModes"] = json!(["ReadWriteOnce"]);
    claim["spec"]["storageClassName"] = json!(resource.spec.storage.class_name);
    compact(claim)
}

pub(crate) fn claim_size(resource: &Resource) -> Value {
    json!({"spec": {"resources": {"requests": {"storage": resource.spec.storage.size}}}})
}

pub(crate) fn secret(resource: &Resource, name: &str, data: Value) -> Value {
    let mut secret = unowned(resource, "Secret", name);
    secret["stringData"] = data;
    secret
}

pub(crate) fn headless_service(resource: &Resource) -> Value {
    let ports = [("sql", SQL_PORT), ("rpc", RPC_PORT), ("http", HTTP_PORT)];
    let spec = json!({
        "clusterIP": "None",
        // No node is ready before a majority has found each other.
        "publishNotReadyAddresses": true,
        "selector": resource.labels(),
        "ports": ports.map(|(name, port)| json!({"name": name, "port": port, "targetPort": name})),
    });
    with_revision(owned(resource, "Service", &resource.child("nodes"), spec))
}

pub(crate) fn client_service(resource: &Resource) -> Value {
    let given = &resource.spec.service;
    let port = json!({"name": "sql", "port": given.port, "targetPort": "sql"});
    let spec = json!({"type": given.r#type, "selector": resource.labels(), "ports": [port]});
    let mut service = owned(resource, "Service", &resource.metadata.name, spec);
    service["metadata"]["annotations"] = json!(given.annotations);
    with_revision(service)
}

/// Also a merge patch for the chart's budget. Its `maxUnavailable` counts from `replicas`, which omits the pods that are leaving.
pub(crate) fn disruption_budget(resource: &Resource, pods: usize) -> Value {
    let spec = json!({
        "minAvailable": pods - 1,
        "maxUnavailable": null,
        "selector": {"matchLabels": resource.labels()},
    });
    let mut budget = owned(resource, "PodDisruptionBudget", &resource.metadata.name, spec);
    budget["apiVersion"] = json!("policy/v1");
    with_revision(budget)
}

pub(crate) fn event(resource: &Resource, message: &str) -> Value {
    let (mut subject, namespace) = (reference(resource), &resource.metadata.namespace);
    subject["namespace"] = json!(namespace);
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": resource.child(""), "namespace": namespace},
        "involvedObject": subject,
        "source": {"component": "phantomdb-operator"},
        "type": "Normal",
        "reason": "Reconciling",
        "message": message,
        "firstTimestamp": crate::timestamp(),
        "lastTimestamp": crate::timestamp(),
    })
}
