"""What promtool says of the server's metrics, and of the files in monitoring/."""

import json
import tempfile

from local import ROOT, run

MONITORING = ROOT / "monitoring"


def check_page(page: str) -> None:
    run(["promtool", "check", "metrics"], stdin=page)


def check_rules() -> None:
    run(["promtool", "check", "rules", "--lint-fatal", str(MONITORING / "alerts.yaml")])
    run(["promtool", "test", "rules", str(MONITORING / "alerts.test.yaml")])


def check_dashboard() -> None:
    """Its queries, as rules that record them."""
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    rules = [{"record": f"q{at}", "expr": query.replace("$__rate_interval", "1m")} for at, query in enumerate(queries)]
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
        file.flush()
        run(["promtool", "check", "rules", file.name])
