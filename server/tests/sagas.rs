//! Sagas against an external system on loopback: outcomes, operator commands, and recovery from kill -9.

mod privileges;

use crate::support::{self, one, query_rows};
use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use server::config::Options;
use server::start::Server;
use std::collections::HashMap;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio_postgres::{Client, NoTls};

/// Longer than any saga here takes.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An external system that executes a request once per idempotency key, however often it is sent.
#[derive(Default)]
struct FarSide {
    /// Deliveries by path and key.
    heard: Mutex<HashMap<(String, String), u32>>,
    /// Paths that are rejected.
    rejected: Mutex<Vec<String>>,
    /// Slow responses that have gone out.
    responses: AtomicU32,
}

impl FarSide {
    async fn start() -> (Arc<FarSide>, String) {
        let far = Arc::new(FarSide::default());
        let app = Router::new().route("/{*path}", post(hear)).with_state(far.clone());
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("far=http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, app).await });
        (far, url)
    }

    /// How many things were done under a path, and how often that was requested.
    fn done(&self, path: &str) -> (usize, u32) {
        let heard = self.heard.lock().unwrap();
        let of_path = heard.iter().filter(|((known, _), _)| known == path);
        of_path.fold((0, 0), |(keys, all), (_, count)| (keys + 1, all + count))
    }
}

async fn hear(
    State(far): State<Arc<FarSide>>,
    Path(path): Path<String>,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    if far.rejected.lock().unwrap().contains(&path) {
        return (StatusCode::UNPROCESSABLE_ENTITY, "no".to_owned());
    }
    let key = headers.get("idempotency-key").map(|key| key.to_str().unwrap().to_owned());
    let count = {
        let mut heard = far.heard.lock().unwrap();
        let count = heard.entry((path.clone(), key.unwrap())).or_insert(0);
        *count += 1;
        *count
    };
    if path == "flaky" && count == 1 {
        return (StatusCode::SERVICE_UNAVAILABLE, String::new());
    }
    if path == "hang" {
        tokio::time::sleep(Duration::from_millis(300)).await;
        far.responses.fetch_add(1, Ordering::Relaxed);
    }
    if path == "slow" {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    (StatusCode::OK, format!("{{\"said\": {}}}", if body.is_empty() { "null" } else { &body }))
}

async fn connect(port: u16) -> Option<Client> {
    let login = format!("host=127.0.0.1 port={port} user=postgres dbname=postgres");
    let (client, connection) = tokio_postgres::connect(&login, NoTls).await.ok()?;
    tokio::spawn(connection);
    Some(client)
}

async fn start(dir: &std::path::Path, saga_urls: String) -> (Server, Client) {
    let options = Options { saga_urls: Some(saga_urls), ..support::options(dir) };
    let server = support::start(options).await;
    let client = support::connect(&server).await;
    (server, client)
}

/// Waits until a query returns that.
pub(crate) async fn becomes(client: &Client, sql: &str, wanted: &str) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let found = one(client, sql).await;
        if found == wanted {
            return;
        }
        let steps =
            "select name, compensates, state, attempts, error from pg_saga_steps order by saga, began";
        assert!(Instant::now() < end, "{sql}: {found}\n{:#?}", query_rows(client, steps).await);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn ends(client: &Client, saga: &str, state: &str) {
    becomes(client, &format!("select state from pg_sagas where id = {saga}"), state).await;
}

const TRIP: &str = "
    CREATE TABLE seat (no int PRIMARY KEY, held_by bigint);
    INSERT INTO seat VALUES (1), (2);
    CREATE TABLE said (trip bigint, what text);
    CREATE SAGA trip(trip bigint, path text) AS (
        STEP seat DO $$ UPDATE seat SET held_by = $trip
                WHERE no = (SELECT min(no) FROM seat WHERE held_by IS NULL) RETURNING no $$
            COMPENSATE $$ UPDATE seat SET held_by = NULL WHERE no = $seat.no $$,
        PARALLEL (
            STEP hotel DO CALL http_post('far', 'hotel', jsonb_build_object('trip', $trip, 'seat', $seat.no))
                COMPENSATE CALL http_post('far', 'no-hotel'),
            STEP car DO CALL http_post('far', 'flaky') RETRY (max 3, backoff '1ms') COMPENSATE CALL http_post('far', 'no-car')),
        STEP pay DO CALL http_post('far', $path, to_jsonb($trip)) RETRY (max 2, backoff '1ms') PIVOT,
        STEP tell DO $$ INSERT INTO said VALUES ($trip, $hotel.body::text) $$)";

#[tokio::test(flavor = "multi_thread")]
async fn a_call_stays_below_the_configured_url() {
    let dir = tempfile::tempdir().unwrap();
    let (far, url) = FarSide::start().await;
    let (server, client) = start(dir.path(), format!("{url}/shop")).await;
    query_rows(&client, "CREATE SAGA visit(path text) AS (STEP s DO CALL http_post('far', $path))")
        .await
        .unwrap();
    let leaving = ["..", "/a/../../b", "..?a", "..#a", "%2e%2E/b", ".%252e/b", "..%2fb", "..%5cb", "..;a/b"];
    let staying = ["a..b", "/a/./b", "a?back=/../b", "a%2Fb"];
    for (paths, state) in [(&leaving[..], "compensated"), (&staying[..], "completed")] {
        assert!(far.heard.lock().unwrap().is_empty());
        for path in paths {
            let saga = one(&client, &format!("select saga_start('visit', row('{path}'))")).await;
            ends(&client, &saga, state).await;
        }
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_happens_as_a_whole_or_is_taken_back() {
    let dir = tempfile::tempdir().unwrap();
    let (far, url) = FarSide::start().await;
    let (server, client) = start(dir.path(), url).await;
    client.batch_execute(TRIP).await.unwrap();

    let saga = one(&client, "select saga_start('trip', row(7, 'pay'), idempotency_key => 'a')").await;
    ends(&client, &saga, "completed").await;
    assert_eq!(one(&client, "select saga_start('trip', row(8, 'pay'), 'a')").await, saga);
    assert_eq!(one(&client, "select held_by from seat where no = 1").await, "7");
    assert_eq!(one(&client, "select what from said").await, "{\"said\": {\"seat\": 1, \"trip\": 7}}");
    assert_eq!((far.done("hotel"), far.done("flaky"), far.done("pay")), ((1, 1), (1, 2), (1, 1)));

    far.rejected.lock().unwrap().push("broke".to_owned());
    let saga = one(&client, "select saga_start('trip', row(9, 'broke'))").await;
    ends(&client, &saga, "compensated").await;
    assert_eq!(one(&client, "select count(held_by), (select count(*) from said) from seat").await, "1|1");
    assert_eq!((far.done("no-hotel"), far.done("no-car")), ((1, 1), (1, 1)));
    let undone =
        "select count(*), (array_agg(name order by began desc))[1] from pg_saga_steps where compensates";
    assert_eq!(one(&client, undone).await, "3|seat");

    // Nothing is left of a start whose transaction is rolled back.
    client.batch_execute("begin; select saga_start('trip', row(10, 'pay'), 'b'); rollback").await.unwrap();
    assert_eq!(one(&client, "select count(*) from pg_sagas").await, "2");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_helps_a_saga_that_is_stuck() {
    let dir = tempfile::tempdir().unwrap();
    let (far, url) = FarSide::start().await;
    let (server, client) = start(dir.path(), url).await;
    let saga = "
        CREATE TABLE done (what text);
        CREATE SAGA send(n int) AS (
            STEP first DO $$ INSERT INTO done VALUES ('first ' || $n) $$ COMPENSATE $$ DELETE FROM done WHERE what = 'first ' || $n $$ PIVOT,
            STEP mail DO CALL http_post('far', 'mail') RETRY (max 2, backoff '1ms') COMPENSATE CALL http_post('far', 'sorry'),
            STEP last DO $$ INSERT INTO done VALUES ('last ' || $n) $$)";
    client.batch_execute(saga).await.unwrap();
    far.rejected.lock().unwrap().push("mail".to_owned());
    let mut sagas = vec![];
    for n in 1..=3 {
        sagas.push(one(&client, &format!("select saga_start('send', row({n}))")).await);
    }
    for saga in &sagas {
        ends(&client, saga, "stuck").await;
    }
    let error = format!("select error from pg_sagas where id = {}", sagas[0]);
    assert_eq!(one(&client, &error).await, "status 422 no");
    client.batch_execute(&format!("select saga_skip({}, 'told them myself')", sagas[0])).await.unwrap();
    client.batch_execute(&format!("select saga_abort({}, 'nobody is there')", sagas[1])).await.unwrap();
    ends(&client, &sagas[0], "completed").await;
    ends(&client, &sagas[1], "compensated").await;
    far.rejected.lock().unwrap().clear();
    client.batch_execute(&format!("select saga_retry({}, 'mail works again')", sagas[2])).await.unwrap();
    ends(&client, &sagas[2], "completed").await;
    assert_eq!(
        query_rows(&client, "select what from done order by 1").await.unwrap(),
        ["first 1", "first 3", "last 1", "last 3"]
    );
    // Only the aborted saga keeps its error. The steps keep theirs.
    let errors = "select error is not null, (select max(error) from pg_saga_steps where saga = id) from pg_sagas order by id";
    assert_eq!(
        query_rows(&client, errors).await.unwrap(),
        ["f|status 422 no", "t|status 422 no", "f|status 422 no"]
    );
    let audit = "select string_agg(action || ' ' || reason, ', ' order by at) from pg_saga.audit";
    assert_eq!(
        one(&client, audit).await,
        "skip told them myself, abort nobody is there, retry mail works again"
    );
    let late = query_rows(&client, &format!("select saga_retry({}, 'again')", sagas[2])).await.unwrap_err();
    assert_eq!(late, format!("55000 saga {} has ended", sagas[2]));
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_is_in_flight_when_the_saga_is_aborted_is_undone() {
    let dir = tempfile::tempdir().unwrap();
    let (far, url) = FarSide::start().await;
    let (server, client) = start(dir.path(), url).await;
    let saga = "CREATE SAGA wait AS (
        STEP first DO CALL http_post('far', 'hang') COMPENSATE CALL http_post('far', 'unhang'),
        STEP second DO CALL http_post('far', 'second'))";
    client.batch_execute(saga).await.unwrap();
    let saga = one(&client, "select saga_start('wait')").await;
    becomes(&client, "select count(*) from pg_saga_steps where state = 'calling'", "1").await;
    client.batch_execute(&format!("select saga_abort({saga}, 'too slow')")).await.unwrap();
    ends(&client, &saga, "compensated").await;
    assert_eq!((far.done("unhang"), far.done("second")), ((1, 1), (0, 0)));
    let first = "select state from pg_saga_steps where name = 'first' and not compensates";
    assert_eq!(one(&client, first).await, "calling");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn who_has_lost_a_saga_writes_nothing_more() {
    let dir = tempfile::tempdir().unwrap();
    let (far, url) = FarSide::start().await;
    let (server, client) = start(dir.path(), url.clone()).await;
    client
        .batch_execute(
            "CREATE SAGA wait AS (STEP call DO CALL http_post('far', 'hang'), STEP after DO 'select 1');
            CREATE SAGA quick AS (STEP first DO 'select 1')",
        )
        .await
        .unwrap();
    let saga = one(&client, "select saga_start('wait')").await;
    becomes(&client, "select count(*) from pg_saga_steps where state = 'calling'", "1").await;
    // As if another node had claimed it.
    client.batch_execute("update pg_saga.saga set owner = owner + 1000 where name = 'wait'").await.unwrap();
    while far.responses.load(Ordering::Relaxed) == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    // What comes after the response has had its time when this one is through.
    let quick = one(&client, "select saga_start('quick')").await;
    ends(&client, &quick, "completed").await;
    let state = format!("select state from pg_saga_steps where saga = {saga}");
    assert_eq!(query_rows(&client, &state).await.unwrap(), ["calling"]);
    drop(client);
    server.shutdown().await.unwrap();
    // The next start frees what belonged to others.
    let (server, client) = start(dir.path(), url).await;
    ends(&client, &saga, "completed").await;
    assert_eq!(far.done("hang"), (1, 2));
    drop(client);
    server.shutdown().await.unwrap();
}

/// The real binary, killed when dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

async fn start_process(dir: &std::path::Path, port: u16, url: &str) -> (Process, Client) {
    let child = Command::new(env!("CARGO_BIN_EXE_phantomdb"))
        .args(["start", "--insecure", "--memory", "128MiB", "--http-addr", "127.0.0.1:0"])
        .args(["--sql-addr", &format!("127.0.0.1:{port}"), "--saga-urls", url])
        .arg("--data-dir")
        .arg(dir)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let process = Process(child);
    let end = Instant::now() + TIMEOUT;
    loop {
        if let Some(client) = connect(port).await {
            return (process, client);
        }
        assert!(Instant::now() < end, "the server does not respond");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sagas_outlive_kill_9() {
    const SAGAS: usize = 300;
    const KILLS: u32 = 4;
    let dir = tempfile::tempdir().unwrap();
    let (far, url) = FarSide::start().await;
    far.rejected.lock().unwrap().push("broke".to_owned());
    let port = launcher::free_port().unwrap();
    let (mut process, mut client) = start_process(dir.path(), port, &url).await;
    client
        .batch_execute(
            "CREATE TABLE entry (saga int, what text);
            CREATE SAGA move(n int, path text) AS (
                STEP take DO $$ INSERT INTO entry VALUES ($n, 'take') $$ COMPENSATE $$ INSERT INTO entry VALUES ($n, 'untake') $$,
                STEP call DO CALL http_post('far', 'slow') COMPENSATE CALL http_post('far', 'unslow'),
                STEP pay DO CALL http_post('far', $path) COMPENSATE CALL http_post('far', 'unpaid') PIVOT,
                STEP give DO $$ INSERT INTO entry VALUES ($n, 'give') $$)",
        )
        .await
        .unwrap();
    let start = format!(
        "select count(saga_start('move', row(n, case when n % 3 = 0 then 'broke' else 'paid' end))) from generate_series(1, {SAGAS}) n"
    );
    assert_eq!(one(&client, &start).await, SAGAS.to_string());
    for kill in 1..=KILLS {
        // Some have come so far: the others are in the middle.
        let some = SAGAS / 8 * kill as usize;
        let end = Instant::now() + TIMEOUT;
        while far.done("slow").0 < some {
            assert!(Instant::now() < end, "sagas stand still");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        drop((process, client));
        (process, client) = start_process(dir.path(), port, &url).await;
    }
    becomes(&client, "select count(*) from pg_sagas where state in ('running', 'compensating')", "0").await;
    let states =
        query_rows(&client, "select state, count(*) from pg_sagas group by 1 order by 1").await.unwrap();
    assert_eq!(states, [format!("compensated|{}", SAGAS / 3), format!("completed|{}", SAGAS - SAGAS / 3)]);
    let entries = "select what, count(*), count(distinct saga) from entry group by 1 order by 1";
    let (all, third) = (SAGAS, SAGAS / 3);
    let rest = all - third;
    assert_eq!(
        query_rows(&client, entries).await.unwrap(),
        [format!("give|{rest}|{rest}"), format!("take|{all}|{all}"), format!("untake|{third}|{third}")]
    );
    // Every repeated request had the same key.
    assert_eq!((far.done("slow").0, far.done("unslow").0, far.done("paid").0), (all, third, rest));
    drop((process, client));
}
