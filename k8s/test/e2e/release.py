"""A Helm release."""

import json

import chart
from local import check, failure, run

from e2e.control_plane import TIMEOUT, Object, wait
from e2e.installation import NAME, SLOW_ELECTIONS, Installation

VALUES: Object = {"extraEnv": [SLOW_ELECTIONS]}


class Release(Installation):
    def helm(self, verb: str, *args: str, stdin: str = "") -> str:
        print(f"      {self.namespace}: helm {verb} {stdin[:100]}", flush=True)
        command = ["helm", verb, NAME, "--namespace", self.namespace, f"--timeout={TIMEOUT}s", *args]
        return run(command, self.env, stdin, 2 * TIMEOUT)

    def install(self, values: Object, source: str = chart.CHART) -> None:
        self.helm("install", source, "--values=-", stdin=json.dumps(values | VALUES))
        self.password = self.secret(f"{NAME}-password", "password")

    def upgrade(self, values: Object, *args: str) -> None:
        self.helm("upgrade", chart.CHART, "--reuse-values", "--values=-", *args, stdin=json.dumps(values))

    def refuses(self, reason: str, values: Object, *args: str) -> None:
        """The upgrade fails, Helm shows why, and no pod or volume has changed."""
        before = self.inventory()
        output = failure(lambda: self.upgrade(values, *args))
        check(reason in output, f"{values} is not refused with {reason!r}: {output}")
        check(self.inventory() == before, f"the refused {values} has changed pods or volumes")

    def scale(self, replicas: int) -> None:
        """Like `kubectl scale`."""
        self.kubectl(f"scale statefulset/{NAME} --replicas={replicas}")
        wait(f"there were {replicas} pods", lambda: len(self.items("pods")) == replicas)
