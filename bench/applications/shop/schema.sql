-- An online shop with :rows orders. Each row follows from its number. A blank line ends a transaction.
CREATE TYPE order_state AS ENUM ('new', 'paid', 'shipped', 'delivered', 'returned');
CREATE TABLE category (id int PRIMARY KEY, parent int, name text NOT NULL);
CREATE TABLE product (id int PRIMARY KEY, category int NOT NULL, sku varchar(20) NOT NULL, name text NOT NULL,
    price numeric(10,2) NOT NULL, tags text[] NOT NULL, specs jsonb NOT NULL, deleted_at timestamptz);
CREATE TABLE stock (product int, warehouse smallint, quantity int NOT NULL CHECK (quantity >= 0), PRIMARY KEY (product, warehouse));
CREATE TABLE customer (id bigint PRIMARY KEY, token uuid NOT NULL, email varchar(100) NOT NULL, name text NOT NULL,
    country char(2) NOT NULL, joined date NOT NULL, referrer bigint, points int NOT NULL DEFAULT 0);
CREATE TABLE orders (id bigint PRIMARY KEY, customer bigint NOT NULL, state order_state NOT NULL, placed timestamptz NOT NULL,
    total numeric(12,2) NOT NULL, coupon text);
CREATE TABLE line (order_id bigint, position int, product int NOT NULL, quantity int NOT NULL, price numeric(10,2) NOT NULL,
    PRIMARY KEY (order_id, position));
CREATE TABLE review (id bigint PRIMARY KEY, product int NOT NULL, customer bigint NOT NULL, stars smallint NOT NULL,
    body text NOT NULL, written timestamp NOT NULL);
CREATE TABLE visit (at timestamptz NOT NULL, customer bigint NOT NULL, product int NOT NULL, kind text NOT NULL) PARTITION BY RANGE (at);
CREATE TABLE visit_1 PARTITION OF visit FOR VALUES FROM ('2025-01-01') TO ('2025-04-01');
CREATE TABLE visit_2 PARTITION OF visit FOR VALUES FROM ('2025-04-01') TO ('2025-07-01');
CREATE TABLE visit_3 PARTITION OF visit FOR VALUES FROM ('2025-07-01') TO ('2025-10-01');
CREATE TABLE visit_4 PARTITION OF visit FOR VALUES FROM ('2025-10-01') TO ('2026-01-01');
CREATE TABLE archived_review (LIKE review);

INSERT INTO category SELECT g, nullif(g / 6, 0), 'category ' || g FROM generate_series(1, 200) g;

INSERT INTO product SELECT g, 1 + g * 7 % 200, 'SKU-' || lpad(g::text, 7, '0'),
    (ARRAY['Red', 'Blue', 'Steel', 'Oak', 'Wool', 'Small', 'Large'])[1 + g % 7] || ' '
        || (ARRAY['chair', 'lamp', 'kettle', 'scarf', 'shelf'])[1 + g % 5] || ' ' || left(md5(g::text), 5),
    1 + g * 379 % 20011 / 100.0, ARRAY['t' || g % 101, 'u' || g % 13],
    jsonb_build_object('brand', 'b' || g % 97, 'color', 'c' || g % 11, 'grams', g * 13 % 5000),
    CASE WHEN g % 23 = 0 THEN timestamptz '2025-06-01' END
FROM generate_series(1, :rows / 20) g;

INSERT INTO stock SELECT p, w, (p * 17 + w * 31) % 120 FROM generate_series(1, :rows / 20) p, generate_series(1, 3) w;

INSERT INTO customer SELECT g, md5(g::text)::uuid, 'User' || g || '@shop' || g % 19 || '.example', initcap(left(md5('n' || g), 10)),
    (ARRAY['US', 'US', 'US', 'DE', 'DE', 'FR', 'GB', 'JP', 'BR', 'IN', 'NZ'])[1 + g % 11], date '2023-01-01' + g * 13 % 730,
    CASE WHEN g % 4 = 0 THEN g / 4 END
FROM generate_series(1, :rows / 10) g;

INSERT INTO orders SELECT g, 1 + g * 7919 % (:rows / 11),
    CASE WHEN g > :rows * 0.98 THEN (ARRAY['new', 'paid', 'shipped'])[1 + g % 3] WHEN g % 41 = 0 THEN 'returned' ELSE 'delivered' END::order_state,
    timestamptz '2025-01-01' + g * 31500000 / :rows * interval '1 second', 5 + g * 611 % 50021 / 100.0,
    CASE WHEN g % 29 = 0 THEN 'SAVE' || g % 50 END
FROM generate_series(1, :rows::bigint) g;

INSERT INTO line SELECT g, p, 1 + (g * 31 + p * 577) % (:rows / 21), 1 + (g + p) % 4, 1 + (g * 97 + p) % 20011 / 100.0
FROM generate_series(1, :rows::bigint) g, generate_series(1, 3) p WHERE p <= 1 + g % 3;

INSERT INTO review SELECT g, 1 + g * 53 % (:rows / 40), 1 + g * 101 % (:rows / 10), 1 + g * g % 7 % 5, 'review ' || md5(g::text),
    timestamp '2025-01-01' + g * 126000000 / :rows * interval '1 second'
FROM generate_series(1, :rows::bigint / 4) g;

INSERT INTO visit SELECT timestamptz '2025-01-01' + g * 63000000 / :rows * interval '1 second', 1 + g / 3 * 37 % (:rows / 50),
    1 + g * 71 % (:rows / 20), CASE g % 10 WHEN 0 THEN 'buy' WHEN 1 THEN 'cart' WHEN 2 THEN 'cart' ELSE 'view' END
FROM generate_series(1, :rows::bigint / 2) g;

CREATE INDEX ON category (parent);
CREATE UNIQUE INDEX ON product (sku);
CREATE INDEX ON product (category, price) WHERE deleted_at IS NULL;
CREATE INDEX ON product USING gin (tags);
CREATE INDEX ON product USING gin (specs jsonb_path_ops);
CREATE UNIQUE INDEX ON customer (token);
CREATE UNIQUE INDEX ON customer (lower(email));
CREATE INDEX ON customer (name text_pattern_ops);
CREATE INDEX ON customer (referrer);
CREATE INDEX ON orders (customer, placed DESC);
CREATE INDEX ON orders (placed, id);
CREATE INDEX ON orders (state, id) WHERE state IN ('new', 'paid');
CREATE INDEX ON line (product);
CREATE INDEX ON review (product, written);
CREATE INDEX ON review (customer);
CREATE INDEX ON visit (customer, at);
CREATE INDEX ON visit (at);

ALTER TABLE orders ADD FOREIGN KEY (customer) REFERENCES customer;
ALTER TABLE line ADD FOREIGN KEY (order_id) REFERENCES orders ON DELETE CASCADE, ADD FOREIGN KEY (product) REFERENCES product;
CREATE VIEW rating AS SELECT product, count(*) AS reviews, round(avg(stars), 2) AS stars FROM review GROUP BY product;
CREATE VIEW activity AS SELECT customer, placed AS at, 'order' AS kind FROM orders UNION ALL SELECT customer, at, kind FROM visit;
CREATE FUNCTION orders_of(who bigint) RETURNS SETOF orders LANGUAGE sql STABLE AS 'SELECT * FROM orders WHERE customer = who';
CREATE FUNCTION available(item int) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT sum(quantity) FROM stock WHERE product = item';
CREATE FUNCTION checkout(who bigint, items int[]) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
    new_id bigint := (SELECT max(id) + 1 FROM orders);
    amount numeric;
BEGIN
    INSERT INTO orders VALUES (new_id, who, 'new', now(), 0);
    FOR i IN 1..cardinality(items) LOOP
        UPDATE stock SET quantity = quantity - 1 WHERE product = items[i] AND warehouse = 1 AND quantity > 0;
        CONTINUE WHEN NOT FOUND;
        INSERT INTO line SELECT new_id, i, id, 1, price FROM product WHERE id = items[i];
    END LOOP;
    UPDATE orders SET total = (SELECT sum(price) FROM line WHERE order_id = new_id) WHERE id = new_id RETURNING total INTO amount;
    RETURN amount;
END$$;

VACUUM ANALYZE;
