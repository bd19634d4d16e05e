"""Nodes with key files, and a search of their files."""

import contextlib
import glob
import hashlib
import json
import os
import secrets
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from servers import BINARY, ENVIRONMENT, TIMEOUT, Phantom, eventually

REPOSITORY = Path(__file__).resolve().parents[2]


def run(*words):
    return subprocess.run(words, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)


class Node(Phantom):
    """It has a `TMPDIR` of its own, and gets its key file once `add_key` has made one."""

    def __init__(self, *arguments, encrypted=True, memory="256MiB"):
        super().__init__(*arguments, memory=memory)
        self.key_file, self.temporary = self.directory / "keys", self.directory / "tmp"
        self.temporary.mkdir()
        self.plain_command, self.variables = self.command, [f"TMPDIR={self.temporary}"]
        self.keys, self.key_options = [], []
        if encrypted:
            self.add_key()

    def start(self):
        self.command = ["env", *self.variables, *self.plain_command, *self.key_options]
        super().start()

    def reload(self):
        self.process.send_signal(signal.SIGHUP)

    def set_keys(self, keys):
        self.keys, self.key_options = keys, self.key_options or [f"--encryption-key-file={self.key_file}"]
        self.key_file.with_suffix(".new").write_text("\n".join(keys))
        self.key_file.with_suffix(".new").rename(self.key_file)

    def add_key(self):
        self.set_keys([secrets.token_hex(32), *self.keys])

    def cli(self, *words):
        done = run(BINARY, *words, "--data-dir", self.data, *self.key_options)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def status(self):
        return json.loads(self.cli("encryption", "status", "--json"))

    def await_rewritten(self):
        """Waits until one data key is left, under the newest master key, and returns its id."""

        def only_key():
            if "phantomdb_encryption_pending_bytes 0\n" not in self.get("/metrics"):
                return None
            status = self.status()
            return status["is_newest_master_key"] and len(status["keys"]) == 1 and status["keys"][0]["key"]

        return eventually("the end of the rewriting", only_key)

    def await_log(self, text, count=1):
        eventually(text, lambda: self.log().count(text) >= count)

    def digests(self):
        return {path: hashlib.sha1(path.read_bytes()).digest() for path in self.data.rglob("*") if path.is_file()}

    def files(self):
        """Yields the name and content of each file, also of the open ones that have lost their name."""
        paths = [Path(parent, name) for top in (self.data, self.temporary) for parent, _, names in os.walk(top) for name in names]
        named = [(path, path) for path in paths]
        is_running = hasattr(self, "process") and self.process.poll() is None
        for link in map(Path, glob.glob(f"/proc/{self.process.pid}/fd/*") if is_running else []):
            with contextlib.suppress(OSError):
                name = link.readlink()
                if name.name.endswith("(deleted)") and "RESERVE" not in name.name:
                    named.append((name, link))
        for name, path in named:
            with contextlib.suppress(OSError):
                # A descriptor's number may have gone to a pipe meanwhile.
                if name.is_relative_to(self.directory) and path.is_file():
                    yield str(name.relative_to(self.directory)), path.read_bytes()


class Search:
    """Looks for a marker, as text and in hexadecimal. `seen` has the files with some content, and `found` the hits."""

    def __init__(self, marker):
        self.forms = [form.encode() for form in (marker, marker.encode().hex(), marker.encode().hex().upper())]
        self.seen, self.found = set(), set()

    def scan(self, node):
        for name, content in node.files():
            if len(content) > 4096:
                self.seen.add(name)
            if any(form in content for form in self.forms):
                self.found.add(name)
            if any(form in name.encode() for form in self.forms):
                self.found.add(f"the name {name}")
        return self.found


@contextlib.contextmanager
def repeating(action):
    """Repeats an action in the background, at least once."""
    stop = threading.Event()

    def repeat():
        action()
        while not stop.wait(0.02):
            action()

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
            running.result()
