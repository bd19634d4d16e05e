"""The compose files: the containers that Docker would make of them and of the Dockerfile, and what watches those."""

import json
import re
from typing import Any

import yaml
from local import ROOT, Container, Probe, check

DOCKER = ROOT / "docker"


def instruction(name: str) -> str:
    """What follows the last instruction of that name in the Dockerfile."""
    text = (DOCKER / "Dockerfile").read_text().replace("\\\n", "")
    found: list[str] = re.findall(rf"^{name} (.*)$", text, re.MULTILINE)
    return found[-1]


def containers(file: str, shell: dict[str, str]) -> list[Container]:
    """One for each service that runs the Dockerfile's image. `shell` are the user's variables."""
    described = yaml.safe_load((DOCKER / file).read_text())
    services = described["services"]
    secrets = {name: shell[secret["environment"]].encode() for name, secret in described["secrets"].items()}
    for service in services.values():
        for source in (volume.split(":")[0] for volume in service["volumes"]):
            check(not source.startswith(".") or (DOCKER / source).is_file(), f"{file} mounts {source}, which is not there")
    return [container(name, service, shell, secrets) for name, service in services.items() if "build" in service]


def container(name: str, service: dict[str, Any], shell: dict[str, str], secrets: dict[str, bytes]) -> Container:
    ((port, path),) = re.findall(r":(\d+)\};.*\}(/\w+)", instruction("HEALTHCHECK"))
    defaults = dict(re.findall(r'export (\w+)="\$\{\w+:-(.*)\}"', (DOCKER / "entrypoint.sh").read_text()))
    volumes: dict[str, dict[str, bytes]] = {volume.split(":")[1]: {} for volume in service["volumes"]}
    return Container(
        host=name,
        args=service.get("command", json.loads(instruction("CMD"))),
        env=defaults | {key: interpolate(value, shell) for key, value in service.get("environment", {}).items()},
        mounts=volumes | {"/run/secrets": {secret: secrets[secret] for secret in service["secrets"]}},
        sql_port=int(service["ports"][0].split(":")[-1]),
        metrics=Probe(int(port), "/metrics"),
        probes=[Probe(int(port), path)],
    )


def interpolate(text: str, shell: dict[str, str]) -> str:
    """Compose's ${NAME:?message}."""
    return re.sub(r"\$\{(\w+):\?[^}]*\}", lambda name: shell[name[1]], text)


def scraped() -> set[str]:
    """Prometheus' targets, as HOST:PORT."""
    (job,) = yaml.safe_load((DOCKER / "prometheus.yaml").read_text())["scrape_configs"]
    return {target for group in job["static_configs"] for target in group["targets"]}
