"""Containers: processes in the image's read-only root, with their own PID and mount namespaces."""

import json
import os
import subprocess
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from local import TIMEOUT

from e2e.network import Sandbox


@dataclass(frozen=True)
class Image:
    directory: Path  # what image.sh has filled
    binary: Path | None = None  # replaces the image's own

    @property
    def root(self) -> Path:
        return (self.directory / "root").resolve()

    @property
    def config(self) -> dict[str, Any]:
        config: dict[str, Any] = json.loads((self.directory / "image.json").read_text())["Docker"]["config"]
        return config

    def bwrap_options(self) -> list[str]:
        """Each entry is mounted by itself, which leaves room for mount points beside them."""
        options = ["--proc", "/proc", "--dev", "/dev"]
        for entry in self.root.iterdir():
            if entry.is_symlink():
                options += ["--symlink", os.readlink(entry), f"/{entry.name}"]
            elif entry.name not in ("proc", "dev", "run", "var"):
                options += ["--ro-bind", str(entry), f"/{entry.name}"]
        return options + (["--ro-bind", str(self.binary), "/usr/local/bin/phantomdb"] if self.binary else [])


@dataclass(frozen=True)
class Mount:
    source: Path
    target: str
    read_only: bool = False


class Process:
    """Process 1 of a container."""

    def __init__(
        self, image: Image, sandbox: Sandbox, user: int, command: list[str], env: dict[str, str], mounts: list[Mount], log: Path
    ) -> None:
        defaults = dict(variable.split("=", 1) for variable in image.config["Env"])
        # An unoptimized server needs a larger stack.
        self.env = defaults | {name: os.environ[name] for name in ["RUST_MIN_STACK"] if name in os.environ} | env
        self.as_user = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--no-new-privs"]
        resolver = log.with_suffix(".resolv")
        resolver.write_text(f"nameserver {sandbox.gateway}\n")
        options = [*image.bwrap_options(), "--ro-bind", str(resolver), "/etc/resolv.conf"]
        for mount in mounts:
            options += ["--dir", str(Path(mount.target).parent)]
            options += ["--ro-bind" if mount.read_only else "--bind", str(mount.source), mount.target]
        reader, writer = os.pipe()
        options += ["--remount-ro", "/", "--chdir", "/", "--unshare-pid", "--as-pid-1", "--new-session", "--info-fd", str(writer)]
        with log.open("ab") as output, open(reader) as info:
            words = [*sandbox.enter, "bwrap", *options, *self.as_user, *command]
            self.bwrap = subprocess.Popen(words, env=self.env, stdout=output, stderr=output, pass_fds=[writer])
            os.close(writer)
            self.pid: int = json.load(info)["child-pid"]

    def exit_code(self) -> int | None:
        return self.bwrap.poll()

    def execute(self, *command: str) -> subprocess.CompletedProcess[str]:
        words = ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--root", "--wd", *self.as_user, *command]
        return subprocess.run(words, env=self.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT)

    def signal(self, number: int) -> None:
        if self.exit_code() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)
