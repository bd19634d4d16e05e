CREATE OR REPLACE FUNCTION twice(int) RETURNS int LANGUAGE sql AS 'SELECT 2 * $1';
CREATE TYPE pair AS (a int, b int);
CREATE CAST (pair AS int) WITH INOUT;
CREATE TABLE note (id serial PRIMARY KEY, p pair CHECK (twice(id) > 0));
