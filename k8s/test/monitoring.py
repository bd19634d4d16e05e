"""What promtool says of the server's metrics, and of the files in packaging/monitoring/."""

import json
import tempfile

import chart
import yaml
from local import ROOT, check, run

MONITORING = ROOT / "packaging" / "monitoring"


def check_page(page: str) -> None:
    run(["promtool", "check", "metrics"], stdin=page)


def check_rules() -> None:
    run(["promtool", "check", "rules", "--lint-fatal", str(MONITORING / "alerts.yaml")])
    run(["promtool", "test", "rules", str(MONITORING / "alerts.test.yaml")])


def check_pod_monitor() -> None:
    """It finds the pods' HTTP port, and sets the labels that the alerts rely on."""
    values = {"podMonitor": {"enabled": True, "labels": {"release": "prometheus"}}}
    objects = [found for found in yaml.safe_load_all(chart.helm("template", chart.RELEASE, values=values)) if found]
    monitor, pod = chart.one(objects, "PodMonitor"), chart.one(objects, "StatefulSet")["spec"]["template"]
    check(monitor["metadata"]["labels"]["release"] == "prometheus", "Prometheus would not select the PodMonitor")
    check(monitor["spec"]["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items(), "it selects no pod")
    (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
    check({"name": endpoint["port"], "containerPort": 8080} in pod["spec"]["containers"][0]["ports"], "its port is wrong")
    labels = {rule["targetLabel"]: rule.get("replacement") for rule in endpoint["relabelings"]}
    check(labels == {"phantomdb_cluster": "databases/shop", "instance": None}, f"it sets the labels {labels}")


def check_dashboard() -> None:
    """Its queries, as rules that record them."""
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    rules = [{"record": f"q{at}", "expr": query.replace("$__rate_interval", "1m")} for at, query in enumerate(queries)]
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
        file.flush()
        run(["promtool", "check", "rules", file.name])
