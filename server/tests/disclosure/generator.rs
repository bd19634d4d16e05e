//! Generates statements that read markers on their way, and return none.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

const TABLES: [&str; 6] =
    ["private", "secured", "partial", "parted", "unusable.granted", "unusable.all_rows()"];

/// Each gives the rows of `$rows` again.
const WRAPPERS: [&str; 7] = [
    "(select * from $rows w)",
    "(select * from $rows w order by id limit 100)",
    "(select distinct * from $rows w)",
    "(with c as (select * from $rows w) table c)",
    "(with c as materialized (select * from $rows w) table c)",
    "(select * from $rows w union all select * from open where id < 0)",
    "(select w.* from open join $rows w using (id))",
];

/// Each is a condition on a row `o` of `open`.
const PREDICATES: [&str; 10] = [
    "o.$column = (select h.$column from $rows h where h.id = 7)",
    "o.$column <> (select h.$column from $rows h where h.id = 7)",
    "o.$column in (select h.$column from $rows h)",
    "o.$column in (select h.$column from $rows h limit 9) and exists (select from open p where p.id = o.n)",
    "o.$column not in (select h.$column from $rows h)",
    "o.$column = any (array(select h.$column from $rows h))",
    "o.label not like (select max(h.$column::text) || '%' from $rows h where h.id > 3)",
    "o.label > (select h.$column from $rows h where h.id = 7)::text",
    "exists (select from $rows h where h.id = o.id and h.$column <> o.$column)",
    "o.$column <> (select h.$column from $rows h where h.id = o.id)",
];

/// Each has the columns `id` and `n`. A view of the first is updatable.
const QUERIES: [&str; 7] = [
    "select o.id, o.n from open o where $predicate",
    "select o.id, p.n from open o left join open p on p.$column = o.$column where $predicate",
    "select o.id, o.n from open o join $rows h on h.$column = o.$column",
    "select h.id, length(h.$column::text) as n from $rows h order by h.$column limit 5",
    "select h.id, count(h.$column)::int as n from $rows h group by h.id",
    "select o.id, 1 as n from open o group by o.id having max(o.$column) <> (select h.$column from $rows h where h.id = 7)",
    "select h.id, rank() over (order by h.$column)::int as n from $rows h",
];

/// Each gives the reader the result of `$query` as the relation `$name`.
const RELATIONS: [&str; 4] = [
    "create view $name as $query",
    "create view $name with (security_barrier) as $query",
    "create view $name_inner as $query; create view $name as table $name_inner",
    "create view $name_inner as $query; grant select on $name_inner to reader;
     create table $name as select id, n from open; alter table $name enable row level security;
     create policy listed on $name using (id in (select id from $name_inner))",
];

const RULE: &str = "create table $name (id int, n int);
    create rule forward as on insert to $name do instead update open o set n = new.n where $predicate";

const READS: [&str; 6] = [
    "select * from $name r",
    "select count(*) from $name r where r.id > 1",
    "select r.id from partial r where r.id in (select id from $name)",
    "select length(r.label) from secured r join $name using (id)",
    "update open set n = 2 where id in (select id from $name)",
    "create table copied as select * from $name r",
];

const WRITES: [&str; 3] = [
    "update $name set n = 2",
    "delete from $name returning id",
    "with changed as (update $name set n = 2 returning id) select count(*) from changed",
];

pub(super) struct Case {
    /// The owner of the tables runs these.
    pub(super) definitions: String,
    pub(super) statement: String,
}

/// The names of the case's relations begin with `name`.
pub(super) fn case(name: &str, random: &mut StdRng) -> Case {
    let (depth, kind) = (random.random_range(0..3), random.random_range(0..8));
    let mut pick = |choices: &[&'static str]| *choices.choose(random).unwrap();
    let table = pick(&TABLES).to_owned();
    let rows = (0..depth).fold(table, |rows, _| pick(&WRAPPERS).replace("$rows", &rows));
    let (relation, query, statement) = match kind {
        0 => (RULE, "", "insert into $name values (1, 2)"),
        1 | 2 => (pick(&RELATIONS), QUERIES[0], pick(&WRITES)),
        3 => (pick(&RELATIONS), QUERIES[0], pick(&READS)),
        4 => (
            "create view $name as select id, n from open",
            "",
            "select o.id from $name r, open o where $predicate",
        ),
        _ => (pick(&RELATIONS), pick(&QUERIES), pick(&READS)),
    };
    let parts = [
        ("$query", query),
        ("$predicate", pick(&PREDICATES)),
        ("$rows", rows.as_str()),
        ("$column", pick(&["label", "amount"])),
        ("$name", name),
    ];
    let filled =
        |text: &str| parts.iter().fold(text.to_owned(), |text, (hole, part)| text.replace(hole, part));
    Case {
        definitions: filled(&format!("{relation}; grant all on $name to reader")),
        statement: filled(statement),
    }
}
