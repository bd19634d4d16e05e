DROP TABLE orders, customers;
DROP TYPE order_status;
