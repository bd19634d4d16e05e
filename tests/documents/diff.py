"""Runs generated cases on PhantomDB, in a collection without indexes and in one with them, and compares with MongoDB's answers.

Those are recorded as digests in mongodb.txt, a line for each round. With --mongodb it asks a running server.
"""
import argparse
import hashlib
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "clients" / "psql"))

from cases import Round, canonical  # noqa: E402
from libpq import Session, SqlError  # noqa: E402

RECORDED = pathlib.Path(__file__).with_name("mongodb.txt")
COLLECTIONS = ["plain", "indexed"]
CASES_PER_ROUND = 100
PAGE = 4
REFUSED = "refused"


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
        return self.attempt(lambda: self.modify(name, case) if "update" in case else self.find(name, case))

    def modify(self, name, case):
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
            return sorted(name for [name] in self.session.rows(f"SELECT _id {matches}"))
        key = f"doc_sort_key(doc, {literal(case['sort'])})"
        rows = self.session.rows(f"SELECT _id, {key} {matches} ORDER BY 2 LIMIT {PAGE}")
        if rows:
            rows += self.session.rows(f"SELECT _id, {key} {matches} AND {key} > '{rows[-1][1]}' ORDER BY 2")
        return [name for name, _ in rows]

    def end_round(self):
        scans = "SELECT coalesce(sum(idx_scan), 0) FROM pg_stat_user_indexes WHERE indexrelname LIKE 'indexed%idx'"
        self.index_scans += int(self.session.rows(scans)[0][0])


class MongoDB:
    def __init__(self, url):
        import pymongo

        self.database, self.failure = pymongo.MongoClient(url).documents_diff, pymongo.errors.OperationFailure

    def attempt(self, work):
        try:
            return work()
        except self.failure:
            return REFUSED

    def load(self, documents):
        for name in COLLECTIONS:
            self.database[name].drop()
            self.database[name].insert_many(documents)

    def index(self, keys):
        return self.attempt(lambda: bool(self.database.indexed.create_index(list(keys.items()))))

    def answer(self, name, case):
        collection = self.database[name]
        return self.attempt(lambda: self.modify(collection, case) if "update" in case else self.find(collection, case))

    def modify(self, collection, case):
        options = {"sort": [("_id", 1)], "upsert": case["upsert"], "return_document": True, "hint": "_id_"}
        after = collection.find_one_and_update(case["filter"], case["update"], **options)
        if after is None:
            return []
        collection.replace_one({"_id": after["_id"]}, canonical(after))
        return [after]

    def find(self, collection, case):
        """Its indexes only decide which documents it accepts: some of its index scans miss matches."""
        sort = case.get("sort", {"_id": 1})
        sort = sort | {"_id": list(sort.values())[-1]}
        found = collection.find(case["filter"], case.get("projection"), sort=list(sort.items()), hint=[("$natural", 1)])
        return [document if "projection" in case else document["_id"] for document in found]


def answers(server, seed):
    """Yields each step of a round with the server's answer."""
    generated = Round(seed)
    server.load(generated.documents)
    yield generated.indexes, [server.index(keys) for keys in generated.indexes]
    for _ in range(CASES_PER_ROUND):
        case = generated.case()
        yield case, canonical([server.answer(name, case) for name in COLLECTIONS])


def digest(answer):
    return hashlib.sha256(json.dumps(answer).encode()).hexdigest()[:4]


def compare(ours, mongodb, seed):
    """The number of cases that agree. A round ends at its first difference, after which the documents may differ too."""
    if mongodb:
        expected = (answer for _, answer in answers(mongodb, seed))
    else:
        expected = RECORDED.read_text().splitlines()[seed].split()
    for step, ((case, answer), theirs) in enumerate(zip(answers(ours, seed), expected, strict=True)):
        if digest(answer) != (digest(theirs) if mongodb else theirs):
            print(f"round {seed}, step {step}: {json.dumps(case)}")
            print(f"  PhantomDB {json.dumps(answer)}\n  MongoDB   {json.dumps(theirs)}")
            return max(step - 1, 0)
    ours.end_round()
    return CASES_PER_ROUND


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", type=int, default=20_000)
    parser.add_argument("--first-round", type=int, default=0)
    parser.add_argument("--mongodb", metavar="URL", help="needs pymongo")
    parser.add_argument("--record", action="store_true", help="only write MongoDB's answers")
    options = parser.parse_args()
    mongodb = options.mongodb and MongoDB(options.mongodb)
    seeds = range(options.first_round, options.first_round + options.cases // CASES_PER_ROUND)
    if options.record:
        RECORDED.write_text("".join(" ".join(digest(it) for _, it in answers(mongodb, seed)) + "\n" for seed in seeds))
        return 0
    ours = PhantomDB()
    agreed = sum(compare(ours, mongodb, seed) for seed in seeds)
    print(f"{agreed} of {options.cases} cases have MongoDB's answers; {ours.index_scans} scans of path indexes")
    return 0 if agreed == options.cases and ours.index_scans > options.cases / 20 else 1


if __name__ == "__main__":
    sys.exit(main())
