//! Session migration by serialized state.

use crate::support::{CLIENT, Client, comes, sessions, start};
use sql::Result;
use sql::node::SqlNode;
use sql::session::{SerializedSession, Session};
use sql::shared::Sessions;
use sql::shared::session_registry::ConnectionSlots;
use std::sync::Arc;
use storage::vfs::SimVfs;

async fn world() -> (Arc<SqlNode>, Client) {
    let node = start(SimVfs::new(1)).await;
    let mut admin = Client::new(&node, &sessions(), "postgres");
    admin.rows("CREATE ROLE ann LOGIN; CREATE ROLE staff; GRANT staff TO ann").await;
    admin.rows("CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'one')").await;
    admin.rows("CREATE SEQUENCE s; GRANT ALL ON t, s TO PUBLIC").await;
    (node, admin)
}

/// Through the bytes that nodes send each other, into a list of sessions that has not seen it.
fn moved(node: &Arc<SqlNode>, client: &mut Client) -> Result<Client> {
    let serialized = client.0.serialized_state().expect("it holds nothing");
    let sent: SerializedSession = serde_json::from_slice(&serde_json::to_vec(&serialized).unwrap()).unwrap();
    let mut session = Session::resume(node.clone(), &sessions(), CLIENT, &sent)?;
    assert_eq!(session.serialized_state(), Some(serialized));
    Ok(Client(session))
}

#[tokio::test]
async fn settings_and_roles_go_along_and_reset_gives_the_same() {
    let (node, mut admin) = world().await;
    admin.rows("ALTER ROLE ann SET work_mem = '7MB'").await;
    let mut ann = Client::with(&node, &sessions(), "ann", &[("TimeZone".into(), "Asia/Tokyo".into())]);
    ann.rows("SET TimeZone = 'Europe/Paris'; SET app.user_id = 7; SET DateStyle = German; SET ROLE staff")
        .await;
    admin.rows("ALTER ROLE ann SET work_mem = '9MB'").await;
    let mut there = moved(&node, &mut ann).unwrap();
    assert_eq!((there.0.handle().pid, there.0.handle().secret), (ann.0.handle().pid, ann.0.handle().secret));
    assert!(!there.0.settings().has_reports());
    let query =
        "SELECT current_user, session_user, current_setting('work_mem'), timestamptz '2020-01-02 00:00Z'";
    assert_eq!(there.rows(query).await, "staff|ann|7MB|02.01.2020 01:00:00 CET");
    assert_eq!(there.rows("SHOW app.user_id").await, "7");
    there.rows("RESET ALL; RESET ROLE").await;
    assert_eq!(there.rows(query).await, "ann|ann|7MB|2020-01-02 09:00:00+09");
}

#[tokio::test]
async fn a_superuser_acting_as_another_role_gains_no_privileges_by_migration() {
    let (node, mut admin) = world().await;
    admin.rows("SET SESSION AUTHORIZATION ann").await;
    let mut there = moved(&node, &mut admin).unwrap();
    assert_eq!(there.error("SET session_replication_role = replica").await, "42501");
    assert_eq!(there.rows("RESET SESSION AUTHORIZATION; SHOW is_superuser").await, "on");
}

#[tokio::test]
async fn prepared_statements_go_along_whatever_has_become_of_their_tables() {
    let (node, mut admin) = world().await;
    admin.rows("CREATE TABLE gone (a int); CREATE TABLE wider (a int)").await;
    let statements = [
        ("find", "SELECT v, t, ROW(k, v) FROM t WHERE k = $1"),
        ("gone", "SELECT * FROM gone"),
        ("wider", "SELECT * FROM wider"),
        ("show", "SHOW TimeZone"),
        ("empty", ""),
    ];
    for (name, text) in statements {
        admin.parse(name, text).await;
    }
    admin
        .rows("SELECT 'é'; PREPARE add (int) AS INSERT INTO t VALUES ($1, 'new') RETURNING k; SELECT 2")
        .await;
    admin.rows("DROP TABLE gone; ALTER TABLE wider ADD b int").await;
    let mut there = moved(&node, &mut admin).unwrap();
    assert_eq!(there.execute("find", &["1"]).await.unwrap(), "one|(1,one)|(1,one)");
    assert_eq!(there.rows("EXECUTE add (2)").await, "2");
    assert_eq!(there.execute("show", &[]).await.unwrap(), "UTC");
    assert_eq!(there.execute("empty", &[]).await.unwrap(), "");
    assert_eq!(there.execute("gone", &[]).await.unwrap_err().code().code(), "42P01");
    assert_eq!(there.execute("wider", &[]).await.unwrap_err().code().code(), "0A000");
    assert_eq!(there.rows("SELECT name FROM pg_prepared_statements WHERE from_sql").await, "add");
}

#[tokio::test]
async fn what_is_left_out_is_an_error_afterwards() {
    let (node, mut admin) = world().await;
    admin.rows("SELECT nextval('s')").await;
    admin.parse("", "SELECT 1").await;
    let mut there = moved(&node, &mut admin).unwrap();
    assert_eq!(there.execute("", &[]).await.unwrap_err().code().code(), "26000");
    assert_eq!(there.error("SELECT currval('s')").await, "55000");
    assert_eq!(there.error("SELECT lastval()").await, "55000");
}

#[tokio::test]
async fn a_planned_migration_leaves_nothing_out() {
    let (node, mut admin) = world().await;
    let start = "SELECT backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid()";
    let started = admin.rows(start).await;
    admin.rows("CREATE SEQUENCE other START 7; SELECT nextval('s'), nextval('other')").await;
    admin.parse("", "SELECT 5").await;
    let bytes = serde_json::to_vec(&admin.0.complete_state().unwrap()).unwrap();
    let sent = serde_json::from_slice(&bytes).unwrap();
    let mut there = Client(Session::resume(node.clone(), &sessions(), CLIENT, &sent).unwrap());
    assert_eq!(there.execute("", &[]).await.unwrap(), "5");
    assert_eq!(there.rows("SELECT currval('s'), lastval()").await, "1|7");
    assert_eq!(there.rows(start).await, started);

    let mut ann = Client::new(&node, &sessions(), "ann");
    assert!(ann.0.complete_state().is_some());
    admin.rows("ALTER ROLE ann NOLOGIN").await;
    assert!(ann.0.complete_state().is_none(), "it would not resume");
}

#[tokio::test]
async fn a_session_that_holds_resources_cannot_be_serialized() {
    let (_node, mut admin) = world().await;
    let version = admin.0.state_version();
    for (take, let_go) in [
        ("BEGIN", "COMMIT"),
        ("CREATE TEMP TABLE mine (a int)", "DROP TABLE mine"),
        ("SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"),
        ("LISTEN a; LISTEN b; UNLISTEN a", "UNLISTEN b"),
        ("DECLARE c CURSOR WITH HOLD FOR SELECT 1", "CLOSE c"),
    ] {
        admin.rows(take).await;
        assert_eq!((admin.0.serialized_state(), admin.0.state_version()), (None, 0), "{take}");
        admin.rows(let_go).await;
        assert!(admin.0.serialized_state().is_some(), "{let_go}");
        assert_eq!(admin.0.state_version(), version, "{let_go}");
    }
    admin.parse("long", &format!("SELECT '{}'", "x".repeat(300_000))).await;
    assert_eq!(admin.0.serialized_state(), None);
    admin.rows("DEALLOCATE long; SELECT setseed(0.5)").await;
    assert_eq!(admin.0.serialized_state(), None);
}

#[tokio::test]
async fn the_version_changes_only_with_the_serialized_state() {
    let (_node, mut admin) = world().await;
    let mut seen = vec![admin.0.state_version()];
    for change in [
        "SET app.a = 1",
        "SELECT set_config('app.a', '2', false)",
        "SET ROLE staff",
        "RESET ROLE",
        "RESET ALL",
        "PREPARE p AS SELECT * FROM t",
        "DEALLOCATE p",
        "PREPARE p AS SELECT k FROM t",
    ] {
        admin.rows(change).await;
        assert!(!seen.contains(&admin.0.state_version()), "{change}");
        seen.push(admin.0.state_version());
    }
    let before = (admin.0.state_version(), admin.0.serialized_state());
    admin.parse("", "SELECT 1").await;
    admin.rows("SELECT nextval('s'); CREATE TABLE other (a int)").await;
    admin.rows("BEGIN; SET LOCAL ROLE staff; SET LOCAL app.a = 3; EXECUTE p; COMMIT").await;
    assert_eq!(admin.error("SELECT 1 / 0").await, "22012");
    assert_eq!((admin.0.state_version(), admin.0.serialized_state()), before);
}

#[tokio::test]
async fn who_may_not_log_in_or_be_that_role_any_more_does_not_go_on() {
    let (node, mut admin) = world().await;
    let mut ann = Client::new(&node, &sessions(), "ann");
    ann.rows("SET ROLE staff").await;
    for (change, code, back) in [
        ("ALTER ROLE ann NOLOGIN", "28000", "ALTER ROLE ann LOGIN"),
        ("ALTER ROLE ann CONNECTION LIMIT 0", "53300", "ALTER ROLE ann CONNECTION LIMIT 1"),
        ("REVOKE staff FROM ann", "42501", "GRANT staff TO ann"),
        (
            "REVOKE CONNECT ON DATABASE postgres FROM PUBLIC",
            "42501",
            "GRANT CONNECT ON DATABASE postgres TO ann",
        ),
    ] {
        admin.rows(change).await;
        assert_eq!(moved(&node, &mut ann).err().map(|error| error.code().code()), Some(code), "{change}");
        admin.rows(back).await;
        assert!(moved(&node, &mut ann).is_ok(), "{back}");
    }
    admin.rows("DROP ROLE staff; CREATE ROLE staff; GRANT staff TO ann").await;
    assert_eq!(moved(&node, &mut ann).err().map(|error| error.code().code()), Some("42501"));
    admin.rows("REVOKE ALL ON DATABASE postgres FROM ann; DROP ROLE ann; CREATE ROLE ann LOGIN").await;
    assert_eq!(moved(&node, &mut ann).err().map(|error| error.code().code()), Some("28000"));
}

#[tokio::test]
async fn no_process_id_is_there_twice() {
    let (node, mut admin) = world().await;
    let (serialized, there) = (admin.0.serialized_state().unwrap(), sessions());
    there.begin_pids_at(serialized.pid() - 1);
    let _resumed = Session::resume(node.clone(), &there, CLIENT, &serialized).unwrap();
    let duplicate = Session::resume(node.clone(), &there, CLIENT, &serialized);
    assert_eq!(duplicate.err().map(|error| error.code().code()), Some("55006"));
    let others = [(); 2].map(|()| Client::new(&node, &there, "ann"));
    assert_eq!(others.map(|other| other.0.handle().pid), [serialized.pid() - 1, serialized.pid() + 1]);
}

#[tokio::test]
async fn sessions_that_had_places_come_back_in_any_order_and_leave_the_reserved_ones() {
    let (node, mut admin) = world().await;
    let here = sessions();
    here.begin_pids_at(admin.0.handle().pid + 1);
    let [first, second] = [(); 2].map(|()| Client::new(&node, &here, "ann").0.serialized_state().unwrap());
    let there = Sessions::new(ConnectionSlots { all: 3, reserved: 2 }, Default::default());
    let resume = |serialized| Session::resume(node.clone(), &there, CLIENT, serialized);
    let superuser = admin.0.serialized_state().unwrap();
    let _back = [resume(&superuser).unwrap(), resume(&first).unwrap()];
    assert_eq!(resume(&second).err().map(|error| error.code().code()), Some("53300"));
}

/// The meta leader's list lacks a session that is between two nodes.
#[tokio::test]
async fn a_temporary_table_survives_the_drop_of_orphans_that_began_before_its_session_arrived() {
    let (node, mut client) = world().await;
    let oid = |text: String| sql::Oid(text.parse().unwrap());
    let database = oid(client.rows("SELECT oid FROM pg_database WHERE datname = 'postgres'").await);
    client.rows("CREATE TEMP TABLE first (); DROP TABLE first").await;
    let schema = oid(client.rows("SELECT pg_my_temp_schema()").await);

    client.rows("BEGIN; CREATE TEMP TABLE early ()").await;
    node.drop_orphans(database, vec![schema], async { Ok([].into()) }).await.unwrap();
    client.rows("COMMIT; DROP TABLE early").await;

    let (arrive, arrival) = tokio::sync::oneshot::channel();
    let alive = async {
        arrive.send(()).unwrap();
        comes("the wait for the lock", || node.db.gauges().waiting_txns > 0).await;
        Ok([].into())
    };
    let late = async {
        arrival.await.unwrap();
        client.rows("CREATE TEMP TABLE late ()").await
    };
    tokio::join!(node.drop_orphans(database, vec![schema], alive), late).0.unwrap();
    assert_ne!(oid(client.rows("SELECT pg_my_temp_schema()").await), schema);
    client.rows("DROP TABLE late").await;
}
