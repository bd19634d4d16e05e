//! Pooling in the server: `admission` control, shared `plans`, and the rest and the limits of `connections`.

mod admission;
mod connections;
mod plans;

use crate::support::{self, one, query_rows};
use server::start::Server;
use std::time::Duration;
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls};

/// A server with the roles `ann` and `bob` and a table `t` that both may use.
struct Node {
    server: Server,
    admin: Client,
    _dir: TempDir,
}

impl Node {
    /// `setup` runs before `ann` and `bob` log in.
    async fn start(setup: &[&str]) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let server = support::start(support::options(dir.path())).await;
        let admin = support::connect(&server).await;
        let objects =
            "create role ann login; create role bob login; create table t (k int primary key, v int);
                       insert into t values (1, 0), (2, 0); grant all on t to public";
        for statement in [objects].iter().chain(setup) {
            run(&admin, statement).await;
        }
        Node { server, admin, _dir: dir }
    }

    /// An error as `CODE message`.
    async fn try_login(&self, role: &str, database: &str) -> Result<Client, String> {
        let login =
            format!("host=127.0.0.1 port={} user={role} dbname={database}", self.server.sql_addr.port());
        let (client, connection) =
            tokio_postgres::connect(&login, NoTls).await.map_err(|error| described(&error))?;
        tokio::spawn(connection);
        Ok(client)
    }

    async fn login(&self, role: &str) -> Client {
        self.try_login(role, "postgres").await.unwrap()
    }

    /// Waits until a query of the superuser gives this value.
    async fn shows(&self, query: &str, value: &str) {
        eventually(query, async || one(&self.admin, query).await == value).await;
    }

    async fn metric(&self, name: &str) -> f64 {
        let page = support::metrics(&self.server).await;
        let sample = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        sample.unwrap_or_else(|| panic!("no {name} in {page}")).parse().unwrap()
    }

    async fn stop(self) {
        self.server.shutdown().await.unwrap();
    }
}

fn described(error: &tokio_postgres::Error) -> String {
    error
        .as_db_error()
        .map_or_else(|| error.to_string(), |error| format!("{} {}", error.code().code(), error.message()))
}

async fn run(client: &Client, sql: &str) {
    query_rows(client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

/// The error of a statement, as `CODE message`.
async fn failure(client: &Client, sql: &str) -> String {
    query_rows(client, sql).await.expect_err(sql)
}

async fn eventually(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    for _ in 0..6000 {
        if is_so().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("in vain: {what}");
}
