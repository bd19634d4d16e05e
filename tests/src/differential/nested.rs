//! Queries that have one right list of rows. Every relation has the integer columns `a`, `b` and `c`, so any can stand in
//! any other; whatever picks rows by their order sorts by all three.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};

/// Names and rows: less than a batch, several batches, and enough for several threads.
const TABLES: [(&str, u64); 4] = [("tiny", 40), ("small", 300), ("middle", 9_000), ("large", 52_000)];
/// Pairs of rows that a join or a correlated subquery may have to look at.
const MAX_PAIRS: u64 = 3_000_000;

/// Makes the tables. `a` ascends with the key, `b` has few values, `c` many; all have nulls.
pub(super) fn tables(options: impl Fn(u64) -> String) -> impl Iterator<Item = String> {
    TABLES.into_iter().flat_map(move |(name, rows)| {
        [
            format!("CREATE TABLE {name} (id int PRIMARY KEY, a int, b int, c int) {}", options(rows)),
            format!(
                "INSERT INTO {name} SELECT g, CASE WHEN g % 11 > 0 THEN g / 3 END, \
                 CASE WHEN g % 7 > 0 THEN g * 13 % 17 END, CASE WHEN g % 5 > 0 THEN g * 7919 % {rows} END \
                 FROM generate_series(1, {rows}) g"
            ),
            format!("ANALYZE {name}"),
        ]
    })
}

/// What can stand in FROM, and its maximum number of rows.
struct Relation {
    sql: String,
    rows: u64,
}

impl Relation {
    fn of(query: &str, rows: u64) -> Relation {
        Relation { sql: format!("({query})"), rows }
    }
}

pub(super) struct Queries(pub(super) StdRng);

impl Queries {
    pub(super) fn any(&mut self) -> String {
        let depth = self.pick(&[2, 2, 3]);
        let from = self.relation(depth, u64::MAX).sql;
        if self.0.random_ratio(2, 3) {
            let limit = self.pick(&[3, 10, 60]);
            return format!("SELECT a, b, c FROM {from} t ORDER BY {} LIMIT {limit}", self.order(""));
        }
        format!("SELECT count(*), count(a), count(b), sum(a), sum(b), sum(c), sum(a::int8 * b) FROM {from} t")
    }

    fn relation(&mut self, depth: u32, max_rows: u64) -> Relation {
        loop {
            let made = match depth {
                0 => {
                    let (name, rows) = self.pick(&TABLES);
                    Relation { sql: name.to_owned(), rows }
                }
                _ if self.0.random_ratio(3, 5) => self.over_one(depth),
                _ => self.over_two(depth),
            };
            if made.rows <= max_rows {
                return made;
            }
        }
    }

    fn below(&mut self, depth: u32, max_rows: u64) -> Relation {
        let depth = if self.0.random_ratio(7, 10) { depth - 1 } else { 0 };
        self.relation(depth, max_rows)
    }

    fn over_one(&mut self, depth: u32) -> Relation {
        let Relation { sql: from, rows } = self.below(depth, u64::MAX);
        let ([x, y, z], order, direction) = (self.columns(), self.order(""), self.direction());
        let (query, rows) = match self.0.random_range(0..12) {
            0 => (format!("SELECT a, b, c FROM {from} t WHERE {}", self.predicate("")), rows),
            1 => (format!("SELECT {} FROM {from} t", self.values("", "")), rows),
            2 | 3 => {
                let cuts = ["LIMIT 5", "LIMIT 100", "LIMIT 30 OFFSET 4", "OFFSET 3", "LIMIT (SELECT 9000)"];
                (format!("SELECT a, b, c FROM {from} t ORDER BY {order} {}", self.pick(&cuts)), rows)
            }
            4 => (
                format!("SELECT a, b, c FROM {from} t ORDER BY {x}{direction} FETCH FIRST 9 ROWS WITH TIES"),
                rows,
            ),
            5 | 6 => (self.groups(&from), 3 * rows + 1),
            7 => (format!("SELECT DISTINCT a, b, c FROM {from} t"), rows),
            8 => {
                let order = format!("{x}{direction}, {y}{}, {z}", self.direction());
                (format!("SELECT DISTINCT ON ({x}) a, b, c FROM {from} t ORDER BY {order}"), rows)
            }
            9 => (format!("SELECT {x}, {y}, generate_series(1, 2) {z} FROM {from} t"), 2 * rows),
            _ => (self.window(&from), rows),
        };
        Relation::of(&query, rows)
    }

    fn groups(&mut self, from: &str) -> String {
        let ([x, y, z], extreme) = (self.columns(), self.pick(&["min", "max"]));
        let counted = match self.0.random_range(0..3) {
            0 => format!("count({y})"),
            1 => format!("count(DISTINCT {y})"),
            _ => format!("count(*) FILTER (WHERE {})", self.predicate("")),
        };
        match self.0.random_range(0..4) {
            0 => format!("SELECT {x}, {counted}::int {y}, {extreme}({z}) {z} FROM {from} t GROUP BY 1"),
            1 => {
                let sets = self.pick(&["", "ROLLUP", "GROUPING SETS"]);
                format!("SELECT {x}, {y}, count(*)::int {z} FROM {from} t GROUP BY {sets} ({x}, {y})")
            }
            2 => {
                let second = format!("(array_agg({z} ORDER BY {y}{}, {z}))[2]", self.direction());
                format!("SELECT {x}, {extreme}({y}) {y}, {second} {z} FROM {from} t GROUP BY 1")
            }
            _ => format!("SELECT min(a) a, max(b) b, {extreme}(c) c FROM {from} t"),
        }
    }

    fn window(&mut self, from: &str) -> String {
        let [x, y, z] = self.columns();
        let partition = if self.0.random() { format!("PARTITION BY {x}") } else { String::new() };
        let (function, order) = match self.0.random_range(0..4) {
            // Rows that the order does not tell apart are alike.
            0 => (
                self.pick(&["row_number()", "lag(@)", "first_value(@)"]),
                format!("ORDER BY {}", self.order("")),
            ),
            1 => (self.pick(&["count(*)", "max(@)", "sum(@ % 9)"]), String::new()),
            _ => {
                let functions = ["rank()", "dense_rank()", "count(@)", "min(@)", "max(@)", "sum(@ % 9)"];
                (self.pick(&functions), format!("ORDER BY {y}{}", self.direction()))
            }
        };
        format!(
            "SELECT {x}, {y}, {} OVER ({partition} {order})::int {z} FROM {from} t",
            function.replace('@', z)
        )
    }

    fn over_two(&mut self, depth: u32) -> Relation {
        let left = self.below(depth, MAX_PAIRS / TABLES[0].1);
        if self.0.random_ratio(1, 3) {
            return self.sets(depth, &left);
        }
        let right = self.below(depth, (MAX_PAIRS / left.rows).min(3 * TABLES[1].1 + 1));
        let (t, u, pairs) = (&left.sql, &right.sql, left.rows * right.rows + left.rows + right.rows);
        let ([x, y, z], not, side) = (self.columns(), self.pick(&["", "NOT"]), self.pick(&["t.", "u."]));
        let mut on = format!("t.{} = u.{}", self.pick(&["a", "c"]), self.pick(&["a", "b", "c"]));
        if self.0.random_ratio(1, 3) {
            on += &format!(" AND {}", self.predicate(side));
        }
        let values = self.values("t.", "u.");
        let (query, rows) = match self.0.random_range(0..8) {
            0 => (
                format!("SELECT a, b, c FROM {t} t WHERE {not} EXISTS (SELECT FROM {u} u WHERE {on})"),
                left.rows,
            ),
            1 => {
                let inner = format!("SELECT {y} FROM {u} u WHERE {}", self.predicate("u."));
                (format!("SELECT a, b, c FROM {t} t WHERE {x} {not} IN ({inner})"), left.rows)
            }
            2 => {
                let inner = format!("SELECT {}(u.{z})::int FROM u WHERE {on}", self.pick(&["count", "max"]));
                (
                    format!(
                        "WITH u AS MATERIALIZED (SELECT * FROM {u} u) SELECT {x}, {y}, ({inner}) {z} FROM {t} t"
                    ),
                    left.rows,
                )
            }
            3 => {
                let inner = format!("SELECT a, b, c FROM u WHERE {on} ORDER BY {} LIMIT 2", self.order("u."));
                let join = format!("{t} t {} JOIN LATERAL ({inner}) u ON true", self.pick(&["", "LEFT"]));
                (
                    format!("WITH u AS MATERIALIZED (SELECT * FROM {u} u) SELECT {values} FROM {join}"),
                    2 * left.rows,
                )
            }
            _ => {
                let kind = self.pick(&["", "", "LEFT", "RIGHT", "FULL"]);
                (format!("SELECT {values} FROM {t} t {kind} JOIN {u} u ON {on}"), pairs)
            }
        };
        Relation::of(&query, rows)
    }

    fn sets(&mut self, depth: u32, left: &Relation) -> Relation {
        let operator =
            self.pick(&["UNION ALL", "UNION ALL", "UNION ALL", "UNION", "EXCEPT", "EXCEPT ALL", "INTERSECT"]);
        let (first, second) = (self.values("", ""), self.values("", ""));
        if self.0.random_ratio(1, 4) {
            let both = format!("SELECT {first} FROM w {operator} SELECT {second} FROM w");
            return Relation::of(&format!("WITH w AS (SELECT * FROM {} t) {both}", left.sql), 2 * left.rows);
        }
        let right = self.below(depth, u64::MAX);
        let query =
            format!("SELECT {first} FROM {} t {operator} SELECT {second} FROM {} t", left.sql, right.sql);
        Relation::of(&query, left.rows + right.rows)
    }

    /// A select list over one relation or two.
    fn values(&mut self, first: &str, second: &str) -> String {
        let last = self.pick(&[first, second]);
        format!("{} a, {} b, {last}c c", self.value(first), self.value(second))
    }

    fn value(&mut self, of: &str) -> String {
        let [x, y, _] = self.columns();
        match self.0.random_range(0..12) {
            0 => format!("coalesce({of}{x}, 0)"),
            1 => format!("({of}{x} > 4)::int"),
            2 => format!("-{of}{x}"),
            3 => format!("{of}{x} / 4"),
            4 => format!("({of}{x} IS NULL)::int"),
            5 => format!("CASE WHEN {of}{x} > 5 THEN {of}{y} END"),
            6 => self.pick(&["0", "1", "2", "NULL::int"]).to_owned(),
            _ => format!("{of}{x}"),
        }
    }

    fn predicate(&mut self, of: &str) -> String {
        let ([x, y, _], number) = (self.columns(), self.pick(&[0, 1, 2, 3, 5, 11, 200]));
        match self.0.random_range(0..9) {
            0 => format!("{of}{x} > {number}"),
            1 => format!("{of}{x} < {number}"),
            2 => format!("{of}{x} = {number}"),
            3 => format!("{of}{x} IS NULL"),
            4 => format!("{of}{x} IS NOT NULL"),
            5 => format!("{of}{x} = {of}{y}"),
            6 => format!("{of}{x} % 2 = 0"),
            7 => format!("({of}{x} > 3 OR {of}{y} IS NULL)"),
            _ => format!("{of}{x} = coalesce({of}{y}, 0)"),
        }
    }

    /// By all columns.
    fn order(&mut self, of: &str) -> String {
        self.columns().map(|column| format!("{of}{column}{}", self.direction())).join(", ")
    }

    fn direction(&mut self) -> &'static str {
        self.pick(&["", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"])
    }

    fn columns(&mut self) -> [&'static str; 3] {
        let mut columns = ["a", "b", "c"];
        columns.shuffle(&mut self.0);
        columns
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.0).expect("there is a choice")
    }
}
