"""Instructions per operation of the server, counted by Callgrind and compared with guard.json.

Needs Linux, psql, pgbench and Valgrind. Usage: guard.py BINARY [WORKLOAD ...] [--record]
"""

import argparse
import json
import re
from collections import Counter
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, temporary_cluster

BASELINE = Path(__file__).with_suffix(".json")
TOLERANCE = 1.03
# The smallest count is the one with the least background work. The first run also warms the caches.
RUNS = 3
# Only what these two call is counted: all work of sessions, and appending and applying the log. Under Callgrind, timers take
# as much again, and their share depends on the machine's load.
SESSION = "<sql_heap::account::Charged<.*> as core::future::future::Future>::poll"
RAFT = "<cluster::driver::Driver<.*>>::next_step"
SCHEMA = """
CREATE TABLE account (id int PRIMARY KEY, branch int, balance int, name text, doc jsonb) WITH (autovacuum_enabled = off);
INSERT INTO account SELECT n, n % 100, 0, 'name ' || n, jsonb_build_object('n', n) FROM generate_series(1, 2000) n;
CREATE INDEX ON account (name);
CREATE TABLE branch (id int PRIMARY KEY, balance int) WITH (autovacuum_enabled = off);
INSERT INTO branch SELECT n, 0 FROM generate_series(0, 99) n;
CREATE TABLE history (id bigserial PRIMARY KEY, account int REFERENCES account) WITH (autovacuum_enabled = off);
CREATE FUNCTION balance_of(n int) RETURNS int LANGUAGE plpgsql
  AS 'DECLARE b int; BEGIN SELECT balance INTO b FROM account WHERE id = n; RETURN b; END';
DO $$BEGIN FOR n IN 1..500 LOOP
  EXECUTE format('CREATE TABLE other_%s (id serial PRIMARY KEY, name text UNIQUE, n int CHECK (n > 0))', n);
END LOOP; END$$;
ANALYZE;
"""
READ = "SELECT balance FROM account WHERE id = :id;"
UPDATE = "UPDATE account SET balance = balance + 1 WHERE id = :id;"
INSERT = "INSERT INTO history (account) VALUES (:id);"
UPSERT = "INSERT INTO branch VALUES (:id % 100, 0) ON CONFLICT (id) DO UPDATE SET balance = branch.balance + 1;"

# Its cost must not grow with the number of other tables.
MIGRATION = """
BEGIN;
CREATE TABLE draft (id serial PRIMARY KEY, account int REFERENCES account);
ALTER TABLE draft ADD note text, ADD sent date;
CREATE INDEX ON draft (note);
ALTER TABLE draft DROP sent;
DROP TABLE draft;
COMMIT;
"""


class Workload(NamedTuple):
    script: str
    operations: int = 200
    protocol: str = "prepared"


# Reads come first, since writes leave versions for them to skip.
WORKLOADS = {
    "point-read": Workload(READ, 1000),
    "point-read-simple": Workload(READ, 500, "simple"),
    "index-read": Workload("SELECT id FROM account WHERE name = 'name ' || :id;", 500),
    "range-read": Workload("SELECT id, name FROM account WHERE id >= :id ORDER BY id LIMIT 50;"),
    "page": Workload("SELECT * FROM account ORDER BY branch, id LIMIT 10;", 10),
    "join": Workload("SELECT b.balance FROM account a JOIN branch b ON b.id = a.branch WHERE a.id = :id;", 500),
    "group": Workload("SELECT branch, sum(balance) FROM account GROUP BY branch;", 10),
    "json-scan": Workload("""SELECT count(*) FROM account WHERE doc @> '{"n": 7}';""", 10),
    "function": Workload("SELECT balance_of(:id);", 500),
    "update": Workload(UPDATE),
    "insert": Workload(INSERT),
    "upsert": Workload(UPSERT),
    "transaction": Workload("\n".join(["BEGIN;", UPDATE, READ, UPSERT, INSERT, "COMMIT;"]), 100),
    "migration": Workload(MIGRATION, 10, "simple"),
}


def inclusive_counts(profile: str) -> Counter[str]:
    """The instructions within the calls of each function. Callgrind gives a recursive call another name."""
    names = dict(re.findall(r"^c?fn=\((\d+)\) (.+)", profile, re.MULTILINE))
    counts: Counter[str] = Counter()
    for number, count in re.findall(r"^cfn=\((\d+)\).*\ncalls=.*\n.* (\d+)$", profile, re.MULTILINE):
        counts[names[number]] += int(count)
    return counts


def instructions(cluster: Cluster, workload: Workload) -> int:
    vgdb = ["vgdb", f"--vgdb-prefix={cluster.directory}/tmp/vgdb-pipe"]
    pgbench = ["pgbench", "-n", "-f-", "--random-seed=1", f"-M{workload.protocol}", f"-t{workload.operations}"]
    cluster.run(1, *vgdb, "zero")
    cluster.run(1, *pgbench, text="\\set id random(1, 2000)\n" + workload.script)
    cluster.run(1, *vgdb, "dump")
    (dump,) = cluster.directory.glob("callgrind.*")
    counts = inclusive_counts(dump.read_text())
    dump.unlink()
    roots = [SESSION] if workload.script.startswith("SELECT") else [SESSION, RAFT]
    totals = {root: sum(count for name, count in counts.items() if re.fullmatch(root, name)) for root in roots}
    if missing := [root for root in roots if not totals[root]]:
        raise SystemExit(f"the profile has no call of {missing[0]}: it was renamed or inlined")
    return sum(totals.values()) // workload.operations


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("workloads", nargs="*", default=list(WORKLOADS))
    parser.add_argument("--record", action="store_true", help="write the counts to guard.json")
    args = parser.parse_args()
    if unknown := set(args.workloads) - set(WORKLOADS):
        parser.error(f"unknown workloads: {', '.join(sorted(unknown))}")
    baseline: dict[str, int] = json.loads(BASELINE.read_text())
    counts: dict[str, int] = {}
    with temporary_cluster(args.binary) as cluster:
        cluster.add()
        cluster.sql(SCHEMA)
        # A shutdown flushes the memtable. A timer would do it during some workload, and scans of files take more instructions.
        cluster.stop(1)
        output = f"--callgrind-out-file={cluster.directory}/callgrind"
        cluster.wrapper = ["valgrind", "--tool=callgrind", "--fair-sched=yes", "--dump-line=no", output]
        cluster.start(1)
        for name in args.workloads:
            counts[name] = min(instructions(cluster, WORKLOADS[name]) for _ in range(RUNS))
            change = f"{counts[name] / baseline[name] - 1:+.1%}" if name in baseline else "new"
            print(f"{name:20}{counts[name]:12,}{change:>9}", flush=True)
    if args.record:
        BASELINE.write_text(json.dumps(baseline | counts, indent=2) + "\n")
    elif risen := [name for name, count in counts.items() if count >= baseline.get(name, 0) * TOLERANCE]:
        raise SystemExit(f"more instructions than recorded: {', '.join(risen)}")


if __name__ == "__main__":
    main()
