"""Conversion, rotation, wrong keys and a full disk."""

import contextlib
import os
import resource
import secrets
import subprocess
import unittest

import psycopg2
from nodes import REPOSITORY, Node, Search, repeating, run
from selection import long, short
from servers import BINARY, eventually, reserve_port

FINISHED = "all files have the active data key"


class Keys(unittest.TestCase):
    def setUp(self):
        self.marker, self.rows = secrets.token_hex(6), 0

    def start(self, node):
        self.node = self.enterContext(node)
        node.admin.sql("CREATE TABLE l (k text PRIMARY KEY); CREATE TABLE b (k text PRIMARY KEY) USING btree")
        self.insert()
        return node

    def insert(self):
        key = f"{self.marker}{self.rows}"
        self.node.admin.sql("INSERT INTO l VALUES (%s); INSERT INTO b VALUES (%s)", key, key)
        self.rows += 1

    def check_rows(self):
        """Restarts the node with only its newest master key."""
        self.node.set_keys(self.node.keys[:1])
        self.node.restart()
        self.assertEqual(self.node.admin.value("SELECT count(*) FROM l JOIN b USING (k)"), self.rows)

    def check_refused(self, message, *options):
        before = self.node.digests()
        done = run(*self.node.plain_command, *options)
        self.assertIn(message, done.stderr)
        self.assertNotIn(self.node.keys[0][:32], done.stderr)
        self.assertEqual((done.returncode, self.node.digests()), (1, before))

    @short
    def test_conversion_and_rotation_under_writes(self):
        node = self.start(Node(encrypted=False))
        self.assertEqual(node.admin.sql("SELECT state, master_key FROM pg_encryption_keys"), [("plaintext", None)])
        node.stop()
        (node.data / "log/server.log").write_text(self.marker)
        self.assertIn("data/btree/pages", Search(self.marker).scan(node))
        node.add_key()
        node.restart()
        with repeating(self.insert):
            first = node.await_rewritten()
            self.assertEqual(Search(self.marker).scan(node), {"data/log/server.log"})
            node.add_key()
            node.reload()
            second = node.await_rewritten()
        self.assertNotEqual(first, second)
        self.check_rows()
        view = "SELECT master_key, data_key, state, bytes > 0, created <= now() FROM pg_encryption_keys"
        self.assertEqual(node.admin.sql(view), [(node.status()["master_key"], second, "active", True, True)])
        self.assertEqual(node.admin.sql(f"CREATE ROLE guest; SET ROLE guest; {view}"), [])

    @short
    def test_a_wrong_or_missing_key_changes_no_byte(self):
        node = self.start(Node())
        node.await_rewritten()
        node.kill()
        self.check_refused("is encrypted: give --encryption-key-file")
        self.check_refused("No such file", f"--encryption-key-file={node.directory}/missing")
        self.check_refused("exclude each other", *node.key_options, "--encryption-key-command=true")
        for message, command in [
            ("is not among the given keys", f"echo {secrets.token_hex(32)}"),
            ("line 1 is not a key", f"echo {node.keys[0][:-1]}"),
            ("there is no key", "true"),
            ("exit status: 3", f"echo {node.keys[0]}; exit 3"),
            ("exceed 64 KiB", "yes"),
        ]:
            self.check_refused(message, f"--encryption-key-command={command}")
        keyring = node.data / "KEYS"
        sound = keyring.read_bytes()
        keyring.write_bytes(sound[:-1])
        self.check_refused("is damaged", *node.key_options)
        keyring.unlink()
        self.check_refused("KEYS is missing", *node.key_options)
        self.assertIn("KEYS is missing", run(BINARY, "encryption", "cat", "lsm/LOG", "--data-dir", node.data).stderr)
        keyring.write_bytes(sound)
        self.check_rows()

    @long
    def test_the_key_file_is_polled_and_an_old_keyring_is_refused(self):
        node = self.start(Node())
        old = (node.data / "KEYS").read_bytes()
        node.add_key()
        node.await_log("a new data key is active")
        node.await_rewritten()
        node.kill()
        (node.data / "KEYS").write_bytes(old)
        self.check_refused("which the file KEYS does not have", *node.key_options)

    @long
    def test_a_log_segment_without_its_header_is_not_taken_for_unused(self):
        node = self.start(Node())
        node.await_rewritten()
        node.kill()
        with max((node.data / "log").iterdir()).open("r+b") as segment:
            segment.write(bytes(4096))
        self.assertIn("its encryption header is damaged", run(*node.command).stderr)

    @long
    def test_a_command_must_still_give_the_current_key(self):
        node = Node()
        node.key_options = [f"--encryption-key-command=cat {node.key_file}"]
        first, keys = self.start(node).await_rewritten(), node.keys
        node.set_keys([secrets.token_hex(32)])
        node.reload()
        node.await_log("lack the current master key")
        self.assertEqual(node.admin.sql("SELECT data_key FROM pg_encryption_keys"), [(first,)])
        node.set_keys(node.keys + keys)
        node.admin.sql("SELECT pg_reload_conf()")
        self.assertNotEqual(node.await_rewritten(), first)
        self.check_rows()

    @long
    def test_secrets_are_encrypted_and_can_be_printed(self):
        node = Node(encrypted=False)
        self.addCleanup(node.close)
        node.plain_command.remove("--insecure")
        node.plain_command.append(f"--rpc-addr=127.0.0.1:{reserve_port(node)}")
        node.start()
        node.await_log("password    stored in")
        node.stop()
        texts = {name: (node.data / name).read_text() for name in ["join-token", "postgres-password", "certs/server.key"]}
        self.assertEqual(Search("PRIVATE KEY").scan(node), {"data/NODE", "data/certs/server.key", "data/certs/node.pem"})
        node.admin.url += f"?sslmode=require&password={texts['postgres-password'].strip()}"
        node.add_key()
        self.node = node
        self.check_refused("keep the file elsewhere", *node.key_options, f"--join-token-file={node.data}/lsm/../join-token")
        self.enterContext(node).await_rewritten()
        node.restart()
        self.assertEqual({name: node.cli("encryption", "cat", name) for name in texts}, texts)
        self.assertEqual([text for text in ["PRIVATE KEY", *texts.values()] if Search(text.strip()).scan(node)], [])
        self.assertIn("BEGIN CERTIFICATE", (node.data / "certs/server.crt").read_text())
        self.assertEqual(resource.prlimit(node.process.pid, resource.RLIMIT_CORE), (0, 0))
        self.assertIn("leader", node.cli("node", "status"))
        self.assertIn("is encrypted", run(BINARY, "node", "status", "--data-dir", node.data).stderr)

    def start_with_disk_faults(self):
        node = Node()
        shim = node.directory / "shim.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", shim, REPOSITORY / "tests/disk/shim.c", "-ldl"], check=True)
        node.variables += [f"LD_PRELOAD={shim}", f"DISK_DIR={node.data.resolve()}"]
        self.start(node).await_rewritten()
        return node

    @long
    def test_rocksdb_resumes_after_a_full_disk(self):
        node = self.start_with_disk_faults()
        # This leaves the B+tree nothing to write, so the next checkpoint fails in RocksDB.
        node.stop()
        node.restart()
        node.admin.sql("CREATE TABLE filler (v text)")

        def can_write():
            with contextlib.suppress(psycopg2.errors.DiskFull):
                return node.admin.value("INSERT INTO filler VALUES (%s) RETURNING true", secrets.token_hex(2000))

        node.data.with_suffix(".full").touch()
        node.await_log("no space left on device: could not flush")
        node.data.with_suffix(".full").unlink()
        eventually("a write", can_write)
        self.insert()
        node.stop()
        self.check_rows()

    @long
    def test_the_disk_fills_during_a_copy(self):
        node = self.start_with_disk_faults()
        hangs, full = node.data.with_suffix(".hangs"), node.data.with_suffix(".full")
        copy = node.data / "log/REWRITE.tmp"

        def is_held_in_a_copy():
            node.add_key()
            node.reload()
            finished = node.log().count(FINISHED)
            eventually("a copy", lambda: copy.exists() or node.log().count(FINISHED) > finished)
            hangs.touch()
            eventually("a sync", lambda: hangs.stat().st_size or not copy.exists())
            return copy.exists() or hangs.unlink()

        eventually("a copy that waits", is_held_in_a_copy)
        hangs.rename(full)
        node.await_log("cannot finish")
        self.assertEqual(list(node.data.rglob(copy.name)), [])
        full.unlink()
        node.await_rewritten()
        self.check_rows()

    @long
    def test_a_rotation_waits_for_disk_space(self):
        node = self.start_with_disk_faults()
        # A low disk takes the keyring but no copy. A full one takes neither.
        for failures, (fault, has_new_keyring) in enumerate([("low", True), ("full", False)], 1):
            switch = node.data.with_suffix(f".{fault}")
            switch.touch()
            node.add_key()
            node.reload()
            node.await_log("cannot finish", failures)
            self.assertEqual(node.status()["is_newest_master_key"], has_new_keyring)
            self.assertEqual(node.admin.value("SELECT count(*) FROM l"), self.rows)
            switch.unlink()
            node.await_rewritten()
        self.check_rows()

    @unittest.skipUnless(os.environ.get("OLDER"), "OLDER=BINARY runs it")
    def test_the_directory_of_an_older_version_is_converted_and_then_refused_by_it(self):
        node = Node(encrypted=False)
        node.plain_command[0] = older = os.path.abspath(os.environ["OLDER"])
        self.start(node).kill()
        node.plain_command[0] = BINARY
        node.add_key()
        node.restart()
        node.await_rewritten()
        self.check_rows()
        node.kill()
        node.plain_command[0] = older
        self.check_refused("written by a newer version")
