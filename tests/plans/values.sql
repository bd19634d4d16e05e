-- Each query defines a rule of the grammar, which has the name of its column. Its rows are the alternatives.
SELECT id AS account FROM accounts;
SELECT id AS user FROM users;
SELECT id AS manager FROM users WHERE id > (SELECT max(id) / 200 FROM users) AND id < (SELECT max(id) / 6 FROM users);
SELECT substr(name, 1, 3) AS user_prefix FROM users;
SELECT id AS category FROM categories;
SELECT sku FROM products;
SELECT substr(name, 1, 3) AS product_prefix FROM products;
SELECT id AS order FROM orders;
SELECT DISTINCT coupon FROM orders WHERE coupon IS NOT NULL;
SELECT id AS payment FROM payments;
SELECT reference FROM payments;
SELECT id AS refund FROM refunds;
SELECT id AS review FROM reviews;
SELECT id AS job FROM jobs;
SELECT id AS event FROM events;
SELECT code AS country FROM countries;
SELECT DISTINCT shipped AS day FROM orders WHERE shipped < '2024-12-31';
SELECT DISTINCT price FROM products
