-- lines: quantities and amounts by the number of the line
SELECT ol_number, sum(ol_quantity), sum(ol_amount), avg(ol_amount), count(*) FROM order_line
WHERE ol_delivery_d IS NOT NULL GROUP BY ol_number ORDER BY ol_number;

-- small: what small lines bring in
SELECT sum(ol_amount) FROM order_line WHERE ol_quantity BETWEEN 1 AND 4 AND ol_amount < 500;

-- waiting: the most valuable orders that are not delivered
SELECT ol_w_id, ol_d_id, ol_o_id, sum(ol_amount) AS worth FROM new_order
JOIN order_line ON ol_w_id = no_w_id AND ol_d_id = no_d_id AND ol_o_id = no_o_id
GROUP BY ol_w_id, ol_d_id, ol_o_id ORDER BY worth DESC LIMIT 10;

-- states: sales by the customer's state
SELECT c_state, sum(ol_amount) AS sales FROM customer
JOIN orders ON o_w_id = c_w_id AND o_d_id = c_d_id AND o_c_id = c_id
JOIN order_line ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id
WHERE c_credit = 'BC' GROUP BY c_state ORDER BY sales DESC LIMIT 10;

-- originals: the share of sales that original items have
SELECT sum(ol_amount) FILTER (WHERE i_data LIKE '%ORIGINAL%') / (1 + sum(ol_amount)) FROM order_line
JOIN item ON i_id = ol_i_id;

-- habits: how many customers have ordered how often
SELECT times, count(*) FROM (
    SELECT count(o_id) AS times FROM customer
    LEFT JOIN orders ON o_w_id = c_w_id AND o_d_id = c_d_id AND o_c_id = c_id GROUP BY c_w_id, c_d_id, c_id) AS c
GROUP BY times ORDER BY times;

-- scarce: items that are ordered often and nearly out of stock
SELECT s_i_id, sum(s_order_cnt) AS ordered FROM stock WHERE s_quantity < 20
GROUP BY s_i_id ORDER BY ordered DESC LIMIT 20;

-- debts: customers who owe more than the mean
SELECT substr(c_phone, 1, 1) AS area, count(*), sum(c_balance) FROM customer
WHERE c_balance < (SELECT avg(c_balance) FROM customer) GROUP BY area ORDER BY area;
