"""`phantomdb cluster rotate` on three nodes, which keep their first join token on their command lines."""

import contextlib
import json
import os
import re
import secrets
import ssl
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg2
from selection import long, short
from servers import BINARY, ENVIRONMENT, TIMEOUT, Cluster, Phantom, eventually, reserve_port
from volume import Volume

LAST_STEPS = re.compile('step="(disconnect|done)"')


class Rotation(unittest.TestCase):
    def start(self, *arguments):
        files = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.old, self.new, self.hba = files / "old", files / "new", files / "hba"
        for token in [self.old, self.new]:
            token.write_text(secrets.token_hex())
        self.hba.write_text("host all postgres 127.0.0.1/32 trust\n")
        self.cluster = Cluster(3, *arguments)
        self.nodes, self.admin = self.cluster.nodes, self.cluster.admin
        for node in self.nodes:
            self.secure(node, self.old)
        self.enterContext(self.cluster)
        self.admin.until("CREATE TABLE IF NOT EXISTS commits (id text PRIMARY KEY); SELECT true")

    def secure(self, node, token):
        node.command.remove("--insecure")
        node.command += [f"--hba-file={self.hba}", f"--join-token-file={token}"]
        return node

    def join(self, token):
        members = ",".join(Volume(node).address for node in self.nodes)
        node = Phantom(f"--rpc-addr=127.0.0.1:{reserve_port(self.cluster)}", f"--join={members}")
        self.nodes.append(self.enterContext(self.secure(node, token)))

    def command(self, *arguments, node=None, token=None):
        node = node or next(node for node in self.nodes if node.process.poll() is None)
        target = [f"--host={Volume(node).address}", f"--join-token-file={token}"] if token else [f"--data-dir={node.data}"]
        command = [BINARY, *arguments, *target]
        return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def rotate(self, *arguments, **target):
        done = self.command("cluster", "rotate", "--json", *arguments, **target)
        self.assertEqual(done.returncode, 0, done.stderr)
        status = json.loads(done.stdout)
        return status["generation"], status["step"]

    def assert_refused(self, why, *arguments):
        done = self.command("cluster", "rotate", *arguments)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(why, done.stderr)

    def assert_tokens(self, *valid):
        for node in self.nodes:
            errors = {token: self.command("node", "status", node=node, token=token).stderr for token in [self.old, self.new]}
            self.assertEqual([token for token, error in errors.items() if "token is wrong" not in error], list(valid))

    def await_status(self, holds):
        def check():
            status = json.loads(self.command("cluster", "status", "--json").stdout or "{}")
            return "credentials" in status and holds(status["credentials"]) and status

        return eventually("the rotation", check)

    @contextlib.contextmanager
    def commits(self, *tolerated):
        """Inserts meanwhile, and checks that all acknowledged rows exist. Yields a function that awaits one more."""
        stop, acknowledged = threading.Event(), set()

        def insert():
            while not stop.wait(0.02):
                with contextlib.suppress(*tolerated):
                    acknowledged.update(self.admin.sql("INSERT INTO commits VALUES (%s) RETURNING id", secrets.token_hex()))

        def await_commit():
            before = len(acknowledged)
            eventually("a commit", lambda: len(acknowledged) > before or (writer.done() and writer.result()))

        with ThreadPoolExecutor() as pool:
            writer = pool.submit(insert)
            try:
                yield await_commit
                await_commit()
            finally:
                stop.set()
            writer.result()
        self.assertLessEqual(acknowledged, set(self.admin.sql("TABLE commits")))

    def check_undisturbed_rotation(self):
        discarded = Volume(self.nodes[0])
        links = [discarded.connect(node) for node in self.nodes[1:]]
        cursors = [self.enterContext(contextlib.closing(node.admin.connect())).cursor() for node in self.nodes]
        for number, cursor in enumerate(cursors):
            cursor.execute(f"BEGIN; INSERT INTO commits VALUES ('{number}')")
        with self.commits():
            for _ in range(2):
                self.assertEqual(self.rotate(f"--new-token-file={self.new}", token=self.old), (2, None))
        for cursor in cursors:
            cursor.execute("COMMIT")
        self.assertEqual(self.admin.value("SELECT count(*) FROM commits WHERE length(id) = 1"), 3)
        self.assert_tokens(self.new)
        for node, link in zip(self.nodes[1:], links, strict=True):
            self.assertEqual(link.recv(1), b"")
            self.assertRaises((ssl.SSLError, ConnectionError), discarded.connect, node)
            Volume(self.nodes[0]).connect(node)
        return discarded

    @short
    def test_transactions_continue_and_the_old_credentials_are_gone(self):
        # A failover on a busy machine would abort the transactions.
        self.start("--election-timeout=3s")
        old, node = self.check_undisturbed_rotation(), self.nodes[1]
        node.kill()

        def files_with(text):
            found = subprocess.run(["grep", "-rlF", text, node.data, node.directory / "log"], capture_output=True, check=False)
            return {Path(path).name for path in found.stdout.decode().splitlines()}

        self.assertEqual(files_with(old.credentials["authority_key"].splitlines()[2]) | files_with(self.old.read_text()), set())
        self.assertEqual(files_with(Volume(node).credentials["authority_key"].splitlines()[2]), {"NODE"})
        self.assertEqual(files_with(self.new.read_text()), {"NODE", "join-token"})

    def await_blocked(self, step, node):
        number = Volume(node).id
        return self.await_status(lambda it: it["step"] == step and number in [each["node"] for each in it["waiting_for"]])

    def kill_leader(self, status):
        leader = next(node for node in self.nodes if Volume(node).id == status["leader"])
        leader.kill()
        return leader

    def kill_leader_during(self, step, *arguments):
        """A node that cannot write its credentials holds the rotation at the step after a pause."""
        obstacle = self.nodes[0].data / "NODE.tmp"
        eventually("a write to end", lambda: subprocess.run(["mkdir", obstacle], check=False).returncode == 0)
        self.rotate("--resume", "--no-wait", *arguments)
        leader = self.kill_leader(self.await_blocked(step, self.nodes[0]))
        obstacle.rmdir()
        self.await_blocked(step, leader)
        return leader

    def test_the_leader_is_killed_at_each_step_and_a_node_joins(self):
        self.start()
        with self.commits(psycopg2.Error) as await_commit:
            self.rotate(f"--new-token-file={self.new}", "--until=trust")
            self.kill_leader(self.await_status(lambda it: it["paused"])).restart()
            killed = self.kill_leader_during("sign", "--until=sign")
            self.join(self.new)
            killed.restart()
            self.await_status(lambda it: it["paused"])
            killed = self.kill_leader_during("retire")
            await_commit()
            leader = self.cluster.leader()
            killed.start()
            # The last step writes nothing, so a slow test may kill after it.
            eventually("the last step", lambda: any(LAST_STEPS.search(node.log()) for node in self.nodes))
            leader.restart()
            self.assertEqual(self.rotate("--resume"), (2, None))
        self.cluster.await_ready()
        self.assert_tokens(self.new)
        self.assertEqual(len({Volume(node).credentials["authority"] for node in self.nodes}), 1)

    @long
    def test_spread_sessions_on_placed_ranges_continue(self):
        self.start("--election-timeout=3s", *Cluster.SPREAD)
        self.cluster.place_ranges()
        self.check_undisturbed_rotation()

    @long
    def test_pauses_survive_a_crash_of_all_nodes(self):
        self.start()
        for step, token in [("trust", self.new), ("sign", self.old)]:
            self.assertEqual(self.rotate(f"--new-token-file={self.new}", f"--until={step}"), (2, step))
            self.join(token)
            for action in [Phantom.kill, Phantom.start, Phantom.await_ready]:
                for node in self.nodes:
                    action(node)
            self.assert_tokens(self.old, self.new)
        self.assert_refused("another join token", "--keep-token")
        self.assert_refused("is not complete", "--keep-token", "--generation=3")
        self.assertEqual(self.rotate("--resume"), (2, None))
        self.assertIn("is the current one", self.command("cluster", "rotate", f"--new-token-file={self.new}").stderr)
        self.assert_refused("none can be skipped", "--keep-token", "--generation=4")
        self.assert_refused("at least 16", f"--new-token-file={os.devnull}")
        self.hba.write_text(self.hba.read_text() * 2)
        self.assert_refused("one line", f"--new-token-file={self.hba}")
        self.assert_refused("trust or sign", "--keep-token", "--until=retire")
        for _ in range(2):
            self.assertEqual(self.rotate("--keep-token", "--generation=3"), (3, None))
        self.nodes[0].restart()
        self.assertIn("join token is ignored", self.nodes[0].log())
        self.assert_tokens(self.new)
        self.assertRaisesRegex(RuntimeError, "token is wrong", self.join, self.old)

    @long
    def test_a_lost_node_blocks_by_name_until_it_is_replaced(self):
        self.start()
        lost = self.nodes.pop()
        number = Volume(lost).id
        lost.kill()
        self.assert_refused(f"node {number} is down", "--keep-token")
        lost.start()
        self.rotate("--keep-token", "--until=trust")
        lost.kill()
        self.rotate("--resume", "--no-wait")
        eventually("its name", lambda: f"waiting for node {number}:" in self.command("cluster", "status").stdout)
        self.join(self.old)
        self.assertEqual(self.command("node", "decommission", str(number)).stderr, "")
        self.assertEqual(self.rotate("--resume"), (2, None))

    @long
    def test_a_recovery_ends_a_rotation(self):
        self.start()
        self.rotate(f"--new-token-file={self.new}", "--until=sign")
        for node in self.nodes:
            node.kill()
        del self.nodes[1:]
        self.assertEqual(self.command("recover", "--accept-data-loss", node=self.nodes[0]).returncode, 0)
        self.nodes[0].restart()
        self.assert_tokens(self.new)
        self.assertEqual(self.rotate("--resume"), (1, None))
        self.assertEqual(self.rotate("--keep-token"), (2, None))

    @long
    def test_encrypted_directories(self):
        key = f"--encryption-key-command=echo {secrets.token_hex()}"
        self.start(key)
        self.rotate(key, f"--new-token-file={self.new}", "--until=trust")
        self.nodes[0].restart()
        self.assertEqual(self.rotate(key, "--resume"), (2, None))
        for name in ["NODE", "join-token"]:
            self.assertNotIn(self.new.read_bytes(), (self.nodes[0].data / name).read_bytes())
