"""TPC-B on two nodes in turn, one of which streams all its changes to a consumer.

Needs Linux, psql and pgbench. Exits with 1 if the slot costs too much throughput, or its median delay is too long.
"""

import argparse
import re
import socket
import statistics
import struct
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from cluster import Cluster, temporary_cluster, wait_until

MIN_THROUGHPUT = 0.85
MAX_DELAY_MS = 20
POSTGRES_EPOCH = 946_684_800
HEADER = struct.Struct(">cI")
# XLogData has 25 bytes before the plugin's message. A Commit message ends with its end LSN and its time.
XLOG_HEADER_BYTES = 25
COMMIT = struct.Struct(">35xQq")
SLOT = "CREATE PUBLICATION bench FOR ALL TABLES; SELECT pg_create_logical_replication_slot('bench', 'pgoutput')"
START = b"START_REPLICATION SLOT bench LOGICAL 0/0 (proto_version '1', publication_names 'bench')\0"
SPANNING = "phantomdb_txn_range_spanning_commits_total"


class Consumer(threading.Thread):
    """Reads the socket itself, because a driver would take much of the CPU that it shares with the server."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        # From each commit's timestamp, which precedes its fsync, to the arrival of its Commit message.
        self.delays_ms: list[float] = []
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.send(b"", b"\0\3\0\0user\0postgres\0replication\0database\0\0")

    def send(self, kind: bytes, body: bytes) -> None:
        self.socket.sendall(kind + struct.pack(">I", len(body) + 4) + body)

    def messages(self) -> Iterator[tuple[bytes, bytes]]:
        data, at = b"", 0
        while received := self.socket.recv(1 << 16):
            data, at = data[at:] + received, 0
            while at + HEADER.size <= len(data):
                kind, length = HEADER.unpack_from(data, at)
                if at + length >= len(data):
                    break
                yield kind, data[at + HEADER.size : at + 1 + length]
                at += 1 + length

    def run(self) -> None:
        end, confirmed_at = 0, 0.0
        for kind, body in self.messages():
            if kind == b"d":
                is_keepalive = len(body) < XLOG_HEADER_BYTES
                if is_keepalive and time.monotonic() > confirmed_at + 1:
                    self.send(b"d", struct.pack(">cQQQ9x", b"r", end, end, end))
                    confirmed_at = time.monotonic()
                elif body.startswith(b"C", XLOG_HEADER_BYTES):
                    end, micros = COMMIT.unpack(body)
                    self.delays_ms.append((time.time() - POSTGRES_EPOCH) * 1000 - micros / 1000)
            elif kind == b"Z":
                self.send(b"Q", START)
            elif kind == b"E":
                raise RuntimeError(body)


class Run(NamedTuple):
    transactions: int
    cpu_seconds: float
    spanning_commits: float


def measure(node: Cluster, clients: int, seconds: int) -> Run:
    spanning, cpu = node.metric(SPANNING), sum(node.cpu_seconds())
    report = node.run(1, "pgbench", "-n", "-Mprepared", f"-c{clients}", f"-T{seconds}")
    transactions = int(re.findall(r"actually processed: (\d+)", report)[0])
    return Run(transactions, sum(node.cpu_seconds()) - cpu, node.metric(SPANNING) - spanning)


def summarize(name: str, runs: list[Run], seconds: int) -> float:
    """Prints one side, and returns its transactions."""
    transactions, cpu, spanning = map(sum, zip(*runs, strict=True))
    rate, micros = transactions / len(runs) / seconds, cpu / transactions * 1e6
    print(f"{name:15}{rate:7.0f} tps{micros:6.0f} µs of server CPU each{1 - spanning / transactions:8.1%} in one range")
    return float(transactions)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--scale", type=int, default=10)
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--seconds", type=int, default=4, help="of one side in one round")
    args = parser.parse_args()
    with temporary_cluster(args.binary) as plain, temporary_cluster(args.binary) as streaming:
        runs: dict[Cluster, list[Run]] = {plain: [], streaming: []}
        for node in runs:
            node.add()
            node.run(1, "pgbench", "-iq", "-Idtpgv", f"-s{args.scale}")
        streaming.sql(SLOT)
        consumer = Consumer(streaming.nodes[1].port)
        consumer.start()
        for turn in range(args.rounds):
            for node in (plain, streaming) if turn % 2 else (streaming, plain):
                runs[node].append(measure(node, args.clients, args.seconds))
        without = summarize("without a slot", runs[plain], args.seconds)
        streamed = summarize("with a slot", runs[streaming], args.seconds)
        wait_until(lambda: len(consumer.delays_ms) >= streamed or not consumer.is_alive())
    if len(consumer.delays_ms) != streamed:
        raise SystemExit(f"the consumer got {len(consumer.delays_ms)} of {streamed:.0f} transactions")
    percentiles = statistics.quantiles(consumer.delays_ms, n=100)
    print(f"throughput {streamed / without:.1%}; delay: median {percentiles[49]:.1f} ms, p99 {percentiles[98]:.1f} ms")
    if streamed < without * MIN_THROUGHPUT or percentiles[49] >= MAX_DELAY_MS:
        raise SystemExit(f"the targets are {MIN_THROUGHPUT:.0%} and {MAX_DELAY_MS} ms")


if __name__ == "__main__":
    main()
