"""Containers as processes of this machine.

Only what Kubernetes or Docker would provide is replaced: a container's DNS name and 0.0.0.0 become a loopback address of its
own, its mounts become temporary directories. Options, ports and probes stay as the deployment has them.
"""

import errno
import http.client
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Seconds after which something counts as hanging. No measure of speed: the machine may be busy.
TIMEOUT = 90
# The machine's settings for the server, for libpq or for Helm must not stand in for those of the deployment.
IGNORED = ("PHANTOMDB_", "PG", "HELM_", "COMPOSE_", "GOOGLE_", "TMPDIR")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(IGNORED)}
# What scripts may call besides phantomdb. docker/Dockerfile installs curl, and its Debian has the others.
PROGRAMS = "awk cat curl grep mkdir rm sed sh sleep timeout touch tr".split()


class Failure(Exception):
    """The deployment does not do what it should."""


def check(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failure(otherwise)


def failure(action: Callable[[], object]) -> str:
    """Why the action fails; empty if it does not."""
    try:
        action()
    except Failure as error:
        return str(error)
    return ""


def run(command: list[str], env: dict[str, str] | None = None, stdin: str = "", timeout: int = TIMEOUT) -> str:
    """The output of a command that has to succeed."""
    env = ENVIRONMENT | (env or {})
    done = subprocess.run(command, env=env, input=stdin, capture_output=True, text=True, timeout=timeout)
    check(done.returncode == 0, f"{' '.join(command)}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def image_path(directory: Path, binary: str) -> str:
    """A PATH with only the image's programs."""
    directory.mkdir()
    for name in PROGRAMS:
        (directory / name).symlink_to(shutil.which(name) or name)
    (directory / "phantomdb").symlink_to(binary)
    return str(directory)


@dataclass(frozen=True)
class Probe:
    port: int
    path: str


@dataclass(frozen=True)
class Container:
    """A node as a deployment describes it."""

    host: str  # its name in DNS
    args: list[str]
    env: dict[str, str]
    mounts: dict[str, dict[str, bytes]]  # by path: the files that are there at the first start
    sql_port: int  # where the deployment sends clients
    metrics: Probe
    probes: list[Probe]  # in the order in which they have to pass
    command: list[str] = field(default_factory=lambda: ["phantomdb"])  # what precedes args
    health_checks: list[list[str]] = field(default_factory=list)  # probes that are commands

    def option(self, name: str) -> str:
        """The value of an option of `phantomdb start`, wherever it is given; empty if nowhere."""
        words = [word for arg in self.args for word in arg.split("=", 1)]
        if f"--{name}" in words:
            return words[words.index(f"--{name}") + 1]
        return self.env.get("PHANTOMDB_" + name.upper().replace("-", "_"), "")


class Node:
    """The process of a container. Its directories outlive a restart."""

    def __init__(self, network: Network, container: Container) -> None:
        self.network = network
        self.container = container
        self.name = container.host.split(".")[0]
        self.address = network.addresses[container.host]
        self.root = network.directory / self.name
        self.log = network.directory / f"{self.name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.create_volumes()

    def create_volumes(self) -> None:
        for path, files in self.container.mounts.items():
            directory = Path(self.translate(path))
            directory.mkdir(parents=True)
            for name, content in files.items():
                (directory / name).write_bytes(content)
                (directory / name).chmod(0o440)

    def translate(self, text: str) -> str:
        """An argument or a variable of the container, for this machine."""
        if path := re.fullmatch(r"(--[\w-]+=)?(/.*)", text):
            mounted = any(Path(path[2]).is_relative_to(mount) for mount in self.container.mounts)
            check(mounted, f"{self.name}: {path[2]} is on no volume")
            return f"{path[1] or ''}{self.root}{path[2]}"
        addresses = self.network.addresses | {"0.0.0.0": self.address}
        return re.sub(r"[\w.-]+", lambda word: addresses.get(word[0], word[0]), text)

    def variables(self) -> dict[str, str]:
        return {name: self.translate(value) for name, value in self.container.env.items()} | {"PATH": self.network.path}

    def start(self) -> None:
        """As a new pod or container, with the volumes that it had."""
        for option in ("advertise-addr", "join"):
            for peer in filter(None, self.container.option(option).split(",")):
                check(peer.split(":")[0] in self.network.addresses, f"{self.name}: nothing has the name {peer} (--{option})")
        for option in ("sql-addr", "http-addr"):
            check(self.container.option(option).startswith("0.0.0.0:"), f"{self.name}: --{option} is closed to the outside")
        if "/tmp" in self.container.mounts:
            shutil.rmtree(self.translate("/tmp"))
            Path(self.translate("/tmp")).mkdir()
        command = [*self.container.command, *map(self.translate, self.container.args)]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, env=ENVIRONMENT | self.variables(), cwd=self.root, stdout=log, stderr=log)

    def execute(self, *args: str) -> str:
        """Like `kubectl exec POD -- phantomdb ARGS --data-dir DIR`."""
        args = (*args, "--data-dir", self.container.option("data-dir"))
        return run([self.network.binary, *map(self.translate, args)], self.variables())

    def get(self, probe: Probe) -> str | None:
        """The page, if the node responds with 200."""
        connection = http.client.HTTPConnection(self.address, probe.port, timeout=TIMEOUT)
        try:
            connection.request("GET", probe.path)
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else None
        except ConnectionError:
            return None
        finally:
            connection.close()

    def wait(self, what: str, happened: Callable[[], object]) -> None:
        end = time.monotonic() + TIMEOUT
        while not happened():
            check(self.process and self.process.poll() is None, f"{self.name} has ended before {what}")
            check(time.monotonic() < end, f"{self.name}: waited in vain until {what}")
            time.sleep(0.05)

    def wait_for(self, probe: Probe) -> None:
        self.wait(f"{probe.path} passed", lambda: self.get(probe) is not None)

    def wait_for_probes(self) -> None:
        for probe in self.container.probes:
            self.wait_for(probe)
        self.check_health()

    def check_health(self) -> None:
        for command in self.container.health_checks:
            run([word.replace("127.0.0.1", self.address) for word in command], self.variables())

    def stop(self) -> None:
        """As Kubernetes and Docker do it."""
        assert self.process
        self.process.terminate()
        code = self.process.wait(TIMEOUT)
        check(code == 0, f"{self.name} responds to SIGTERM with exit code {code}")

    def kill(self) -> None:
        if self.process:
            # The end of a container also ends the children of its process.
            children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
            pids = children.read_text().split() if self.process.poll() is None else []
            self.process.kill()
            self.process.wait()
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)


class Network:
    """Containers that know each other's names."""

    def __init__(self, binary: str, directory: Path, prefix: str, containers: list[Container]) -> None:
        self.binary = binary
        self.directory = directory
        self.path = image_path(directory / "bin", binary)
        self.addresses = {container.host: f"{prefix}.{number}" for number, container in enumerate(containers, 1)}
        # A headless Service's name resolves to all its pods. Here it represents the first.
        first = containers[0].host
        if "." in first:
            self.addresses[first.split(".", 1)[1]] = self.addresses[first]
        self.nodes = [Node(self, container) for container in containers]


@contextmanager
def loopback_prefix(ports: set[int]) -> Iterator[str]:
    """Addresses 127.X.Y.* that no other run has: each holds the deployment's ports on the last address of its own."""
    for _ in range(20):
        prefix = f"127.{random.randrange(64, 255)}.{random.randrange(256)}"
        with ExitStack() as held:
            try:
                for port in ports:
                    held.enter_context(socket.socket()).bind((f"{prefix}.254", port))
            except OSError as error:
                check(error.errno == errno.EADDRINUSE, f"this test needs all of 127.0.0.0/8, as Linux has it: {error}")
                continue
            yield prefix
            return
    raise Failure(f"another program listens on 0.0.0.0 with one of the ports {sorted(ports)}, which this test needs")


@contextmanager
def deployed(binary: str, containers: list[Container]) -> Iterator[list[Node]]:
    """The nodes, not started yet. None survives the block, and a failure shows the ends of their logs."""
    listening = [container.option(name) for container in containers for name in ("sql-addr", "http-addr", "rpc-addr")]
    ports = {int(address.split(":")[1]) for address in listening if address}
    with tempfile.TemporaryDirectory(prefix="phantomdb-deploy-") as directory, loopback_prefix(ports) as prefix:
        nodes = Network(binary, Path(directory), prefix, containers).nodes
        try:
            yield nodes
        except Exception:
            for node in nodes:
                if node.log.exists():
                    print(f"--- {node.name} at {node.address}", *node.log.read_text().splitlines()[-25:], sep="\n")
            raise
        finally:
            for node in nodes:
                node.kill()
