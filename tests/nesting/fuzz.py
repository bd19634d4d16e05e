"""Nests and repeats the productions of the grammar and the input of each type, as a role without privileges.

Any answer and any SQL error but an internal one is right. The server must live on and stay within its memory.
"""

import argparse
import collections
import contextlib
import dataclasses
import itertools
import random
import re
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import psycopg2
from servers import Phantom

HERE = Path(__file__).parent
GRAMMAR = HERE.parents[1] / "sql/syntax/tests/grammar/statements.sql"
MEMORY_MIB, MAX_RESIDENT_MIB = 512, 768
CAP_MIB = 1536
"""A server that grows beyond this is killed, so that it cannot take the machine's memory."""
MAX_TEXT = 32 << 20
"""Longer statements get fewer repetitions."""
SCHEMA = """
    CREATE EXTENSION ltree; CREATE EXTENSION intarray; CREATE EXTENSION hstore; CREATE EXTENSION cube; CREATE EXTENSION vector;
    CREATE ROLE plain LOGIN; GRANT CREATE ON SCHEMA public TO plain; GRANT CREATE ON DATABASE postgres TO plain; SET ROLE plain;
    CREATE TABLE t (a int PRIMARY KEY, s text, b bool, v int[], j jsonb);
    INSERT INTO t VALUES (1, 'x', true, '{1}', '{"k": 1}'), (2, 'y', false, NULL, NULL);
    CREATE TABLE u (k int PRIMARY KEY); INSERT INTO u VALUES (1);
    CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE RETURN n + n;
    CREATE FUNCTION slow(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM u); END'"""


@dataclasses.dataclass
class Trial:
    production: str
    place: str
    count: int
    executor: str

    def __post_init__(self) -> None:
        size = sum(map(len, re.findall("«(.*?)»", self.production))) * self.place.count("{}")
        self.count = min(self.count, MAX_TEXT // max(size, 1))

    def repeated(self, part: re.Match[str]) -> str:
        if "{n}" not in part[1] and "{p}" not in part[1]:
            return part[1] * self.count
        return "".join(part[1].replace("{n}", str(n + 1)).replace("{p}", str(n)) for n in range(self.count))

    def sql(self) -> str:
        text = re.sub("«(.*?)»", self.repeated, self.production).replace("{n}", str(self.count)).replace("{newline}", "\n")
        return re.sub("(?<!'){}", lambda _: text, self.place)


def sections() -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for line in (HERE / "productions.txt").read_text().splitlines():
        if line.startswith("["):
            lines = found[line.strip("[]")] = []
        elif line and not line.startswith("#"):
            lines.append(line)
    return found


def pumped(statement: str, chance: random.Random) -> str:
    """Marks one run of a statement's tokens for repetition, or one on each side of a core."""
    tokens = re.findall(r"'[^']*'|\w+|[-+*/<>=~!@#%^&|?:]+|\S", statement)
    cuts = sorted(chance.choices(range(len(tokens) + 1), k=chance.choice([2, 4])))
    for cut, mark in reversed(list(zip(cuts, "«»«»", strict=False))):
        tokens.insert(cut, mark)
    return " ".join(tokens)


def trials(options: argparse.Namespace) -> Iterator[Trial]:
    """Each round has `--listed` productions, and `--pumped` statements of the parser's tests."""
    chance, table = random.Random(options.seed), sections()
    listed = [(it, table[f"{name} places"]) for name in table if not name.endswith(" places") for it in table[name]]
    statements = [line for line in GRAMMAR.read_text().splitlines() if line and not line.startswith("#")]
    for _ in itertools.count() if options.minutes else range(options.rounds):
        others = [(pumped(statement, chance), ["{}"]) for statement in chance.choices(statements, k=options.pumped)]
        for production, places in chance.sample(listed, options.listed or len(listed)) + others:
            count = round(options.min_count * (options.max_count / options.min_count) ** chance.random())
            trial = Trial(production, chance.choice(places), count, chance.choice(["auto", "batch"]))
            if re.search(options.only, production):
                yield trial


def peak_mib(server: Phantom) -> int:
    """Returns the greatest resident size since `forget_peak`."""
    peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())
    return int(peak[1]) >> 10 if peak else 0


def forget_peak(server: Phantom) -> None:
    Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")


@contextlib.contextmanager
def watchdog(server: Phantom, seconds: float) -> Iterator[list[str]]:
    """Kills a server that outgrows the cap or does not answer in time, and adds the reason to the list."""
    reasons: list[str] = []
    answered, deadline = threading.Event(), time.monotonic() + seconds

    def watch() -> None:
        while not reasons and not answered.wait(0.05):
            if peak_mib(server) > CAP_MIB:
                reasons.append(f"the server grew beyond {CAP_MIB} MiB")
            elif time.monotonic() > deadline:
                reasons.append("it hung")
        if reasons:
            server.process.kill()

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield reasons
    finally:
        answered.set()
        thread.join()


def outcome(server: Phantom, trial: Trial, options: argparse.Namespace) -> tuple[str, float]:
    """Runs a trial in a transaction that is rolled back. Returns its SQLSTATE, and the seconds that it took."""
    with contextlib.closing(server.admin.connect(user="plain")) as connection, connection.cursor() as cursor:
        cursor.execute(f"SET phantom.executor = {trial.executor}; SET statement_timeout = {options.timeout_ms}; BEGIN")
        # The timeout starts again with each statement of a text, so a cancel ends a text that has many.
        late = threading.Timer(options.timeout_ms / 1000, connection.cancel)
        text, state = trial.sql(), "00000"
        began = time.monotonic()
        late.start()
        try:
            cursor.execute(text)
        except psycopg2.Error as error:
            state = error.pgcode or ("lost" if connection.closed else "00000")
            # PostgreSQL reports a bad XPath as an internal error too.
            state = "XPath" if "XPath" in str(error) else state
        late.cancel()
        late.join()
        return state, time.monotonic() - began


def fault(server: Phantom, state: str, seconds: float, options: argparse.Namespace) -> str | None:
    if state == "lost":
        log = re.findall(r"overflowed its stack|panicked.*\n.*|memory allocation.*", server.log())[-1:]
        return f"the connection or the server ended: {log}"
    if (peak := peak_mib(server)) > MAX_RESIDENT_MIB:
        return f"the server took {peak} MiB"
    if state.startswith("XX"):
        return f"the internal error {state}"
    if options.max_delay and seconds > options.timeout_ms / 1000 + options.max_delay:
        return f"it ended after {seconds:.1f} s, with {state}"
    return None


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--minutes", type=float, help="run for this long, in place of --rounds")
    parser.add_argument("--listed", type=int, help="productions in each round, if not all")
    parser.add_argument("--pumped", type=int, default=100, help="statements of the parser's tests in each round")
    parser.add_argument("--only", default="", help="a regular expression that selects productions")
    parser.add_argument("--min-count", type=int, default=10)
    parser.add_argument("--max-count", type=int, default=1_000_000)
    parser.add_argument("--timeout-ms", type=int, default=1000)
    parser.add_argument("--max-delay", type=float, help="fail if a statement ends more seconds than this after its timeout")
    parser.add_argument("--hang-seconds", type=float, default=120, help="after this long the server is killed")
    parser.add_argument("--verbose", action="store_true")
    return parser.parse_args()


def main() -> int:
    options = arguments()
    print(f"--seed {options.seed}", flush=True)
    states: collections.Counter[str] = collections.Counter()
    faults, end = 0, time.monotonic() + 60 * (options.minutes or float("inf"))
    with Phantom(memory=f"{MEMORY_MIB}MiB") as server:
        server.admin.sql(SCHEMA)
        for trial in itertools.takewhile(lambda _: time.monotonic() < end, trials(options)):
            forget_peak(server)
            with watchdog(server, options.hang_seconds) as killed:
                state, seconds = outcome(server, trial, options)
            states[state] += 1
            if options.verbose:
                print(f"{state} {seconds:5.2f} s  {trial}", flush=True)
            if found := killed[0] if killed else fault(server, state, seconds, options):
                print(f"FAIL  {found}: {trial}", flush=True)
                faults += 1
                server.restart()
    print(f"{states.total()} statements, {faults} faults; SQLSTATEs: {dict(states.most_common())}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
