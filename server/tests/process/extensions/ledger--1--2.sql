DROP FUNCTION obsolete();
CREATE OR REPLACE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM @extschema@.account';
