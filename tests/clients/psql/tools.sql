-- The database that tools.py dumps. Each view in the schema `proof` shows that a kind of object works in a copy.
CREATE SCHEMA shop;
CREATE SCHEMA proof;

-- Extensions
CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE EXTENSION ltree WITH SCHEMA shop;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION btree_gist;
CREATE EXTENSION pgcrypto;
CREATE EXTENSION unaccent;
CREATE TABLE shop.customer (
    id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    email citext NOT NULL UNIQUE CHECK (email LIKE '%@%'),
    name text NOT NULL,
    traits hstore DEFAULT '',
    region shop.ltree,
    secret bytea DEFAULT digest('x', 'sha256'),
    card xml
);
CREATE INDEX ON shop.customer USING gin (name gin_trgm_ops);
CREATE INDEX ON shop.customer USING gist (region);
CREATE INDEX ON shop.customer ((traits -> 'size')) WHERE traits ? 'size';
INSERT INTO shop.customer (email, name, traits, region, card) VALUES
    ('Ann@Example.org', 'Änn', 'size => M, "a b" => NULL', 'eu.pl', '<card n="1"/>'),
    ('bob@example.org', E'Bob\t\\', DEFAULT, NULL, NULL);
CREATE VIEW proof.extensions AS
    SELECT unaccent(name), traits -> 'size' AS size, shop.nlevel(region) FROM shop.customer WHERE email = 'ANN@example.org';

-- Policies
CREATE TABLE shop.booking (
    id serial PRIMARY KEY,
    customer integer NOT NULL REFERENCES shop.customer ON DELETE CASCADE,
    clerk name NOT NULL DEFAULT current_user,
    days daterange NOT NULL,
    price numeric(8, 2),
    EXCLUDE USING gist (customer WITH =, days WITH &&)
);
INSERT INTO shop.booking (customer, clerk, days, price) VALUES
    (1, 'tool_clerk', '[2024-01-01,2024-01-05)', 12.5), (2, 'other', '[2024-01-01,)', 4);
ALTER TABLE shop.booking ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON shop.booking TO tool_clerk USING (clerk = current_user) WITH CHECK (price > 0);
CREATE POLICY known ON shop.booking AS RESTRICTIVE FOR DELETE
    USING (EXISTS (SELECT 1 FROM shop.customer c WHERE c.id = booking.customer));
GRANT USAGE ON SCHEMA shop TO tool_clerk;
GRANT SELECT, UPDATE (price) ON shop.booking TO tool_clerk;
CREATE VIEW proof.policies AS SELECT count(*) FROM shop.booking;
ALTER VIEW proof.policies OWNER TO tool_clerk;

-- Functions
CREATE FUNCTION shop.gross(net numeric, rate numeric DEFAULT 0.19) RETURNS numeric
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE AS 'SELECT round(net * (1 + rate), 2)';
CREATE FUNCTION shop.prices(VARIADIC ids integer[]) RETURNS TABLE (amount numeric)
    LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = shop, pg_temp
    AS 'BEGIN RETURN QUERY SELECT gross(price) FROM booking WHERE id = ANY (ids); END';
REVOKE ALL ON FUNCTION shop.prices FROM PUBLIC;
CREATE PROCEDURE shop.forget(who citext) LANGUAGE sql AS 'DELETE FROM shop.customer WHERE email = who';
CREATE FUNCTION shop.sign() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.clerk := current_user; RETURN NEW; END';
CREATE TRIGGER sign BEFORE UPDATE ON shop.booking FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION shop.sign();
CREATE MATERIALIZED VIEW shop.takings AS SELECT sum(amount) FROM shop.prices(1, 2);
CREATE UNIQUE INDEX ON shop.takings (sum);
CREATE VIEW proof.functions AS SELECT shop.gross(sum, rate => 1) FROM shop.takings;

-- Casts
CREATE TYPE shop.size AS ENUM ('S', 'M', 'XL');
CREATE FUNCTION shop.letters(shop.size) RETURNS integer LANGUAGE sql IMMUTABLE AS 'SELECT length($1::text)';
CREATE CAST (shop.size AS integer) WITH FUNCTION shop.letters(shop.size) AS ASSIGNMENT;
CREATE CAST (varchar AS shop.size) WITH INOUT AS IMPLICIT;
COMMENT ON CAST (shop.size AS integer) IS 'its letters';
CREATE VIEW proof.casts AS SELECT 'XL'::shop.size::integer AS letters;

-- Aggregates
CREATE AGGREGATE shop.product(numeric) (SFUNC = numeric_mul, STYPE = numeric, INITCOND = '1');
CREATE FUNCTION shop.gather(text[], text) RETURNS text[] LANGUAGE sql IMMUTABLE AS 'SELECT $1 || $2';
CREATE FUNCTION shop.spell(text[]) RETURNS text LANGUAGE sql IMMUTABLE AS $$SELECT array_to_string($1, ', ')$$;
CREATE AGGREGATE shop.list(text) (SFUNC = shop.gather, STYPE = text[], FINALFUNC = shop.spell, INITCOND = '{}');
COMMENT ON AGGREGATE shop.list(text) IS 'with commas';
CREATE VIEW proof.aggregates AS SELECT shop.product(price), shop.list(clerk::text ORDER BY id) FROM shop.booking;

-- Collations
CREATE COLLATION shop.german (PROVIDER = icu, LOCALE = 'de');
CREATE COLLATION shop.bytes FROM "C";
CREATE TABLE shop.word (word text COLLATE shop.german PRIMARY KEY);
-- In the order of their bytes, which is the order of a dump here.
INSERT INTO shop.word VALUES ('Zug'), ('apfel'), ('Äther');
CREATE VIEW proof.collations AS SELECT max(word) AS german, max(word COLLATE shop.bytes) AS bytes FROM shop.word;

-- Range types
CREATE TYPE shop.weightrange AS RANGE (SUBTYPE = float8, SUBTYPE_DIFF = float8mi);
CREATE TABLE shop.postage (weights shop.weightrange PRIMARY KEY, refused shop.weightmultirange);
INSERT INTO shop.postage VALUES ('[0,1.5)', '{[0,0.1),[1,1.1]}'), (shop.weightrange(1.5, NULL), '{}');
CREATE VIEW proof.ranges AS SELECT upper(weights), refused FROM shop.postage WHERE weights @> 0.5::float8;

-- Large objects
SELECT lo_from_bytea(90001, convert_to(repeat('picture ', 5000), 'UTF8')), lo_create(90002);
COMMENT ON LARGE OBJECT 90001 IS 'a picture';
GRANT SELECT ON LARGE OBJECT 90001 TO tool_clerk;
ALTER LARGE OBJECT 90002 OWNER TO tool_clerk;
CREATE TABLE public.picture (id serial PRIMARY KEY, content oid NOT NULL);
INSERT INTO public.picture (content) VALUES (90001), (90002);
CREATE VIEW proof.large_objects AS SELECT md5(lo_get(content)) FROM public.picture ORDER BY id;
