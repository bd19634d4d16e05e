//! The commits that are cancelled, a row each. Every one has a schema of its own with the table `t`, whose 1000 rows are
//! (1, 1) to (1000, 1000).

/// One kind of commit.
pub(super) struct Kind {
    pub(super) name: &'static str,
    /// What it needs beside `t`.
    pub(super) needs: &'static str,
    /// Runs before the commit, on its connection.
    pub(super) begins: &'static str,
    /// What is cancelled.
    pub(super) commits: &'static str,
    /// Lines for a COPY.
    pub(super) data: &'static str,
    /// Queries the state that it has left.
    pub(super) state: &'static str,
    /// Where that may be: as it was before, and behind each commit on its way.
    pub(super) states: &'static [&'static str],
    /// Writes to what the last state has, before the power cut and after it.
    pub(super) writes: &'static str,
}

const PLAIN: Kind = Kind {
    name: "",
    needs: "",
    begins: "",
    commits: "",
    data: "",
    state: "SELECT count(*) FROM t",
    states: &[],
    writes: "INSERT INTO t (id) VALUES (9001) ON CONFLICT DO NOTHING",
};

const COLUMNS: &str = "SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attnum) \
                       FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0 AND NOT attisdropped";
const MADE: &str = "SELECT coalesce(to_regclass('made')::text, 'none')";
const ZEROS: &str = "SELECT count(*) FILTER (WHERE v = 0) || ' ' || \
                     (SELECT count(*) FROM pg_prepared_xacts WHERE gid = current_schema()) FROM t";
/// Values that follow each other, more than a node keeps at hand: whatever became of the count, there is only one.
const IN_ORDER: &str =
    "SELECT max(n) - min(n) FROM (SELECT nextval('s') n FROM generate_series(1, 40)) given";

/// `t` has a key: no value comes twice.
const NOT_TWICE: &str = "INSERT INTO t SELECT nextval('s') + 10000 FROM generate_series(1, 40)";
const INTO_MADE: &str = "INSERT INTO made (id) VALUES (9001) ON CONFLICT DO NOTHING";

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "COMMIT",
        begins: "BEGIN; INSERT INTO t SELECT g, g FROM generate_series(2001, 2100) g",
        commits: "COMMIT",
        states: &["1000", "1100"],
        ..PLAIN
    },
    Kind {
        name: "COPY",
        commits: "COPY t FROM STDIN",
        data: "2001\t1\n2002\t2\n2003\t3\n",
        states: &["1000", "1003"],
        ..PLAIN
    },
    Kind {
        name: "CALL",
        needs: "CREATE PROCEDURE p() LANGUAGE plpgsql AS \
                $$ BEGIN TRUNCATE t; COMMIT; INSERT INTO t VALUES (2001, 1); COMMIT; END $$",
        commits: "CALL p()",
        states: &["1000", "0", "1"],
        ..PLAIN
    },
    Kind {
        name: "DO",
        commits: "DO $$ BEGIN TRUNCATE t; COMMIT; ALTER TABLE t ADD w int DEFAULT 7; COMMIT; END $$",
        state: "SELECT (SELECT count(*) FROM t) || ' ' || count(*) FROM pg_attribute \
                WHERE attrelid = 't'::regclass AND attnum > 0",
        states: &["1000 2", "0 2", "0 3"],
        ..PLAIN
    },
    Kind { name: "TRUNCATE", commits: "TRUNCATE t", states: &["1000", "0"], ..PLAIN },
    Kind {
        name: "CREATE TABLE",
        commits: "CREATE TABLE made (id int PRIMARY KEY, v int)",
        state: MADE,
        states: &["none", "made"],
        writes: INTO_MADE,
        ..PLAIN
    },
    Kind {
        name: "CREATE TABLE AS",
        commits: "CREATE TABLE made AS SELECT * FROM t",
        state: MADE,
        states: &["none", "made"],
        writes: INTO_MADE,
        ..PLAIN
    },
    Kind {
        name: "DROP TABLE",
        needs: "CREATE TABLE made AS SELECT * FROM t",
        commits: "DROP TABLE made",
        state: MADE,
        states: &["made", "none"],
        ..PLAIN
    },
    Kind {
        name: "ALTER TABLE ADD",
        commits: "ALTER TABLE t ADD w int DEFAULT 7",
        state: COLUMNS,
        states: &["id integer, v integer", "id integer, v integer, w integer"],
        ..PLAIN
    },
    Kind {
        name: "ALTER TABLE RENAME",
        commits: "ALTER TABLE t RENAME v TO w",
        state: COLUMNS,
        states: &["id integer, v integer", "id integer, w integer"],
        ..PLAIN
    },
    Kind {
        name: "ALTER COLUMN TYPE",
        commits: "ALTER TABLE t ALTER v TYPE bigint",
        state: COLUMNS,
        states: &["id integer, v integer", "id integer, v bigint"],
        ..PLAIN
    },
    Kind {
        name: "CREATE INDEX",
        commits: "CREATE INDEX made ON t (v)",
        state: MADE,
        states: &["none", "made"],
        ..PLAIN
    },
    Kind {
        name: "CREATE UNIQUE INDEX CONCURRENTLY",
        commits: "CREATE UNIQUE INDEX CONCURRENTLY made ON t (v)",
        state: MADE,
        states: &["none", "made"],
        ..PLAIN
    },
    Kind {
        name: "REINDEX CONCURRENTLY",
        needs: "CREATE INDEX made ON t (v)",
        commits: "REINDEX INDEX CONCURRENTLY made",
        state: MADE,
        states: &["made"],
        ..PLAIN
    },
    Kind {
        name: "REFRESH MATERIALIZED VIEW",
        needs: "CREATE MATERIALIZED VIEW made AS SELECT count(*) n FROM t; INSERT INTO t VALUES (2001, 1)",
        commits: "REFRESH MATERIALIZED VIEW made",
        state: "SELECT n FROM made",
        states: &["1000", "1001"],
        ..PLAIN
    },
    Kind {
        name: "PREPARE TRANSACTION",
        begins: "BEGIN; UPDATE t SET v = 0",
        commits: "PREPARE TRANSACTION '$schema'",
        state: ZEROS,
        states: &["0 0", "0 1"],
        ..PLAIN
    },
    Kind {
        name: "COMMIT PREPARED",
        needs: "BEGIN; UPDATE t SET v = 0; PREPARE TRANSACTION '$schema'",
        commits: "COMMIT PREPARED '$schema'",
        state: ZEROS,
        states: &["0 1", "1000 0"],
        ..PLAIN
    },
    Kind {
        name: "ROLLBACK PREPARED",
        needs: "BEGIN; UPDATE t SET v = 0; PREPARE TRANSACTION '$schema'",
        commits: "ROLLBACK PREPARED '$schema'",
        state: ZEROS,
        states: &["0 1", "0 0"],
        ..PLAIN
    },
    Kind {
        name: "setval",
        needs: "CREATE SEQUENCE s START 900; SELECT nextval('s')",
        commits: "SELECT setval('s', 100)",
        state: IN_ORDER,
        states: &["39"],
        writes: NOT_TWICE,
        ..PLAIN
    },
    Kind {
        name: "ALTER SEQUENCE",
        needs: "CREATE SEQUENCE s START 900; SELECT nextval('s')",
        commits: "ALTER SEQUENCE s RESTART 100",
        state: IN_ORDER,
        states: &["39"],
        writes: NOT_TWICE,
        ..PLAIN
    },
    Kind {
        name: "ALTER ROLE SET",
        needs: "CREATE ROLE $schema",
        commits: "ALTER ROLE $schema SET statement_timeout = 1234",
        state: "SELECT coalesce(rolconfig::text, 'none') FROM pg_roles WHERE rolname = current_schema()",
        states: &["none", "{statement_timeout=1234}"],
        ..PLAIN
    },
    Kind {
        name: "GRANT",
        commits: "GRANT SELECT ON t TO PUBLIC",
        state: "SELECT coalesce(relacl::text, 'none') FROM pg_class WHERE oid = 't'::regclass",
        states: &["none", "{postgres=arwdDxt/postgres,=r/postgres}"],
        ..PLAIN
    },
    Kind {
        name: "ALTER TYPE",
        needs: "CREATE TYPE mood AS ENUM ('fine')",
        commits: "ALTER TYPE mood ADD VALUE 'better'",
        state: "SELECT enum_range(NULL::mood)",
        states: &["{fine}", "{fine,better}"],
        ..PLAIN
    },
    Kind {
        name: "ANALYZE",
        commits: "ANALYZE t",
        state: "SELECT reltuples FROM pg_class WHERE oid = 't'::regclass",
        states: &["-1", "1000"],
        ..PLAIN
    },
];
