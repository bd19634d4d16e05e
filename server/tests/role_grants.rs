//! Role grants where the rules of PostgreSQL 15 and 18 meet.

use crate::support::{connect, one, options, query_rows, start};

const GRANTS: &str = "select string_agg(member::regrole || ' by ' || grantor::regrole, ', ' order by member)
    from pg_auth_members where roleid = 'team'::regrole";

#[tokio::test(flavor = "multi_thread")]
async fn grants_that_were_made_under_15_can_be_revoked_under_18() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let under_15 = "create role team; create role maker createrole; create role gone createrole;
        create role a; create role b; create role c; create role d;
        set role maker; grant team to a; set role gone; grant team to b; reset role; drop role gone;
        grant team to c with admin option granted by c; set role c; grant team to d; reset role";
    client.batch_execute(under_15).await.unwrap();

    client.batch_execute("set phantom.postgres_version = 18").await.unwrap();
    assert_eq!(one(&client, GRANTS).await, "a by postgres, b by postgres, c by postgres, d by c");
    assert!(query_rows(&client, "revoke team from a, b, c").await.unwrap_err().starts_with("2BP01"));
    client.batch_execute("revoke team from a, b, c cascade").await.unwrap();
    assert_eq!(one(&client, GRANTS).await, "null");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_cannot_return_to_the_createrole_of_15() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    for sql in [
        "create role maker createrole",
        "alter system set phantom.postgres_version = 18",
        "select pg_reload_conf()",
        "set role maker; set phantom.postgres_version = 15",
    ] {
        client.batch_execute(sql).await.unwrap();
    }
    assert!(query_rows(&client, "grant pg_read_all_data to maker").await.unwrap_err().starts_with("42501"));
    drop(client);
    server.shutdown().await.unwrap();
}
