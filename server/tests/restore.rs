//! BACKUP, RESTORE and schedules in SQL (`docs/operating/restore.md`).

mod database;
mod drops;
mod partition_trees;
mod schedules;
mod statements;
mod table;

use crate::support::{options, query_rows, start};
use parking_lot::Mutex;
use server::start::Server;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio_postgres::{AsyncMessage, Client, NoTls};

/// A cluster of one node.
struct Site {
    server: Server,
    _dir: TempDir,
}

/// A directory for backups.
struct BackupDir(TempDir);

/// A client that keeps its notices.
struct Session {
    client: Client,
    notices: Arc<Mutex<Vec<String>>>,
}

impl Site {
    /// With a session of `postgres`.
    async fn start() -> (Site, Session) {
        let dir = tempfile::tempdir().unwrap();
        let site = Site { server: start(options(dir.path())).await, _dir: dir };
        let session = site.session("postgres").await;
        (site, session)
    }

    async fn session(&self, database: &str) -> Session {
        let login =
            format!("host=127.0.0.1 port={} user=postgres dbname={database}", self.server.sql_addr.port());
        let (client, mut connection) = tokio_postgres::connect(&login, NoTls).await.unwrap();
        let notices = Arc::new(Mutex::new(vec![]));
        let heard = notices.clone();
        tokio::spawn(async move {
            while let Some(Ok(message)) = std::future::poll_fn(|cx| connection.poll_message(cx)).await {
                if let AsyncMessage::Notice(notice) = message {
                    heard.lock().push(notice.message().to_owned());
                }
            }
        });
        Session { client, notices }
    }

    async fn stop(self) {
        self.server.shutdown().await.unwrap();
    }
}

impl BackupDir {
    fn new() -> BackupDir {
        BackupDir(tempfile::tempdir().unwrap())
    }
}

/// As a literal.
impl std::fmt::Display for BackupDir {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "'{}'", self.0.path().display())
    }
}

impl Session {
    /// The rows, with blanks between them.
    async fn rows(&self, sql: &str) -> String {
        query_rows(&self.client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}")).join(" ")
    }

    /// Runs statements; their notices, without the one that names the source of every restore.
    async fn run(&self, sql: &str) -> Vec<String> {
        self.notices.lock().clear();
        self.rows(sql).await;
        self.notices
            .lock()
            .iter()
            .filter(|notice| !notice.starts_with("restoring the state"))
            .cloned()
            .collect()
    }

    /// `error` is how SQLSTATE and message begin.
    async fn rejects(&self, sql: &str, error: &str) {
        let result = query_rows(&self.client, sql).await;
        assert!(result.as_ref().is_err_and(|found| found.starts_with(error)), "{sql}: {result:?}");
    }

    async fn until(&self, predicate: &str) {
        let holds = async {
            while self.rows(predicate).await != "t" {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), holds).await.expect(predicate);
    }
}
