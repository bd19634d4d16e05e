"""A bridge with a network namespace for each pod, and DNS for their names. It has no route to the machine's network."""

import ipaddress
import itertools
import socket
import struct
import subprocess
import threading

from local import check, run

GATEWAY, GATEWAY_V6 = "198.18.0.1", "2001:db8::1"
A, AAAA, NXDOMAIN = 1, 28, 3


class Network:
    def __init__(self) -> None:
        check(not run(["ip", "-oneline", "link", "show", "up"]), "this needs a network namespace of its own: use run.sh")
        # Without its own MAC address, a bridge changes it as ports come and go.
        commands = f"""link set lo up
            link add pods address 02:00:00:00:00:01 up type bridge mcast_snooping 0
            address add {GATEWAY}/16 dev pods
            address add {GATEWAY_V6}/64 dev pods nodad"""
        run(["ip", "-batch", "-"], stdin=commands)
        self.numbers = itertools.count(1)
        # By address.
        self.names = {address: ["kubernetes.default.svc"] for address in (GATEWAY, GATEWAY_V6)}
        server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        server.bind(("::", 53))
        threading.Thread(target=self.serve_dns, args=(server,), daemon=True).start()

    def serve_dns(self, server: socket.socket) -> None:
        while True:
            query, client = server.recvfrom(512)
            server.sendto(self.answer(query), client)

    def answer(self, query: bytes) -> bytes:
        """The format is that of RFC 1035, section 4.1."""
        labels, at = [], 12
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode())
            at += 1 + length
        (kind,) = struct.unpack_from("!H", query, at + 1)
        known = [ipaddress.ip_address(address) for address, names in self.names.copy().items() if ".".join(labels) in names]
        found = [address.packed for address in known if kind == (A if address.version == 4 else AAAA)]
        header = query[:2] + struct.pack("!5H", 0x8580 | (0 if known else NXDOMAIN), 1, len(found), 0, 0)
        records = (struct.pack("!3HIH", 0xC00C, kind, 1, 0, len(address)) + address for address in found)
        return header + query[12 : at + 5] + b"".join(records)


class Sandbox:
    """The network namespace of a pod. No address is used twice."""

    def __init__(self, network: Network, names: list[str], gateway: str = GATEWAY) -> None:
        number = next(network.numbers)
        self.network = network
        self.gateway = gateway
        self.address = str(ipaddress.ip_address(gateway) + number)
        self.pause = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
        assert self.pause.stdout
        check(self.pause.stdout.readline(), "cannot create a network namespace")
        self.enter = ["nsenter", f"--target={self.pause.pid}", "--net"]
        run(f"ip link add pod{number} master pods up type veth peer name eth0 netns {self.pause.pid}".split())
        subnet = "16 dev eth0" if gateway == GATEWAY else "64 dev eth0 nodad"
        run([*self.enter, "ip", "-batch", "-"], stdin=f"link set lo up\nlink set eth0 up\naddress add {self.address}/{subnet}")
        network.names[self.address] = names

    def close(self) -> None:
        del self.network.names[self.address]
        self.pause.kill()
        self.pause.wait()
