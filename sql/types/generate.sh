#!/bin/bash
# Writes sql/types/src/registry/data/*.tsv from the catalogs of a fresh PostgreSQL 15 cluster. Development time only: the
# output is checked in. Needs the server binaries of PostgreSQL 15 (PGBIN) and must not run as root (initdb rejects it).
set -euo pipefail
PGBIN=${PGBIN:-/usr/lib/postgresql/15/bin}
HERE=$(cd "$(dirname "$0")" && pwd)
OUT=${OUT:-$HERE/src/registry/data}
WORK=$(mktemp -d)
trap '"$PGBIN/pg_ctl" -D "$WORK/data" -m immediate stop >/dev/null 2>&1 || true; rm -rf "$WORK"' EXIT

"$PGBIN/initdb" -D "$WORK/data" --locale=C -E UTF8 -U postgres -A trust --no-sync >/dev/null
"$PGBIN/pg_ctl" -D "$WORK/data" -w -l "$WORK/log" \
    -o "-c listen_addresses='' -c unix_socket_directories=$WORK -c fsync=off" start >/dev/null
sql() { "$PGBIN/psql" -X -q -h "$WORK" -U postgres -d postgres -v ON_ERROR_STOP=1 -At "$@"; }

# Every column of a catalog in order: regproc as its OID, expressions as SQL text.
columns() { # relation
    sql -c "select string_agg(case atttypid
            when 'regproc'::regtype then attname || '::oid as ' || attname
            when 'pg_node_tree'::regtype then case attname
                when 'prosqlbody' then 'pg_get_function_sqlbody(oid) as prosqlbody' else 'pg_get_expr(' || attname || ', 0) as ' || attname end
            else quote_ident(attname) end, ', ' order by attnum)
        from pg_attribute where attrelid = '$1'::regclass and attnum > 0 and not attisdropped"
}
catalog() { # relation order-by [where]
    sql -c "copy (select $(columns "$1") from $1 ${3:+where $3} order by $2) to stdout with (header)" >"$OUT/$1.tsv"
}
query() { # file, query
    sql -c "copy ($2) to stdout with (header)" >"$OUT/$1.tsv"
}

# The rows of an extension, each behind the name of its catalog. Its objects are numbered from an OID on that nothing else
# has. The schema 0 stands for the one in which the extension is; functions in SQL are kernels here, named as those in C.
# With a third argument functions and types of such names are left out, and all that only PostgreSQL's own indexes use.
extension() { # name first-oid [names]
    sql -c "create extension \"$1\"" -c "create table part as
        with key as (select opckeytype as oid from pg_opclass where opckeytype >= 16384),
        called as (select oid from pg_proc where oid >= 16384 and oid not in (select typreceive::oid from pg_type)
            and ('internal'::regtype = any (proargtypes) or prorettype in (select oid from key)
                or proargtypes::oid[] && array(select oid from key))),
        sorted as (select oid from pg_opfamily where opfmethod in (403, 405))
        select oid from called union all select oid from key
        union all select typarray from pg_type where oid in (select oid from key)
        union all select oid from pg_amop where amopfamily not in (select oid from sorted)
        union all select oid from pg_amproc where amprocfamily not in (select oid from sorted)" \
        -c "delete from part where '${3:-}' = ''" -c "create table member as
        with listed as (
            select classid, objid from pg_depend where deptype = 'e' and refclassid = 'pg_extension'::regclass
                and refobjid = (select oid from pg_extension where extname = '$1')),
        found as (
            select * from listed
            union select 'pg_type'::regclass, typarray from listed join pg_type on oid = objid
                where classid = 'pg_type'::regclass and typarray <> 0
            union select 'pg_amop'::regclass, oid from listed join pg_amop on amopfamily = objid
                where classid = 'pg_opfamily'::regclass
            union select 'pg_amproc'::regclass, oid from listed join pg_amproc on amprocfamily = objid
                where classid = 'pg_opfamily'::regclass)
        select classid::regclass::text as catalog, objid, $2 - 1 + row_number() over (order by place, objid) as number
        from found join unnest(array['pg_type', 'pg_proc', 'pg_operator', 'pg_cast', 'pg_opfamily', 'pg_opclass', 'pg_amop',
            'pg_amproc', 'pg_am', 'pg_ts_template', 'pg_ts_dict']::regclass[]) with ordinality as catalogs(id, place)
            on id = classid
        where objid not in (select oid from part)"
    sql -c "select format('s/\b%s\b/%s/g', objid, number) from member" >"$WORK/numbers"
    local relation listed key
    for relation in pg_type pg_proc pg_operator pg_cast pg_opfamily pg_opclass pg_amop pg_amproc pg_aggregate pg_am \
        pg_ts_template pg_ts_dict; do
        key=oid; [ $relation = pg_aggregate ] && key=aggfnoid::oid
        listed=$(columns $relation | sed -E "s/\b[a-z]+namespace\b/0/;
            s/\b(oprrest|oprjoin|tmplinit|tmpllexize|amhandler)::oid as/case when \1::oid in (select oid from part) then 0 else \1::oid end as/g;
            s/\bopckeytype\b/case when opckeytype in (select oid from part) then 0 else opckeytype end/;
            s/\bprolang\b/case prolang when 14 then 13 else prolang end/;
            s/\bprosrc\b/case prolang when 14 then '$1_' || proname else prosrc end/")
        sql -c "copy (select '$relation', $listed from $relation where $key in (select objid from member) order by 2) to stdout"
    done | sed -f "$WORK/numbers" | grep -vE -- "${3:-^$}" >"$OUT/../extension/$1.tsv"
    sql -c "drop table member, part" -c "drop extension \"$1\""
}
# The values of `isn` are bytes here. The ranges of numbers with the same hyphens are found by printing numbers: an interval
# is split in ten if its ends differ, or if it could hide a range.
isn() {
    extension isn 11000 isn_weak
    sed -i -E 's/\t(bt)?int8(..|cmp)\t/\tbytea\2\t/; s/\thashint8\t/\tisn_hash\t/' "$OUT/../extension/isn.tsv"
    sql -c "create extension isn" \
        -c "create function shown(n int8) returns text return (lpad(n::text, 12, '0') || '?')::ean13::text" \
        -c "create function hyphens(n int8) returns text return translate(shown(n), '123456789', '000000000')" \
        -c "with recursive span (first, size) as (
                select 0::int8, 1e12::int8
                union all select first + size / 10 * step, size / 10 from (select * from span
                    where size > case when first / 10000000 = 97899 then 100 when first / 1000000000 in (978, 979) then 1e4 else 1e8 end
                        or hyphens(first) <> hyphens(first + size - 1)) s, generate_series(0, 9) step)
            select shown(first) from span where first = 0 or hyphens(first) <> hyphens(greatest(first - 1, 0))
            group by first order by first" | xargs -n 7 >"$OUT/../extension/isn-ranges.txt"
}
if [ "$*" = isn ]; then isn; exit; fi
# Called with these arguments, the script writes the rows of that extension alone. Those of `vector` come from a server that
# has it: vector 16030 '^$'.
if [ $# -gt 0 ]; then extension "$@"; exit; fi

catalog pg_type oid
catalog pg_proc oid
catalog pg_operator oid
catalog pg_cast oid
catalog pg_aggregate aggfnoid
catalog pg_am oid
catalog pg_opclass oid
catalog pg_opfamily oid
catalog pg_amop oid
catalog pg_amproc oid
# Without the versions, which are those of the machine's ICU library.
query pg_collation "select oid, collname, collnamespace, collowner, collprovider, collisdeterministic, collencoding,
    collcollate, collctype, colliculocale, null as collversion from pg_collation
    where collencoding in (-1, 6) order by oid"
catalog pg_language oid
catalog pg_range rngtypid
catalog pg_namespace oid
catalog pg_conversion oid
catalog pg_ts_config oid
catalog pg_ts_config_map "mapcfg, maptokentype, mapseqno"
catalog pg_ts_dict oid
catalog pg_ts_parser oid
catalog pg_ts_template oid
query pg_class "select oid, relname, relnamespace, reltype, relam, relkind, relhasindex, relisshared
    from pg_class where relkind in ('r', 'v', 'i') and relname !~ '^pg_toast' order by oid"
query pg_attribute "select attrelid, attname, atttypid, attlen, attnum, attndims, atttypmod, attbyval, attalign,
    attstorage, attnotnull, attcollation from pg_attribute join pg_class c on c.oid = attrelid
    where relkind in ('r', 'v') and relname !~ '^pg_toast' order by attrelid, attnum"
query pg_settings "select name, unit, category, short_desc, extra_desc, context, vartype, min_val, max_val,
    enumvals, boot_val from pg_settings order by name"
query setting_flags "select name, array_to_string(pg_settings_get_flags(name), ' ') as flags from pg_settings
    where pg_settings_get_flags(name) <> '{}' order by name"
query pg_authid "select oid, rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin,
    rolreplication, rolbypassrls, rolconnlimit from pg_authid order by oid"
catalog pg_index indexrelid "indrelid in (select oid from pg_class where relname !~ '^pg_toast')"
catalog pg_constraint oid
catalog pg_description "classoid, objoid, objsubid"

extension citext 15200
extension hstore 15310
extension ltree 15440
extension bloom 15630
# Without the rows of its `btree` class. Those of `earthdistance`, which follow, are not generated: `earth` is no domain here.
extension cube 15726 '^$|\b15776\b'
extension unaccent 15800 '^$'
extension tsm_system_rows 15806 '^$'
extension fuzzystrmatch 15810 '^$'
extension pg_trgm 15825 '^$'
extension btree_gin 15870 '^$'
extension intarray 15960 '^$'
extension pgcrypto 16291 'pg_digest|pg_hmac|pg_crypt|pg_gen_salt|pg_random|pgp_pub'
extension btree_gist 15650 '_dist|<->'
isn
