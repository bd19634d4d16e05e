"""Generated analytic queries over three tables, for `distributed.py`. The result of each is the same text in any plan."""

from random import Random

# `{rows}` is the size of `a` and `b`. Below 50,000 a plan has one thread, and so no shuffle.
SCHEMA = """
CREATE TABLE a (k int PRIMARY KEY, r int, g int, n numeric, t text);
CREATE TABLE b (k int REFERENCES a, i int, r int, g int, n numeric, t text, PRIMARY KEY (k, i));
CREATE TABLE c (k int PRIMARY KEY, r int, g int, n numeric, t text) PARTITION BY RANGE (k);
CREATE TABLE c1 PARTITION OF c FOR VALUES FROM (MINVALUE) TO (300);
CREATE TABLE c2 PARTITION OF c DEFAULT;
INSERT INTO a SELECT k, nullif(k * 7 % ({rows} + 1), 14), nullif(k % 13, 5), k % 997 * 0.25,
  nullif(md5((k % 500)::text), md5('3')) FROM generate_series(1, {rows}) k;
INSERT INTO b SELECT k, i, CASE WHEN k % 3 = 0 THEN 1 ELSE k * i % 1009 END, nullif(k % 7, 2), k % 89 * 1.25, 'b' || k % 211
  FROM generate_series(1, {rows}, 2) k, generate_series(1, 2) i;
INSERT INTO c SELECT k, k * 31, nullif(k % 5, 0), k * 0.01, 'b' || k FROM generate_series(1, 1000) k;
ANALYZE;
"""
# A pgbench script.
WRITER = """\\set k random(1, {rows})
UPDATE a SET g = :k % 11, n = n + 1 WHERE k = :k;
DELETE FROM b WHERE k = :k AND i = 2;
INSERT INTO b VALUES (:k, 3, :k, 1, 0.50, 'new') ON CONFLICT DO NOTHING;
"""
KEYS = ["k", "k", "r"]
VALUES = ["{}.k", "{}.r", "{}.g", "{}.n", "{}.t", "{}.k % 17", "left({}.t, 2)", "coalesce({}.g, -1)", "{}.n * 2", "{}.t || 'x'"]
AGGREGATES = ["count(*)", "count({}.g)", "sum({}.r)", "sum({}.n)", "avg({}.k)", "min({}.t)", "max({}.n)", "count(DISTINCT {}.g)",
              "bool_or({}.g > 3)", "var_pop({}.g)", "sum({}.k) FILTER (WHERE {}.g = 1)", "max({}.r::float8)"]


class Generator:
    def __init__(self, seed: int, table_rows: int) -> None:
        self.random, self.table_rows = Random(seed), table_rows

    def of(self, templates: list[str], aliases: list[str]) -> str:
        return self.random.choice(templates).replace("{}", self.random.choice(aliases))

    def predicate(self, aliases: list[str]) -> str:
        number, low = self.random.randrange(13), self.random.randrange(self.table_rows)
        templates = [f"{{}}.g = {number}", f"{{}}.k % 13 <> {number}", f"{{}}.k > {low // 8}", f"{{}}.r < {low}", "{}.g IS NULL",
                     f"{{}}.t LIKE '%{number}%'", f"{{}}.n < {number * 9}.5", f"({{}}.g <> 0 AND 12 / {{}}.g > {number % 4})",
                     f"{{}}.g IN (1, {number})", f"{{}}.n > (SELECT avg(n) FROM a WHERE g = {number})",
                     f"{{}}.k < {number * 20}"]
        return self.of(templates, aliases)

    def subquery(self, aliases: list[str]) -> str:
        table, inner = self.random.choice("abc"), self.random.choice(KEYS)
        outer, where = f"{self.random.choice(aliases)}.{self.random.choice(KEYS)}", self.predicate(["s"])
        exists = f"EXISTS (SELECT FROM {table} s WHERE s.{inner} = {outer} AND {where})"
        listed = f"IN (SELECT s.{inner} FROM {table} s WHERE {where})"
        forms = [exists, f"NOT {exists}", f"{outer} {listed}", f"{outer} NOT {listed}", f"({exists} OR {outer} < 9)"]
        return self.random.choice(forms)

    def source(self, alias: str) -> str:
        grouped = "(SELECT k, min(r) r, max(g) g, sum(n) n, min(t) t FROM b GROUP BY k)"
        shuffled = "(SELECT r k, min(k) r, max(g) g, sum(n) n, min(t) t FROM a GROUP BY r)"
        both = "(SELECT k, r, g, n, t FROM a WHERE g < 6 UNION ALL SELECT k, r, g, n, t FROM b WHERE i = 1)"
        return f"{self.random.choice(['a', 'a', 'a', 'b', 'b', 'b', 'c', grouped, shuffled, both])} {alias}"

    def rows(self) -> tuple[str, list[str]]:
        """FROM and WHERE. One side of each join is a key, so no join multiplies the skewed values of `r`."""
        aliases, text = ["x"], f"FROM {self.source('x')}"
        for alias in ["y", "z"][: self.random.choice([0, 0, 1, 1, 1, 2])]:
            kind = self.random.choice(["", "", "LEFT", "RIGHT", "FULL"])
            on = f"{alias}.k = {self.random.choice(aliases)}.{self.random.choice(KEYS)}"
            text += f" {kind} JOIN {self.source(alias)} ON {on}" + (f" AND {alias}.g < 4" if self.random.random() < 0.3 else "")
            aliases.append(alias)
        predicates = [self.predicate(aliases) for _ in range(self.random.randrange(3))]
        predicates += [self.subquery(aliases)] if self.random.random() < 0.25 else []
        return f"{text} WHERE {' AND '.join(predicates) or 'true'}", aliases

    def query(self) -> str:
        (rows, aliases), kind = self.rows(), self.random.randrange(6)
        values = [self.of(VALUES, aliases) for _ in range(self.random.randint(1, 2))]
        aggregates = [self.of(AGGREGATES, aliases) for _ in range(self.random.randint(1, 3))]
        if kind == 0:
            return f"SELECT {', '.join(aggregates)} {rows}"
        columns = values + aggregates if kind < 4 else values
        select = f"SELECT {'DISTINCT ' * (kind == 4)}{', '.join(columns)} {rows}" + f" GROUP BY {', '.join(values)}" * (kind < 4)
        if kind == 1:
            return f"SELECT count(*), count(first), min(first), max(first) FROM ({select}) q (first)"
        places = self.random.sample(range(1, len(columns) + 1), len(columns))
        order = ", ".join(f"{place} {self.random.choice(['', 'DESC'])}" for place in places)
        return f"{select} ORDER BY {order} LIMIT {self.random.choice([1, 20, 200])} OFFSET {self.random.choice([0, 0, 30])}"
