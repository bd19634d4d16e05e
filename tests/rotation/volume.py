"""A copy of a node's credentials, as a discarded volume has them."""

import json
import socket
import ssl
import struct

from servers import TIMEOUT

WELCOME = b"\n\0"


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


class Volume:
    def __init__(self, node):
        self.record = json.loads((node.data / "NODE").read_text())
        self.id, self.address, self.credentials = (self.record[name] for name in ["id", "address", "credentials"])
        self.pem = node.directory / "copy.pem"

    def connect(self, node):
        """Opens a connection for heartbeats, as `cluster/src/net/link.rs` does. It stays open while it is idle."""
        self.pem.write_text(self.credentials["certificate"] + self.credentials["key"])
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        tls.load_cert_chain(self.pem)
        with socket.create_connection(tuple(Volume(node).address.split(":")), TIMEOUT) as plain:
            plain.sendall(plain.recv(17))
            link = node.enter_context(tls.wrap_socket(plain))
        caller = {name: self.record[name] for name in ["id", "address", "start"]}
        hello = json.dumps({"version": "", "purpose": "Pulses", "caller": {"Node": caller}, "protobuf": True}).encode()
        link.sendall(struct.pack("<II", len(hello), crc32c(hello)) + hello)
        if link.recv(1024)[8:] != WELCOME:
            raise ConnectionRefusedError
        return link
