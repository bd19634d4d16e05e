//! Logins, rejections and errors; what never appears in their lines.

use super::{all_lines, line_with, of_target, shown, start, trace};
use crate::process::harness::{Server, connect, value};
use tokio_postgres::NoTls;

#[tokio::test(flavor = "multi_thread")]
async fn logins_and_rejections_say_who_from_where_and_why() {
    let (server, dir) = start(&["--set", "log_connections=on;log_disconnections=on"]);
    let password = std::fs::read_to_string(dir.path().join("postgres-password")).unwrap();
    let password = password.trim();
    for (user, given, database, expected) in [
        ("postgres", "guess", "postgres", "28P01 | wrong password"),
        ("nobody", "guess", "postgres", "28P01 | the role does not exist"),
        ("postgres", password, "nowhere", "3D000 | -"),
    ] {
        let error = connect(server.login().user(user).password(given).dbname(database)).await.unwrap_err();
        assert_eq!(error.as_db_error().unwrap().detail(), None);
        let line = line_with(&server, "trace", trace(&error)).await;
        let fields = shown(&line, &["message", "user", "database", "sqlstate", "reason"]);
        assert_eq!(fields, format!("connection refused | {user} | {database} | {expected}"));
    }

    let socket = tokio::net::TcpStream::connect(server.sql).await.unwrap();
    let from = socket.local_addr().unwrap();
    let mut login = server.login();
    let (client, connection) =
        login.password(password).application_name("shop").connect_raw(socket, NoTls).await.unwrap();
    tokio::spawn(connection);
    let pid = value(&client, "SELECT pg_backend_pid()").await;
    drop(client);
    for (message, method) in [("connection authorized", "scram-sha-256"), ("disconnection", "-")] {
        let line = line_with(&server, "message", message).await;
        let fields = shown(&line, &["session", "user", "client", "application", "method"]);
        assert_eq!(fields, format!("{pid} | postgres | {from} | shop | {method}"));
    }
    assert!(!server.log().contains(password) && !server.log().contains("guess"));
    assert!(server.page("/metrics").contains("phantomdb_sql_errors_total{sqlstate=\"28P01\"} 2\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_has_its_statement_and_no_parameter() {
    let (server, _dir) = start(&["--insecure"]);
    let client = server.client().await;
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, v text UNIQUE); INSERT INTO t VALUES (1, 'taken')")
        .await;
    let errors = [
        client.batch_execute("SELEC 1").await.unwrap_err(),
        client.batch_execute("SELECT k / 0 FROM t WHERE k = 1").await.unwrap_err(),
        client.batch_execute("INSERT INTO t VALUES (1, 'other')").await.unwrap_err(),
        client.execute("SELECT nothing", &[]).await.unwrap_err(),
        client.execute("SELECT $1::text::int", &[&"taken"]).await.unwrap_err(),
        client.execute("INSERT INTO t VALUES (2, $1)", &[&"taken"]).await.unwrap_err(),
        client.execute("SELECT $1::text", &[&"a\0"]).await.unwrap_err(),
        client.batch_execute("SET LOCAL log_min_error_statement = fatal; SELECT 1 / 0").await.unwrap_err(),
    ];
    let mut lines = all_lines(&server, &client).await;
    assert_eq!(of_target(&lines, "connection", &["message"]), [""; 0], "log_connections is off");
    assert_eq!(of_target(&lines, "statement", &["trace"]), errors.each_ref().map(trace));
    lines.retain(|line| line["target"] == "statement");
    assert_eq!(shown(&lines[0], &["session"]), value(&client, "SELECT pg_backend_pid()").await);
    assert_eq!(shown(&lines[2], &["detail"]), "Key (k)=(1) already exists.");
    assert!(!format!("{lines:?}").contains("taken"));
    assert_eq!(
        of_target(&lines, "statement", &["sqlstate", "statement"]),
        [
            "42601 | SELEC 1",
            "22012 | SELECT k / 0 FROM t WHERE k = 1",
            "23505 | INSERT INTO t VALUES (1, 'other')",
            "42703 | SELECT nothing",
            "22P02 | SELECT $1::text::int",
            "23505 | INSERT INTO t VALUES (2, $1)",
            "22021 | SELECT $1::text",
            "22012 | -",
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn no_way_of_writing_a_secret_brings_it_into_the_log() {
    let urls = "bank=http://127.0.0.1:1";
    let (server, _dir) = start(&["--insecure", "--saga-urls", urls, "--set", "log_min_duration_statement=0"]);
    let client = server.client().await;
    let statements = [
        "CREATE ROLE ann PASSWORD 'hunter2'",
        "ALTER USER ann ENCRYPTED PASSWORD $x$hunter2$x$",
        "ALTER ROLE ann PASSWORD /* hunter2 */ E'a\\''\n'hunter2' -- hunter2",
        "ALTER ROLE ann PASSWORD U&'hunter2'",
        "ALTER ROLE ann PASSWORD hunter2",
        "ALTER ROLE ann PASSWORD \"hunter2\"",
        "ALTER ROLE ann PASSWORD 'hunter2",
        "ALTER ROLE ann PASSWORD 'it's hunter2'",
        "ALTER ROLE ann PASWORD 'hunter2'",
        "ALTER ROLE ann hunter2",
        "CREATE USER bob IDENTIFIED BY 'hunter2'",
        "SELEC 1; ALTER ROLE ann PASSWORD 'hunter2'",
        "DO $$ BEGIN ALTER ROLE ann PASSWORD 'hunter2'; END $$",
        "DO $$ BEGIN ALTER ROLE nobody PASSWORD 'hunter2'; END $$",
        "DO $$ DECLARE p text := 'hunter2'; BEGIN EXECUTE 'ALTER ROLE ann PASS' || 'WORD ' || p; END $$",
        "CREATE OR REPLACE FUNCTION set_password(p text) RETURNS void LANGUAGE plpgsql
         AS $$ BEGIN EXECUTE format('ALTER ROLE ann PASSWORD %L', p); END $$",
        "BACKUP CLUSTER TO 's3://b?endpoint=http://127.0.0.1:1&secret_access_key=hunter2'",
        "BACKUP CLUSTER TO 'az://c?endpoint=http://127.0.0.1:1&sig=hunter2'",
        "BACKUP CLUSTER TO 'nowhere' WITH (passphrase = 'hunter2')",
        "RESTORE DATABASE d FROM 'nowhere' WITH (key = 'hunter2')",
        "SHOW BACKUPS IN 'nowhere' TOKEN 'hunter2'",
        "SELECT pgp_sym_encrypt('card', 'hunter2')",
        "SELECT crypt('hunter2', 'no salt')",
        "ALTER SYSTEM SET app.jwt_secret = 'hunter2'",
        "SELECT set_password('hunter2')",
        "CREATE OR REPLACE SAGA pay(key text) AS (STEP s DO CALL http_post('bank', '/x?key=hunter2', to_jsonb($key)))",
        "BEGIN; SELECT saga_start('pay', ROW('hunter2')); ROLLBACK",
    ];
    for logged in ["none", "all"] {
        value(&client, &format!("SET log_statement = '{logged}'")).await;
        for statement in statements {
            drop(client.batch_execute(statement).await);
            drop(client.execute(statement, &[]).await);
        }
    }
    value(&client, "SET log_statement = 'none'").await;
    let function = "CREATE FUNCTION f(p text) RETURNS void LANGUAGE plpgsql
                    AS $$ BEGIN EXECUTE format('ALTER ROLE nobody PASSWORD %L', p); END $$";
    value(&client, function).await;
    client.batch_execute("SELECT f('hunter2')").await.unwrap_err();
    let audited = of_target(&all_lines(&server, &client).await, "audit", &["outcome", "command"]);
    assert!(audited.contains(&"committed | CREATE SAGA".to_owned()), "{audited:?}");
    let log = server.log();
    assert!(log.contains("CREATE ROLE ann PASSWORD '***'") && log.contains("SELECT f('***')"));
    assert_eq!(log.lines().filter(|line| line.contains("hunter2")).collect::<Vec<_>>(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_users_write_stays_one_line_of_bounded_length() {
    let odd = "a\nFORGED\r\u{1b}[2J\u{9b}\u{2028}\"";
    for format in ["human", "json"] {
        let dir = tempfile::tempdir().unwrap();
        let server = Server::start(dir.path(), &["--insecure", "--log-format", format]);
        let long = "é".repeat(4000);
        connect(server.login().user(odd).dbname(&long).application_name(odd)).await.unwrap_err();
        let client = server.client().await;
        client.batch_execute(&format!("SELECT '{odd}{}'::int", long.repeat(100))).await.unwrap_err();
        let last = client.batch_execute("the end").await.unwrap_err();
        let written = async {
            while !server.log().contains(trace(&last)) {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(crate::process::harness::TIMEOUT, written).await.unwrap();
        let log = server.log();
        assert_eq!(log.lines().filter(|line| line.contains("FORGED")).count(), 2);
        for line in log.split_terminator('\n') {
            assert!(line.starts_with(['2', '{']) && line.len() < 20_000, "{line}");
            assert!(!line.contains(|c: char| c.is_control() || c == '\u{2028}'), "{line}");
        }
    }
}

#[tokio::test]
async fn a_word_that_the_greek_stemmer_fails_on_logs_no_panic() {
    let (server, _dir) = start(&["--insecure"]);
    let client = server.client().await;
    client.batch_execute("SELECT to_tsvector('greek', 'αντίθετε ίσαισα')").await.unwrap();
    all_lines(&server, &client).await;
    assert!(!server.log().contains("panicked"));
}
