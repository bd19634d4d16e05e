-- Indexes that only EXPLAIN sees, in the session that has made them.
CREATE FUNCTION hypopg_create_index(sql_order text, OUT indexrelid oid, OUT indexname text)
    RETURNS SETOF record LANGUAGE sql VOLATILE STRICT
    AS $$ SELECT indexrelid, indexname FROM pg_catalog.hypothetical_index_create($1) $$;
CREATE FUNCTION hypopg_drop_index(indexid oid) RETURNS boolean LANGUAGE sql VOLATILE STRICT
    AS $$ SELECT pg_catalog.hypothetical_index_drop($1) $$;
CREATE FUNCTION hypopg_reset() RETURNS void LANGUAGE sql VOLATILE
    AS $$ SELECT pg_catalog.hypothetical_index_drop(indexrelid) FROM pg_catalog.hypothetical_indexes() $$;
CREATE FUNCTION hypopg_get_indexdef(indexid oid) RETURNS text LANGUAGE sql VOLATILE STRICT
    AS $$ SELECT definition FROM pg_catalog.hypothetical_indexes() WHERE indexrelid = $1 $$;
CREATE VIEW hypopg_list_indexes AS
    SELECT h.indexrelid, h.indexname AS index_name, n.nspname AS schema_name, c.relname AS table_name, h.amname::name AS am_name
    FROM pg_catalog.hypothetical_indexes() h
    JOIN pg_catalog.pg_class c ON c.oid = h.indrelid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace;
