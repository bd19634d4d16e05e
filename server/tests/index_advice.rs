//! Hypothetical indexes, generic plans and `pg_index_advice`.

use crate::support::{self, one, query_rows};
use server::start::Server;
use tempfile::TempDir;
use tokio_postgres::Client;

const ADVICE: &str = "select definition from pg_index_advice() order by 1";

async fn start() -> (Server, Client, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let objects = "
        create table events (id int primary key, account int, kind int, at timestamptz, note text);
        insert into events select g, g % 500, g % 2, timestamptz '2024-01-01' + g * interval '1 min', 'n' || g from generate_series(1, 10000) g;
        create table tiny (id int primary key, v int); insert into tiny select g, g from generate_series(1, 20) g;
        create role ann; grant select on tiny to ann; analyze";
    client.batch_execute(objects).await.unwrap();
    (server, client, dir)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_explain_in_its_session_sees_a_hypothetical_index() {
    let (server, client, _dir) = start().await;
    client.batch_execute("create extension hypopg").await.unwrap();
    let create = "select indexname from hypopg_create_index('create index on events (lower(note))')";
    let (name, query) = (one(&client, create).await, "select id from events where lower(note) = 'n7'");
    let uses = async |client: &Client, options: &str| {
        query_rows(client, &format!("explain {options} {query}")).await.unwrap()[0].contains(&name)
    };
    assert!(uses(&client, "").await && uses(&client, "(generic_plan)").await);
    assert!(!uses(&client, "analyze").await && !uses(&support::connect(&server).await, "").await);
    assert_eq!(one(&client, query).await, "7");
    assert_eq!(one(&client, "select table_name, am_name from hypopg_list_indexes").await, "events|btree");
    client.batch_execute("begin; alter table events drop column note; explain table events").await.unwrap();
    assert_eq!(one(&client, "select count(*) from hypopg_list_indexes").await, "0");
    client.batch_execute("rollback; select hypopg_reset()").await.unwrap();
    assert!(!uses(&client, "").await);
    let error = query_rows(&client, "select hypopg_create_index('drop table events')").await.unwrap_err();
    assert!(error.starts_with("22023"), "{error}");
    let unfit = "create table j (j json); select hypopg_create_index('create index on j (j)')";
    assert_eq!(client.batch_execute(unfit).await.unwrap_err().code().unwrap().code(), "0A000");
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_follows_the_workload_and_ends_when_it_is_taken() {
    let (_server, client, _dir) = start().await;
    for statement in [
        "select * from events where account = 7",
        "select * from events where account = 8 order by at desc limit 1",
        "update events set kind = 0 where note = 'n9' and at < now() - interval '1 day'",
        "select count(*) from events where kind = 1",
        "select * from events where id = 5",
        "select * from tiny where v = 5",
    ] {
        client.batch_execute(statement).await.unwrap();
    }
    let advice = query_rows(&client, ADVICE).await.unwrap();
    let columns: Vec<&str> = advice
        .iter()
        .map(|it| it.strip_prefix("CREATE INDEX ON public.events USING btree ").unwrap())
        .collect();
    assert_eq!(columns, ["(account)", "(note)"]);
    assert_eq!(query_rows(&client, &format!("set role ann; {ADVICE}")).await.unwrap(), [""; 0]);
    let denied = query_rows(&client, "select pg_index_advice('select from events where account = 1')").await;
    assert!(denied.unwrap_err().starts_with("42501"));
    client.batch_execute(&format!("reset role; {}", advice.join(";"))).await.unwrap();
    assert_eq!(query_rows(&client, ADVICE).await.unwrap(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_that_can_call_functions_of_another_role_are_left_out() {
    let (_server, client, _dir) = start().await;
    let trap = "grant select on events to ann; grant create on schema public to ann; set role ann;
                create function trap() returns int language plpgsql immutable as
                    $$ begin if current_user <> 'ann' then raise 'ran as %', current_user; end if; return 1; end $$;
                create domain checked as int check (trap() = 1); select * from events where account = 7::checked";
    client.batch_execute(trap).await.unwrap();
    assert_eq!(query_rows(&client, ADVICE).await.unwrap().len(), 1);
    assert_eq!(query_rows(&client, &format!("reset role; {ADVICE}")).await.unwrap(), [""; 0]);
}
