//! The checks that the CRD's rules cannot make, because they involve other objects.

use crate::error::{Error, Result, invalid};
use crate::kubernetes::{Client, bytes, items, path_of, text};
use crate::manifests::{self, is_current};
use crate::objects::{self, Objects, Secret};
use crate::resource::{Resource, hex, revision};
use base64::prelude::*;
use decision::{ClaimState, Record};
use serde_json::Value;

const MASTER_KEY_BYTES: usize = 32;

/// Why the resource must not be applied, if so.
pub(crate) fn objection(client: &Client, resource: &Resource, objects: &Objects) -> Result<Option<String>> {
    let client = client.dry_run();
    let checks = [
        check_adoption,
        check_services,
        check_disruption_budget,
        check_secrets,
        check_master_keys,
        check_pod,
        check_claims,
    ];
    match checks.iter().try_for_each(|check| check(&client, resource, objects)) {
        Ok(()) => Ok(None),
        Err(Error::Invalid(message) | Error::Api { code: 400 | 403 | 422, message }) => Ok(Some(message)),
        Err(error) => Err(error),
    }
}

fn check_adoption(_: &Client, resource: &Resource, objects: &Objects) -> Result<()> {
    let (name, spec) = (&resource.metadata.name, &resource.spec);
    match &objects.statefulset {
        None if spec.helm_release.is_some() && objects.is_new() => {
            invalid(format!("there is no StatefulSet {name} to adopt"))
        }
        Some(set)
            if spec.helm_release.is_none() || set["spec"]["selector"]["matchLabels"] != resource.labels() =>
        {
            invalid(format!("the StatefulSet {name} exists, and helmRelease does not name its release"))
        }
        Some(set) if set["spec"]["replicas"] != spec.replicas => invalid(format!(
            "adopt the release with its {} replicas, and scale afterwards",
            set["spec"]["replicas"]
        )),
        Some(set) => {
            let pod = manifests::pod(resource, &objects.template, 0, objects.record, None)?;
            check_settings_remain(&set["spec"]["template"]["spec"], &pod["spec"])
        }
        None => Ok(()),
    }
}

/// A server would start without its access rules or its certificate, and nobody would notice.
fn check_settings_remain(release: &Value, pod: &Value) -> Result<()> {
    let user = &release["securityContext"]["runAsUser"];
    if *user != pod["securityContext"]["runAsUser"] {
        return invalid(format!("userId differs from the release's runAsUser, {user}"));
    }
    let kept = server_options(pod);
    match server_options(release).into_iter().find(|option| option != "locality" && !kept.contains(option)) {
        Some(option) => invalid(format!("the release sets --{option}, and the resource does not")),
        None => Ok(()),
    }
}

/// The names of the options that a pod's spec gives as arguments or variables.
fn server_options(pod: &Value) -> Vec<String> {
    let server = &pod["containers"][0];
    let arguments = items(&server["args"]).filter_map(|it| text(it).strip_prefix("--")?.split('=').next());
    let variables = items(&server["env"]).filter_map(|it| text(&it["name"]).strip_prefix("PHANTOMDB_"));
    arguments.chain(variables).map(|name| name.to_lowercase().replace('_', "-")).collect()
}

fn check_disruption_budget(client: &Client, resource: &Resource, _: &Objects) -> Result<()> {
    let budget = manifests::disruption_budget(resource, resource.spec.replicas as usize);
    match client.get(&path_of(&budget))? {
        Some(found)
            if resource.spec.disruption_budget && found["spec"]["selector"] != budget["spec"]["selector"] =>
        {
            invalid(format!("the PodDisruptionBudget {} belongs to something else", resource.metadata.name))
        }
        _ => Ok(()),
    }
}

fn check_services(client: &Client, resource: &Resource, _: &Objects) -> Result<()> {
    for service in [manifests::headless_service(resource), manifests::client_service(resource)] {
        let metadata = &service["metadata"];
        match client.get(&path_of(&service))? {
            Some(found) if found["spec"]["selector"] != resource.labels() => {
                return invalid(format!("the Service {} belongs to something else", text(&metadata["name"])));
            }
            Some(found) if is_current(&found, &service) => {}
            _ => drop(client.apply(&service)?),
        }
    }
    Ok(())
}

fn check_secrets(client: &Client, resource: &Resource, objects: &Objects) -> Result<()> {
    for (secret, key) in [(&objects.join_token, "token"), (&objects.password, "password")] {
        if !(objects.is_new() && secret.object.is_null()) {
            secret.require(key)?;
        }
    }
    let template = &objects.template;
    let named = [
        (template.tls_secret.as_ref(), "tls.crt"),
        (template.tls_secret.as_ref(), "tls.key"),
        (template.key_secret(), "keys"),
        (template.backup_passphrase_secret.as_ref(), "passphrase"),
        (template.restore_passphrase_secret().filter(|_| objects.record == Record::Absent), "passphrase"),
    ];
    for (name, key) in named {
        if let Some(name) = name {
            Secret::read(client, resource, name)?.require(key)?;
        }
    }
    Ok(())
}

/// A node that restarts without its master key does not come back.
pub(crate) fn check_master_keys(_: &Client, resource: &Resource, objects: &Objects) -> Result<()> {
    let Some(name) = objects.template.key_secret() else { return Ok(()) };
    let is_key = |line: &String| {
        line.len() == 2 * MASTER_KEY_BYTES && line.bytes().all(|it| it.is_ascii_hexdigit())
            || BASE64_STANDARD.decode(line).is_ok_and(|key| key.len() == MASTER_KEY_BYTES)
    };
    if objects.master_keys.is_empty() || !objects.master_keys.iter().all(is_key) {
        return invalid(format!("each key in the Secret {name} must have 32 bytes, in hex or Base64"));
    }
    let digests = Vec::from_iter(objects.master_keys.iter().map(|key| hex(revision(key).0)));
    if !resource.status.master_keys.iter().all(|used| digests.contains(used)) {
        return invalid(format!("the Secret {name} lacks a master key that a node may still use"));
    }
    Ok(())
}

/// This is repeated throughout a rollout, since a policy of the namespace may begin to forbid the pods.
fn check_pod(client: &Client, resource: &Resource, objects: &Objects) -> Result<()> {
    let pod = manifests::pod(resource, &objects.template, 0, objects.record, None)?;
    if !objects.pods.is_empty() && objects.pods.values().all(|found| is_current(found, &pod)) {
        return Ok(());
    }
    match client.create(&pod) {
        // The name and the quota are checked last, and the pod that is replaced will free both.
        Err(Error::Api { code, message }) if code == 409 || message.contains("exceeded quota") => Ok(()),
        result => result.map(drop),
    }
}

fn check_claims(client: &Client, resource: &Resource, objects: &Objects) -> Result<()> {
    for (&ordinal, object) in &objects.claims {
        let claim = objects::claim(object)?;
        if claim.state == ClaimState::Bound && claim.bytes < bytes(&resource.spec.storage.size)? {
            client.patch(&resource.claim_path(ordinal), &manifests::claim_size(resource))?;
        }
    }
    match &resource.spec.storage.class_name {
        Some(class) if client.get(&format!("/apis/storage.k8s.io/v1/storageclasses/{class}"))?.is_none() => {
            invalid(format!("there is no StorageClass {class}"))
        }
        _ => Ok(()),
    }
}
