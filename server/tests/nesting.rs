//! Statements that nest deeply, or would double at each level of nesting, are answered or fail with 54001. `tests/nesting` has a
//! fuzzer for all productions.

use crate::support::{self, one};
use launcher::harness::Server;

/// No machine could hold a statement that has doubled this often.
const LEVELS: usize = 36;

const SCHEMA: &str = "
    create table t (a bigint primary key);
    insert into t values (1);
    create function twice(n bigint) returns bigint language sql immutable as 'select n + n'";

/// Puts `level` around `core` repeatedly, in place of its `@`.
fn nested(level: &str, core: &str) -> String {
    (0..LEVELS).fold(core.to_owned(), |inner, _| level.replace('@', &inner))
}

/// Reads the last of a chain of WITH queries, in which `@` names the one before.
fn chained(definition: &str) -> String {
    let link = |n: usize| format!("w{} as {}", n + 1, definition.replace('@', &format!("w{n}")));
    let links: Vec<String> = (0..LEVELS).map(link).collect();
    format!("with w0 as (table t), {} select a from w{LEVELS}", links.join(", "))
}

#[tokio::test(flavor = "multi_thread")]
async fn rewrites_stop_before_their_copies_multiply() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    client.batch_execute(SCHEMA).await.unwrap();
    let queries = [
        nested("select a + a as a from (@) s", "select a from t"),
        format!("select {} as a from t", nested("twice(@)", "a")),
        chained("(select a + a as a from @)"),
        chained("not materialized (select x.a + y.a as a from @ x, @ y)"),
    ];
    for executor in ["auto", "batch"] {
        client.batch_execute(&format!("set phantom.executor = {executor}")).await.unwrap();
        for query in &queries {
            let found = one(&client, &format!("select a from ({query}) s where a > 0")).await;
            assert_eq!(found, (1_u64 << LEVELS).to_string(), "{executor}: {query}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_that_expands_too_far_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let levels = [
        "((@ or random() > 1) between false and true)",
        "(@ between symmetric false and true)",
        "((true, 1) = (select @, 1))",
    ];
    let queries = levels.map(|level| format!("select {} from (values (true)) v (b)", nested(level, "b")));
    let view = |n: usize| format!("create view v{} as select 1 from v{n} x, v{n} y, v{n} z", n + 1);
    let views: Vec<String> = (0..LEVELS).map(view).collect();
    let wide = ["c.*"; 40].join(", ");
    let views = format!("create view v0 as select row({wide})::text from pg_class c; {}", views.join("; "));
    for statement in queries.iter().chain([&views]) {
        let error = client.batch_execute(statement).await.unwrap_err();
        assert_eq!(error.code().unwrap().code(), "54001", "{statement}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_materialized_queries_ends_before_the_stack_does() {
    // A server inside the test would have the stacks of the test's threads. With less memory, the longest chain fails with 53200.
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--insecure", "--memory", "4GiB"]);
    let client = server.client().await;
    let chain = |links: usize, joins: usize| {
        let joins =
            String::from_iter((0..joins).map(|n| format!(" left join (values (1)) v{n} (a) using (a)")));
        let link = |n: usize| format!(", w{n} as materialized (select a from w{}{joins})", n - 1);
        format!(
            "with w1 as materialized (select 1 a){} table w{links}",
            String::from_iter((2..=links).map(link))
        )
    };
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    for query in [chain(800, 0), chain(200, 10)] {
        assert_eq!(one(&client, &query).await, "1");
        client.batch_execute(&format!("explain {query}")).await.unwrap();
    }
    for query in [chain(1200, 0), chain(700, 20)] {
        assert_eq!(client.batch_execute(&query).await.unwrap_err().code().unwrap().code(), "54001");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_of_the_documented_depth_are_answered() {
    // A server inside the test would have the stacks of the test's threads.
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let around = |open: &str, core: &str, close: &str| open.repeat(1000) + core + &close.repeat(1000);
    let down = "begin if n = 0 then return 1; end if; return (select down(n - 1) from t); end";
    let down = format!("create function down(n int) returns int language plpgsql as '{down}'");
    client.batch_execute(&format!("{SCHEMA}; {down}")).await.unwrap();
    for query in [
        format!("select {} from t", around("abs(", "a", ")")),
        around("select * from (", "table t", ") q"),
        format!("select a{} from t", " * 1".repeat(5000)),
        format!("select a from t where a = 1{}", " or a + 1 = 0".repeat(5000)),
        format!("select case{} else 1 end from t", " when a + 1 = 0 then 0".repeat(20_000)),
        format!("select max(x) from (select 1 as x, 1{}) q", " union all select 0, 0".repeat(500)),
        "select down(64)".to_owned(),
    ] {
        assert_eq!(one(&client, &query).await, "1", "{}", &query[..15]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_union_of_many_branches_keeps_their_order() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    let numbers: Vec<String> = (0..=128).map(|n| n.to_string()).collect();
    let union = format!("select {} union all select null", numbers.join(" union all select "));
    let values = format!("values (((select {})))", numbers.join("))), (((select "));
    for query in [union, values] {
        let found = one(&client, &format!("select string_agg(n::text, ',') from ({query}) q (n)")).await;
        assert_eq!(found, numbers.join(","));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_with_too_many_columns_are_refused() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let list = |entry: &str, entries: usize| vec![entry; entries].join(",");
    let named = Vec::from_iter((0..1601).map(|n| format!("1 c{n}"))).join(",");
    let keys = Vec::from_iter((0..1665).map(|n| format!("{n} + 1"))).join(",");
    client.batch_execute(&format!("select {}", list("1", 1664))).await.unwrap();
    for statement in [
        format!("select from (select {}) q", list("1", 1665)),
        format!("values ({})", list("1", 16_001)),
        format!("select row({})", list("1", 16_001)),
        format!("select 1 order by {}", list("1", 16_001)),
        format!("select 1 order by {keys}"),
        format!("select 1 group by {keys}"),
        format!("with w as (values ({})) select from (w a cross join w b) j", list("1", 8001)),
        format!("select from rows from ({})", list("pi()", 1665)),
        format!("create view v as select {named}"),
        format!("create table t as select {named}"),
    ] {
        let error = client.batch_execute(&statement).await.unwrap_err();
        assert_eq!(error.code().unwrap().code(), "54011", "{}", &statement[..30]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_batch_executor_answers_long_lists_and_chains() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let rows = "create table t (a int, s text); insert into t values (7, 'x'), (null, 'x'), (-1, 'x')";
    client.batch_execute(&format!("{rows}; set phantom.executor = batch")).await.unwrap();
    let all = |count: usize, part: &dyn Fn(usize) -> String| String::from_iter((1..=count).map(part));
    let tested = |test: String| format!("select array_agg({test} order by a) from t");
    let links = all(120, &|n| format!(", w{n} as (select a + 1 as a from w{})", n - 1));
    for (query, expected) in [
        (tested(format!("a = 0{}", all(100, &|n| format!(" or a = {n} and s <> 'y'")))), "{f,t,NULL}"),
        (tested(format!("a <> 0{}", all(100, &|n| format!(" and a <> {n}")))), "{t,f,NULL}"),
        (tested(format!("a = 0{}", all(2100, &|n| format!(" or a = {n}")))), "{f,t,NULL}"),
        (format!("select 0{} from t", all(200, &|n| format!(" + max(a + {n})"))), "21500"),
        (format!("with w0 as (table t){links} select sum(a) from w120 where a > 120"), "127"),
        ("select length(x) from (select repeat('x', 300000) as x from t offset 2) q".to_owned(), "300000"),
    ] {
        assert_eq!(one(&client, &query).await, expected, "{}", &query[..50]);
    }
    let calls = format!("select array[0{}] from t", all(4097, &|n| format!(", count({n})")));
    assert_eq!(client.batch_execute(&calls).await.unwrap_err().code().unwrap().code(), "54011");
    let items = format!("select from t{}", ", t".repeat(6000));
    assert_eq!(client.batch_execute(&items).await.unwrap_err().code().unwrap().code(), "54001");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_stops_the_binding_of_a_stored_expression() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    client.batch_execute("create table t (a int); set statement_timeout = 300").await.unwrap();
    // Each level walks all those below it. A binder that reaches the end reports another error.
    let nested = "(select sum(a) filter (where ".repeat(400) + "1" + &" > 0) from t)".repeat(400);
    for statement in [
        format!("do $$ declare x int; begin x := {nested} + missing; end $$"),
        format!("create index on t (({nested}))"),
        format!("alter table t add check ({nested} > 0)"),
    ] {
        assert_eq!(client.batch_execute(&statement).await.unwrap_err().code().unwrap().code(), "57014");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_blocks_end_before_the_stack_does() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let blocks =
        |depth: usize| format!("do $$ {} null; {} $$", "begin ".repeat(depth), "end; ".repeat(depth));
    client.batch_execute(&blocks(1000)).await.unwrap();
    let error = client.batch_execute(&blocks(300_000)).await.unwrap_err();
    assert_eq!(error.code().unwrap().code(), "54001");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operand_of_any_is_parsed_once() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let query = format!("select {}", nested("true = any ((select array[@])::bool[])", "true"));
    assert_eq!(one(&client, &query).await, "t");
    for values in
        ["((select 1))", "(select 2) union (select 1)", "((values (1)) offset 0)", "((select array[2]) || 1)"]
    {
        assert_eq!(one(&client, &format!("select 1 = any ({values})")).await, "t", "{values}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_subqueries_sort_by_their_outputs() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let inner = nested("(select @ order by 1)", "7");
    let query = format!(
        "select array(with w (n) as (values (1), (3), (2)) select {inner} + n * k from w order by 1 desc, -n limit 2)
         from (values (10)) v (k)"
    );
    for executor in ["auto", "batch"] {
        client.batch_execute(&format!("set phantom.executor = {executor}")).await.unwrap();
        assert_eq!(one(&client, &query).await, "{37,27}", "{executor}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_keys_and_operands_are_not_copied() {
    /// Doubling this often would exceed the limit on a statement's size.
    const DEPTH: usize = 17;
    let nested =
        |level: &str, core: &str| (0..DEPTH).fold(core.to_owned(), |inner, _| level.replace('@', &inner));
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    for executor in ["auto", "batch"] {
        client.batch_execute(&format!("set phantom.executor = {executor}")).await.unwrap();
        for level in ["(@ between true and true)", "(@ not in (b and false, false))"] {
            let query = format!(
                "select array_agg({} order by b) from unnest('{{t,f,null}}'::bool[]) b",
                nested(level, "b")
            );
            assert_eq!(one(&client, &query).await, "{f,t,NULL}", "{executor}: {level}");
        }
        for level in ["(select @ + 1 group by 1)", "(select distinct on (1) @ + 1)"] {
            let found = one(&client, &format!("select {}", nested(level, "0"))).await;
            assert_eq!(found, DEPTH.to_string(), "{executor}: {level}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_stops_the_binder() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    // Each key is compared with those before it. A binder that reaches the last one reports 42703.
    let keys: Vec<String> = (0..5000).map(|n| format!("a + {n}")).collect();
    let query = format!("select 1 from (values (1)) v (a) group by {}, missing", keys.join(", "));
    client.batch_execute("set statement_timeout = 50").await.unwrap();
    for error in [client.batch_execute(&query).await.unwrap_err(), client.prepare(&query).await.unwrap_err()]
    {
        assert_eq!(error.code().unwrap().code(), "57014");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_stops_the_parser_and_the_optimizer() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    client.batch_execute("create table t (a int, b int); set phantom.executor = batch").await.unwrap();
    // A parser that reaches the end reports 42601, and a planner that reaches the select list 22013.
    let statements = "select 1 + 2;".repeat(200_000) + "select +";
    let joins: Vec<String> = (1..600).map(|n| format!("join t t{n} on t{n}.a = t{}.b", n - 1)).collect();
    let joins = format!("select count(*) over (rows -1 preceding) from t t0 {}", joins.join(" "));
    client.batch_execute("set statement_timeout = 50").await.unwrap();
    for query in [statements, joins] {
        assert_eq!(client.batch_execute(&query).await.unwrap_err().code().unwrap().code(), "57014");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deadline_of_a_failed_statement_ends_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let error =
        client.batch_execute("set local statement_timeout = 1; select pg_sleep(60)").await.unwrap_err();
    assert_eq!(error.code().unwrap().code(), "57014");
    client.batch_execute(&format!("select array[{}1]", "1, ".repeat(1000))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_into_is_a_syntax_error() {
    let (server, _dir) = Server::insecure();
    let error = server.client().await.batch_execute("select 1 into a into b").await.unwrap_err();
    assert_eq!(error.code().unwrap().code(), "42601");
}
