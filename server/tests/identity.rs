//! Settings that a session begins with get the checks of SET, for the role that gave them. The results are those of PostgreSQL 15.

use crate::support;
use server::start::Server;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio_postgres::{AsyncMessage, Client, Config, NoTls, SimpleQueryMessage};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Who somebody is to the server.
const WHO: &str =
    "select current_user, session_user, current_setting('role'), current_setting('is_superuser')";

struct World {
    _dir: tempfile::TempDir,
    server: Server,
}

struct Guest {
    client: Client,
    warnings: Arc<Mutex<Vec<String>>>,
}

impl World {
    async fn new(script: &str) -> World {
        let dir = tempfile::tempdir().unwrap();
        let server = support::start(support::options(dir.path())).await;
        let world = World { _dir: dir, server };
        for statement in script.split(';').filter(|statement| !statement.trim().is_empty()) {
            world
                .guest("postgres", "postgres", "")
                .await
                .unwrap()
                .client
                .batch_execute(statement)
                .await
                .unwrap();
        }
        world
    }

    /// A session with start-up options, or the error that rejected it.
    async fn guest(&self, role: &str, database: &str, options: &str) -> Result<Guest, String> {
        let mut config = Config::new();
        config
            .host("127.0.0.1")
            .port(self.server.sql_addr.port())
            .user(role)
            .dbname(database)
            .options(options);
        let (client, mut connection) = config.connect(NoTls).await.map_err(|error| shown(&error))?;
        let warnings = Arc::new(Mutex::new(vec![]));
        let heard = warnings.clone();
        tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|cx| connection.poll_message(cx)).await {
                if let AsyncMessage::Notice(notice) = message {
                    let text = format!("{} {} {}", notice.severity(), notice.code().code(), notice.message());
                    heard.lock().unwrap().push(text);
                }
            }
        });
        Ok(Guest { client, warnings })
    }

    async fn who(&self, role: &str, database: &str, options: &str) -> Result<String, String> {
        Ok(self.guest(role, database, options).await?.query_rows(WHO).await)
    }
}

impl Guest {
    /// The first row, columns with bars in between, or the error.
    async fn query_rows(&self, sql: &str) -> String {
        let messages = match self.client.simple_query(sql).await {
            Ok(messages) => messages,
            Err(error) => return shown(&error),
        };
        let row = messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|at| row.get(at).unwrap_or("null")).collect::<Vec<_>>().join("|"))
            }
            _ => None,
        });
        row.unwrap_or_default()
    }

    /// The warnings that the server has sent so far.
    fn take_notices(&self) -> Vec<String> {
        std::mem::take(&mut *self.warnings.lock().unwrap())
    }
}

fn shown(error: &tokio_postgres::Error) -> String {
    let error = error.as_db_error().expect("the server responds");
    format!("{} {} {}", error.severity(), error.code().code(), error.message())
}

#[tokio::test(flavor = "multi_thread")]
async fn start_up_options_get_the_checks_of_set() {
    let world = World::new("create role app login; create role grp; grant grp to app").await;
    let who = async |role, options| world.who(role, "postgres", options).await;
    let rejected = async |options| who("app", options).await.unwrap_err();
    assert_eq!(rejected("-c role=postgres").await, "FATAL 42501 permission denied to set role \"postgres\"");
    assert_eq!(rejected("-c role=nobody").await, "FATAL 22023 role \"nobody\" does not exist");
    assert_eq!(
        rejected("-c session_authorization=postgres").await,
        "FATAL 42501 permission denied to set session authorization \"postgres\""
    );
    assert_eq!(
        rejected("-c is_superuser=on").await,
        "FATAL 55P02 parameter \"is_superuser\" cannot be changed"
    );
    assert_eq!(
        rejected("-c log_statement=all").await,
        "FATAL 42501 permission denied to set parameter \"log_statement\""
    );
    assert_eq!(who("app", "-c role=grp").await.unwrap(), "grp|app|grp|off");
    assert_eq!(who("app", "-c session_authorization=app").await.unwrap(), "app|app|none|off");
    // It is checked, and the session stays its client's.
    assert_eq!(who("postgres", "-c session_authorization=app").await.unwrap(), "postgres|postgres|none|on");
    assert_eq!(who("postgres", "-c role=app").await.unwrap(), "app|postgres|app|off");

    let guest = world.guest("app", "postgres", "-c role=grp").await.unwrap();
    for (statement, then) in [
        ("set role none", "app|app|none|off"),
        ("reset role", "grp|app|grp|off"),
        ("discard all", "grp|app|grp|off"),
    ] {
        assert_eq!(
            (guest.query_rows(statement).await, guest.query_rows(WHO).await),
            (String::new(), then.to_owned())
        );
    }
    world.server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_role_says_of_its_later_sessions_makes_it_nobody_else() {
    let world = World::new(
        "create role app login; create role own login; grant app to own; create database mine owner own",
    )
    .await;
    let app = world.guest("app", "postgres", "").await.unwrap();
    app.query_rows("alter role app set role = 'postgres'").await;
    assert_eq!(app.take_notices(), ["NOTICE 42501 permission will be denied to set role \"postgres\""]);
    let later = world.guest("app", "postgres", "").await.unwrap();
    assert_eq!(later.query_rows(WHO).await, "app|app|none|off");
    assert_eq!(later.take_notices(), ["WARNING 42501 permission denied to set role \"postgres\""]);

    app.query_rows("alter role app reset role").await;
    app.query_rows("alter role app set session_authorization = 'postgres'").await;
    let later = world.guest("app", "postgres", "").await.unwrap();
    assert_eq!(later.query_rows(WHO).await, "app|app|none|off");
    assert_eq!(
        later.take_notices(),
        ["WARNING 42501 permission denied to set session authorization \"postgres\""]
    );

    let own = world.guest("own", "mine", "").await.unwrap();
    own.query_rows("alter database mine set role = 'postgres'").await;
    assert_eq!(world.who("own", "mine", "").await.unwrap(), "own|own|none|off");
    own.query_rows("alter database mine set role = 'app'").await;
    assert_eq!(world.who("own", "mine", "").await.unwrap(), "app|own|app|off");
    assert_eq!(world.who("own", "mine", "-c role=none").await.unwrap(), "own|own|none|off");
    world.server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_superuser_says_of_a_role_does_not_lock_it_out() {
    let world = World::new(
        "create role app login; create role grp; grant grp to app;
        alter role app set log_statement = 'all'; alter role app set work_mem = '2MB'; alter role app set role = 'grp'",
    )
    .await;
    let app = world.guest("app", "postgres", "-c role=none").await.unwrap();
    assert_eq!(app.query_rows("show log_statement").await, "all");
    let denied = "ERROR 42501 permission denied to set parameter \"log_statement\"";
    assert_eq!(app.query_rows("set log_statement = 'none'").await, denied);
    assert_eq!(app.query_rows("alter role app reset log_statement").await, denied);
    // The role resets only the settings that it may set itself.
    assert_eq!(app.query_rows("alter role app reset all").await, "");
    let stored = "select setconfig from pg_db_role_setting";
    assert_eq!(app.query_rows(stored).await, "{log_statement=all}");

    let postgres = world.guest("postgres", "postgres", "").await.unwrap();
    postgres.query_rows("alter role app set role = 'grp'").await;
    postgres.query_rows("drop role grp").await;
    let app = world.guest("app", "postgres", "").await.unwrap();
    assert_eq!(app.query_rows(WHO).await, "app|app|none|off");
    assert_eq!(app.take_notices(), ["WARNING 22023 role \"grp\" does not exist"]);
    world.server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_goes_to_another_role_takes_nobody_along() {
    let world = World::new("create role app login; create role grp; grant grp to app").await;
    let app = world.guest("app", "postgres", "").await.unwrap();
    app.query_rows("set role grp").await;
    let postgres = world.guest("postgres", "postgres", "").await.unwrap();
    postgres.query_rows("alter role app rename to old").await;
    postgres.query_rows("create role app superuser").await;
    assert_eq!(app.query_rows("set role none").await, "");
    assert_eq!(
        app.query_rows("select current_user, rolsuper from pg_roles where rolname = current_user").await,
        "old|f"
    );
    world.server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_runs_as_who_started_it() {
    let world = World::new(
        "create role app login; create role grp; grant grp to app; alter role app set role = 'grp';
        create table said (who text); grant insert on said to public; grant create on database postgres to app",
    )
    .await;
    let app = world.guest("app", "postgres", "-c role=none").await.unwrap();
    app.query_rows("create saga tell() as (step who do $$ insert into said values (current_user) $$)").await;
    app.query_rows("select saga_start('tell', row())").await;
    let postgres = world.guest("postgres", "postgres", "").await.unwrap();
    let end = Instant::now() + TIMEOUT;
    while postgres.query_rows("select who from said").await.is_empty() {
        assert!(Instant::now() < end, "{}", postgres.query_rows("select state, error from pg_sagas").await);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(postgres.query_rows("select who from said").await, "app");
    world.server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn template0_accepts_no_connection() {
    let world = World::new("create role app login; create database fresh template template0").await;
    for role in ["app", "postgres"] {
        let rejected = world.who(role, "template0", "").await.unwrap_err();
        assert!(
            rejected.ends_with("55000 database \"template0\" is not currently accepting connections"),
            "{rejected}"
        );
        world.who(role, "template1", "").await.unwrap();
        world.who(role, "fresh", "").await.unwrap();
    }
    world.server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_can_be_closed_and_marked_as_a_template() {
    let world =
        World::new("create role app login createdb; create database base allow_connections false").await;
    assert!(world.who("postgres", "base", "").await.unwrap_err().contains("55000"));
    let admin = world.guest("postgres", "postgres", "").await.unwrap().client;
    let app = world.guest("app", "postgres", "").await.unwrap().client;
    for (client, statement, expected) in [
        (&app, "create database twin template base", Some("42501")),
        (&app, "alter database base is_template true", Some("42501")),
        (&admin, "alter database base is_template maybe", Some("42601")),
        (&admin, "alter database base with is_template true", None),
        (&app, "create database twin template base", None),
        (&admin, "drop database base", Some("42809")),
        (&admin, "alter database postgres allow_connections false", Some("22023")),
        (&admin, "alter database template0 allow_connections true", Some("0A000")),
        (&admin, "alter database base is_template = false allow_connections = true", None),
    ] {
        let error = client.batch_execute(statement).await.err();
        assert_eq!(error.as_ref().map(|error| error.code().unwrap().code()), expected, "{statement}");
    }
    for database in ["base", "twin"] {
        world.who("app", database, "").await.unwrap();
        admin.batch_execute(&format!("drop database {database} with (force)")).await.unwrap();
    }
    world.server.shutdown().await.unwrap();
}
