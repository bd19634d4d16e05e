-- login ["user77@shop1.example"]
SELECT id, name FROM customer WHERE lower(email) = lower($1);

-- email-or-token ["user77@shop1.example", "c4ca4238-a0b9-2382-0dcc-509a6f75849b"]
SELECT id FROM customer WHERE lower(email) = $1 OR token = $2;

-- autocomplete ["Ab"]
SELECT id, name FROM customer WHERE name LIKE $1 || '%' ORDER BY name, id LIMIT 10;

-- optional-filters [77, null]
SELECT id, total FROM orders WHERE ($1::bigint IS NULL OR customer = $1) AND ($2::text IS NULL OR coupon = $2) ORDER BY id DESC LIMIT 20;

-- product-page ["SKU-0000077"]
SELECT p.*, c.name, r.reviews, r.stars FROM product p JOIN category c ON c.id = p.category LEFT JOIN rating r ON r.product = p.id
WHERE p.sku = $1;

-- category-page [8]
SELECT id, name, price, available(id) FROM product WHERE category = $1 AND deleted_at IS NULL ORDER BY price, id LIMIT 24;

-- category-tree [7]
WITH RECURSIVE tree AS (SELECT id FROM category WHERE id = $1 UNION ALL SELECT c.id FROM category c JOIN tree t ON c.parent = t.id)
SELECT p.id, p.name FROM product p WHERE category IN (SELECT id FROM tree) AND deleted_at IS NULL ORDER BY price DESC, id LIMIT 24;

-- referrals [3]
WITH RECURSIVE chain AS (SELECT id, ARRAY[id] AS path FROM customer WHERE id = $1
    UNION ALL SELECT c.id, path || c.id FROM customer c JOIN chain ON c.referrer = chain.id WHERE c.id <> ALL (path))
SELECT path, sum(total) FROM chain LEFT JOIN orders o ON o.customer = chain.id GROUP BY path;

-- tags-and-price ["{t5,t6}", 20, 90]
SELECT id, name FROM product WHERE tags && $1 AND price BETWEEN $2 AND $3 ORDER BY id LIMIT 50;

-- facets ["{\"brand\": \"b7\"}"]
SELECT key, value, count(*) FROM product, jsonb_each_text(specs - 'grams') WHERE specs @> $1 GROUP BY 1, 2;

-- name-search ["%oak lamp%"]
SELECT id, name FROM product WHERE name ILIKE $1 OR sku ILIKE $1 ORDER BY name, id LIMIT 20;

-- in-stock [8]
SELECT id FROM product p WHERE category = $1 AND deleted_at IS NULL AND EXISTS (SELECT FROM stock WHERE product = p.id AND quantity > 60);

-- bought-together [77]
SELECT b.product, count(*) FROM line a JOIN line b ON b.order_id = a.order_id AND b.product <> a.product WHERE a.product = $1
GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 5;

-- verified-reviews [77]
SELECT r.id, c.name, EXISTS (SELECT FROM orders o JOIN line l ON l.order_id = o.id WHERE o.customer = r.customer AND l.product = r.product)
FROM review r JOIN customer c ON c.id = r.customer WHERE r.product = $1 ORDER BY r.written DESC LIMIT 10;

-- cart ["[{\"id\": 5, \"n\": 2}, {\"id\": 77, \"n\": 1}, {\"id\": 300, \"n\": 4}]"]
SELECT p.name, p.price * c.n, sum(p.price * c.n) OVER () FROM jsonb_to_recordset($1) c (id int, n int) JOIN product p USING (id);

-- in-given-order ["{900,17,512,3,4000,77,2048,31}"]
SELECT o.* FROM unnest($1::bigint[]) WITH ORDINALITY u (id, n) JOIN orders o USING (id) ORDER BY n;

-- composite-keys [100, 2000, 3002]
SELECT * FROM line WHERE (order_id, position) IN (($1, 1), ($2, 2), ($3, 3));

-- order-history [77]
SELECT o.id, o.placed, count(*), string_agg(p.name, ', ' ORDER BY l.position) FROM orders o JOIN line l ON l.order_id = o.id
JOIN product p ON p.id = l.product WHERE o.customer = $1 GROUP BY o.id ORDER BY o.placed DESC LIMIT 10;

-- order-as-json [2000]
SELECT to_jsonb(o) || jsonb_build_object('lines', (SELECT jsonb_agg(l ORDER BY position) FROM line l WHERE order_id = o.id))
FROM orders o WHERE id = $1;

-- keyset-page ["2025-07-01", 0]
SELECT o.id, c.name FROM orders o JOIN customer c ON c.id = o.customer WHERE (placed, o.id) < ($1, $2) ORDER BY placed DESC, o.id DESC LIMIT 50;

-- offset-page [5000]
SELECT * FROM orders ORDER BY id DESC LIMIT 50 OFFSET $1;

-- distinct-page ["NZ"]
SELECT DISTINCT o.id, o.placed FROM orders o JOIN customer c ON c.id = o.customer LEFT JOIN line l ON l.order_id = o.id
WHERE c.country = $1 AND l.quantity > 1 ORDER BY o.placed DESC, o.id DESC LIMIT 20;

-- annotated-page []
SELECT c.id, c.name, count(o.id), max(o.placed) FROM customer c LEFT JOIN orders o ON o.customer = c.id GROUP BY c.id ORDER BY c.id LIMIT 25;

-- latest-of-each ["{5,17,77,120,300,451,600,777}"]
SELECT DISTINCT ON (customer) customer, id, total FROM orders WHERE customer = ANY ($1) ORDER BY customer, placed DESC;

-- latest-reviews [8]
SELECT p.id, r.body FROM product p, LATERAL (SELECT body FROM review WHERE product = p.id ORDER BY written DESC LIMIT 2) r
WHERE category = $1 AND deleted_at IS NULL;

-- activity-feed [75]
SELECT at, kind FROM activity WHERE customer = $1 ORDER BY at DESC, kind LIMIT 20;

-- latest-activity []
SELECT at FROM activity ORDER BY at DESC LIMIT 20;

-- table-function [100, 150]
SELECT c.id, sum(o.total) FROM customer c, orders_of(c.id) o WHERE c.id BETWEEN $1 AND $2 GROUP BY 1;

-- dashboard ["2025-12-30"]
SELECT (SELECT count(*) FROM orders WHERE state = 'new'), (SELECT sum(total) FROM orders WHERE placed >= $1),
    (SELECT max(at) FROM visit), (SELECT max(placed) - min(placed) FROM orders);

-- picking-list []
SELECT p.sku, sum(l.quantity) FROM orders o JOIN line l ON l.order_id = o.id JOIN product p ON p.id = l.product WHERE o.state = 'paid' GROUP BY 1;

-- daily-revenue ["2025-11-01"]
SELECT (placed AT TIME ZONE 'Europe/Berlin')::date, sum(total), count(*) FILTER (WHERE coupon IS NOT NULL) FROM orders
WHERE placed >= $1::date AND placed < $1::date + interval '1 month' GROUP BY 1 ORDER BY 1;

-- monthly-growth []
SELECT to_char(placed, 'YYYY-MM'), sum(total) - lag(sum(total)) OVER (ORDER BY to_char(placed, 'YYYY-MM')) FROM orders GROUP BY 1 ORDER BY 1;

-- best-sellers ["2025-12-24"]
SELECT p.id, p.name, sum(l.quantity * l.price) AS revenue FROM line l JOIN orders o ON o.id = l.order_id JOIN product p ON p.id = l.product
WHERE o.placed >= $1 GROUP BY p.id ORDER BY revenue DESC, p.id LIMIT 10;

-- rollup ["2025-12-01"]
SELECT country, state, count(*), sum(total) FROM orders o JOIN customer c ON c.id = o.customer WHERE placed >= $1 GROUP BY ROLLUP (1, 2);

-- customer-totals [77]
SELECT state, extract(quarter FROM placed), sum(quantity) FROM orders o JOIN line l ON l.order_id = o.id WHERE customer = $1
GROUP BY GROUPING SETS ((1), (2), ());

-- cohorts ["JP"]
SELECT date_trunc('quarter', joined), date_trunc('month', placed), count(DISTINCT c.id) FROM customer c JOIN orders o ON o.customer = c.id
WHERE country = $1 GROUP BY 1, 2;

-- deciles []
SELECT decile, min(spent), max(spent)
FROM (SELECT sum(total) AS spent, ntile(10) OVER (ORDER BY sum(total)) AS decile FROM orders GROUP BY customer) s GROUP BY 1;

-- median ["2025-10-01"]
SELECT state, percentile_cont(0.5) WITHIN GROUP (ORDER BY total), round(stddev(total), 2) FROM orders WHERE placed >= $1 GROUP BY 1;

-- histogram []
SELECT width_bucket(total, 0, 500, 20), count(*) FROM orders WHERE state <> 'returned' GROUP BY 1 ORDER BY 1;

-- never-sold []
SELECT p.id FROM product p LEFT JOIN line l ON l.product = p.id WHERE l.order_id IS NULL;

-- lapsed ["2025-12-01"]
SELECT count(*) FROM customer WHERE id NOT IN (SELECT customer FROM orders WHERE placed >= $1);

-- seen-not-bought [75]
SELECT product FROM visit WHERE customer = $1 EXCEPT SELECT product FROM line JOIN orders ON id = order_id WHERE customer = $1;

-- above-own-average ["2025-12-30"]
SELECT id FROM orders o WHERE placed >= $1 AND total > 1.5 * (SELECT avg(total) FROM orders WHERE customer = o.customer);

-- duplicates []
SELECT lower(left(name, 5)), array_agg(id ORDER BY id) FROM customer GROUP BY 1 HAVING count(*) > 1;

-- sessions ["2025-12-15"]
SELECT count(*) FILTER (WHERE gap IS NULL OR gap > '30 minutes')
FROM (SELECT at - lag(at) OVER (PARTITION BY customer ORDER BY at) AS gap FROM visit WHERE at >= $1) s;

-- abandoned-carts ["2025-12-24"]
SELECT DISTINCT customer FROM visit v WHERE kind = 'cart' AND at >= $1
AND NOT EXISTS (SELECT FROM orders o WHERE o.customer = v.customer AND placed BETWEEN v.at AND v.at + interval '1 day');

-- hourly ["2025-12-01"]
SELECT h, count(o.id) FROM generate_series($1::timestamptz, $1::timestamptz + '47 hours', '1 hour') h
LEFT JOIN orders o ON placed >= h AND placed < h + interval '1 hour' GROUP BY h ORDER BY h;

-- reconcile [1000, 1500]
SELECT count(*), sum(total - amount) FROM (SELECT id, total FROM orders WHERE id BETWEEN $1 AND $2) o
FULL JOIN (SELECT order_id AS id, sum(quantity * price) AS amount FROM line WHERE order_id BETWEEN $1 AND $2 GROUP BY 1) l USING (id);

-- shared-cte [77]
WITH mine AS (SELECT * FROM orders WHERE customer = $1)
SELECT m.id, l.product, round(m.total / (SELECT sum(total) FROM mine), 4) FROM mine m JOIN line l ON l.order_id = m.id;

-- export ["2025-12-24"]
SELECT o.id, o.placed, o.state, o.total, c.email, concat_ws(', ', c.name, c.country) FROM orders o JOIN customer c ON c.id = o.customer
WHERE placed >= $1 ORDER BY o.id;

-- checkout [77, "{5,17,77,120,300}"]
SELECT checkout($1, $2);

-- claim-orders [10]
WITH next AS (SELECT id FROM orders WHERE state = 'paid' ORDER BY id LIMIT $1 FOR UPDATE SKIP LOCKED)
UPDATE orders o SET state = 'shipped' FROM next WHERE o.id = next.id RETURNING o.id;

-- order-again [2000]
WITH copy AS (INSERT INTO orders SELECT -id, customer, 'new', now(), total FROM orders WHERE id = $1 RETURNING id)
INSERT INTO line SELECT copy.id, position, product, quantity, price FROM line, copy WHERE order_id = $1;

-- reprice ["category 8"]
UPDATE product p SET price = round(price * 1.05, 2) FROM category c WHERE c.id = p.category AND c.name = $1 AND deleted_at IS NULL;

-- award-points ["2025-12-30"]
UPDATE customer c SET points = points + s.spent FROM (SELECT customer, sum(total) AS spent FROM orders WHERE placed >= $1 GROUP BY 1) s
WHERE s.customer = c.id;

-- restock [200]
MERGE INTO stock s USING (SELECT g AS product, 1 + g % 4 AS warehouse FROM generate_series(1, $1::int) g) d
ON s.product = d.product AND s.warehouse = d.warehouse
WHEN MATCHED THEN UPDATE SET quantity = quantity + 10 WHEN NOT MATCHED THEN INSERT VALUES (d.product, d.warehouse, 10);

-- record-visits [500]
INSERT INTO visit SELECT timestamptz '2025-12-31' + g * interval '1 second', g, g, 'view' FROM generate_series(1, $1::int) g;

-- archive-reviews [50]
WITH gone AS (DELETE FROM review WHERE product <= $1 AND stars = 1 RETURNING *) INSERT INTO archived_review SELECT * FROM gone;

-- purge-batch ["2025-02-01"]
DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE placed < $1 ORDER BY placed LIMIT 200);

-- forget-visits ["user75@shop18.example"]
DELETE FROM visit v USING customer c WHERE c.id = v.customer AND lower(c.email) = $1;
