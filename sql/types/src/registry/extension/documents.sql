-- These run with the caller's privileges. They name the extension's functions by its schema, which may not be in the search path.
CREATE FUNCTION doc_create(name text, schema jsonb DEFAULT NULL, if_not_exists boolean DEFAULT false)
    RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    parts text[] := parse_ident(name);
    relation text;
BEGIN
    IF cardinality(parts) = 1 AND current_schema() IS NOT NULL THEN
        parts := current_schema()::text || parts;
    END IF;
    relation := (SELECT string_agg(quote_ident(part), '.' ORDER BY at) FROM unnest(parts) WITH ORDINALITY AS p (part, at));
    IF if_not_exists AND to_regclass(relation) IS NOT NULL THEN
        RETURN relation;
    END IF;
    EXECUTE format('CREATE TABLE %s (_id text COLLATE "C" PRIMARY KEY, doc jsonb NOT NULL, version bigint NOT NULL,
        CONSTRAINT doc_check CHECK (%s.doc_check(_id, doc)))', relation, own);
    EXECUTE format('CREATE TRIGGER doc_stamp BEFORE INSERT OR UPDATE ON %s FOR EACH ROW EXECUTE FUNCTION %s.doc_stamp()',
        relation, own);
    IF schema IS NOT NULL THEN
        -- A malformed schema fails here, and not at the first insert.
        EXECUTE format('SELECT %s.doc_is_valid(''{}'', $1)', own) USING schema;
        EXECUTE format('ALTER TABLE %s ADD CONSTRAINT doc_schema CHECK (%s.doc_validate(doc, %L))', relation, own, schema);
    END IF;
    RETURN relation;
END $$;

CREATE FUNCTION doc_create_index(collection regclass, keys json, is_unique boolean DEFAULT false, name text DEFAULT NULL)
    RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    paths text[];
    directions numeric[];
    columns text;
    signature text;
    index text;
    is_named boolean := name IS NOT NULL;
BEGIN
    EXECUTE format('SELECT %s.doc_sort_key(''{}'', $1)', own) USING keys;
    SELECT array_agg(key ORDER BY at), array_agg(value::numeric ORDER BY at) INTO paths, directions
        FROM json_each_text(keys) WITH ORDINALITY AS k (key, value, at);
    IF paths IS NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'an index needs a path';
    END IF;
    -- An index is read in both directions. With the last path ascending, ties are in the order of doc_sort_key.
    SELECT string_agg(format('%s.doc_key(doc, %L) %s', own, path, direction), ', ' ORDER BY at),
            md5(string_agg(format('%L %s', path, direction), ', ' ORDER BY at))
        INTO columns, signature
        FROM unnest(paths) WITH ORDINALITY AS p (path, at),
            LATERAL (SELECT CASE directions[at] WHEN directions[cardinality(paths)] THEN 'ASC' ELSE 'DESC' END) AS d (direction);
    SELECT coalesce(name, format('%s_%s_%s', left(regexp_replace(relname || '_' || array_to_string(paths, '_'),
                '[^A-Za-z0-9_]', '_', 'g'), 48), left(md5(relname || signature), 8), CASE WHEN is_unique THEN 'key' ELSE 'idx' END)),
            relnamespace::regnamespace::text
        INTO name, index FROM pg_catalog.pg_class WHERE oid = collection;
    index := format('%s.%I', index, name);
    -- Another index of that name makes CREATE INDEX fail.
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass(index) AND indrelid = collection
            AND indisunique = is_unique AND indnatts = cardinality(paths) AND (NOT is_named OR NOT EXISTS (
                SELECT FROM unnest(paths) WITH ORDINALITY AS p (path, at)
                WHERE strpos(pg_get_indexdef(indexrelid, at::int, false), ltrim(quote_literal(path), 'E')) = 0))) THEN
        EXECUTE format('CREATE %s INDEX %I ON %s (%s)', CASE WHEN is_unique THEN 'UNIQUE' END, name, collection, columns);
    END IF;
    RETURN index;
END $$;

CREATE FUNCTION doc_modify(collection regclass, filter jsonb, update jsonb, sort json DEFAULT NULL, upsert boolean DEFAULT false)
    RETURNS TABLE (before jsonb, after jsonb, version bigint) LANGUAGE plpgsql AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    id text;
    relation oid;
    place tid;
    changed bigint;
BEGIN
    FOR attempt IN 1..3 LOOP
        EXECUTE format('SELECT _id, tableoid, ctid, doc FROM %s WHERE %s.doc_match(doc, $1) %s LIMIT 1 FOR UPDATE', collection, own,
                CASE WHEN sort IS NOT NULL THEN format('ORDER BY %s.doc_sort_key(doc, $2)', own) END)
            INTO id, relation, place, before USING filter, sort;
        IF id IS NOT NULL THEN
            -- In partitions, or under a wider primary key, other rows may have the same _id.
            EXECUTE format('UPDATE %s SET doc = %s.doc_update(doc, $1) WHERE _id = $2 AND tableoid = $3 AND ctid = $4
                    RETURNING doc, version', collection, own)
                INTO after, version USING doc_modify.update, id, relation, place;
        ELSIF upsert THEN
            -- The conflict may be with another upsert, whose document the next attempt finds. The last attempt reports it.
            EXECUTE format('INSERT INTO %s (doc) VALUES (%s.doc_upsert($1, $2)) %s RETURNING doc, version', collection, own,
                    CASE WHEN attempt < 3 THEN 'ON CONFLICT DO NOTHING' END)
                INTO after, version USING filter, doc_modify.update;
        ELSE
            -- A malformed update fails even without a match.
            EXECUTE format('SELECT %s.doc_update(''{}'', $1)', own) USING doc_modify.update;
            RETURN;
        END IF;
        GET DIAGNOSTICS changed = ROW_COUNT;
        IF changed > 0 THEN
            RETURN NEXT;
        END IF;
        EXIT WHEN changed > 0 OR id IS NOT NULL;
    END LOOP;
END $$;
