"""A collection of orders on the PhantomDB that libpq's variables name: scans beside PostgreSQL, indexed work beside MongoDB."""
import argparse
import json
import random
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import psycopg
import pymongo

STATES = ["delivered", "sent", "paid", "open", "returned"]
# Name, PhantomDB's statement, and PostgreSQL's if it differs.
SCANS = [
    ("filter: @>", """SELECT count(*) FROM orders WHERE doc @> '{"state": "open", "to": {"city": "city7"}}'""", None),
    ("filter: ->>", "SELECT doc FROM orders WHERE doc->'to'->>'zip' = 'z77' ORDER BY _id", None),
    (
        "filter: doc_match",
        """SELECT count(*) FROM orders WHERE doc_match(doc, '{"total": {"$gt": 900}, "tags": "tag7"}')""",
        """SELECT count(*) FROM orders WHERE (doc->'total')::numeric > 900 AND doc->'tags' ? 'tag7'""",
    ),
    ("sum of a path", "SELECT sum((doc->>'total')::numeric) FROM orders", None),
    ("groups by a path", "SELECT doc->>'state', count(*) FROM orders GROUP BY 1 ORDER BY 1", None),
]

Work = Callable[[int], object]


def orders(count: int) -> Iterator[dict[str, Any]]:
    dice = random.Random(1)
    for number in range(count):
        yield {
            "_id": f"{number:024x}",
            "customer": dice.randrange(count // 5),
            "state": dice.choice(STATES),
            "total": dice.randrange(100_000) / 100,
            "tags": ["web", f"tag{dice.randrange(200)}"],
            "to": {"city": f"city{dice.randrange(500)}", "zip": f"z{dice.randrange(count // 10)}"},
            "items": [{"sku": f"sku-{dice.randrange(count)}", "count": dice.randrange(1, 5)}],
            "views": 0,
        }


def load(connection: Any, count: int) -> None:
    with connection.cursor().copy("COPY orders (_id, doc) FROM STDIN") as copy:
        for order in orders(count):
            copy.write_row((order["_id"], json.dumps(order)))


def timed(name: str, work: Callable[[], object]) -> None:
    start = time.perf_counter()
    work()
    print(f"{name}: {time.perf_counter() - start:.1f} s", flush=True)


def compare(name: str, runs: int, ours: Work, theirs: Work) -> None:
    """Alternates the two, which must give the same results."""
    times: tuple[list[float], list[float]] = ([], [])
    for run in range(runs):
        results = []
        for side, work in enumerate((ours, theirs)):
            start = time.perf_counter()
            results.append(work(run))
            times[side].append((time.perf_counter() - start) * 1000)
        if results[0] != results[1]:
            sys.exit(f"{name}: {results[0]} differs from {results[1]}")
    own, other = (statistics.median(side) for side in times)
    print(f"| {name} | {own:.2f} ms | {other:.2f} ms | {own / other:.2f} | {times[0][0]:.2f} ms |", flush=True)


def header(peer: str) -> None:
    print(f"\n| Medians | PhantomDB | {peer} | Ratio | PhantomDB's first run |\n|---|---|---|---|---|")


def query(connection: Any, statement: str) -> Work:
    return lambda _: connection.execute(statement).fetchall()


def scans(ours: Any, postgres: Any, options: argparse.Namespace) -> None:
    postgres.execute('CREATE TABLE orders (_id text COLLATE "C" PRIMARY KEY, doc jsonb NOT NULL)')
    timed("PostgreSQL: load", lambda: load(postgres, options.rows))
    postgres.execute("VACUUM ANALYZE orders")
    postgres.execute("CHECKPOINT")
    header("PostgreSQL")
    for name, statement, other in SCANS:
        compare(name, options.runs, query(ours, statement), query(postgres, other or statement))


def indexed(ours: Any, mongodb: Any, options: argparse.Namespace) -> None:
    mongodb.drop()
    timed("MongoDB: load", lambda: mongodb.insert_many(orders(options.rows)))
    timed("MongoDB: index", lambda: mongodb.create_index("customer"))
    find = "SELECT doc FROM orders WHERE doc_match(doc, %s)"
    update = "UPDATE orders SET doc = doc_update(doc, %s) WHERE doc_match(doc, %s)"
    change = {"$inc": {"views": 1}}

    def by_customer(run: int) -> dict[str, Any]:
        return {"customer": run * 7919 % (options.rows // 5)}

    def by_id(run: int) -> dict[str, Any]:
        return {"_id": f"{run * 104_729 % options.rows:024x}"}

    def both(name: str, wanted: Callable[[int], dict[str, Any]]) -> None:
        compare(
            f"find by {name}",
            options.operations,
            lambda run: sorted(doc["_id"] for [doc] in ours.execute(find, [json.dumps(wanted(run))])),
            lambda run: sorted(doc["_id"] for doc in mongodb.find(wanted(run))),
        )
        compare(
            f"update by {name}",
            options.operations,
            lambda run: ours.execute(update, [json.dumps(change), json.dumps(wanted(run))]).rowcount,
            lambda run: mongodb.update_many(wanted(run), change).modified_count,
        )

    header("MongoDB")
    both("_id", by_id)
    both("an index", by_customer)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--postgres", metavar="CONNINFO")
    parser.add_argument("--mongodb", metavar="URL", help="its database `bench` is overwritten")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--runs", type=int, default=7, help="of each scan")
    parser.add_argument("--operations", type=int, default=2000, help="finds and updates of each kind")
    options = parser.parse_args()
    ours = psycopg.connect(autocommit=True)
    ours.execute("CREATE EXTENSION documents; SELECT doc_create('orders')")
    timed("PhantomDB: load", lambda: load(ours, options.rows))
    timed("PhantomDB: index", lambda: ours.execute("""SELECT doc_create_index('orders', '{"customer": 1}')"""))
    timed("PhantomDB: ANALYZE", lambda: ours.execute("ANALYZE orders"))
    if options.postgres:
        scans(ours, psycopg.connect(options.postgres, autocommit=True), options)
    if options.mongodb:
        indexed(ours, pymongo.MongoClient(options.mongodb, journal=True).bench.orders, options)


if __name__ == "__main__":
    main()
