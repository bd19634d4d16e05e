-- What the screens of psql show: a shop with the objects that people make.
CREATE ROLE screens_reader;
CREATE ROLE screens_clerk IN ROLE screens_reader;
ALTER ROLE screens_clerk SET statement_timeout = '30s';
CREATE SCHEMA stock AUTHORIZATION postgres;

CREATE TYPE stock.state AS ENUM ('new', 'sold', 'gone');
CREATE DOMAIN stock.amount AS numeric(10,2) DEFAULT 0 CHECK (VALUE >= 0);

CREATE TABLE maker (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    name varchar(80) NOT NULL UNIQUE,
    founded date,
    motto text DEFAULT 'none'
);
CREATE TABLE stock.part (
    id serial PRIMARY KEY,
    maker_id bigint REFERENCES maker ON DELETE CASCADE,
    code char(6) NOT NULL,
    price numeric(10,2) DEFAULT 0.00 CONSTRAINT price_is_positive CHECK (price >= 0),
    weight double precision,
    tags text[] DEFAULT '{}',
    notes jsonb DEFAULT '{}'::jsonb,
    made_at timestamp with time zone DEFAULT now() NOT NULL,
    label text GENERATED ALWAYS AS (code || ' of ' || maker_id) STORED,
    CONSTRAINT part_code UNIQUE (maker_id, code)
);
CREATE INDEX part_price ON stock.part (price DESC, id);
CREATE INDEX part_lower_code ON stock.part (lower(code)) WHERE price > 10;
CREATE INDEX part_with_price ON stock.part (weight) INCLUDE (price);
CREATE TABLE stock.piece (
    part_id int,
    number smallint,
    state stock.state DEFAULT 'new',
    cost stock.amount,
    PRIMARY KEY (part_id, number),
    FOREIGN KEY (part_id) REFERENCES stock.part (id) ON UPDATE RESTRICT
);
CREATE TABLE "Odd Name" ("first Column" int, "order" text);
CREATE SEQUENCE stock.tickets START 100 INCREMENT 5 MAXVALUE 100000 CYCLE;

CREATE VIEW stock.dear AS
    SELECT p.id, p.code, m.name AS maker FROM stock.part p JOIN maker m ON m.id = p.maker_id WHERE p.price > 100;
CREATE VIEW makers AS SELECT name, count(*) AS parts FROM maker LEFT JOIN stock.part ON maker_id = maker.id GROUP BY name ORDER BY 2 DESC;

COMMENT ON TABLE maker IS 'who makes parts';
COMMENT ON COLUMN maker.name IS 'as registered';
COMMENT ON SCHEMA stock IS 'what there is to sell';
COMMENT ON INDEX stock.part_price IS 'for the price list';

GRANT USAGE ON SCHEMA stock TO screens_reader;
GRANT SELECT ON ALL TABLES IN SCHEMA stock TO screens_reader;
GRANT SELECT (id, name), UPDATE (name) ON maker TO screens_reader;
GRANT INSERT ON stock.part TO screens_clerk WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES IN SCHEMA stock GRANT SELECT ON TABLES TO screens_reader;
