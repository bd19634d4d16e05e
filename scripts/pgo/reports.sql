-- Analytic queries, so that the compiler does not take their paths for dead.
SELECT status, sum(quantity), sum(price * (1 - discount)), avg(price), avg(weight), count(*) FROM sale WHERE day < '2025-01-01' GROUP BY 1;
SELECT sum(price * discount) FROM sale WHERE day >= '2021-01-01' AND discount BETWEEN 0.03 AND 0.07 AND quantity < 24;
SELECT region, extract(year FROM day), sum(CASE WHEN status IN ('A', 'B') THEN price ELSE 0 END)
FROM sale JOIN customer c ON c.id = customer WHERE note NOT LIKE '%a%bc%' GROUP BY 1, 2 ORDER BY 3 DESC LIMIT 10;
SELECT id, sum(price) FROM sale GROUP BY id HAVING sum(quantity) > 190 ORDER BY 2 LIMIT 10;
SELECT substr(note, 10, 2), count(DISTINCT customer), min(note), max(day) FROM sale GROUP BY 1;
SELECT count(*) FROM customer c WHERE NOT EXISTS (SELECT FROM sale WHERE customer = c.id AND quantity > 40);
SELECT profile ->> 'plan', sum(balance) FROM customer WHERE profile @> '{"tags": [3]}' GROUP BY 1;
SELECT id, rank() OVER (PARTITION BY region ORDER BY balance) FROM customer;
