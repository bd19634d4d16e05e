"""OpenLDAP's server and a mock OpenID Connect issuer, both on loopback."""

import json
import socket
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from servers import CACHE, Server, eventually, reserve_port

SLAPD = CACHE / "slapd"
BIND_PASSWORD = "marker, of the reader"
# The relative name, the role's name and the password.
PEOPLE = [
    ("ann", "ann", "pässword"),
    ("bob", "bob", "of bob"),
    (r"a\,b(*", "a,b(*", "odd"),
    ("twin1", "twin", "same"),
    ("twin2", "twin", "same"),
    ("no-role", "no-role", "right"),
    ("reader", "reader", BIND_PASSWORD),
]


def make_certificate(path):
    """Writes a self-signed certificate for 127.0.0.1, and its key beside it."""
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=provider".split()
    command += ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*command, "-out", path, "-keyout", f"{path}.key"], check=True, capture_output=True)
    return path


class Directory(Server):
    """Like Active Directory, it takes a bind with a name and an empty password as anonymous."""

    def __init__(self, certificate):
        super().__init__()
        self.tls_port = reserve_port(self)
        self.data.mkdir()
        (self.directory / "slapd.conf").write_text(
            f"include {SLAPD}/etc/ldap/schema/core.schema\nallow bind_anon_dn\n"
            f"TLSCertificateFile {certificate}\nTLSCertificateKeyFile {certificate}.key\n"
            f"database ldif\nsuffix o=test\ndirectory {self.data}\naccess to * by users read by anonymous auth\n"
        )
        entries = ["dn: o=test\nobjectClass: organization\n"]
        entries += [
            f"dn: cn={cn},o=test\nobjectClass: person\nsn: {sn}\nuserPassword: {password}\n" for cn, sn, password in PEOPLE
        ]
        slapd = ["env", f"LD_LIBRARY_PATH={next(SLAPD.glob('usr/lib/*-linux-*'))}", SLAPD / "usr/sbin/slapd"]
        subprocess.run([*slapd, "-Tadd", "-f", "slapd.conf"], input="\n".join(entries).encode(), cwd=self.directory, check=True)
        self.command = [
            *slapd,
            "-d0",
            "-f",
            "slapd.conf",
            "-h",
            f"ldap://127.0.0.1:{self.port} ldaps://127.0.0.1:{self.tls_port}",
        ]

    def await_ready(self):
        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.tls_port)) == 0

        eventually("slapd", listens)


class Documents(BaseHTTPRequestHandler):
    def do_GET(self):
        issuer = self.server
        document = {"issuer": issuer.url, "jwks_uri": f"{issuer.url}/keys"}
        if self.path == "/keys":
            issuer.fetches.append(time.monotonic())
            document = {"keys": [issuer.public_key(algorithm) for algorithm in issuer.keys]}
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Issuer(ThreadingHTTPServer):
    """Each key has the name of its algorithm as its id."""

    def __init__(self, certificate):
        super().__init__(("127.0.0.1", 0), Documents)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, f"{certificate}.key")
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url, self.fetches = f"https://127.0.0.1:{self.server_port}", []
        self.keys = dict.fromkeys(["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"], rsa.generate_private_key(65537, 2048))
        self.keys |= {"ES256": ec.generate_private_key(ec.SECP256R1()), "ES384": ec.generate_private_key(ec.SECP384R1())}
        self.keys["EdDSA"] = ed25519.Ed25519PrivateKey.generate()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def public_key(self, algorithm):
        return jwt.get_algorithm_by_name(algorithm).to_jwk(self.keys[algorithm].public_key(), as_dict=True) | {"kid": algorithm}

    def token(self, role, algorithm="RS256", key=None, header=None, **changes):
        """A claim that is changed to None is left out."""
        claims = {"iss": self.url, "aud": "db", "sub": role, "exp": time.time() + 3600} | changes
        claims = {name: value for name, value in claims.items() if value is not None}
        signing = None if algorithm == "none" else jwt.Key.load(key or self.keys[algorithm], algorithm)
        return jwt.encode(claims, signing, algorithm, {"kid": algorithm} | (header or {}))
