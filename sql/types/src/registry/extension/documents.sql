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
    BEGIN
        EXECUTE format('CREATE TABLE %s (_id text COLLATE "C" PRIMARY KEY, doc jsonb NOT NULL, version bigint NOT NULL,
            CONSTRAINT doc_check CHECK (%s.doc_check(_id, doc)))', relation, own);
    EXCEPTION WHEN duplicate_table OR unique_violation THEN
        -- Another transaction has created it since the test above.
        IF if_not_exists THEN
            RETURN relation;
        END IF;
        RAISE;
    END;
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
    -- Other updates call the short forms, which the older nodes of a cluster have too.
    needs_context boolean := doc_modify.update ? '$currentDate' OR doc_modify.update::text ~ '[.][$][^"]*":';
BEGIN
    FOR attempt IN 1..3 LOOP
        EXECUTE format('SELECT _id, tableoid, ctid, doc FROM %s WHERE %s.doc_match(doc, $1) %s LIMIT 1 FOR UPDATE', collection, own,
                CASE WHEN sort IS NOT NULL THEN format('ORDER BY %s.doc_sort_key(doc, $2)', own) END)
            INTO id, relation, place, before USING filter, sort;
        IF id IS NOT NULL THEN
            -- In partitions, or under a wider primary key, other rows may have the same _id.
            EXECUTE format('UPDATE %s SET doc = %s.doc_update(doc, $1 %s) WHERE _id = $2 AND tableoid = $3 AND ctid = $4
                    RETURNING doc, version', collection, own, CASE WHEN needs_context THEN ', $5, statement_timestamp()' END)
                INTO after, version USING doc_modify.update, id, relation, place, filter;
        ELSIF upsert THEN
            -- The conflict may be with another upsert, whose document the next attempt finds. The last attempt reports it.
            EXECUTE format('INSERT INTO %s (doc) VALUES (%s.doc_upsert($1, $2 %s)) %s RETURNING doc, version', collection, own,
                    CASE WHEN needs_context THEN ', statement_timestamp()' END, CASE WHEN attempt < 3 THEN 'ON CONFLICT DO NOTHING' END)
                INTO after, version USING filter, doc_modify.update;
        ELSE
            -- A malformed update fails even without a match.
            EXECUTE format('SELECT %s.doc_update(''{}'', $1 %s)', own, CASE WHEN needs_context THEN ', ''{"_id": 0}'', now()' END)
                USING doc_modify.update;
            RETURN;
        END IF;
        GET DIAGNOSTICS changed = ROW_COUNT;
        IF changed > 0 THEN
            RETURN NEXT;
        END IF;
        EXIT WHEN changed > 0 OR id IS NOT NULL;
    END LOOP;
END $$;

CREATE FUNCTION doc_distinct(collection regclass, path text, filter jsonb DEFAULT '{}')
    RETURNS SETOF jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
BEGIN
    RETURN QUERY EXECUTE format('SELECT e.item FROM %s AS c, jsonb_array_elements(%s.doc_values(c.doc, $1)) AS e (item)
            WHERE %2$s.doc_match(c.doc, $2) GROUP BY e.item
            ORDER BY %2$s.doc_key(pg_catalog.jsonb_build_object(''v'', ARRAY[e.item]), ''v'')', collection, own)
        USING path, filter;
END $$;

CREATE FUNCTION doc_pipeline_sql(collection regclass, pipeline json) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    translated text;
BEGIN
    EXECUTE format('SELECT %s.doc_translate($1, $2, $3)', own) INTO translated USING collection::text, pipeline, own;
    RETURN translated;
END $$;

CREATE FUNCTION doc_aggregate(collection regclass, pipeline json) RETURNS SETOF jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    translated text;
BEGIN
    EXECUTE format('SELECT %s.doc_translate($1, $2, $3)', own) INTO translated USING collection::text, pipeline, own;
    RETURN QUERY EXECUTE translated;
END $$;

-- The documents that have one of some values at a path, for $lookup. No value counts as null.
CREATE FUNCTION doc_lookup(collection regclass, path text, wanted jsonb) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    matches jsonb;
BEGIN
    EXECUTE format('SELECT pg_catalog.jsonb_agg(doc ORDER BY _id) FROM %s WHERE %s.doc_match(doc, $1)', collection, own) INTO matches
        USING pg_catalog.jsonb_build_object(path, pg_catalog.jsonb_build_object('$in', coalesce(nullif(wanted, '[]'), '[null]')));
    RETURN coalesce(matches, '[]');
END $$;

CREATE FUNCTION doc_bulk_write(collection regclass, operations jsonb)
    RETURNS TABLE (inserted bigint, matched bigint, upserted bigint, deleted bigint) LANGUAGE plpgsql AS $$
DECLARE
    own text := (SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'documents');
    -- An argument is optional if it is false here.
    signatures jsonb := '{"insertOne": {"document": true}, "deleteOne": {"filter": true}, "deleteMany": {"filter": true},
        "updateOne": {"filter": true, "update": true, "upsert": false}, "updateMany": {"filter": true, "update": true, "upsert": false},
        "replaceOne": {"filter": true, "replacement": true, "upsert": false}}';
    operation jsonb;
    kind text;
    args jsonb;
    wrong text;
    condition text;
    changed bigint;
    created bigint;
BEGIN
    SELECT 0, 0, 0, 0 INTO inserted, matched, upserted, deleted;
    FOR operation IN SELECT jsonb_array_elements(operations) LOOP
        SELECT key, value INTO kind, args FROM jsonb_each(operation);
        IF kind IS NULL OR operation - kind <> '{}' OR NOT signatures ? kind THEN
            RAISE invalid_parameter_value
                USING MESSAGE = 'an operation must be one of insertOne, updateOne, updateMany, replaceOne, deleteOne and deleteMany';
        END IF;
        SELECT key INTO wrong FROM jsonb_object_keys(args || (signatures -> kind)) AS key
            WHERE NOT (signatures -> kind) ? key OR (signatures -> kind -> key = 'true' AND NOT args ? key);
        IF wrong IS NOT NULL THEN
            RAISE invalid_parameter_value
                USING MESSAGE = format('%s %s the argument "%s"', kind, CASE WHEN args ? wrong THEN 'does not take' ELSE 'needs' END, wrong);
        END IF;
        condition := format('%s.doc_match(doc, $1)', own);
        IF kind LIKE '%One' THEN
            condition := format('_id = (SELECT _id FROM %s WHERE %s LIMIT 1 FOR UPDATE) AND %2$s', collection, condition);
        END IF;

        IF kind = 'insertOne' THEN
            EXECUTE format('INSERT INTO %s (doc) VALUES ($1)', collection) USING args -> 'document';
            GET DIAGNOSTICS changed = ROW_COUNT;
            inserted := inserted + changed;
        ELSIF kind LIKE 'delete%' THEN
            EXECUTE format('DELETE FROM %s WHERE %s', collection, condition) USING args -> 'filter';
            GET DIAGNOSTICS changed = ROW_COUNT;
            deleted := deleted + changed;
        ELSE
            IF kind <> 'replaceOne' THEN
                -- A malformed update fails even without a match.
                EXECUTE format('SELECT %s.doc_update(''{}'', $1, ''{"_id": 0}'', now())', own) USING args -> 'update';
            ELSIF EXISTS (SELECT FROM jsonb_object_keys(args -> 'replacement') AS key WHERE key LIKE '$%') THEN
                RAISE invalid_parameter_value USING MESSAGE = 'replaceOne takes a document, not update operators';
            END IF;
            -- As in doc_modify, an upsert that conflicts with another looks for its document again.
            FOR attempt IN 1..3 LOOP
                EXECUTE format('UPDATE %s SET doc = %s WHERE %s', collection,
                        CASE kind WHEN 'replaceOne' THEN '$2' ELSE own || '.doc_update(doc, $2, $1, statement_timestamp())' END, condition)
                    USING args -> 'filter', coalesce(args -> 'replacement', args -> 'update');
                GET DIAGNOSTICS changed = ROW_COUNT;
                matched := matched + changed;
                EXIT WHEN changed > 0 OR (args -> 'upsert')::boolean IS NOT TRUE;
                EXECUTE format(CASE kind
                        WHEN 'replaceOne' THEN 'INSERT INTO %s (_id, doc) VALUES (%s.doc_id(%2$s.doc_upsert($1, ''{"$set": {}}'') -> ''_id''), $2) %s'
                        ELSE 'INSERT INTO %s (doc) VALUES (%s.doc_upsert($1, $2, statement_timestamp())) %s' END,
                        collection, own, CASE WHEN attempt < 3 THEN 'ON CONFLICT DO NOTHING' END)
                    USING args -> 'filter', coalesce(args -> 'replacement', args -> 'update');
                GET DIAGNOSTICS created = ROW_COUNT;
                upserted := upserted + created;
                EXIT WHEN created > 0;
            END LOOP;
        END IF;
    END LOOP;
    RETURN NEXT;
END $$;
