"""A schema, and random settings, writes and changes for it. `{owner}`, `{reader}` and `{group}` stand for roles."""

from dataclasses import dataclass
from random import Random

SCHEMA = """
CREATE SCHEMA "Other";
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE items (
    id serial PRIMARY KEY, tenant int NOT NULL DEFAULT 1, name text, lowered text GENERATED ALWAYS AS (lower(name)) STORED,
    at timestamptz DEFAULT '2020-02-03 04:05:06+07', day date, span interval, f float8, b bytea DEFAULT 'ab', tags text[],
    m money);
CREATE TABLE events (id int GENERATED ALWAYS AS IDENTITY, at timestamptz, PRIMARY KEY (id, at)) PARTITION BY RANGE (at);
CREATE TABLE events_2020 PARTITION OF events FOR VALUES FROM ('2020-01-01 00:00+00') TO ('2021-01-01 00:00+00');
CREATE TABLE events_2019 (id int NOT NULL, at timestamptz NOT NULL, PRIMARY KEY (id, at));
CREATE TABLE notes (id int PRIMARY KEY, body text);
CREATE TABLE prices (id int PRIMARY KEY, cents int);
CREATE UNLOGGED TABLE cache (id serial PRIMARY KEY, at timestamptz, f float8, tags text[]);
CREATE FUNCTION answer() RETURNS int LANGUAGE sql AS 'SELECT 42';
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE MATERIALIZED VIEW days AS SELECT id, at::date FROM items;
CREATE SEQUENCE tickets;
GRANT ALL ON items, notes, prices TO {reader};
GRANT SELECT ON notes TO {group};
ALTER TABLE notes OWNER TO {owner};
INSERT INTO prices VALUES (1, 100), (2, 250);
"""

LOCALES = [
    "LOCALE 'C'",
    "LOCALE 'C.UTF-8'",
    "LOCALE 'C' ENCODING 'LATIN1'",
    *(f"LOCALE 'C.UTF-8' LOCALE_PROVIDER icu ICU_LOCALE '{name}'" for name in ("en-US", "sv-SE", "tr-TR")),
]
LOCALES_OF_18 = ["LOCALE 'C' LOCALE_PROVIDER builtin BUILTIN_LOCALE 'C.UTF-8'"]

SETTINGS = {
    "TimeZone": ["'Asia/Kathmandu'", "'Europe/Berlin'", "'Pacific/Chatham'", "'UTC'"],
    "DateStyle": ["'SQL, DMY'", "'German'", "'ISO, YMD'"],
    "IntervalStyle": ["sql_standard", "iso_8601"],
    "extra_float_digits": ["0", "-3"],
    "bytea_output": ["escape"],
    "search_path": ['"Other", public', "public"],
    "standard_conforming_strings": ["off"],
    "default_text_search_config": ["'pg_catalog.german'", "'pg_catalog.simple'"],
    "default_transaction_isolation": ["'repeatable read'"],
    "xmloption": ["document"],
}
PLACES = ["SYSTEM", "DATABASE {database}", "ROLE {reader}", "ROLE {reader} IN DATABASE {database}"]


@dataclass(frozen=True)
class Change:
    """A statement that replication does not carry. `{n}` is a new number, and the changes do not depend on each other."""

    sql: str
    cause: str
    """A handover prints this text if only one side has the change."""
    stage: int = 1
    """A handover names all differences of the first stage that has any: tables, other definitions, and rows."""
    only_forward: bool = False


CHANGES = [
    Change("ALTER TABLE items ENABLE ROW LEVEL SECURITY", "ROW SECURITY items", only_forward=True),
    Change("CREATE POLICY p{n} ON items TO {reader} USING (tenant = {n})", "POLICY items p{n}"),
    Change("CREATE POLICY r{n} ON notes AS RESTRICTIVE FOR UPDATE USING (id > {n})", "POLICY notes r{n}"),
    Change("REVOKE DELETE ON items FROM {reader}", "ACL TABLE items", only_forward=True),
    Change("GRANT SELECT (cents) ON prices TO {group} WITH GRANT OPTION", "ACL COLUMN prices.cents", only_forward=True),
    Change("CREATE SCHEMA s{n}; GRANT USAGE ON SCHEMA s{n} TO {reader}", "ACL SCHEMA s{n}"),
    Change("REVOKE ALL ON FUNCTION answer() FROM PUBLIC", "ACL FUNCTION answer()", only_forward=True),
    Change("ALTER DEFAULT PRIVILEGES FOR ROLE {owner} GRANT SELECT ON TABLES TO {group}", "DEFAULT ACL", only_forward=True),
    Change("GRANT CREATE ON DATABASE {database} TO {reader}", "ACL DATABASE", only_forward=True),
    Change("CREATE ROLE {group}_{n}; GRANT {group}_{n} TO {reader}", "ROLE {reader}"),
    Change("ALTER ROLE {group} BYPASSRLS", "ROLE {group}", only_forward=True),
    Change("ALTER SEQUENCE tickets OWNER TO {owner}", "SEQUENCE tickets", only_forward=True),
    Change("ALTER SEQUENCE items_id_seq INCREMENT {n}", "SEQUENCE items_id_seq"),
    Change("CREATE UNIQUE INDEX i{n} ON items (id, name) WHERE tenant > {n}", "INDEX i{n}"),
    Change("CREATE INDEX e{n} ON events (at)", "INDEX e{n}"),
    Change("ALTER TABLE items ADD CONSTRAINT c{n} CHECK (tenant < {n} + 100)", "TABLE items"),
    Change("ALTER TABLE notes ADD CONSTRAINT f{n} FOREIGN KEY (id) REFERENCES notes", "FK CONSTRAINT notes f{n}"),
    Change("ALTER TABLE prices ALTER cents SET DEFAULT {n}", "TABLE prices"),
    Change("ALTER TYPE mood ADD VALUE 'm{n}' BEFORE 'glad'", "TYPE mood"),
    Change("CREATE DOMAIN d{n} AS int CHECK (VALUE > {n})", "DOMAIN d{n}"),
    Change("CREATE OR REPLACE FUNCTION answer() RETURNS int LANGUAGE sql AS 'SELECT {n}'", "FUNCTION answer()"),
    Change("CREATE TRIGGER t{n} BEFORE INSERT ON items FOR EACH ROW EXECUTE FUNCTION keep()", "TRIGGER items t{n}"),
    Change("CREATE VIEW v{n} WITH (security_barrier) AS SELECT id FROM items WHERE at > '2020-06-01 00:00+02'", "VIEW v{n}"),
    Change("CREATE RULE u{n} AS ON DELETE TO prices DO ALSO NOTHING", "RULE prices u{n}"),
    Change("COMMENT ON TABLE items IS 'version {n}'", "COMMENT TABLE items"),
    Change("ALTER DATABASE {database} SET app.version = {n}", "setting app.version"),
    Change("ALTER ROLE {owner} IN DATABASE {database} SET timezone = 'Etc/GMT+{n}'", "setting timezone of role {owner}"),
    Change(
        "ALTER TABLE events ATTACH PARTITION events_2019 FOR VALUES FROM ('2019-01-01 00:00+00') TO ('2020-01-01 00:00+00')",
        "TABLE ATTACH events_2019",
        only_forward=True,
    ),
    Change("ALTER TABLE notes ADD a{n} int DEFAULT {n}", "public.notes was altered", stage=0, only_forward=True),
    Change("CREATE TABLE n{n} (id int PRIMARY KEY)", "public.n{n} was created", stage=0, only_forward=True),
    Change("ALTER TABLE prices ALTER cents TYPE int USING cents + {n}", "public.prices differs", stage=2),
]


def write(random: Random) -> str:
    """Most values would change if they travelled under the source's settings."""
    number, f = random.randrange(1, 10**6), random.random() * 10 ** random.randint(-20, 20)
    at = f"to_timestamp({1577836800 + random.randrange(365 * 86400)}.{number})"
    name = random.choice(["'Émile'", "'ISTANBUL'", "'åsa'", "E'a\\\\b'", "NULL"])
    tags = f"ARRAY[{name}, 'NULL', NULL]"
    span = f"make_interval(months => {random.randint(-20, 20)}, days => -1, secs => {random.randint(-(10**5), 10**5)})"
    day = f"make_date(2021, {random.randint(1, 12)}, {random.randint(1, 12)})"
    last = "(SELECT max(oid) FROM pg_largeobject_metadata)"
    values = f"{name}, {at}, {day}, {span}, {f!r}, sha256('{number}'), {tags}, {number / 100}"
    if random.random() < 0.3:
        return f"INSERT INTO items (name, at, day, span, f, b, tags, m) VALUES ({values})"
    return random.choice(
        [
            f"UPDATE items SET tenant = {number % 40}, f = {f!r} WHERE id % 3 = {number % 3}",
            f"DELETE FROM items WHERE id % 7 = {number % 7}",
            f"INSERT INTO events (at) VALUES ({at})",
            f"INSERT INTO notes (id, body) VALUES ({number}, {name}) ON CONFLICT DO NOTHING",
            f"INSERT INTO cache (at, f, tags) VALUES ({at}, {f!r}, {tags})",
            f"DELETE FROM cache WHERE id % 2 = {number % 2}",
            "SELECT nextval('tickets')",
            f"SELECT lo_from_bytea(0, sha512('{number}'))",
            f"SELECT lo_put(oid, {number % 5000}, sha256('{number}')) FROM pg_largeobject_metadata WHERE oid = {last}",
            f"SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid::int8 % 3 = {number % 3}",
            f"DO $$ BEGIN EXECUTE format('GRANT SELECT ON LARGE OBJECT %s TO {{reader}}', lo_from_bytea(0, '{number}')); END $$",
        ]
    )
