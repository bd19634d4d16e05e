#!/bin/bash
# Writes sql/types/src/registry/v18/*.tsv: what PostgreSQL 18 has beyond the files in `data`, under the same columns.
# Development time only: the output is checked in. The arguments go to psql, and name a fresh PostgreSQL 18 cluster.
set -euo pipefail
cd "$(dirname "$0")/src/registry"
mkdir -p v18

header() { head -1 "data/$1.tsv" | tr '\t' ','; }
load() { # catalog
    echo "create temp table old_$1 ($(header "$1" | sed 's/,/ text,/g') text);"
    echo "\\copy old_$1 from data/$1.tsv with (header)"
    echo "\\copy old_$1 from own/$1.tsv"
}

psql -X -q -v ON_ERROR_STOP=1 "$@" <<SQL
$(for catalog in pg_proc pg_class pg_attribute pg_settings; do load $catalog; done)

-- An object whose OID means something else in 15 gets one from 9000 on, which no release of PostgreSQL uses.
create temp table added as
    select oid as theirs, oid as ours from pg_proc p
    where oid < 10000 and oid::text not in (select oid from old_pg_proc) and 'internal'::regtype <> all (proargtypes)
        and (proname, proargtypes::text) not in (select proname, proargtypes from old_pg_proc)
        and proname !~ '^(binary_upgrade|pg_stat_get|gist_)|hash'
    union all values (3261, 9000), (3262, 9001), (3577, 9003), (3578, 9004), (3786, 9005);
-- The forms of 15 stand for the defaults of the first two.
copy (select $(header pg_proc | sed 's/^oid/ours/; s/prosupport/0/; s/prosqlbody/null/;
        s/pronargdefaults/case when ours not in (9000, 9001) then & else 0 end/;
        s/proargdefaults/case when ours not in (9000, 9001) then pg_get_expr(&, 0) end/')
    from added join pg_proc on oid = theirs order by 1) to stdout \g v18/pg_proc.tsv
copy (select $(header pg_aggregate | sed -E 's/agg[a-z]*fn(oid)?/&::oid/g')
    from added join pg_aggregate on aggfnoid = theirs order by 1) to stdout \g v18/pg_aggregate.tsv
copy (select 9199 + row_number() over (order by oid), castsource, casttarget, castfunc, castcontext, castmethod
    from pg_cast where castfunc in (select theirs from added) order by 1) to stdout \g v18/pg_cast.tsv
copy (select ours, classoid, objsubid, description
    from added join pg_description on objoid = theirs order by 1) to stdout \g v18/pg_description.tsv
copy (select $(header pg_settings) from pg_settings
    where name not in (select name from old_pg_settings) order by 1) to stdout \g v18/pg_settings.tsv

create temp table relation as
    select c.oid as theirs, relname, old.oid is null as is_new,
        coalesce(old.oid::int8, 9100 + row_number() over (partition by old.oid order by relname)) as ours
    from pg_class c left join old_pg_class old using (relname) where c.relnamespace = 11 and c.relkind in ('r', 'v');
copy (select ours, relname, 11, 0, 0, 'v', false, false from relation where is_new order by 1) to stdout \g v18/pg_class.tsv
copy (select ours, 1259, 0, 'i', null::aclitem[] from relation where is_new
    union all select ours, 1255, 0, 'i', initprivs from added join pg_init_privs on objoid = theirs
    order by 1) to stdout \g v18/pg_init_privs.tsv
-- These are all columns of each relation whose columns differ.
copy (select $(header pg_attribute | sed 's/^attrelid/ours/') from relation join pg_attribute on attrelid = theirs
    where array(select attname || atttypid::text from pg_attribute where attrelid = theirs order by attnum)
        <> array(select attname || atttypid from old_pg_attribute where attrelid = ours::text order by attnum::int)
    order by ours, attnum) to stdout \g v18/pg_attribute.tsv
SQL
