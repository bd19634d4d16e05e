"""Runs generated cases on PhantomDB, in a collection without indexes and in one with them, and compares with MongoDB's answers.

Those are recorded as digests in mongodb.txt and mongodb-typed.txt, a line for each round. With --mongod it starts a MongoDB.
"""
import argparse
import contextlib
import hashlib
import json
import pathlib
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "clients" / "psql"))

from cases import COLLECTIONS, REFUSED, Round, canonical, method_of  # noqa: E402
from libpq import Session, SqlError  # noqa: E402
from typed_cases import UNSTAMP, Json, TypedRound  # noqa: E402

RECORDED = {Round: "mongodb.txt", TypedRound: "mongodb-typed.txt"}
CASES_PER_ROUND = 100
PAGE = 4


def literal(value):
    return "'" + json.dumps(value).replace("'", "''") + "'"


class PhantomDB:
    def __init__(self):
        self.session = Session("")
        self.session.rows("CREATE EXTENSION IF NOT EXISTS documents")
        self.finds = self.index_scans = 0

    def attempt(self, work):
        try:
            return work()
        except SqlError as error:
            if error.state != "22023":
                raise
            return REFUSED

    def load(self, documents):
        self.session.rows("DROP TABLE IF EXISTS plain, indexed")
        for name in COLLECTIONS:
            self.session.rows(f"SELECT doc_create('{name}')")
            self.session.rows(f"INSERT INTO {name} (doc) SELECT jsonb_array_elements({literal(documents)})")

    def index(self, keys):
        return self.attempt(lambda: bool(self.session.rows(f"SELECT doc_create_index('indexed', {literal(keys)})")))

    def answer(self, name, case):
        return self.attempt(lambda: getattr(self, method_of(case))(name, case))

    def values(self, query: str) -> list[Any]:
        return [json.loads(row[0]) for row in self.session.rows(query)]

    def pipeline(self, name: str, case: Json) -> list[Any]:
        return self.values(f"SELECT * FROM doc_aggregate('{name}', {literal(case['pipeline'])})")

    def distinct(self, name: str, case: Json) -> list[Any]:
        return self.values(f"SELECT * FROM doc_distinct('{name}', '{case['distinct']}', {literal(case['filter'])})")

    def delete(self, name: str, case: Json) -> list[Any]:
        first = f"WHERE doc_match(doc, {literal(case['filter'])}) ORDER BY doc_sort_key(doc, {literal(case['sort'])}) LIMIT 1"
        return self.values(f"DELETE FROM {name} WHERE _id = (SELECT _id FROM {name} {first} FOR UPDATE) RETURNING doc")

    def stamp(self, name: str, case: Json) -> list[Any]:
        self.update(name, case | {"update": {"$currentDate": {"now": case["stamp"]}}, "upsert": False})
        return self.update(name, UNSTAMP)

    def writes(self, name: str, case: Json) -> list[Any]:
        [counts] = self.session.rows(f"SELECT * FROM doc_bulk_write('{name}', {literal(case['writes'])})")
        return [*map(int, counts), *self.values(f"SELECT doc FROM {name} ORDER BY _id")]

    def update(self, name, case):
        arguments = f"'{name}', {literal(case['filter'])}, {literal(case['update'])}, '{{}}', {case['upsert']}"
        return [json.loads(after) for [after] in self.session.rows(f"SELECT after FROM doc_modify({arguments})")]

    def find(self, name, case):
        self.finds += name == "indexed"
        self.session.rows(f"SET phantom.executor = {'batch' if self.finds % 5 == 0 else 'auto'}")
        matches = f"FROM {name} WHERE doc_match(doc, {literal(case['filter'])})"
        if "projection" in case:
            projection = literal(case["projection"])
            # MongoDB refuses a malformed one even without a match.
            self.session.rows(f"SELECT doc_project('{{}}', {projection})")
            rows = self.session.rows(f"SELECT doc_project(doc, {projection}) {matches} ORDER BY _id")
            return [json.loads(document) for [document] in rows]
        if "sort" not in case:
            rows = self.session.rows(f"SELECT _id, doc -> '_id' {matches}")
            return [json.loads(id) for _, id in sorted(rows)]
        key = f"doc_sort_key(doc, {literal(case['sort'])})"
        rows = self.session.rows(f"SELECT doc -> '_id', {key} {matches} ORDER BY 2 LIMIT {PAGE} OFFSET {case.get('skip', 0)}")
        if rows:
            rows += self.session.rows(f"SELECT doc -> '_id', {key} {matches} AND {key} > '{rows[-1][1]}' ORDER BY 2")
        return [json.loads(id) for id, _ in rows]

    def end_round(self):
        scans = "SELECT coalesce(sum(idx_scan), 0) FROM pg_stat_user_indexes WHERE indexrelname LIKE 'indexed%idx'"
        self.index_scans += int(self.session.rows(scans)[0][0])


def comparable(answer: Any, is_ordered: bool = True) -> Any:
    """Sorts what has no defined order, which includes each array in a field named `set`."""
    if isinstance(answer, dict):
        return {key: comparable(value, key != "set") for key, value in answer.items()}
    if isinstance(answer, list):
        return list(map(comparable, answer)) if is_ordered else sorted(map(comparable, answer), key=json.dumps)
    return answer


def answers(server, kind, seed):
    """Yields each step of a round with the server's answer."""
    generated = kind(seed)
    server.load(generated.documents)
    yield generated.indexes, [server.index(keys) for keys in generated.indexes]
    for _ in range(CASES_PER_ROUND):
        case = generated.case()
        is_ordered = case.get("is_ordered", "distinct" not in case)
        yield case, [comparable(canonical(server.answer(name, case)), is_ordered) for name in COLLECTIONS]


def digest(answer):
    return hashlib.sha256(json.dumps(answer).encode()).hexdigest()[:4]


def compare(ours, mongodb, kind, seed):
    """The number of cases that agree. A round ends at its first difference, after which the documents may differ too."""
    if mongodb:
        expected = (answer for _, answer in answers(mongodb, kind, seed))
    else:
        expected = pathlib.Path(__file__).with_name(RECORDED[kind]).read_text().splitlines()[seed].split()
    for step, ((case, answer), theirs) in enumerate(zip(answers(ours, kind, seed), expected, strict=True)):
        if digest(answer) != (digest(theirs) if mongodb else theirs):
            print(f"round {seed}, step {step}: {json.dumps(case)}")
            print(f"  PhantomDB {json.dumps(answer)}\n  MongoDB   {json.dumps(theirs)}")
            return max(step - 1, 0)
    ours.end_round()
    return CASES_PER_ROUND


def main(cleanup: contextlib.ExitStack) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", type=int, default=20_000)
    parser.add_argument("--first-round", type=int, default=0)
    parser.add_argument("--typed", action="store_true", help="the cases with dates, binary values and pipelines")
    parser.add_argument("--mongod", metavar="PROGRAM", help="needs pymongo")
    parser.add_argument("--record", action="store_true", help="only write MongoDB's answers")
    options = parser.parse_args()
    kind, mongodb = TypedRound if options.typed else Round, None
    if options.mongod:
        from mongodb import MongoDB

        mongodb = MongoDB(options.mongod, cleanup)
    seeds = range(options.first_round, options.first_round + options.cases // CASES_PER_ROUND)
    if options.record:
        lines = (" ".join(digest(it) for _, it in answers(mongodb, kind, seed)) + "\n" for seed in seeds)
        pathlib.Path(__file__).with_name(RECORDED[kind]).write_text("".join(lines))
        return 0
    ours = PhantomDB()
    agreed = sum(compare(ours, mongodb, kind, seed) for seed in seeds)
    print(f"{agreed} of {options.cases} cases have MongoDB's answers; {ours.index_scans} scans of path indexes")
    return 0 if agreed == options.cases and ours.index_scans > options.cases / 20 else 1


if __name__ == "__main__":
    with contextlib.ExitStack() as stack:
        sys.exit(main(stack))
