"""The Helm chart: its objects, and the containers that Kubernetes would make of them."""

import base64
import json
import os
import re
from functools import cache
from typing import Any

import kubernetes_validate
import yaml
from local import ROOT, Container, Probe, check, run

Object = dict[str, Any]
Secrets = dict[str, dict[str, bytes]]

CHART = str(ROOT / "k8s/phantomdb")
RELEASE, NAMESPACE = "shop", "databases"
# The oldest that Chart.yaml allows.
KUBERNETES = "1.25.0"


def helm(*args: str, values: Object) -> str:
    # Without a configuration, so that the outcome does not depend on a cluster that the user has.
    command = ["helm", *args, CHART, "--namespace", NAMESPACE, "--kube-version", KUBERNETES, "--values", "-"]
    return run(command, {"KUBECONFIG": os.devnull}, json.dumps(values))


def render(values: Object) -> list[Object]:
    """The objects of a release, each valid for Kubernetes and without a field that it does not know."""
    objects = [found for found in yaml.safe_load_all(helm("template", RELEASE, values=values)) if found]
    for found in objects:
        validate(json.dumps(found))
    return objects


@cache
def validate(text: str) -> None:
    """Slow, and most objects are the same in all renderings."""
    kubernetes_validate.validate(json.loads(text), KUBERNETES, strict=True)


def one(objects: list[Object], kind: str, name: str | None = None) -> Object:
    found = [each for each in objects if each["kind"] == kind and name in (None, each["metadata"]["name"])]
    check(len(found) == 1, f"the chart has {len(found)} objects {kind} {name or ''}")
    return found[0]


def job(objects: list[Object], suffix: str) -> Object:
    found = one(objects, "Job", f"{RELEASE}-phantomdb-{suffix}")
    selector = one(objects, "StatefulSet")["spec"]["selector"]["matchLabels"]
    check(not selector.items() <= found["spec"]["template"]["metadata"]["labels"].items(), "the Job counts as a node")
    return found


def password(objects: list[Object]) -> str:
    """From where the README and the chart's notes say it is."""
    return base64.b64decode(one(objects, "Secret", f"{RELEASE}-phantomdb-password")["data"]["password"]).decode()


def containers(objects: list[Object], existing: Secrets) -> list[Container]:
    """One for each pod of the StatefulSet. `existing` are the Secrets that the user has made."""
    secrets = dict(existing)
    for secret in (each for each in objects if each["kind"] == "Secret"):
        secrets[secret["metadata"]["name"]] = {key: base64.b64decode(value) for key, value in secret["data"].items()}
    stateful_set = one(objects, "StatefulSet")
    name, spec = stateful_set["metadata"]["name"], stateful_set["spec"]
    clients, headless = one(objects, "Service", name)["spec"], one(objects, "Service", spec["serviceName"])["spec"]
    check(spec["podManagementPolicy"] == "Parallel", "the first pod would wait for the others, and they for it")
    check(headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"], "pods that wait would have no names")
    budget = one(objects, "PodDisruptionBudget")["spec"]["selector"]
    for selector in (clients["selector"], headless["selector"], spec["selector"]["matchLabels"], budget["matchLabels"]):
        check(selector.items() <= spec["template"]["metadata"]["labels"].items(), f"{selector} selects no pod")
    return [pod(objects, clients, secrets, index) for index in range(spec["replicas"])]


def pod(objects: list[Object], service: Object, secrets: Secrets, index: int) -> Container:
    stateful_set = one(objects, "StatefulSet")
    name, spec = f"{stateful_set['metadata']['name']}-{index}", stateful_set["spec"]
    (container,) = spec["template"]["spec"]["containers"]
    check("initContainers" not in spec["template"]["spec"], "init containers need the control plane of e2e/")
    fields = {
        "metadata.name": name,
        "status.podIP": "0.0.0.0",
        "spec.nodeName": f"machine-{index}",
        "metadata.labels['topology.kubernetes.io/region']": "north",
        "metadata.labels['topology.kubernetes.io/zone']": f"north-{index % 3}",
    }
    env = environment(container, fields, secrets)
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    ready = container["readinessProbe"]["httpGet"]
    return Container(
        host=f"{name}.{spec['serviceName']}.{NAMESPACE}.svc.cluster.local",
        args=[expand(arg, env) for arg in container["args"]],
        env=env,
        mounts={mount["mountPath"]: volume(spec, mount["name"], secrets) for mount in container["volumeMounts"]},
        sql_port=ports[service["ports"][0]["targetPort"]],
        metrics=Probe(ports["http"], "/metrics"),
        probes=[Probe(ports[ready["port"]], ready["path"])],
        command=script(container),
        health_checks=[container[kind]["exec"]["command"] for kind in ("startupProbe", "livenessProbe")],
    )


def script(container: Object) -> list[str]:
    """The command of a container, which Kubernetes has to pass on unchanged."""
    command: list[str] = container["command"]
    for text in ("$$", *(f"$({variable['name']})" for variable in container["env"])):
        check(text not in command[2], f"Kubernetes would expand {text}")
    return command


def rules(objects: list[Object], pod_spec: Object) -> list[Object]:
    """What RBAC allows a pod."""
    account = one(objects, "ServiceAccount", pod_spec["serviceAccountName"])["metadata"]["name"]
    subject = {"kind": "ServiceAccount", "name": account, "namespace": NAMESPACE}
    roles = [each["roleRef"] for each in objects if subject in each.get("subjects", [])]
    return [rule for role in roles for rule in one(objects, role["kind"], role["name"])["rules"]]


def expand(text: str, env: dict[str, str]) -> str:
    """Kubernetes' $(NAME). It would leave an unknown name as it is, which is never what the chart means."""
    for name in re.findall(r"\$\((\w+)\)", text):
        check(name in env, f"{text}: the pod has no variable {name}")
    return re.sub(r"\$\((\w+)\)", lambda name: env[name[1]], text)


def environment(container: Object, fields: dict[str, str], secrets: Secrets) -> dict[str, str]:
    env: dict[str, str] = {}
    for variable in container.get("env", []):
        match variable:
            case {"valueFrom": {"fieldRef": {"fieldPath": path}}}:
                env[variable["name"]] = fields[path]
            case {"valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}:
                env[variable["name"]] = secrets[secret][key].decode()
            case {"valueFrom": {"resourceFieldRef": {"resource": resource, "divisor": divisor}}}:
                kind, name = resource.split(".")
                amount = container.get("resources", {}).get(kind, {}).get(name, "0")
                env[variable["name"]] = str(round(quantity(amount) / quantity(divisor)))
            case _:
                env[variable["name"]] = expand(variable.get("value", ""), env)
    return env


def quantity(text: str) -> float:
    number = text.rstrip("mMGi")
    return float(number) * {"": 1, "m": 0.001, "Mi": 2**20, "Gi": 2**30}[text.removeprefix(number)]


def volume(spec: Object, name: str, secrets: Secrets) -> dict[str, bytes]:
    """The files of a new volume."""
    claims = [claim["metadata"] for claim in spec["volumeClaimTemplates"]]
    found = [each for each in claims + spec["template"]["spec"]["volumes"] if each["name"] == name]
    check(len(found) == 1, f"the pod has {len(found)} volumes {name}")
    secret = found[0].get("secret")
    return secrets[secret["secretName"]] if secret and not secret.get("optional") else {}
