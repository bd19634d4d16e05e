-- What clients ask the system catalogs: the shapes of psql, pg_dump, drivers and ORMs, in words of our own.
-- A comment with `@` and a name starts a query; :rel, :owner and :type stand for the OIDs of item_1, owner_1 and state_1.

-- @ psql: a relation by its name
SELECT c.oid, n.nspname, c.relname FROM pg_catalog.pg_class c
LEFT JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relname OPERATOR(pg_catalog.~) '^(item_1)$' COLLATE pg_catalog.default AND pg_catalog.pg_table_is_visible(c.oid)
ORDER BY 2, 3;

-- @ psql: one relation's properties
SELECT c.relchecks, c.relkind, c.relhasindex, c.relhasrules, c.relhastriggers, c.relrowsecurity, c.relispartition,
  CASE WHEN c.reloftype = 0 THEN '' ELSE c.reloftype::pg_catalog.regtype::pg_catalog.text END, c.relpersistence, am.amname
FROM pg_catalog.pg_class c
LEFT JOIN pg_catalog.pg_class toast ON c.reltoastrelid = toast.oid
LEFT JOIN pg_catalog.pg_am am ON c.relam = am.oid
WHERE c.oid = :rel;

-- @ psql: columns with defaults and collations
SELECT a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod),
  (SELECT pg_catalog.pg_get_expr(d.adbin, d.adrelid, true) FROM pg_catalog.pg_attrdef d
   WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum AND a.atthasdef),
  a.attnotnull,
  (SELECT c.collname FROM pg_catalog.pg_collation c, pg_catalog.pg_type t
   WHERE c.oid = a.attcollation AND t.oid = a.atttypid AND a.attcollation <> t.typcollation),
  a.attidentity, a.attgenerated
FROM pg_catalog.pg_attribute a
WHERE a.attrelid = :rel AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum;

-- @ psql: indexes
SELECT c2.relname, i.indisprimary, i.indisunique, i.indisvalid, pg_catalog.pg_get_indexdef(i.indexrelid, 0, true),
  pg_catalog.pg_get_constraintdef(con.oid, true), contype, condeferrable
FROM pg_catalog.pg_class c, pg_catalog.pg_class c2, pg_catalog.pg_index i
LEFT JOIN pg_catalog.pg_constraint con
  ON con.conrelid = i.indrelid AND con.conindid = i.indexrelid AND con.contype IN ('p', 'u', 'x')
WHERE c.oid = :rel AND c.oid = i.indrelid AND i.indexrelid = c2.oid
ORDER BY i.indisprimary DESC, c2.relname;

-- @ psql: foreign keys
SELECT r.conname, pg_catalog.pg_get_constraintdef(r.oid, true) FROM pg_catalog.pg_constraint r
WHERE r.conrelid = :rel AND r.contype = 'f' ORDER BY 1;

-- @ psql: who refers to a table
SELECT conname, conrelid::pg_catalog.regclass, pg_catalog.pg_get_constraintdef(oid, true) FROM pg_catalog.pg_constraint
WHERE confrelid IN (SELECT pg_catalog.pg_partition_ancestors(:owner) UNION ALL VALUES (:owner::pg_catalog.regclass))
  AND contype = 'f' AND conparentid = 0 ORDER BY conname;

-- @ psql: list of tables
SELECT n.nspname, c.relname, CASE c.relkind WHEN 'r' THEN 'table' WHEN 'v' THEN 'view' WHEN 'p' THEN 'partitioned' END,
  pg_catalog.pg_get_userbyid(c.relowner)
FROM pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', '') AND n.nspname <> 'pg_catalog' AND n.nspname !~ '^pg_toast'
  AND n.nspname <> 'information_schema' AND pg_catalog.pg_table_is_visible(c.oid)
ORDER BY 1, 2;

-- @ psql: functions of a name
SELECT n.nspname, p.proname, pg_catalog.pg_get_function_result(p.oid), pg_catalog.pg_get_function_arguments(p.oid),
  CASE p.prokind WHEN 'a' THEN 'agg' WHEN 'w' THEN 'window' WHEN 'p' THEN 'proc' ELSE 'func' END
FROM pg_catalog.pg_proc p LEFT JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
WHERE p.proname OPERATOR(pg_catalog.~) '^(lower)$' COLLATE pg_catalog.default AND pg_catalog.pg_function_is_visible(p.oid)
ORDER BY 1, 2, 4;

-- @ psql: schemas
SELECT n.nspname, pg_catalog.pg_get_userbyid(n.nspowner) FROM pg_catalog.pg_namespace n
WHERE n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' ORDER BY 1;

-- @ psql: types
SELECT n.nspname, pg_catalog.format_type(t.oid, NULL), pg_catalog.obj_description(t.oid, 'pg_type')
FROM pg_catalog.pg_type t LEFT JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace
WHERE (t.typrelid = 0 OR (SELECT c.relkind = 'c' FROM pg_catalog.pg_class c WHERE c.oid = t.typrelid))
  AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_type el WHERE el.oid = t.typelem AND el.typarray = t.oid)
  AND n.nspname <> 'pg_catalog' AND n.nspname <> 'information_schema' AND pg_catalog.pg_type_is_visible(t.oid)
ORDER BY 1, 2;

-- @ psql: roles
SELECT r.rolname, r.rolsuper, r.rolinherit, r.rolcanlogin, r.rolconnlimit,
  ARRAY(SELECT b.rolname FROM pg_catalog.pg_auth_members m JOIN pg_catalog.pg_roles b ON m.roleid = b.oid
        WHERE m.member = r.oid) AS memberof
FROM pg_catalog.pg_roles r WHERE r.rolname !~ '^pg_' ORDER BY 1;

-- @ pg_dump: tables with their sequences
SELECT c.tableoid, c.oid, c.relname, c.relnamespace, c.relkind, c.reltype, c.relowner, c.relchecks, c.relhasindex,
  d.refobjid AS owning_tab, d.refobjsubid AS owning_col, tsp.spcname
FROM pg_class c
LEFT JOIN pg_depend d ON c.relkind = 'S' AND d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.objsubid = 0
  AND d.refclassid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
LEFT JOIN pg_tablespace tsp ON tsp.oid = c.reltablespace
WHERE c.relkind IN ('r', 'S', 'v', 'c', 'm', 'f', 'p') ORDER BY c.oid;

-- @ pg_dump: columns of several tables
SELECT a.attrelid, a.attnum, a.attname, a.attstattarget, a.attstorage, t.typstorage, a.attnotnull, a.atthasdef,
  a.attisdropped, a.attlen, a.attalign, pg_catalog.format_type(t.oid, a.atttypmod) AS atttypname
FROM unnest(ARRAY[:rel, :owner]::pg_catalog.oid[]) AS src(tbloid)
JOIN pg_catalog.pg_attribute a ON src.tbloid = a.attrelid
LEFT JOIN pg_catalog.pg_type t ON a.atttypid = t.oid
WHERE a.attnum > 0::pg_catalog.int2 ORDER BY a.attrelid, a.attnum;

-- @ JDBC: tables
SELECT NULL AS table_cat, n.nspname AS table_schem, c.relname AS table_name,
  CASE c.relkind WHEN 'r' THEN 'TABLE' WHEN 'v' THEN 'VIEW' WHEN 'S' THEN 'SEQUENCE' END AS table_type, d.description
FROM pg_catalog.pg_namespace n, pg_catalog.pg_class c
LEFT JOIN pg_catalog.pg_description d ON c.oid = d.objoid AND d.objsubid = 0 AND d.classoid = 'pg_class'::regclass
WHERE c.relnamespace = n.oid AND n.nspname LIKE 'public' AND c.relkind = 'r' ORDER BY table_type, table_schem, table_name;

-- @ JDBC: columns
SELECT n.nspname, c.relname, a.attname, a.atttypid, a.attnotnull OR (t.typtype = 'd' AND t.typnotnull) AS attnotnull,
  a.atttypmod, a.attlen, t.typtypmod, row_number() OVER (PARTITION BY a.attrelid ORDER BY a.attnum) AS attnum,
  nullif(a.attidentity, '') AS attidentity, pg_catalog.pg_get_expr(def.adbin, def.adrelid) AS adsrc, dsc.description,
  t.typbasetype, t.typtype
FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid
JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid JOIN pg_catalog.pg_type t ON a.atttypid = t.oid
LEFT JOIN pg_catalog.pg_attrdef def ON a.attrelid = def.adrelid AND a.attnum = def.adnum
LEFT JOIN pg_catalog.pg_description dsc ON c.oid = dsc.objoid AND a.attnum = dsc.objsubid
WHERE c.relkind IN ('r', 'p', 'v') AND a.attnum > 0 AND NOT a.attisdropped AND n.nspname LIKE 'public' AND c.relname LIKE 'item_1';

-- @ JDBC: primary key
SELECT result.table_name, result.column_name, result.key_seq, result.pk_name FROM (
  SELECT ct.relname AS table_name, a.attname AS column_name, (information_schema._pg_expandarray(i.indkey)).n AS key_seq,
    ci.relname AS pk_name, information_schema._pg_expandarray(i.indkey) AS keys, a.attnum AS a_attnum
  FROM pg_catalog.pg_class ct JOIN pg_catalog.pg_attribute a ON ct.oid = a.attrelid
  JOIN pg_catalog.pg_namespace n ON ct.relnamespace = n.oid JOIN pg_catalog.pg_index i ON a.attrelid = i.indrelid
  JOIN pg_catalog.pg_class ci ON ci.oid = i.indexrelid
  WHERE n.nspname = 'public' AND ct.relname = 'item_1' AND i.indisprimary) result
WHERE result.a_attnum = (result.keys).x ORDER BY result.table_name, result.pk_name, result.key_seq;

-- @ ORM: does a table exist
SELECT pg_catalog.pg_class.relname FROM pg_catalog.pg_class
JOIN pg_catalog.pg_namespace ON pg_catalog.pg_namespace.oid = pg_catalog.pg_class.relnamespace
WHERE pg_catalog.pg_class.relname = 'item_1' AND pg_catalog.pg_class.relkind = ANY (ARRAY['r', 'p', 'f', 'v', 'm'])
  AND pg_catalog.pg_table_is_visible(pg_catalog.pg_class.oid) AND pg_catalog.pg_namespace.nspname <> 'pg_catalog';

-- @ ORM: columns with comments
SELECT a.attname AS name, pg_catalog.format_type(a.atttypid, a.atttypmod) AS format_type,
  (SELECT pg_catalog.pg_get_expr(d.adbin, d.adrelid) FROM pg_catalog.pg_attrdef d
   WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum AND a.atthasdef) AS dflt,
  a.attnotnull, c.relname AS table_name, p.description AS comment, a.attgenerated
FROM pg_catalog.pg_class c
LEFT OUTER JOIN pg_catalog.pg_attribute a ON c.oid = a.attrelid AND a.attnum > 0 AND NOT a.attisdropped
LEFT OUTER JOIN pg_catalog.pg_description p ON p.objoid = a.attrelid AND p.objsubid = a.attnum
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = ANY (ARRAY['r', 'p', 'f', 'v', 'm']) AND pg_catalog.pg_table_is_visible(c.oid) AND c.relname IN ('item_1')
ORDER BY c.relname, a.attnum;

-- @ ORM: constraints with their columns
SELECT c.conname, ARRAY(
    SELECT attname FROM unnest(c.conkey) WITH ORDINALITY cols(colid, arridx)
    JOIN pg_attribute ca ON cols.colid = ca.attnum WHERE ca.attrelid = c.conrelid ORDER BY cols.arridx),
  c.contype,
  (SELECT fkc.relname || '.' || fka.attname FROM pg_attribute fka JOIN pg_class fkc ON fka.attrelid = fkc.oid
   WHERE fka.attrelid = c.confrelid AND fka.attnum = c.confkey[1]), cl.reloptions
FROM pg_constraint c JOIN pg_class cl ON c.conrelid = cl.oid
WHERE cl.relname = 'item_1' AND pg_catalog.pg_table_is_visible(cl.oid);

-- @ ORM: indexes with their columns
SELECT indexname, array_agg(attname ORDER BY arridx), indisunique, indisprimary, amname FROM (
  SELECT c2.relname AS indexname, idx.*, attr.attname, am.amname FROM (
    SELECT *, unnest(i.indkey) AS key, generate_subscripts(i.indkey, 1) AS arridx FROM pg_index i) idx
  LEFT JOIN pg_class c ON idx.indrelid = c.oid LEFT JOIN pg_class c2 ON idx.indexrelid = c2.oid
  LEFT JOIN pg_am am ON c2.relam = am.oid
  LEFT JOIN pg_attribute attr ON attr.attrelid = c.oid AND attr.attnum = idx.key
  WHERE c.relname = 'item_1' AND pg_catalog.pg_table_is_visible(c.oid)) s2
GROUP BY indexname, indisunique, indisprimary, amname;

-- @ ORM: enums
SELECT t.typname AS name, pg_catalog.pg_type_is_visible(t.oid) AS visible, n.nspname AS schema, lbl.labels
FROM pg_catalog.pg_type t JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace
LEFT OUTER JOIN (SELECT e.enumtypid, array_agg(CAST(e.enumlabel AS text) ORDER BY e.enumsortorder) AS labels
                 FROM pg_catalog.pg_enum e GROUP BY e.enumtypid) lbl ON t.oid = lbl.enumtypid
WHERE t.typtype = 'e' AND n.nspname = 'public' ORDER BY n.nspname, t.typname;

-- @ ORM: all types of a new connection
SELECT t.oid, t.typname, t.typelem, t.typdelim, t.typinput, r.rngsubtype, t.typtype, t.typbasetype
FROM pg_type AS t LEFT JOIN pg_range AS r ON t.oid = r.rngtypid
WHERE t.typname IN ('int2', 'int4', 'int8', 'text', 'json', 'jsonb', 'uuid', 'numeric') OR t.typtype IN ('r', 'e', 'd')
  OR t.typinput = 'array_in(cstring,oid,integer)'::regprocedure OR t.typelem != 0;

-- @ driver: a type by name
SELECT t.typname AS name, t.oid AS oid, t.typarray AS array_oid, t.oid::regtype::text AS regtype, t.typdelim AS delimiter
FROM pg_type t WHERE t.oid = to_regtype('state_1') ORDER BY t.oid;

-- @ driver: the types that a type is made of
WITH RECURSIVE tree(oid, name, kind, base, element, fields, depth) AS (
  SELECT i.oid, i.name, i.kind, i.base, i.element, i.fields, 0 FROM (
    SELECT t.oid, t.typname AS name, t.typtype AS kind, t.typelem AS element,
      CASE WHEN t.typtype = 'd' THEN (
        WITH RECURSIVE bases(oid, depth) AS (
          SELECT b.typbasetype, 0 FROM pg_type b WHERE b.oid = t.oid
          UNION ALL SELECT b.typbasetype, s.depth + 1 FROM pg_type b, bases s WHERE s.oid = b.oid AND b.typbasetype <> 0)
        SELECT oid FROM bases ORDER BY depth DESC LIMIT 1) END AS base,
      CASE WHEN t.typtype = 'c' THEN (
        SELECT array_agg(a.atttypid ORDER BY a.attnum) FROM pg_attribute a JOIN pg_class c ON a.attrelid = c.oid
        WHERE a.attnum > 0 AND NOT a.attisdropped AND c.reltype = t.oid) END AS fields
    FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
    LEFT JOIN pg_type e ON t.typlen = -1 AND t.typelem <> 0 AND t.typelem = e.oid
    LEFT JOIN pg_range r ON t.oid = r.rngtypid) i
  WHERE i.oid = ANY (ARRAY[:type, (SELECT reltype FROM pg_class WHERE oid = :rel)]::oid[])
  UNION ALL
  SELECT i.oid, i.name, i.kind, i.base, i.element, i.fields, tree.depth + 1 FROM (
    SELECT t.oid, t.typname AS name, t.typtype AS kind, t.typelem AS element,
      CASE WHEN t.typtype = 'd' THEN (
        WITH RECURSIVE bases(oid, depth) AS (
          SELECT b.typbasetype, 0 FROM pg_type b WHERE b.oid = t.oid
          UNION ALL SELECT b.typbasetype, s.depth + 1 FROM pg_type b, bases s WHERE s.oid = b.oid AND b.typbasetype <> 0)
        SELECT oid FROM bases ORDER BY depth DESC LIMIT 1) END AS base,
      CASE WHEN t.typtype = 'c' THEN (
        SELECT array_agg(a.atttypid ORDER BY a.attnum) FROM pg_attribute a JOIN pg_class c ON a.attrelid = c.oid
        WHERE a.attnum > 0 AND NOT a.attisdropped AND c.reltype = t.oid) END AS fields
    FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
    LEFT JOIN pg_type e ON t.typlen = -1 AND t.typelem <> 0 AND t.typelem = e.oid
    LEFT JOIN pg_range r ON t.oid = r.rngtypid) i, tree
  WHERE (tree.element IS NOT NULL AND i.oid = tree.element) OR (tree.fields IS NOT NULL AND i.oid = ANY (tree.fields))
    OR (tree.base IS NOT NULL AND i.oid = tree.base))
SELECT DISTINCT *, element::regtype::text FROM tree ORDER BY depth DESC, oid;

-- @ standard: tables
SELECT table_schema, table_name, table_type FROM information_schema.tables
WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY 1, 2;

-- @ standard: columns of a table
SELECT column_name, data_type, is_nullable, column_default, character_maximum_length, udt_name
FROM information_schema.columns WHERE table_schema = 'public' AND table_name = 'item_1' ORDER BY ordinal_position;

-- @ standard: keys with their columns
SELECT tc.constraint_name, tc.constraint_type, kcu.column_name FROM information_schema.table_constraints tc
JOIN information_schema.key_column_usage kcu
  ON tc.constraint_name = kcu.constraint_name AND tc.table_schema = kcu.table_schema
WHERE tc.table_name = 'item_1' ORDER BY 1, 3;
