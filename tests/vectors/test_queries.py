"""Queries of many shapes search the index at its default settings, and return as many rows as a scan, in order."""

import unittest
from typing import Any

import psycopg2.errors
from selection import LONG
from servers import Phantom, eventually
from vectors import Vectors, await_encoded, metric

ROWS, QUERIES = (20_000, 20) if LONG else (4000, 4)
# Few queries estimate the recall less well.
MIN_RECALL = 0.95 if LONG else 0.85
TOP = "SELECT id, v <-> %(v)s FROM {} ORDER BY 2 LIMIT 10"


class Queries(unittest.TestCase):
    node: Phantom
    cursor: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Phantom())
        cls.cursor = cls.node.admin.connect().cursor()
        cls.cursor.execute("CREATE EXTENSION vector; CREATE TABLE loaded (id int, v vector(16))")
        Vectors(16).copy(cls.cursor, range(ROWS), table="loaded")
        cls.cursor.execute("CREATE TABLE items (id int PRIMARY KEY, tag int, indexed int, far bool, v vector(16))")
        cls.cursor.execute("INSERT INTO items SELECT id, id * 7 % 4000, id * 7 % 4000, (v::real[])[1] > 1, v FROM loaded")
        cls.cursor.execute("CREATE INDEX ON items (indexed); CREATE INDEX ON items USING hnsw (v vector_l2_ops); ANALYZE items")

    def setUp(self) -> None:
        self.vectors = Vectors(16)
        self.vectors.random.seed(self.id())
        self.addCleanup(self.cursor.execute, "ROLLBACK; RESET ALL; RESET ROLE")

    def rows(self, query: str, vector: str = "") -> list[Any]:
        self.cursor.execute(query, {"v": vector})
        return self.cursor.fetchall()

    def searches(self) -> float:
        return metric(self.node, "segments_searched_total")

    def check(self, query: str, *, searches: bool | None = True) -> None:
        """The query's second column is the distance. With `searches=None` the costs decide whether the index is used."""
        hits, total, before = 0, 0, self.searches()
        with self.subTest(query):
            for vector in (self.vectors.one() for _ in range(QUERIES)):
                exact = self.rows(f"SET enable_indexscan = off; {query}", vector)
                found = self.rows(f"RESET enable_indexscan; {query}", vector)
                self.assertEqual((len(found), len(set(found))), (len(exact), len(exact)))
                self.assertEqual([row[1] for row in found], sorted(row[1] for row in found))
                hits, total = hits + sum(row in exact or row[1] == exact[-1][1] for row in found), total + len(exact)
            self.assertGreaterEqual(hits, MIN_RECALL * total)
            self.assertIn(searches, (None, self.searches() > before))

    def derive(self, table: str, select: str, index: str) -> None:
        self.cursor.execute(f"CREATE TABLE {table} AS {select}")
        self.cursor.execute(f"CREATE INDEX ON {table} USING {index}")
        self.cursor.execute(f"ANALYZE {table}")

    def test_operands_and_clauses(self) -> None:
        self.cursor.execute("PREPARE top (vector, int) AS SELECT id, v <-> $1 FROM items ORDER BY 2 LIMIT $2")
        self.cursor.execute(
            "CREATE FUNCTION top(q vector) RETURNS TABLE (id int, d float8) LANGUAGE plpgsql "
            "AS 'BEGIN RETURN QUERY SELECT i.id, v <-> q FROM items i ORDER BY 2 LIMIT 10; END'"
        )
        some_id = "abs(hashtext(%(v)s)) %% 1000"
        for query in (
            "EXECUTE top (%(v)s, 10)",
            "SELECT * FROM top(%(v)s)",
            "SELECT id, %(v)s <-> v, xmin::text, ctid FROM items ORDER BY 2, id DESC LIMIT 10",
            f"SELECT id, v <-> (SELECT v FROM items WHERE id = {some_id}) FROM items ORDER BY 2 LIMIT 10",
            "SELECT n.*, a.id FROM items a, LATERAL (SELECT id, v <-> a.v FROM items ORDER BY 2 LIMIT 5) n "
            f"WHERE a.id IN (1000, {some_id}) ORDER BY 2",
            "SELECT id, v <-> %(v)s, rank() OVER (ORDER BY v <-> %(v)s) <= 10 FROM items ORDER BY v <-> %(v)s LIMIT 10",
        ):
            self.check(query)
        top = f"WITH a (id, d) AS ({TOP.format('items')})"
        self.check(f"{top} SELECT id, coalesce(d, 0) FROM a FULL JOIN (VALUES (-1)) b (id) USING (id) ORDER BY 2")
        # The batch executor runs EXCEPT ALL, and leaves only large tables to the row executor.
        self.check(f"{top} TABLE a EXCEPT ALL VALUES (-1, 0) ORDER BY 2", searches=LONG)

    def test_exact_queries(self) -> None:
        self.derive("lists", "TABLE loaded LIMIT 2000", "ivfflat (v) WITH (lists = 8)")
        self.check(TOP.format("lists"))
        for query in (
            f"SET ivfflat.probes = 8; {TOP.format('lists')}",
            f"SET enable_indexscan = off; {TOP.format('items')}",
            "SELECT id, l2_distance(v, %(v)s) FROM items ORDER BY 2 LIMIT 10",
            "SELECT id, v <=> %(v)s FROM items ORDER BY 2 LIMIT 10",
        ):
            self.check(query, searches=False)

    def test_filters(self) -> None:
        self.cursor.execute("CREATE TABLE tags (tag int PRIMARY KEY, rank int)")
        self.cursor.execute("INSERT INTO tags SELECT i, 3999 - i FROM generate_series(0, 3999) i; ANALYZE tags")
        for bound in (1, 40, 400, 2000):
            for source in ("items WHERE tag", "items WHERE indexed", "items WHERE id", "items JOIN tags USING (tag) WHERE rank"):
                self.check(TOP.format(f"{source} < {bound}"), searches=bound == 2000 or None)
        self.check(TOP.format("items WHERE far = ((%(v)s::vector::real[])[1] <= 1)"))
        self.check(TOP.format("items WHERE v <-> %(v)s > 3"))

    def test_policies(self) -> None:
        self.cursor.execute("CREATE ROLE reader; CREATE TABLE allowed (tag int PRIMARY KEY)")
        self.cursor.execute("INSERT INTO allowed SELECT generate_series(0, 3999, 2); ANALYZE allowed")
        self.cursor.execute("GRANT SELECT ON items, allowed TO reader; ALTER TABLE items ENABLE ROW LEVEL SECURITY")
        for policy in ("tag < 40", "tag < 2000", "tag IN (TABLE allowed)"):
            self.cursor.execute(f"CREATE POLICY visible ON items USING ({policy}); SET ROLE reader")
            self.check(TOP.format("items"))
            self.assertEqual(
                {row[0] for row in self.rows(f"SELECT {policy} FROM items ORDER BY v <-> %(v)s LIMIT 10", self.vectors.one())},
                {True},
            )
            self.cursor.execute("RESET ROLE; DROP POLICY visible ON items")

    def test_cached_groups_miss_no_changed_row(self) -> None:
        self.derive("groups", "SELECT id, id % 100 AS tag, v FROM loaded", "hnsw (v vector_l2_ops)")
        query = TOP.format("groups WHERE tag = 3")

        def skips_other_rows() -> bool:
            plan = str(self.rows(f"EXPLAIN ANALYZE {query}", self.vectors.one()))
            return "Index Scan using groups_v_idx" in plan and "Rows Removed" not in plan

        eventually("a search that fetches only rows of the group", skips_other_rows)
        self.cursor.execute("BEGIN; UPDATE groups SET tag = 3 WHERE tag < 8")
        self.check(query)
        self.cursor.execute("COMMIT")
        await_encoded(self.node)
        self.check(query)

    def test_partial_expression_and_partitioned_indexes(self) -> None:
        self.derive("halves", "TABLE loaded", "hnsw ((v::halfvec(16)) halfvec_cosine_ops) WHERE mod(id, 2) = 0")
        self.check("SELECT id, v::halfvec(16) <=> %(v)s FROM halves WHERE mod(id, 2) = 0 ORDER BY 2 LIMIT 10")
        self.check("SELECT id, v::halfvec(16) <=> %(v)s FROM halves ORDER BY 2 LIMIT 10", searches=False)
        self.cursor.execute(
            "CREATE TABLE parts (LIKE loaded) PARTITION BY RANGE (id); CREATE TABLE rest PARTITION OF parts DEFAULT;"
            "CREATE TABLE turned (v vector(16), id int); ALTER TABLE parts ATTACH PARTITION turned FOR VALUES FROM (0) TO (2000);"
            "INSERT INTO parts TABLE loaded"
        )
        self.cursor.execute("CREATE INDEX ON parts USING hnsw (v vector_l2_ops); ANALYZE parts")
        self.check(TOP.format("parts"))
        self.check(TOP.format("parts WHERE id < 2000 AND mod(id, 3) = 0"))

    def test_degenerate_values(self) -> None:
        norm = "array_fill(1000 ^ (id % 100 / 99.0::float8), '{16}')::vector"
        scaled = f"SELECT id, (l2_normalize(v) * {norm})::vector(16) AS v FROM loaded"
        self.derive("norms", scaled, "hnsw (v vector_ip_ops)")
        self.check("SELECT id, v <#> %(v)s FROM norms ORDER BY 2 LIMIT 10")
        copies = f"SELECT -i, v FROM loaded, generate_series(1, {50_000 if LONG else 1500}) i WHERE id = 0"
        self.derive("copies", f"SELECT * FROM loaded WHERE id < 200 UNION ALL {copies}", "hnsw (v vector_l2_ops)")
        self.check(TOP.format("copies"))
        tied = "SELECT id FROM copies ORDER BY v <-> (SELECT v FROM loaded WHERE id = 0), id DESC LIMIT 3"
        self.assertEqual(self.rows(tied), [(0,), (-1,), (-2,)])
        blank = "SELECT id, (CASE WHEN id < 3 THEN v WHEN id < 6 THEN v - v END)::vector(16) AS v FROM loaded"
        self.derive("blanks", blank, "hnsw (v vector_cosine_ops)")
        found = self.rows("SELECT least(id / 3, 2) FROM blanks ORDER BY v <=> %(v)s LIMIT 8", self.vectors.one())
        self.assertEqual([kind for (kind,) in found], [0, 0, 0, 1, 1, 1, 2, 2])

    def test_serializable_search_conflicts_with_a_nearer_row(self) -> None:
        vector, before = self.vectors.one(), self.searches()
        self.rows(f"BEGIN ISOLATION LEVEL SERIALIZABLE; {TOP.format('items')}", vector)
        self.assertGreater(self.searches(), before)
        self.node.admin.sql(
            "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM items WHERE id = -3;"
            "INSERT INTO items (id, v) VALUES (-2, %s); COMMIT",
            vector,
        )
        with self.assertRaises(psycopg2.errors.SerializationFailure):
            self.cursor.execute("INSERT INTO items (id) VALUES (-3); COMMIT")
