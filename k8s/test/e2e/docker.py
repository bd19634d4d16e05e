"""The image as `docker run` and Compose would start it."""

import json
import os
import signal
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from local import ROOT, TIMEOUT, check, failure, run

from e2e.control_plane import Object, wait
from e2e.network import Network, Sandbox
from e2e.runtime import Image, Mount, Process


class Docker:
    """Its containers share the volume /data, and the files in /run/secrets."""

    def __init__(self, network: Network, image: Image, directory: Path) -> None:
        self.network, self.image, self.user = network, image, int(image.config["User"])
        self.data, self.files = (Path(tempfile.mkdtemp(dir=directory)) for _ in range(2))
        self.log = self.files / "log"
        for volume in (self.data, self.files):
            os.chown(volume, self.user, self.user)

    @contextmanager
    def healthy(self, args: list[str], env: dict[str, str]) -> Iterator[str]:
        """Yields the address of a container whose health check has passed."""
        config, mounts = self.image.config, [Mount(self.data, "/data"), Mount(self.files, "/run/secrets")]
        command = config["Entrypoint"] + (args or config["Cmd"])
        with closing(Sandbox(self.network, [])) as sandbox:
            process = Process(self.image, sandbox, self.user, command, env, mounts, self.log)

            def is_healthy() -> bool:
                check(process.exit_code() is None, f"the container has ended: {self.log.read_text()}")
                return process.execute("sh", "-c", config["Healthcheck"]["Test"][1]).returncode == 0

            try:
                wait("the container was healthy", is_healthy)
                yield sandbox.address
            finally:
                process.signal(signal.SIGTERM)
            check(process.bwrap.wait(TIMEOUT) == 0, "the container does not stop cleanly")

    def check_stores_in(self, directory: str, args: list[str], env: dict[str, str]) -> None:
        with self.healthy(args, env) as address:
            run(["pg_isready", "--host", address, "--timeout", str(TIMEOUT)])
        check((self.data / directory / "STORE").exists(), f"with {args} and {env} the data is not in /data/{directory}")


def image(docker: Docker) -> None:
    docker.check_stores_in("variable", [], {"PHANTOMDB_DATA_DIR": "/data/variable", "PHANTOMDB_HTTP_ADDR": "0.0.0.0:8081"})
    (docker.files / "config.toml").write_text('# sql-addr = "127.0.0.1:1"\ndata-dir = "/data/file"\n')
    docker.check_stores_in("file", ["start", "--config", "/run/secrets/config.toml"], {})
    docker.check_stores_in(".", ["start", "--memory", "1GiB"], {"http_proxy": "http://127.0.0.1:1"})
    output = failure(lambda: docker.check_stores_in("new", [], {"PHANTOMDB_DATA_DIR": "/data/new"}))
    check("/data holds a database" in output, f"an empty database hides the one in /data: {output}")
    notices = docker.image.root / "usr/local/share/doc/phantomdb/THIRD-PARTY-NOTICES"
    check("librocksdb-sys" in notices.read_text() and notices.with_name("LICENSE").exists(), "the image lacks licenses")


def project(file: str, **variables: str) -> Object:
    command = ["docker-compose", "--file", str(ROOT / "docker" / file), "--env-file", os.devnull, "config", "--format=json"]
    found: Object = json.loads(run(command, {"PHANTOMDB_JOIN_TOKEN": "unused"} | variables))
    return found


def compose(docker: Docker) -> None:
    for variables, volume in (({}, "docker_data"), ({"PHANTOMDB_PROJECT": "phantomdb"}, "phantomdb_data")):
        check(project("compose.yaml", **variables)["volumes"]["data"]["name"] == volume, f"the volume is not {volume}")
    commit = {"PHANTOMDB_BUILD_COMMIT": "abc1234"}
    for file, service in (("compose.yaml", "phantomdb"), ("cluster.yaml", "node1")):
        check(project(file, **commit)["services"][service]["build"]["args"] == commit, f"{file} does not pass the commit")
    (docker.files / "password").write_text("the first password")
    with docker.healthy([], project("compose.yaml")["services"]["phantomdb"]["environment"]) as address:
        # As through a published port, the request comes from the bridge.
        route = ["--connect-to", f"::{address}:", "--cacert", str(docker.data / "certs/server.crt")]
        page = run(["curl", "-fsS", "--compressed", *route, "https://localhost:8080/"])
        check("<script" in page, f"the console is not served: {page}")


TESTS = [image, compose]
