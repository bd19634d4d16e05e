//! A node's pod. It runs the chart's scripts with the chart's paths, so a volume works under either.

use super::overlay::{difference, merge};
use super::supporting::owned;
use super::{LOCALITY, REVISION};
use crate::error::{Result, invalid};
use crate::kubernetes::items;
use crate::resource::{Encryption, PodTemplate, Resource, Restore, hex, revision};
use decision::{Ordinal, Record};
use serde_json::{Value, json};

pub(crate) const CONTAINER: &str = "phantomdb";
pub(crate) const SQL_PORT: u16 = 5432;
pub(crate) const RPC_PORT: u16 = 7432;
pub(super) const HTTP_PORT: u16 = 8080;
pub(crate) const BACKUP_PASSPHRASE_FILE: &str = "/secrets/backup/passphrase";

const ACCESS_RULES: &str = "phantomdb.io/access-rules";
/// An empty node looks for the cluster at so many of the first pods.
const JOIN_PODS: u32 = 3;
const POD_SCRIPT: &str = include_str!("../../../phantomdb/files/pod.sh");
const START_SCRIPT: &str = include_str!("../../../phantomdb/files/start.sh");
const RESTORE_SCRIPT: &str = include_str!("../../../phantomdb/files/restore.sh");
const LOCALITY_SCRIPT: &str = include_str!("locality.sh");

/// Fails if the overlay changes what the operator relies on.
pub(crate) fn pod(
    resource: &Resource,
    template: &PodTemplate,
    ordinal: Ordinal,
    record: Record,
    leader: Option<Ordinal>,
) -> Result<Value> {
    let restore = template.restore_from.as_ref().filter(|_| record == Record::Absent);
    let mut required = required(resource, template, ordinal, &peers(resource, leader));
    mount_secrets(&mut required, resource, template, restore);
    let mut pod = defaults(resource, template);
    merge(&mut pod, &required);
    merge(&mut pod, &json!(template.pod_overlay));
    if let Some(path) = difference(&required, &pod) {
        return invalid(format!("podOverlay cannot change {}", path.trim_start_matches('.')));
    }
    if let Some(restore) = restore {
        let container = restore_container(&pod, restore);
        merge(&mut pod["spec"]["initContainers"], &json!([container]));
    }
    Ok(pod)
}

/// After a recovery the leader may be the only member. The last name resolves to all pods, so that none bootstraps a
/// cluster beside one that has data.
fn peers(resource: &Resource, leader: Option<Ordinal>) -> String {
    let (first, domain) = (resource.spec.replicas.min(JOIN_PODS), resource.domain());
    let ordinals = (0..first).chain(leader.filter(|&leader| leader >= first));
    let pods = String::from_iter(
        ordinals.map(|ordinal| format!("{}.{domain}:{RPC_PORT},", resource.child(ordinal))),
    );
    format!("{pods}{domain}:{RPC_PORT}")
}

/// What the overlay may add to, but not change. A null has to stay unset.
fn required(resource: &Resource, template: &PodTemplate, ordinal: Ordinal, peers: &str) -> Value {
    let name = resource.child(ordinal);
    let annotation_file = |path, name| json!({"path": path, "fieldRef": {"fieldPath": format!("metadata.annotations['{name}']")}});
    let files = [annotation_file("locality", LOCALITY), annotation_file("hba.conf", ACCESS_RULES)];
    let ports = [("sql", SQL_PORT), ("rpc", RPC_PORT), ("http", HTTP_PORT)];
    let spec = json!({
        "hostname": name,
        "subdomain": resource.child("nodes"),
        "restartPolicy": "Always",
        // The variables of a service named phantomdb would begin like the server's own options.
        "enableServiceLinks": false,
        "containers": [{
            "name": CONTAINER,
            "image": template.image,
            "command": ["sh", "-c", format!("{POD_SCRIPT}{LOCALITY_SCRIPT}{START_SCRIPT}"), "start.sh"],
            "args": arguments(template, &format!("{name}.{}", resource.domain()), peers),
            "env": environment(template, &name, peers),
            "resources": template.resources,
            "ports": ports.map(|(name, port)| json!({"name": name, "containerPort": port})),
            "readinessProbe": {"httpGet": {"path": "/ready", "port": "http"}},
            "volumeMounts": [
                {"name": "data", "mountPath": "/data", "subPath": null, "subPathExpr": null},
                {"name": "tmp", "mountPath": "/tmp"},
                {"name": "annotations", "mountPath": "/annotations", "readOnly": true},
            ],
        }],
        "volumes": [
            {"name": "data", "persistentVolumeClaim": {"claimName": resource.claim_name(ordinal)}},
            {"name": "tmp", "emptyDir": {}},
            {"name": "annotations", "downwardAPI": {"items": files}},
        ],
    });
    let mut pod = owned(resource, "Pod", &name, spec);
    pod["metadata"]["annotations"][REVISION] = json!(hex(revision(template).0));
    if let Some(rules) = &template.access_rules {
        pod["metadata"]["annotations"][ACCESS_RULES] = json!(rules);
    }
    pod
}

fn arguments(template: &PodTemplate, host: &str, peers: &str) -> Vec<String> {
    let mut arguments = vec![
        "start".to_owned(),
        "--data-dir=/data/db".to_owned(),
        format!("--sql-addr=0.0.0.0:{SQL_PORT}"),
        format!("--http-addr=0.0.0.0:{HTTP_PORT}"),
        format!("--rpc-addr=0.0.0.0:{RPC_PORT}"),
        format!("--advertise-addr={host}:{RPC_PORT}"),
        format!("--join={peers}"),
        "--join-token-file=/secrets/join/token".to_owned(),
        "--password-file=/secrets/password/password".to_owned(),
    ];
    if template.tls_secret.is_some() {
        arguments
            .extend(["--tls-cert=/secrets/tls/tls.crt", "--tls-key=/secrets/tls/tls.key"].map(str::to_owned));
    }
    if template.access_rules.is_some() {
        arguments.push("--hba-file=/annotations/hba.conf".to_owned());
    }
    arguments.extend(template.extra_args.iter().flatten().cloned());
    arguments
}

fn environment(template: &PodTemplate, name: &str, peers: &str) -> Vec<Value> {
    let value = |name: &str, value: &str| json!({"name": name, "value": value});
    let amount = |name: &str, resource: &str, divisor: &str| {
        let source = json!({"resource": resource, "divisor": divisor});
        json!({"name": name, "valueFrom": {"resourceFieldRef": source}})
    };
    let mut variables = vec![
        value("POD_NAME", name),
        value("DATA_DIR", "/data/db"),
        value("SPILL_DIR", "/data/spill"),
        value("POD_DIR", "/tmp"),
        value("PEERS", peers),
        value("TOKEN_FILE", "/secrets/join/token"),
        value("INITIALIZED_FILE", "/secrets/initialized/initialized"),
        value("LOCALITY_FILE", "/annotations/locality"),
        json!({"name": "PRIMARY_POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}),
        amount("MEMORY_REQUEST_MIB", "requests.memory", "1Mi"),
    ];
    // For a missing limit Kubernetes reports the size of the machine.
    let limits = &template.resources["limits"];
    variables.extend(limits.get("memory").map(|_| amount("MEMORY_LIMIT_MIB", "limits.memory", "1Mi")));
    variables.extend(limits["cpu"].is_null().then(|| amount("CPU_REQUEST_MILLIS", "requests.cpu", "1m")));
    variables.extend(template.encryption.as_ref().map(|encryption| match encryption {
        Encryption::KeySecret(_) => value("PHANTOMDB_ENCRYPTION_KEY_FILE", "/secrets/encryption/keys"),
        Encryption::KeyCommand(command) => value("PHANTOMDB_ENCRYPTION_KEY_COMMAND", &literal(command)),
    }));
    variables
}

/// Kubernetes expands `$(NAME)` and `$$` in arguments and variables.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

fn mount_secrets(pod: &mut Value, resource: &Resource, template: &PodTemplate, restore: Option<&Restore>) {
    let secrets = [
        ("join", Some(resource.child("join-token"))),
        ("password", Some(resource.child("password"))),
        ("initialized", Some(resource.child("initialized"))),
        ("tls", template.tls_secret.clone()),
        ("encryption", template.key_secret().cloned()),
        ("backup", template.backup_passphrase_secret.clone()),
        ("restore", restore.and_then(|restore| restore.passphrase_secret.clone())),
    ];
    for (directory, secret) in secrets.into_iter().filter(|(_, secret)| secret.is_some()) {
        let name = format!("{directory}-secret");
        // The files belong to root and to fsGroup.
        let source =
            json!({"secretName": secret, "defaultMode": 0o440, "optional": directory == "initialized"});
        let mount = json!({"name": name, "mountPath": format!("/secrets/{directory}"), "readOnly": true});
        merge(&mut pod["spec"]["volumes"], &json!([{"name": name, "secret": source}]));
        merge(&mut pod["spec"]["containers"], &json!([{"name": CONTAINER, "volumeMounts": [mount]}]));
    }
}

/// What the overlay may change. The chart's `statefulset.yaml` gives the reasons for the values.
fn defaults(resource: &Resource, template: &PodTemplate) -> Value {
    let selector = json!({"matchLabels": resource.labels()});
    let machine = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": selector});
    let anti_affinity = match template.anti_affinity.as_str() {
        "required" => json!({"requiredDuringSchedulingIgnoredDuringExecution": [machine]}),
        _ => json!({
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": machine}],
        }),
    };
    let health_probe = |period: u32, failures: u32| {
        let request = json!({"path": "/health", "port": "http"});
        json!({"httpGet": request, "timeoutSeconds": 5, "periodSeconds": period, "failureThreshold": failures})
    };
    let user = template.user_id.as_u64();
    json!({"spec": {
        "terminationGracePeriodSeconds": 60,
        "automountServiceAccountToken": false,
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": user,
            "runAsGroup": user,
            "fsGroup": user,
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "affinity": {"podAntiAffinity": anti_affinity},
        "topologySpreadConstraints": [{
            "topologyKey": "topology.kubernetes.io/zone",
            "maxSkew": 1,
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": selector,
        }],
        "containers": [{
            "name": CONTAINER,
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"]},
            },
            "startupProbe": health_probe(2, 300),
            "livenessProbe": health_probe(10, 6),
            "readinessProbe": {"periodSeconds": 2, "failureThreshold": 3},
            "lifecycle": {"preStop": {"exec": {"command": ["sleep", "5"]}}},
        }],
    }})
}

/// It has the server's variables and mounts, with the overlay's credentials among them.
fn restore_container(pod: &Value, restore: &Restore) -> Value {
    let passphrase_file = restore.passphrase_secret.as_ref().map(|_| "/secrets/restore/passphrase");
    let options = [
        ("from", Some(&*restore.location)),
        ("to", restore.to.as_deref()),
        ("backup", restore.backup.as_deref()),
        ("passphrase-file", passphrase_file),
    ];
    let arguments =
        options.into_iter().filter_map(|(name, value)| Some(format!("--{name}={}", literal(value?))));
    let mut container = json!({
        "name": "restore",
        "command": ["sh", "-c", format!("{POD_SCRIPT}{RESTORE_SCRIPT}"), "restore.sh"],
        "args": Vec::from_iter(arguments),
    });
    let server =
        items(&pod["spec"]["containers"]).find(|it| it["name"] == CONTAINER).expect("it is required");
    for field in
        ["image", "imagePullPolicy", "env", "envFrom", "resources", "volumeMounts", "securityContext"]
    {
        container[field] = server[field].clone();
    }
    container
}
