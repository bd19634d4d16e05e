-- A small shop, loaded as a restore would load it.
CREATE TABLE customer (id int PRIMARY KEY, region int NOT NULL, name char(40) NOT NULL, email text, balance numeric(12, 2), profile jsonb);
INSERT INTO customer
SELECT n, n % 997, md5(n::text), 'c' || n || '@example.com', n % 500,
       jsonb_build_object('plan', 'p' || n % 7, 'tags', ARRAY[n % 31, n % 101])
FROM generate_series(1, 50000) n;

CREATE TABLE sale (
    id bigint NOT NULL, line int NOT NULL, customer int NOT NULL, quantity int, price numeric(12, 2), discount numeric(4, 2),
    weight double precision, day date, status char(2), note varchar(80), changed timestamp
);
INSERT INTO sale
SELECT n / 4, n % 4, 1 + n * 7919::bigint % 50000, 1 + n % 50, n % 9973 / 7.0, n % 11 / 100.0, n / 3.0, date '2020-01-01' + n % 2000,
       chr(65 + n % 3), CASE WHEN n % 9 > 0 THEN 'by mail, ' || md5(n::text) END
FROM generate_series(1, 300000) n;
\copy sale TO 'sale.txt'
\copy sale TO 'sale.csv' csv
TRUNCATE sale;
\copy sale FROM 'sale.csv' csv
TRUNCATE sale;
\copy sale FROM 'sale.txt'

ALTER TABLE sale ADD PRIMARY KEY (id, line);
ALTER TABLE sale ADD FOREIGN KEY (customer) REFERENCES customer;
CREATE INDEX ON sale (customer);
CREATE UNIQUE INDEX sale_weight ON sale (weight);
DROP INDEX sale_weight;
CREATE INDEX ON customer (region);
CREATE UNIQUE INDEX ON customer (email);
CREATE INDEX ON customer USING gin (profile);
CREATE SEQUENCE sale_id START 1000000;
ANALYZE;
