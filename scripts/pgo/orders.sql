-- A pgbench script: the short statements of an application.
\set customer random_gaussian(1, 49900, 30)
\set last :customer + 60
\set region random(0, 996)
\set old random(1, 70000)
BEGIN;
SELECT name, balance FROM customer WHERE id = :customer FOR UPDATE;
SELECT name, email FROM customer WHERE id = :last;
SELECT name FROM customer WHERE id BETWEEN :customer AND :last;
SELECT DISTINCT name FROM customer WHERE id BETWEEN :customer AND :last ORDER BY name;
SELECT sum(region), count(*) FROM customer WHERE id BETWEEN :customer AND :last;
SELECT id, email FROM customer WHERE region = :region ORDER BY id DESC LIMIT 5;
SELECT c.name, s.price * s.quantity, s.day FROM sale s JOIN customer c ON c.id = s.customer WHERE s.id = :old;
INSERT INTO sale (id, line, customer, quantity, price, status, changed)
VALUES (nextval('sale_id'), 0, :customer, 2, 9.95, 'N', now()) RETURNING id \gset
INSERT INTO sale (id, line, customer, note) VALUES (:id, 1, :customer, 'a gift');
UPDATE customer SET balance = balance - 19.90, region = :region WHERE id = :customer;
COMMIT;
UPDATE sale SET status = 'S', changed = now() WHERE id = :id;
DELETE FROM sale WHERE id = :id AND line = 1;
