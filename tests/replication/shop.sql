-- A source database for the import, with one of each thing that needs care.
CREATE SCHEMA "Odd; 'schema'";
CREATE TYPE state AS ENUM ('open', 'paid');
CREATE TABLE customers (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    name text UNIQUE,
    initial text GENERATED ALWAYS AS (left(name, 1)) STORED,
    notes text
);
ALTER TABLE customers ALTER notes SET STORAGE EXTERNAL;
CREATE TABLE orders (id serial PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE, state state, total numeric);
CREATE INDEX orders_by_state ON orders (state);
CREATE INDEX orders_by_total ON orders (total);
COMMENT ON INDEX orders_by_total IS 'a comment; with
\a second line';
CREATE TABLE audit (entry text);
ALTER TABLE audit REPLICA IDENTITY FULL;
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit VALUES (tg_op); RETURN NULL; END $$;
CREATE TRIGGER note AFTER INSERT OR DELETE ON orders FOR EACH ROW EXECUTE FUNCTION note();
CREATE TABLE events (id int PRIMARY KEY, kind int) PARTITION BY RANGE (id);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (100);
CREATE INDEX ON events (kind);
CREATE TABLE "Odd; 'schema'"."a ""table""" (
    "select" uuid PRIMARY KEY, at timestamptz, span interval, f float8, b bytea, j jsonb, tags text[], m money, r int4range
);
CREATE SEQUENCE unused START 7;

INSERT INTO customers (name, notes) VALUES ('Ann', repeat('long ', 2000)), ('Émile', NULL);
INSERT INTO orders (customer, state, total) VALUES (1, 'open', -1), (2, 'paid', 2.50);
INSERT INTO events VALUES (1, 1);
INSERT INTO "Odd; 'schema'"."a ""table""" VALUES
    (gen_random_uuid(), now(), '-1 day 2 s', pi(), '\x00ff', '{"a": [1.0, null]}', '{"a b",NULL}', 3.5, '[1,5)');

ALTER TABLE orders ADD CONSTRAINT positive CHECK (total > 0) NOT VALID;
COMMENT ON CONSTRAINT positive ON orders IS 'An old row violates it.';
CREATE MATERIALIZED VIEW totals AS SELECT customer, sum(total) FROM orders GROUP BY 1;
CREATE VIEW all_totals AS TABLE totals;
CREATE MATERIALIZED VIEW grand_total AS SELECT sum(sum) FROM all_totals;
CREATE MATERIALIZED VIEW never_filled AS SELECT 1 / count(*) FROM events WHERE false WITH NO DATA;
