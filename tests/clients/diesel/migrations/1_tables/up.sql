CREATE TYPE order_status AS ENUM ('open', 'paid');
CREATE TABLE customers (
    id serial PRIMARY KEY,
    email varchar(120) NOT NULL UNIQUE,
    name text NOT NULL,
    settings jsonb NOT NULL DEFAULT '{}',
    updated_at timestamp
);
SELECT diesel_manage_updated_at('customers');
CREATE TABLE orders (
    id serial PRIMARY KEY,
    customer_id integer NOT NULL REFERENCES customers ON DELETE CASCADE,
    status order_status NOT NULL DEFAULT 'open',
    labels text[] NOT NULL DEFAULT '{}',
    cents integer NOT NULL CHECK (cents > 0)
);
CREATE INDEX ON orders (customer_id, status);
