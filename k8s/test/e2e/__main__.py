"""Tests the images, the chart and the operator on a real Kubernetes control plane. run.sh starts this in namespaces of its own.

control_plane.py starts Kubernetes. kubelet.py and pod.py run its pods, with runtime.py and network.py.
scenarios.py drives Helm through release.py, and operator_scenarios.py the operator through phantom_cluster.py.
Both use installation.py and load.py. docker.py tests the image without Kubernetes.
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

from e2e import docker, operator_scenarios, scenarios
from e2e.control_plane import ControlPlane
from e2e.installation import Installation
from e2e.kubelet import Kubelet
from e2e.network import Network
from e2e.phantom_cluster import Operator, PhantomCluster
from e2e.release import Release
from e2e.runtime import Image


def abort(error: threading.ExceptHookArgs) -> None:
    """Without one of the kubelet's threads, the scenario would only time out."""
    traceback.print_exception(error.exc_value)
    os._exit(1)


def run_scenario[Kind: Installation](scenario: Callable[[Kind], None], create: Callable[[str], Kind]) -> None:
    installation = create(scenario.__name__.replace("_", "-"))
    try:
        scenario(installation)
    except Exception:
        installation.print_diagnosis()
        raise
    finally:
        installation.stop()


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
    parser.add_argument("--images", type=Path, required=True)
    parser.add_argument("--directory", type=Path, required=True)
    parser.add_argument("--older", type=Path, help="the binary from which the scenarios upgrade")
    parser.add_argument("--max-wait", type=float, help="the seconds that a commit in operator_lifecycle may take")
    parser.add_argument("--jobs", type=int, default=3, help="how many tests run at a time; they mostly wait")
    parser.add_argument("tests", nargs="*")
    options = parser.parse_args()
    threading.excepthook = abort
    network, image = Network(), Image(options.images / "phantomdb")
    version = yaml.safe_load(Path(chart.CHART, "Chart.yaml").read_text())["appVersion"]
    images = {
        f"phantomdb:{version}": image,
        "phantomdb:current": image,
        "phantomdb:older": Image(image.directory, options.older and options.older.resolve()),
        f"phantomdb-operator:{version}": Image(options.images / "phantomdb-operator"),
    }
    kubelet = Kubelet(ControlPlane(options.directory), network, images)
    release, cluster = partial(Release, kubelet), partial(PhantomCluster, Operator(kubelet), options.max_wait)
    tests = {test.__name__: partial(test, docker.Docker(network, image, options.directory)) for test in docker.TESTS}
    tests |= {each.__name__: partial(run_scenario, each, release) for each in scenarios.SCENARIOS}
    tests |= {each.__name__: partial(run_scenario, each, cluster) for each in operator_scenarios.SCENARIOS}
    names = options.tests or list(tests)
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(passes, names, [tests[name] for name in names]))
    return 0 if all(results) else 1


sys.exit(main())
