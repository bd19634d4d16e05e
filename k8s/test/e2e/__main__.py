"""Tests the image and the chart on a real Kubernetes control plane. run.sh starts this in namespaces of its own.

control_plane.py starts Kubernetes. kubelet.py and pod.py run its pods, with runtime.py and network.py.
scenarios.py drives Helm through release.py, and docker.py tests the image without Kubernetes.
"""

import argparse
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import chart
import yaml

from e2e import docker
from e2e.control_plane import ControlPlane
from e2e.kubelet import Kubelet
from e2e.network import Network
from e2e.release import Release
from e2e.runtime import Image
from e2e.scenarios import SCENARIOS


def abort(error: threading.ExceptHookArgs) -> None:
    """Without one of the kubelet's threads, the scenario would only time out."""
    traceback.print_exception(error.exc_value)
    os._exit(1)


def run_scenario(scenario: Callable[[Release], None], kubelet: Kubelet) -> None:
    release = Release(kubelet, scenario.__name__.replace("_", "-"))
    try:
        scenario(release)
    except Exception:
        for pod in kubelet.history(release.namespace)[-8:]:
            print(f"--- {pod.name} at {pod.sandbox.address}", *pod.log.read_text().splitlines()[-12:], sep="\n")
        print(release.kubectl("get events --field-selector=type=Warning"))
        raise
    finally:
        release.kubectl("delete statefulsets,jobs,pods --all --wait=false")


def passes(name: str, test: Callable[[], None]) -> bool:
    start = time.monotonic()
    try:
        test()
    except Exception:
        print(f"FAIL  {name}\n{traceback.format_exc()}", flush=True)
        return False
    print(f"ok    {name:18} {time.monotonic() - start:.1f} s", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--image", type=Path, required=True)
    parser.add_argument("--directory", type=Path, required=True)
    parser.add_argument("--older", type=Path, help="the binary from which the scenario `upgrade` starts")
    parser.add_argument("--jobs", type=int, default=3, help="how many tests run at a time; they mostly wait")
    parser.add_argument("tests", nargs="*")
    options = parser.parse_args()
    threading.excepthook = abort
    network, image = Network(), Image(options.image)
    version = yaml.safe_load(Path(chart.CHART, "Chart.yaml").read_text())["appVersion"]
    images = {f"phantomdb:{version}": image, "phantomdb:older": Image(options.image, options.older and options.older.resolve())}
    kubelet = Kubelet(ControlPlane(options.directory), network, images)
    tests = {test.__name__: partial(test, docker.Docker(network, image, options.directory)) for test in docker.TESTS}
    tests |= {scenario.__name__: partial(run_scenario, scenario, kubelet) for scenario in SCENARIOS}
    names = options.tests or list(tests)
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(passes, names, [tests[name] for name in names]))
    return 0 if all(results) else 1


sys.exit(main())
