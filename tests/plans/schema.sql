-- A shop. `:rows` is the size of the largest tables. Multiplying by a prime scatters a column over the primary key.
CREATE TABLE countries (code varchar(3) PRIMARY KEY, name text NOT NULL, region int NOT NULL);
INSERT INTO countries SELECT 'c' || g, 'country ' || g, g % 5 FROM generate_series(1, 40) g;

CREATE TABLE accounts (id int PRIMARY KEY, slug varchar(30) NOT NULL UNIQUE, tier text NOT NULL, opened date NOT NULL);
INSERT INTO accounts SELECT g, 'team-' || g, (ARRAY['free', 'free', 'pro', 'business'])[g % 4 + 1], date '2023-01-01' + g % 365
FROM generate_series(1, :rows / 100) g;

CREATE TABLE users (id int PRIMARY KEY, account_id int NOT NULL, email varchar(80) NOT NULL, name text NOT NULL, country varchar(3),
  manager_id int, created_at timestamptz NOT NULL, deleted_at timestamptz);
INSERT INTO users SELECT g, g * 7919 % (:rows / 100) + 1, 'User' || g || '@example.com', substr(md5('u' || g), 1, 10),
  CASE WHEN g % 11 > 0 THEN 'c' || g % 40 + 1 END, nullif(g / 6, 0), timestamptz '2023-01-01 00:00+00' + g * 104729 % 525600 * interval '1 minute',
  CASE WHEN g % 97 = 0 THEN timestamptz '2024-06-01 00:00+00' END
FROM generate_series(1::bigint, :rows / 5) g;
CREATE UNIQUE INDEX ON users (lower(email));
CREATE INDEX ON users (account_id, created_at);
CREATE INDEX ON users (name text_pattern_ops);
CREATE INDEX ON users (country);
CREATE INDEX ON users (manager_id);
CREATE INDEX ON users (created_at, id) WHERE deleted_at IS NULL;

CREATE TABLE categories (id int PRIMARY KEY, parent_id int, name text NOT NULL);
INSERT INTO categories SELECT g, nullif(g / 4, 0), 'category ' || g FROM generate_series(1, :rows / 50) g;
CREATE INDEX ON categories (parent_id);

CREATE TABLE products (sku varchar(20) PRIMARY KEY, category_id int NOT NULL, name varchar(40) NOT NULL, price numeric(10, 2) NOT NULL,
  active boolean NOT NULL);
INSERT INTO products SELECT 'sku-' || g, g * 7919 % (:rows / 50) + 1, substr(md5('p' || g), 1, 12), g * 104729 % 50000 / 100.0, g % 10 > 0
FROM generate_series(1::bigint, :rows / 10) g;
CREATE INDEX ON products (category_id, price);
CREATE INDEX ON products (name varchar_pattern_ops);
CREATE INDEX ON products (price);

CREATE TABLE stock (sku varchar(20) PRIMARY KEY, quantity int NOT NULL);
INSERT INTO stock SELECT 'sku-' || g, g % 50 FROM generate_series(1, :rows / 10) g WHERE g % 5 > 0;

-- `user_id` is wider than the key that it references, and `status` is skewed.
CREATE TABLE orders (id bigint PRIMARY KEY, user_id bigint NOT NULL, status varchar(12) NOT NULL, placed_at timestamptz NOT NULL,
  shipped date, coupon varchar(12), total numeric(12, 2) NOT NULL);
INSERT INTO orders SELECT g, g * g % 999983 % (:rows / 5) + 1,
  CASE WHEN g % 997 = 0 THEN 'disputed' WHEN g % 199 = 0 THEN 'pending' WHEN g % 19 = 0 THEN 'cancelled' ELSE 'done' END,
  timestamptz '2024-01-01 00:00+00' + g * 525600 / (:rows / 2) * interval '1 minute',
  CASE WHEN g % 199 > 0 THEN date '2024-01-02' + (g * 365 / (:rows / 2) + g % 5)::int END,
  CASE WHEN g % 13 = 0 THEN 'save' || g % 401 END, g * 7919 % 100000 / 100.0
FROM generate_series(1::bigint, :rows / 2) g;
CREATE INDEX ON orders (user_id, placed_at DESC);
CREATE INDEX ON orders (placed_at, id);
CREATE INDEX ON orders (status);
CREATE INDEX ON orders (shipped);
CREATE INDEX ON orders (coupon) WHERE coupon IS NOT NULL;

CREATE TABLE items (order_id bigint, line int, sku varchar(20) NOT NULL, quantity int NOT NULL, PRIMARY KEY (order_id, line));
INSERT INTO items SELECT g, line, 'sku-' || (g * 7919 + line * 104729) % (:rows / 10) + 1, (g + line) % 7 + 1
FROM generate_series(1::bigint, :rows / 2) g, generate_series(1, 4) line WHERE line <= g % 5;
CREATE INDEX ON items (sku);

CREATE TABLE payments (id uuid PRIMARY KEY, order_id bigint NOT NULL, reference varchar(20) NOT NULL UNIQUE, method text NOT NULL,
  amount numeric(12, 2) NOT NULL, paid_at timestamp NOT NULL);
INSERT INTO payments SELECT md5('y' || g)::uuid, g * g % 999983 % (:rows / 2) + 1, 'ref-' || g, (ARRAY['card', 'card', 'bank'])[g % 3 + 1],
  g * 104729 % 100000 / 100.0, timestamp '2024-01-01' + g * 7919 % 525600 * interval '1 minute'
FROM generate_series(1::bigint, :rows * 2 / 5) g;
CREATE INDEX ON payments (order_id);
CREATE INDEX ON payments (paid_at);

CREATE TABLE refunds (id int PRIMARY KEY, payment_id uuid NOT NULL, amount numeric(12, 2) NOT NULL, reason text);
INSERT INTO refunds SELECT g, md5('y' || g * 7919 % (:rows * 2 / 5) + 1)::uuid, g % 90 + 1, CASE WHEN g % 3 > 0 THEN 'reason ' || g % 7 END
FROM generate_series(1::bigint, :rows / 10) g;
CREATE INDEX ON refunds (payment_id);

CREATE TABLE reviews (id bigint PRIMARY KEY, user_id int NOT NULL, sku varchar(20) NOT NULL, rating smallint NOT NULL, written date NOT NULL,
  UNIQUE (user_id, sku));
INSERT INTO reviews SELECT g, (g - 1) / 2 + 1, 'sku-' || g * 7919 % (:rows / 10) + 1, g * g % 7 % 5 + 1, date '2024-01-01' + (g * 31 % 366)::int
FROM generate_series(1::bigint, :rows / 5 * 2) g;
CREATE INDEX ON reviews (sku, written);

CREATE TABLE jobs (id bigint PRIMARY KEY, order_id bigint, queue text NOT NULL, state text NOT NULL, run_at timestamptz NOT NULL);
INSERT INTO jobs SELECT g, CASE WHEN g % 4 > 0 THEN g * 7919 % (:rows / 2) + 1 END, 'queue' || g % 3, CASE WHEN g % 50 = 0 THEN 'ready' ELSE 'done' END,
  timestamptz '2024-01-01 00:00+00' + g * 104729 % 525600 * interval '1 minute'
FROM generate_series(1::bigint, :rows / 5) g;
CREATE INDEX ON jobs (queue, run_at, id) WHERE state = 'ready';
CREATE INDEX ON jobs (order_id);

CREATE TABLE events (id bigint, at timestamptz, user_id int NOT NULL, kind text NOT NULL, PRIMARY KEY (id, at)) PARTITION BY RANGE (at);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (MINVALUE) TO ('2024-04-01 00:00+00');
CREATE TABLE events_2 PARTITION OF events FOR VALUES FROM ('2024-04-01 00:00+00') TO ('2024-07-01 00:00+00');
CREATE TABLE events_3 PARTITION OF events FOR VALUES FROM ('2024-07-01 00:00+00') TO ('2024-10-01 00:00+00');
CREATE TABLE events_4 PARTITION OF events FOR VALUES FROM ('2024-10-01 00:00+00') TO (MAXVALUE);
INSERT INTO events SELECT g, timestamptz '2024-01-01 00:00+00' + g * 525600 / :rows * interval '1 minute', g * g % 999983 % (:rows / 5) + 1,
  (ARRAY['view', 'view', 'view', 'login', 'search'])[g % 5 + 1]
FROM generate_series(1::bigint, :rows) g;
CREATE INDEX ON events (user_id, at);
CREATE INDEX ON events (at);

-- The loops keep the functions from being inlined.
CREATE FUNCTION stable_mod(n bigint, m int) RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN LOOP RETURN n % m; END LOOP; END';
CREATE FUNCTION volatile_mod(n bigint, m int) RETURNS int LANGUAGE plpgsql AS 'BEGIN LOOP RETURN n % m; END LOOP; END';
CREATE FUNCTION thread_of(id int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN LOOP RETURN id / 4; END LOOP; END';
CREATE FUNCTION team_of(boss int) RETURNS SETOF int LANGUAGE sql STABLE SECURITY DEFINER AS 'SELECT id FROM users WHERE manager_id = boss';

CREATE TABLE notes (id int PRIMARY KEY, account_id int NOT NULL, number numeric(12) NOT NULL UNIQUE, code char(12) NOT NULL, words tsvector NOT NULL);
INSERT INTO notes SELECT g, g * 7919 % (:rows / 500) + 1, g, 'ref-' || g, ('note a' || g % 3 || ' b' || g % 101)::tsvector
FROM generate_series(1::bigint, :rows / 5) g;
CREATE INDEX ON notes (account_id);
CREATE INDEX ON notes (code bpchar_pattern_ops);
CREATE INDEX ON notes (thread_of(id));
CREATE INDEX ON notes USING gin (words);

ALTER TABLE users ADD FOREIGN KEY (account_id) REFERENCES accounts, ADD FOREIGN KEY (country) REFERENCES countries;
ALTER TABLE products ADD FOREIGN KEY (category_id) REFERENCES categories;
ALTER TABLE stock ADD FOREIGN KEY (sku) REFERENCES products;
ALTER TABLE orders ADD FOREIGN KEY (user_id) REFERENCES users;
ALTER TABLE items ADD FOREIGN KEY (order_id) REFERENCES orders, ADD FOREIGN KEY (sku) REFERENCES products;
ALTER TABLE payments ADD FOREIGN KEY (order_id) REFERENCES orders;
ALTER TABLE refunds ADD FOREIGN KEY (payment_id) REFERENCES payments;
ALTER TABLE reviews ADD FOREIGN KEY (user_id) REFERENCES users, ADD FOREIGN KEY (sku) REFERENCES products;
ALTER TABLE jobs ADD FOREIGN KEY (order_id) REFERENCES orders;

CREATE VIEW order_details AS
SELECT o.id, o.user_id, o.status, o.placed_at, o.total, u.email, u.account_id, n.name AS country
FROM orders o JOIN users u ON u.id = o.user_id LEFT JOIN countries n ON n.code = u.country;
CREATE VIEW user_totals AS SELECT user_id, count(*) AS orders, sum(total) AS total FROM orders GROUP BY user_id;
CREATE VIEW ranked_orders AS
SELECT id, user_id, total, row_number() OVER (PARTITION BY user_id ORDER BY placed_at DESC, id) AS position FROM orders;
CREATE VIEW last_orders AS SELECT DISTINCT ON (user_id) user_id, id, total FROM orders ORDER BY user_id, placed_at DESC, id;
CREATE VIEW activity AS
SELECT user_id, 'order' AS kind, id, placed_at AS at FROM orders UNION ALL SELECT user_id, kind, id, at FROM events;
CREATE VIEW product_ratings AS
SELECT p.sku, p.category_id, count(r.id) AS reviews, sum(r.rating) AS stars FROM products p LEFT JOIN reviews r ON r.sku = p.sku GROUP BY p.sku, p.category_id;
ANALYZE
