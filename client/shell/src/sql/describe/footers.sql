-- The lines below a relation's columns, in the words and the order of psql 18.
--
-- $1 is the relation's OID, and $2 is true for \d+. Each query returns a heading and an entry, either of which may be NULL.
-- An empty line separates the queries.
SELECT pg_catalog.concat('Partition of: ', inhparent::pg_catalog.regclass, ' ', pg_catalog.pg_get_expr(relpartbound, c.oid), CASE WHEN $2
    THEN E'\n' || coalesce('Partition constraint: ' || pg_catalog.pg_get_partition_constraintdef(c.oid), 'No partition constraint') END), NULL
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_inherits ON inhrelid = c.oid WHERE c.oid = $1 AND relispartition;

SELECT pg_catalog.format('%s%s, for table "%s.%s"%s%s%s%s%s%s',
    CASE WHEN indisprimary THEN 'primary key, '
         WHEN indisunique THEN 'unique' || CASE WHEN indnullsnotdistinct THEN ' nulls not distinct' ELSE '' END || ', ' END,
    amname, nspname, t.relname, ', predicate (' || pg_catalog.pg_get_expr(indpred, indrelid, true) || ')',
    CASE WHEN indisclustered THEN ', clustered' END, CASE WHEN NOT indisvalid THEN ', invalid' END,
    CASE WHEN condeferrable THEN ', deferrable' END, CASE WHEN condeferred THEN ', initially deferred' END,
    CASE WHEN indisreplident THEN ', replica identity' END), NULL
FROM pg_catalog.pg_index
  JOIN pg_catalog.pg_class i ON i.oid = indexrelid
  JOIN pg_catalog.pg_am a ON a.oid = i.relam
  JOIN pg_catalog.pg_class t ON t.oid = indrelid
  JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace
  LEFT JOIN pg_catalog.pg_constraint ON conrelid = indrelid AND conindid = indexrelid AND contype IN ('p', 'u', 'x')
WHERE indexrelid = $1;

SELECT pg_catalog.format('%s: %I.%I.%I', CASE deptype WHEN 'a' THEN 'Owned by' ELSE 'Sequence for identity column' END, nspname, relname, attname), NULL
FROM pg_catalog.pg_sequence
  JOIN pg_catalog.pg_depend ON classid = 'pg_catalog.pg_class'::pg_catalog.regclass AND objid = seqrelid AND refclassid = classid
  JOIN pg_catalog.pg_class c ON c.oid = refobjid
  JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
  JOIN pg_catalog.pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
WHERE seqrelid = $1 AND deptype IN ('a', 'i');

SELECT 'Partition key: ' || pg_catalog.pg_get_partkeydef(oid), NULL FROM pg_catalog.pg_class WHERE oid = $1 AND relkind = 'p';

SELECT 'Indexes:', pg_catalog.concat('"', relname, '" ',
    CASE WHEN contype = 'x' OR pg_catalog.pg_get_constraintdef(k.oid) LIKE '% WITHOUT OVERLAPS)%' THEN pg_catalog.pg_get_constraintdef(k.oid, true)
    ELSE pg_catalog.concat(
      CASE WHEN indisprimary THEN 'PRIMARY KEY, ' WHEN contype = 'u' THEN 'UNIQUE CONSTRAINT, ' WHEN indisunique THEN 'UNIQUE, ' END,
      pg_catalog.substr(definition, pg_catalog.strpos(definition, ' USING ') + 7),
      CASE WHEN condeferrable THEN ' DEFERRABLE' END, CASE WHEN condeferred THEN ' INITIALLY DEFERRED' END) END,
    CASE WHEN indisclustered THEN ' CLUSTER' END, CASE WHEN NOT indisvalid THEN ' INVALID' END,
    CASE WHEN indisreplident THEN ' REPLICA IDENTITY' END)
FROM (SELECT *, pg_catalog.pg_get_indexdef(indexrelid, 0, true) AS definition FROM pg_catalog.pg_index WHERE indrelid = $1) i
  JOIN pg_catalog.pg_class c ON c.oid = indexrelid
  LEFT JOIN pg_catalog.pg_constraint k ON conrelid = indrelid AND conindid = indexrelid AND contype IN ('p', 'u', 'x')
ORDER BY indisprimary DESC, relname;

SELECT 'Check constraints:', pg_catalog.format('"%s" %s', conname, pg_catalog.pg_get_constraintdef(oid, true))
FROM pg_catalog.pg_constraint WHERE conrelid = $1 AND contype = 'c' ORDER BY conname;

SELECT 'Foreign-key constraints:', pg_catalog.format('%s"%s" %s',
    CASE WHEN conrelid <> $1 THEN pg_catalog.format('TABLE "%s" CONSTRAINT ', conrelid::pg_catalog.regclass) END, conname, pg_catalog.pg_get_constraintdef(oid, true))
FROM pg_catalog.pg_constraint
WHERE contype = 'f' AND conparentid = 0 AND (conrelid = $1 OR conrelid IN (SELECT relid::oid FROM pg_catalog.pg_partition_ancestors($1)))
ORDER BY conrelid <> $1, conname;

SELECT 'Referenced by:', pg_catalog.format('TABLE "%s" CONSTRAINT "%s" %s', conrelid::pg_catalog.regclass, conname, pg_catalog.pg_get_constraintdef(oid, true))
FROM pg_catalog.pg_constraint
WHERE contype = 'f' AND conparentid = 0 AND (confrelid = $1 OR confrelid IN (SELECT relid::oid FROM pg_catalog.pg_partition_ancestors($1)))
ORDER BY conname;

SELECT pg_catalog.concat('Policies',
    CASE WHEN NOT relrowsecurity THEN ' (row security disabled)' WHEN relforcerowsecurity THEN ' (forced row security enabled)'
         WHEN polname IS NULL THEN ' (row security enabled)' END,
    ':', CASE WHEN polname IS NULL THEN ' (none)' END),
  'POLICY "' || polname || pg_catalog.concat('"', CASE WHEN NOT polpermissive THEN ' AS RESTRICTIVE' END,
    ' FOR ' || CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' END,
    E'\n      TO ' || (SELECT pg_catalog.string_agg(rolname::text, ',' ORDER BY rolname) FROM pg_catalog.pg_roles r WHERE r.oid = ANY (polroles)),
    E'\n      USING (' || pg_catalog.pg_get_expr(polqual, polrelid) || ')',
    E'\n      WITH CHECK (' || pg_catalog.pg_get_expr(polwithcheck, polrelid) || ')')
FROM pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_policy ON polrelid = c.oid
WHERE c.oid = $1 AND (relrowsecurity OR polname IS NOT NULL) ORDER BY polname;

SELECT 'Statistics objects:', pg_catalog.format('"%s.%s"%s ON %s FROM %s%s', stxnamespace::pg_catalog.regnamespace, stxname,
    CASE WHEN pg_catalog.cardinality(kinds) IN (1, 2) THEN ' (' || pg_catalog.array_to_string(kinds, ', ') || ')' END,
    pg_catalog.pg_get_statisticsobjdef_columns(oid), stxrelid::pg_catalog.regclass, '; STATISTICS ' || nullif(stxstattarget, -1))
FROM (SELECT *, pg_catalog.array_remove(ARRAY[CASE WHEN 'd' = ANY (stxkind) THEN 'ndistinct' END, CASE WHEN 'f' = ANY (stxkind) THEN 'dependencies' END,
        CASE WHEN 'm' = ANY (stxkind) THEN 'mcv' END], NULL) AS kinds
      FROM pg_catalog.pg_statistic_ext WHERE stxrelid = $1) s
ORDER BY stxnamespace::pg_catalog.regnamespace::text, stxname;

SELECT 'Publications:', pg_catalog.concat('"', pubname, '"',
    ' (' || (SELECT pg_catalog.string_agg(attname::text, ', ' ORDER BY attnum) FROM pg_catalog.pg_attribute
             WHERE attrelid = $1 AND attnum = ANY (prattrs::int2[])) || ')',
    ' WHERE ' || pg_catalog.pg_get_expr(prqual, prrelid))
FROM pg_catalog.pg_publication p LEFT JOIN pg_catalog.pg_publication_rel ON prpubid = p.oid AND prrelid = $1
WHERE prrelid IS NOT NULL OR (pg_catalog.pg_relation_is_publishable($1) AND (puballtables OR EXISTS (
  SELECT FROM pg_catalog.pg_publication_namespace JOIN pg_catalog.pg_class c ON relnamespace = pnnspid WHERE pnpubid = p.oid AND c.oid = $1)))
ORDER BY pubname;

SELECT 'Not-null constraints:', pg_catalog.concat('"', conname, '" NOT NULL "', attname, '"',
    CASE WHEN connoinherit THEN ' NO INHERIT' WHEN coninhcount > 0 AND conislocal THEN ' (local, inherited)'
         WHEN coninhcount > 0 THEN ' (inherited)' END,
    CASE WHEN NOT convalidated THEN ' NOT VALID' END)
FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_attribute ON attrelid = conrelid AND attnum = conkey[1]
WHERE $2 AND conrelid = $1 AND contype = 'n' ORDER BY attnum;

SELECT E'View definition:\n' || pg_catalog.pg_get_viewdef(oid, true), NULL FROM pg_catalog.pg_class WHERE $2 AND oid = $1 AND relkind IN ('v', 'm');

SELECT CASE tgenabled WHEN 'O' THEN 'Triggers:' WHEN 'A' THEN 'Triggers firing always:' WHEN 'R' THEN 'Triggers firing on replica only:'
    ELSE CASE WHEN tgisinternal THEN 'Disabled internal triggers:' ELSE 'Disabled user triggers:' END END,
  pg_catalog.concat(pg_catalog.substr(definition, pg_catalog.strpos(definition, ' TRIGGER ') + 9), ', ON TABLE ' || (
    SELECT o.tgrelid::pg_catalog.regclass::text FROM pg_catalog.pg_trigger o
    WHERE t.tgparentid <> 0 AND o.tgparentid = 0 AND o.tgname = t.tgname AND o.tgrelid IN (SELECT relid::oid FROM pg_catalog.pg_partition_ancestors($1))))
FROM (SELECT *, pg_catalog.pg_get_triggerdef(oid, true) AS definition FROM pg_catalog.pg_trigger WHERE tgrelid = $1) t
WHERE NOT tgisinternal OR tgenabled = 'D' ORDER BY pg_catalog.strpos('ODAR', tgenabled::text), tgisinternal, tgname;

SELECT 'Inherits: ' || pg_catalog.string_agg(inhparent::pg_catalog.regclass::text, E',\n          ' ORDER BY inhseqno), NULL
FROM pg_catalog.pg_inherits JOIN pg_catalog.pg_class c ON c.oid = inhrelid WHERE inhrelid = $1 AND NOT relispartition;

SELECT CASE WHEN total = 0 THEN CASE WHEN is_partitioned THEN 'Number of partitions: 0' END
    WHEN NOT $2 THEN pg_catalog.format(E'Number of %s: %s (Use \\d+ to list them.)', CASE WHEN is_partitioned THEN 'partitions' ELSE 'child tables' END, total)
    WHEN is_partitioned THEN 'Partitions: ' || pg_catalog.replace(children, E'\n', E'\n            ')
    ELSE 'Child tables: ' || pg_catalog.replace(children, E'\n', E'\n              ') END, NULL
FROM (SELECT relkind IN ('p', 'I') AS is_partitioned FROM pg_catalog.pg_class WHERE oid = $1) parent,
  (SELECT pg_catalog.count(*) AS total, pg_catalog.string_agg(pg_catalog.concat(name, ' ' || bound, CASE WHEN relkind IN ('p', 'I') THEN ', PARTITIONED' END), E',\n'
       ORDER BY bound IS NOT DISTINCT FROM 'DEFAULT', name) AS children
   FROM (SELECT inhrelid::pg_catalog.regclass::text AS name, pg_catalog.pg_get_expr(relpartbound, c.oid) AS bound, relkind
         FROM pg_catalog.pg_inherits JOIN pg_catalog.pg_class c ON c.oid = inhrelid WHERE inhparent = $1) child) summary;

SELECT nullif(pg_catalog.concat_ws(E'\n',
    CASE WHEN reloftype <> 0 THEN 'Typed table of type: ' || pg_catalog.format_type(reloftype, NULL) END,
    CASE WHEN $2 AND relkind IN ('r', 'm') AND relnamespace <> 'pg_catalog'::pg_catalog.regnamespace
      THEN 'Replica Identity: ' || CASE relreplident WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' END END,
    CASE WHEN $2 AND relkind IN ('r', 'm', 'p', 'I') THEN 'Access method: ' || amname END,
    CASE WHEN $2 THEN 'Options: ' || pg_catalog.array_to_string(reloptions, ', ') END), ''), NULL
FROM pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_am a ON a.oid = relam WHERE c.oid = $1;
