"""Times `phantomdb import` of a CSV file against psql's \\copy into PostgreSQL, and measures the client's memory.

The PG… variables name the PhantomDB server. Both servers lose their table `import_speed`.
"""

import argparse
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

COLUMNS = "id bigint, customer bigint, day date, shipped timestamp, price numeric, paid boolean, city text, note text"
SUMMARY = "SELECT count(*), sum(id), sum(price), max(shipped), sum(length(note)) FROM import_speed"
WORDS = ["Zürich", "London", "fragile", "express", "gift", "return", "pallet", "invoice", "morning", "neighbor"]
MAX_RATIO = 1.2
MAX_MIB = 200


def generate(path: Path, size: int) -> None:
    rng = random.Random(1)
    tails = []
    for number in range(50_000):
        day = f"202{rng.randrange(6)}-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}"
        note = " ".join(rng.choices(WORDS, k=7))
        fields = [
            str(rng.randrange(10**6)),
            day,
            f"{day} {rng.randrange(24):02}:{rng.randrange(60):02}:{rng.randrange(60):02}",
            f"{rng.uniform(0, 5000):.2f}",
            rng.choice(["true", "false"]),
            rng.choice(WORDS),
            note if number % 10 else f'"{note}, ""soon"""',
        ]
        tails.append(",".join(fields).encode())
    with path.open("wb") as file:
        file.write(",".join(column.split()[0] for column in COLUMNS.split(",")).encode() + b"\n")
        rows = 0
        while file.tell() < size:
            file.writelines(b"%d,%s\n" % row for row in enumerate(tails, rows))
            rows += len(tails)


def psql(server: str, sql: str) -> str:
    return subprocess.check_output(["psql", "-XAtq", server, "-c", "SET client_min_messages = error", "-c", sql], text=True)


def measure(label: str, server: str, command: list[str]) -> tuple[float, float, str]:
    """Returns the seconds, the client's peak memory in MiB, and a summary of the loaded rows."""
    psql(server, "DROP TABLE IF EXISTS import_speed")
    start = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit(f"{label} has failed")
    seconds, mib = time.monotonic() - start, usage.ru_maxrss / 1024
    print(f"{label}: {seconds:.1f} s; client: {usage.ru_utime + usage.ru_stime:.1f} s of CPU, {mib:.0f} MiB", flush=True)
    # Without its table, this server has no background work during the other's turn.
    return seconds, mib, psql(server, f"{SUMMARY}; DROP TABLE import_speed")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True, help="the program phantomdb")
    parser.add_argument("--postgres", required=True, help="the connection string of PostgreSQL")
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--runs", type=int, default=3)
    args = parser.parse_args()
    ratios, peaks = [], []
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        path = Path(directory, "import_speed.csv")
        generate(path, args.megabytes * 10**6)
        copy = ["-c", f"CREATE TABLE import_speed ({COLUMNS})", "-c", f"\\copy import_speed FROM '{path}' CSV HEADER"]
        for _ in range(args.runs):
            peer, _, expected = measure("\\copy into PostgreSQL", args.postgres, ["psql", "-X", args.postgres, *copy])
            seconds, mib, found = measure("phantomdb import", "postgresql://", [args.binary, "import", str(path)])
            if found != expected:
                sys.exit(f"the rows differ:\n{found}{expected}")
            ratios.append(seconds / peer)
            peaks.append(mib)
    ratio = statistics.median(ratios)
    print(f"ratio {ratio:.2f} (at most {MAX_RATIO}), memory {max(peaks):.0f} MiB (under {MAX_MIB})")
    sys.exit(ratio > MAX_RATIO or max(peaks) >= MAX_MIB)


if __name__ == "__main__":
    main()
