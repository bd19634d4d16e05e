"""Logins through a follower of three nodes. The database's name selects the rule."""

import base64
import contextlib
import itertools
import json
import os
import pwd
import select
import socket
import struct
import subprocess
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock
from urllib.error import HTTPError
from urllib.request import Request

import psycopg2
from cryptography.hazmat.primitives.asymmetric import ed25519
from libpq_oauth import log_in
from providers import BIND_PASSWORD, Directory, Issuer, make_certificate
from selection import short
from servers import BINARY, HTTP, POSTGRES_18, TIMEOUT, Cluster, Postgres, eventually

ADMIN = "host all postgres 127.0.0.1/32 trust\n"
LOCAL = "local all all peer map=machine\nhostssl postgres all 127.0.0.1/32 cert map=machine\n"
BIND_SUCCESS = bytes.fromhex("300c02010161070a010004000400")
# Failures are spread over many roles, so that no login is throttled.
SPARE_ROLES = [f"spare{number}" for number in range(6)]
ROLES = ["ann", "bob", "a,b(*", "an*", "twin", "no-entry", *SPARE_ROLES]
MAPS = rf"""staff /^(.*)@example\.com$ \1
staff "Ann Lee" ann
others "Ann Lee" bob
machine {pwd.getpwuid(os.geteuid()).pw_name} ann
machine provider ann
"""


def rules_file(rules):
    return ADMIN + "".join(f"host {database} all 127.0.0.1/32 {method}\n" for database, method in rules.items())


def populate(admin, databases):
    admin.sql("".join(f'CREATE ROLE "{role}" LOGIN;' for role in ROLES))
    for database in databases:
        admin.sql(f"CREATE DATABASE {database}")


class Wire:
    """Sends what libpq refuses to, such as an empty password."""

    def __init__(self, port, database, role):
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT)
        self.file = self.socket.makefile("rb")
        self.request = self.send(b"", f"\0\3\0\0user\0{role}\0database\0{database}\0\0".encode())

    def send(self, kind, body):
        """Returns "ok", an error's SQLSTATE and message, or the server's next request."""
        self.socket.sendall(kind + struct.pack("!i", len(body) + 4) + body)
        while True:
            kind, length = struct.unpack("!ci", self.file.read(5))
            body = self.file.read(length - 4)
            if kind == b"R" and body != bytes(4):
                return body[4:]
            if kind in b"ZE":
                self.file.close()
                self.socket.close()
                fields = {field[:1]: field[1:] for field in body.decode().split("\0")}
                return "ok" if kind == b"Z" else f"{fields['C']} {fields['M']}"

    def password(self, password):
        return self.send(b"p", password.encode() + b"\0")

    def bearer(self, message):
        return self.send(b"p", b"OAUTHBEARER\0" + struct.pack("!i", len(message)) + message.encode())


class SignOn(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        files = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        trusted, other = make_certificate(files / "trusted"), make_certificate(files / "other")
        directory, cls.issuer = cls.enterClassContext(Directory(trusted)), cls.enterClassContext(Issuer(trusted))
        cls.broken = cls.enterClassContext(socket.create_server(("127.0.0.1", 0)))
        cls.broken.settimeout(TIMEOUT)
        ldap, affixes = f"ldap ldapserver=127.0.0.1 ldapport={directory.port}", 'ldapprefix="cn=" ldapsuffix=",o=test"'
        search = f'{ldap} ldapbasedn="o=test" ldapbinddn="cn=reader,o=test" ldapbindpasswd="{BIND_PASSWORD}"'
        url = f'ldap ldapbinddn="cn=reader,o=test" ldapbindpasswd="{BIND_PASSWORD}" '
        url += f"ldapurl=ldap://127.0.0.1:{directory.port}/o=test"
        oidc = f"issuer={cls.issuer.url} audience=db tls_ca={trusted}"
        cls.common = {
            "affixes": f"{ldap} {affixes}",
            "by_attribute": f"{search} ldapsearchattribute=sn",
            "by_filter": f'{search} ldapsearchfilter="(&(sn=$username)(!(cn=bob)))"',
            "by_url": f"{url}??one?(%26(sn=$username)(!(cn=bob)))",
        }
        cls.silent = cls.enterClassContext(socket.create_server(("127.0.0.1", 0)))
        cls.silent.settimeout(TIMEOUT)
        cls.rules = cls.common | {
            "first_silent": f'{ldap} {affixes} ldapserver="127.0.0.1:{cls.silent.getsockname()[1]} 127.0.0.1"',
            "slash": f"oauth {oidc} scope=openid issuer={cls.issuer.url}/",
            "start_tls": f"{ldap} {affixes} ldaptls=1 tls_ca={trusted}",
            "ldaps": f"{ldap} {affixes} ldapscheme=ldaps ldapport={directory.tls_port} tls_ca={trusted}",
            "untrusted": f"{ldap} {affixes} ldaptls=1 tls_ca={other}",
            "two_servers": f'{ldap} {affixes} ldapserver="127.0.0.1:{cls.broken.getsockname()[1]} 127.0.0.1"',
            "url_sub": f"{url}?sn?sub",
            "url_base": f"{url}?sn",
            "hung": f"{ldap} {affixes} ldapport={cls.broken.getsockname()[1]}",
            "mapped": f"jwt {oidc} map=staff",
            "empty_map": f"jwt {oidc} map=nobody",
            "jwt": f"jwt {oidc}",
            "email": f"jwt {oidc} claim=email",
            "untrusted_issuer": f"jwt {oidc} tls_ca={other}",
            "oauth": f'oauth {oidc} scope="openid db"',
        }
        cls.files, cls.hba, cls.ident = files, files / "hba", files / "ident"
        cls.hba.write_text(rules_file(cls.rules) + LOCAL)
        cls.ident.write_text(MAPS)
        access = [f"--hba-file={cls.hba}", f"--ident-file={cls.ident}", f"--socket-dir={files}", f"--tls-client-ca={trusted}"]
        cls.cluster = Cluster(3, *access, "--join-token=0123456789abcdef", "--election-timeout=2s")
        for node in cls.cluster.nodes:
            node.command.remove("--insecure")
        populate(cls.enterClassContext(cls.cluster).admin, cls.rules)
        cls.spare_roles = itertools.cycle(SPARE_ROLES)

    def setUp(self):
        self.leader = self.cluster.leader()
        self.node = next(node for node in self.cluster.nodes if node is not self.leader)

    def login(self, database, role, password):
        return Wire(self.node.port, database, role).password(password)

    def session(self, database, role, password):
        connection = psycopg2.connect(host="127.0.0.1", port=self.node.port, dbname=database, user=role, password=password)
        connection.autocommit = True
        return self.enterContext(contextlib.closing(connection)).cursor()

    def test_ldap_answers_as_postgres(self):
        postgres = Postgres()
        (postgres.data / "pg_hba.conf").write_text(rules_file(self.common))
        populate(self.enterContext(postgres).admin, self.common)
        attempts = [("ann", "pässword"), ("bob", "of bob"), ("bob", "pässword"), ("an*", "pässword")]
        attempts += [("twin", "same"), ("no-entry", "x"), ("no-role", "right")]
        for database, (role, password) in itertools.product(self.common, attempts):
            with self.subTest(database=database, role=role):
                self.assertEqual(self.login(database, role, password), Wire(postgres.port, database, role).password(password))

    @short
    def test_ldap_escapes_names_and_rejects_an_empty_password(self):
        for database in self.common:
            self.assertEqual(self.login(database, "a,b(*", "odd"), "ok")
            self.assertIn("28000", self.login(database, "a,b(*", ""))

    def test_certificates_of_providers_are_verified(self):
        for database in ["start_tls", "ldaps"]:
            cursor = self.session(database, "ann", "pässword")
            cursor.execute("SELECT system_user")
            self.assertEqual(cursor.fetchone(), ("ldap:cn=ann,o=test",))
        self.assertIn("28000", self.login("untrusted", "ann", "pässword"))
        self.assertIn("28000", self.login("untrusted_issuer", "ann", self.issuer.token("ann")))

    def test_a_broken_directory_holds_up_nobody_else_and_is_passed_over(self):
        truncated, endless = bytes.fromhex("30050201016100"), bytes.fromhex("30847fffffff") + bytes(20_000)
        nested = b"".join(b"\x30\x82" + struct.pack("!h", 4 * depth) for depth in reversed(range(2000)))
        for response in [truncated, endless, nested]:
            with ThreadPoolExecutor() as pool:
                waiting = pool.submit(self.login, "two_servers", "ann", "pässword")
                with self.broken.accept()[0] as connection:
                    self.assertEqual(self.login("affixes", "ann", "pässword"), "ok")
                    connection.sendall(response)
                    self.assertEqual(waiting.result(), "ok")

    def test_a_silent_directory_gets_only_anonymous_probes_until_it_responds(self):
        def next_bind():
            connection = self.enterContext(self.silent.accept()[0])
            return connection, connection.recv(1024)

        self.assertEqual(self.login("first_silent", "ann", "pässword"), "ok")
        self.assertIn(b"cn=ann", next_bind()[1])
        self.assertEqual(self.login("first_silent", "ann", "pässword"), "ok")
        probe, request = next_bind()
        self.assertNotIn(b"cn=ann", request)
        probe.sendall(BIND_SUCCESS)

        def is_asked_first():
            self.assertEqual(self.login("first_silent", "ann", "pässword"), "ok")
            return select.select([self.silent], [], [], 0)[0] and b"cn=ann" in next_bind()[1]

        eventually("a login that asks the first server again", is_asked_first)

    def test_the_final_slash_of_an_issuer_reaches_the_client(self):
        status = json.loads(Wire(self.node.port, "slash", "ann").bearer("n,,\1auth=\1\1"))
        self.assertEqual(status["openid-configuration"], f"{self.issuer.url}//.well-known/openid-configuration")

    def test_wrong_rules_are_explained_without_the_bind_password(self):
        ldap = "ldap ldapserver=localhost"
        self.addCleanup(self.hba.write_text, self.hba.read_text())
        for rule, error in [
            ("ldap", 'requires argument "ldapserver"'),
            (ldap, 'requires argument "ldapbasedn"'),
            ("ldap ldapserver=ldap.invalid ldapprefix=a", "needs ldaptls=1"),
            (f"{ldap} ldapprefix=a ldaptls=yes", "ldaptls must be"),
            (f"{ldap} ldapprefix=a ldapbasedn=b", "cannot mix"),
            (f"{ldap} ldapbasedn=b ldapsearchfilter=(cn=ann)", "with $username"),
            (f"{ldap} ldapbasedn=b ldapbindpasswd=a,marker", "quote values"),
            (f"{ldap} ldapbasedn=b ldapbindpasswd=marker", "ldapbindpasswd=********"),
            ("jwt issuer=http://issuer.invalid audience=a", "not an https URL"),
            ("jwt issuer=https://issuer.invalid", 'requires argument "audience"'),
            ("ldap ldapurl=localhost", "has no scheme"),
            ("ldap ldapurl=http://localhost/b", "invalid ldapscheme"),
            ("ldap ldapurl=ldap://a:marker@localhost/b", "could not parse LDAP URL"),
            ("ldap ldapurl=ldap://localhost/b??deep", "the scope must be"),
            ("ldap ldapurl=ldap://ldap.invalid/b", "needs ldaptls=1"),
            (f"{ldap} ldapprefix=a map=staff", "only valid for"),
            ("trust ldapserver=localhost", "unrecognized authentication option"),
        ]:
            self.hba.write_text(f"host all all all {rule}")
            shown = self.node.admin.value("SELECT concat(error, options) FROM pg_hba_file_rules")
            self.assertIn(error, shown)
            self.assertNotIn("marker", shown)

    def test_the_scope_of_an_ldap_url(self):
        self.assertEqual(self.login("url_sub", "bob", "of bob"), "ok")
        self.assertIn("28000", self.login("url_base", "bob", "of bob"))

    def test_a_hung_directory_takes_only_its_own_share_of_the_checks(self):
        with ThreadPoolExecutor(16) as pool, contextlib.ExitStack() as accepted:
            waiting = [pool.submit(self.login, "hung", "ann", "pässword") for _ in range(16)]
            connections = [accepted.enter_context(self.broken.accept()[0]) for _ in waiting]
            self.assertEqual(self.login("affixes", "ann", "pässword"), "ok")
            for connection in connections:
                connection.recv(1024)
                connection.sendall(BIND_SUCCESS)
            self.assertEqual({login.result() for login in waiting}, {"ok"})

    def test_a_map_turns_the_name_in_a_token_into_roles(self):
        for name, role in [("Ann Lee", "ann"), ("bob@example.com", "bob")]:
            cursor = self.session("mapped", role, self.issuer.token(name))
            cursor.execute("SELECT current_user, system_user")
            self.assertEqual(cursor.fetchone(), (role, f"jwt:{name}"))
        for name, role in [("Ann Lee", "bob"), ("twin", "twin"), ("twin@example.com\n", "twin"), ("bob@example.com", "an*")]:
            self.assertIn("28000", self.login("mapped", role, self.issuer.token(name)))
        self.assertIn("28000", self.login("empty_map", "ann", self.issuer.token("ann")))

    def test_maps_apply_to_sockets_and_certificates(self):
        certificate = {"sslmode": "require", "sslcert": self.files / "trusted", "sslkey": self.files / "trusted.key"}
        for options in [{"host": self.files}, {"host": "127.0.0.1", **certificate}]:
            psycopg2.connect(port=self.node.port, dbname="postgres", user="ann", **options).close()
            with self.assertRaisesRegex(psycopg2.OperationalError, "authentication failed"):
                psycopg2.connect(port=self.node.port, dbname="postgres", user="provider", **options)

    def test_the_view_of_the_maps_explains_wrong_lines(self):
        self.addCleanup(self.ident.write_text, MAPS)
        self.assertEqual(self.node.admin.sql("TABLE pg_ident_file_mappings")[1], (2, "staff", "Ann Lee", "ann", None))
        for line, error in [("m a", "missing"), ("m a,b c", "multiple"), ("m /( c", "parentheses"), ("m a all", "sets of roles")]:
            self.ident.write_text(line)
            self.assertIn(error, self.node.admin.value("SELECT error FROM pg_ident_file_mappings"))

    @unittest.skipUnless((POSTGRES_18 / "pg_config").exists(), "POSTGRES_18 does not name the programs of PostgreSQL 18")
    def test_oauthbearer_with_libpq_18(self):
        options = f"host=127.0.0.1 port={self.node.port} dbname=oauth user=ann oauth_issuer={self.issuer.url} oauth_client_id=a"
        self.assertEqual(log_in(POSTGRES_18, options, self.issuer.token("ann")), ("openid db", ""))
        self.assertIn("OAuth bearer authentication failed", log_in(POSTGRES_18, options, self.issuer.token("bob"))[1])

    @short
    def test_valid_tokens(self):
        for algorithm in self.issuer.keys:
            self.assertEqual(self.login("jwt", "ann", self.issuer.token("ann", algorithm)), "ok", algorithm)
        self.assertEqual(self.login("email", "ann", self.issuer.token("7", email="ann", email_verified=True)), "ok")
        cursor = self.session("jwt", "ann", self.issuer.token("ann", aud=["a", "db"], groups=["postgres"] * 2000))
        cursor.execute("SELECT pg_has_role('postgres', 'member')")
        self.assertEqual(cursor.fetchone(), (False,))

    @short
    def test_invalid_tokens(self):
        modulus = base64.urlsafe_b64decode(self.issuer.public_key("RS256")["n"] + "==")
        wrong = [{"iss": self.issuer.url + "/"}, {"aud": "dba"}, {"aud": None}, {"sub": "ann"}, {"exp": None}]
        wrong += [{"exp": time.time() - 60}, {"exp": "9999999999"}, {"nbf": time.time() + 3600}, {"nbf": "9999999999"}]
        wrong += [
            {"algorithm": "none", "header": {"kid": "RS256"}},
            {"algorithm": "HS256", "key": modulus, "header": {"kid": "RS256"}},
        ]
        wrong += [{"algorithm": "EdDSA", "key": ed25519.Ed25519PrivateKey.generate()}, {"header": {"kid": "unknown"}}]
        for changes, role in zip(wrong, self.spare_roles, strict=False):
            outcome = self.login("jwt", role, self.issuer.token(role, **changes))
            self.assertEqual(outcome, f'28000 JWT authentication failed for user "{role}"', changes)
        self.assertIn("28000", self.login("email", "ann", self.issuer.token("ann", email="ann")))

    def test_keys_are_fetched_again_at_a_limited_rate(self):
        old, known = self.issuer.token("ann", "EdDSA"), len(self.issuer.fetches)
        self.assertEqual(self.login("jwt", "ann", old), "ok")
        self.issuer.keys["EdDSA"] = ed25519.Ed25519PrivateKey.generate()
        eventually(
            "the new key", lambda: self.login("jwt", role := next(self.spare_roles), self.issuer.token(role, "EdDSA")) == "ok"
        )
        self.assertIn("28000", self.login("jwt", "ann", old))
        for earlier, later in itertools.pairwise(self.issuer.fetches[known:]):
            self.assertGreaterEqual(later - earlier, 5)

    def test_oauthbearer(self):
        wire = Wire(self.node.port, "oauth", "ann")
        self.assertEqual(wire.request, b"OAUTHBEARER\0\0")
        self.assertEqual(wire.bearer(f"n,,\1host=a\1auth=Bearer {self.issuer.token('ann')}\1\1"), "ok")
        discovery = f"{self.issuer.url}/.well-known/openid-configuration"
        for value in ["", f"Bearer {self.issuer.token('bob')}"]:
            wire = Wire(self.node.port, "oauth", "ann")
            status = json.loads(wire.bearer(f"n,,\1auth={value}\1\1"))
            self.assertEqual(status, {"status": "invalid_token", "openid-configuration": discovery, "scope": "openid db"})
            self.assertEqual(wire.send(b"p", b"\1"), '28000 OAuth bearer authentication failed for user "ann"')
        for message in ["", "n,a=postgres,\1auth=Bearer a\1\1", "n,,\1auth=\1auth=\1\1", "n,,\1auth=Basic a\1\1"]:
            self.assertIn("08P01", Wire(self.node.port, "oauth", "ann").bearer(message))

    def test_the_console_logs_in_and_no_log_or_bundle_has_a_secret(self):
        def post(path, body, **headers):
            url = f"http://127.0.0.1:{self.node.http_port}/api/v1/{path}"
            return HTTP.open(
                Request(url, json.dumps(body).encode(), {"Content-Type": "application/json", **headers}), timeout=TIMEOUT
            )

        token = self.issuer.token("ann", groups=["staff"] * 2000)
        for database, password in [("by_filter", "pässword"), ("jwt", token), ("oauth", token)]:
            with post("login", {"user": "ann", "password": password, "database": database}) as response:
                headers = {
                    "Cookie": response.headers["Set-Cookie"].split(";")[0],
                    "X-PhantomDB-Token": json.load(response)["token"],
                }
            post("sessions", {}, **headers).close()
            with self.assertRaises(HTTPError) as raised:
                post("login", {"user": "stranger", "password": password, "database": database})
            self.assertEqual(raised.exception.code, 401)
            raised.exception.close()
        logs = eventually(
            "the reason", lambda: "names another role" in (text := "".join(n.log() for n in self.cluster.nodes)) and text
        )
        bundle = self.files / "bundle.tar"
        command = [BINARY, "debug", "bundle", "--include-values", f"--output={bundle}", f"--url={self.node.admin.url}"]
        subprocess.run(command, check=True, capture_output=True)
        self.assertIn(b"hba_file", bundle.read_bytes())
        for secret in [BIND_PASSWORD, "pässword", token[:40]]:
            self.assertNotIn(secret, logs)
            self.assertNotIn(secret.encode(), bundle.read_bytes())

    def test_a_session_survives_a_failover_without_a_valid_token(self):
        cursor = self.session("jwt", "ann", self.issuer.token("ann"))
        self.enterContext(mock.patch.dict(self.issuer.keys, clear=True))
        self.leader.restart()
        self.cluster.await_ready()
        cursor.execute("SELECT current_user")
        self.assertEqual(cursor.fetchone(), ("ann",))
