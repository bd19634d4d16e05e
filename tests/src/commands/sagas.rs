//! `system-tests sagas`: thousands of sagas at once, each with two steps in SQL around a call of another system.
//!
//! All of them are started by one statement. Some are rejected by the other system and have to be taken back. At the end every
//! effect must be there exactly once, here and there.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use clap::Args;
use launcher::Server;
use launcher::phantomdb::Phantomdb;
use launcher::wire::{Target, Wire, WireError};

/// Timeout of one statement, and all sagas together.
const TIMEOUT: Duration = Duration::from_secs(900);
/// One saga of so many is rejected.
const REJECTED: usize = 100;

/// Many sagas at once.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// Sagas that are started together.
    #[arg(long, default_value_t = 10_000)]
    sagas: usize,
    /// Milliseconds that the other system takes for a response.
    #[arg(long, default_value_t = 10)]
    response_ms: u64,
    /// Where the data directory is made.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

/// The other system: the keys that it has seen.
struct FarSide {
    keys: Mutex<HashSet<String>>,
    result: Duration,
}

async fn hear(State(far): State<Arc<FarSide>>, headers: HeaderMap) -> (StatusCode, &'static str) {
    tokio::time::sleep(far.result).await;
    let key = headers.get("idempotency-key").and_then(|key| key.to_str().ok()).unwrap_or_default();
    match far.keys.lock() {
        Ok(mut keys) => drop(keys.insert(key.to_owned())),
        Err(_) => return (StatusCode::INTERNAL_SERVER_ERROR, ""),
    }
    (StatusCode::OK, "{}")
}

async fn reject() -> StatusCode {
    StatusCode::UNPROCESSABLE_ENTITY
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    let result = Duration::from_millis(options.response_ms);
    let far = Arc::new(FarSide { keys: Mutex::default(), result });
    let app = Router::new().route("/pay", post(hear)).route("/reject", post(reject)).with_state(far.clone());
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
    let listener = listener.map_err(|error| error.to_string())?;
    let url = format!("far=http://{}", listener.local_addr().map_err(|error| error.to_string())?);
    runtime.spawn(async move { axum::serve(listener, app).await });
    let dir = tempfile::Builder::new().prefix("phantomdb-sagas-").tempdir_in(&options.work_dir);
    let dir = dir.map_err(|error| format!("{}: {error}", options.work_dir.display()))?;
    let mut node = Phantomdb::new(&options.binary, &dir.path().join("data"));
    node.arguments = vec!["--saga-urls".into(), url];
    let mut server: Server = node.start().map_err(|error| error.to_string())?;
    server.wait_ready(Duration::from_secs(120)).map_err(|error| error.to_string())?;
    all_at_once(&server.target, options.sagas)?;
    let (paid, wanted) =
        (far.keys.lock().map_or(0, |keys| keys.len()), options.sagas - rejected(options.sagas));
    if paid == wanted { Ok(()) } else { Err(format!("{paid} payments, not {wanted}")) }
}

fn rejected(sagas: usize) -> usize {
    sagas / REJECTED
}

/// Runs a statement; the first value of its result.
fn run_query(target: &Target, sql: &str) -> Result<String, String> {
    let result = || -> Result<String, WireError> {
        let results = Wire::connect(target, TIMEOUT)?.simple(sql)?;
        Ok(results.first().and_then(|result| result.single()).unwrap_or_default().to_owned())
    };
    result().map_err(|error| format!("{sql}: {error}"))
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn all_at_once(target: &Target, sagas: usize) -> Result<(), String> {
    run_query(target, "CREATE TABLE stock (item int PRIMARY KEY, taken bigint)")?;
    run_query(target, &format!("INSERT INTO stock SELECT g FROM generate_series(1, {sagas}) g"))?;
    run_query(target, "CREATE TABLE sent (item int)")?;
    run_query(
        target,
        "CREATE SAGA buy(item int, path text) AS (
            STEP take DO $$ UPDATE stock SET taken = 1 WHERE item = $item $$
                COMPENSATE $$ UPDATE stock SET taken = NULL WHERE item = $item $$,
            STEP pay DO CALL http_post('far', $path, jsonb_build_object('item', $item)) PIVOT,
            STEP send DO $$ INSERT INTO sent VALUES ($item) $$)",
    )?;
    let began = Instant::now();
    let start = format!(
        "SELECT count(saga_start('buy', ROW(g, CASE WHEN g % {REJECTED} = 0 THEN '/reject' ELSE '/pay' END)))
        FROM generate_series(1, {sagas}) g"
    );
    run_query(target, &start)?;
    println!("{sagas} sagas started in {:.1} s", began.elapsed().as_secs_f64());
    let began = Instant::now();
    let open = "SELECT count(*) FROM pg_sagas WHERE state IN ('running', 'compensating')";
    while run_query(target, open)? != "0" {
        if began.elapsed() > TIMEOUT {
            return Err(format!("{} sagas have not ended", run_query(target, open)?));
        }
        std::thread::sleep(Duration::from_millis(250));
    }
    let took = began.elapsed().as_secs_f64();
    println!("all ended {took:.1} s later: {:.0} sagas a second", sagas as f64 / took);
    let rejected = rejected(sagas);
    for (what, sql, wanted) in [
        ("completed", "SELECT count(*) FROM pg_sagas WHERE state = 'completed'", sagas - rejected),
        ("compensated", "SELECT count(*) FROM pg_sagas WHERE state = 'compensated'", rejected),
        ("taken items", "SELECT count(taken) FROM stock", sagas - rejected),
        ("sent items", "SELECT count(*) FROM sent", sagas - rejected),
        ("different sent items", "SELECT count(DISTINCT item) FROM sent", sagas - rejected),
    ] {
        let found = run_query(target, sql)?;
        if found != wanted.to_string() {
            return Err(format!("{found} {what}, not {wanted}"));
        }
    }
    Ok(())
}
