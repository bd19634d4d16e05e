//! The client of a statement that is retried at Sync gets the response of the attempt that has committed.

use crate::support::{self, one, query_rows};

/// The trigger holds up the commit of owner 1, after its Execute has ended.
const SCHEMA: &str = "
    create table claim (owner int primary key);
    create function gate() returns trigger language plpgsql
        as 'begin perform pg_advisory_xact_lock(new.owner); return null; end';
    create constraint trigger gate after insert on claim initially deferred for each row execute function gate();
    select pg_advisory_lock(1)";

#[tokio::test(flavor = "multi_thread")]
async fn the_row_count_is_that_of_the_last_attempt() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let (winner, loser) = (support::connect(&server).await, support::connect(&server).await);
    winner.batch_execute(SCHEMA).await.unwrap();
    loser.batch_execute("set default_transaction_isolation = serializable").await.unwrap();
    let claim = "insert into claim select 1 where not exists (select from claim)";
    let inserted = tokio::spawn(async move { loser.execute(claim, &[]).await });
    while one(&winner, "select count(*) from pg_locks where not granted").await == "0" {
        assert!(!inserted.is_finished());
    }
    winner.batch_execute("insert into claim values (2)").await.unwrap();
    winner.batch_execute("select pg_advisory_unlock(1)").await.unwrap();
    assert_eq!(inserted.await.unwrap().unwrap(), 0);
    assert_eq!(query_rows(&winner, "table claim").await.unwrap(), ["2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_is_not_retried_without_the_settings_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let (winner, loser) = (support::connect(&server).await, support::connect(&server).await);
    winner.batch_execute(SCHEMA).await.unwrap();
    let claim = "set transaction isolation level serializable;
        insert into claim select 1 where not exists (select from claim)";
    let inserted = tokio::spawn(async move { loser.batch_execute(claim).await });
    while one(&winner, "select count(*) from pg_locks where not granted").await == "0" {
        assert!(!inserted.is_finished());
    }
    winner.batch_execute("insert into claim values (2)").await.unwrap();
    winner.batch_execute("select pg_advisory_unlock(1)").await.unwrap();
    assert_eq!(inserted.await.unwrap().unwrap_err().code().unwrap().code(), "40001");
}
