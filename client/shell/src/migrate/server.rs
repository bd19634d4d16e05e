//! A session with the source or the target. Its errors say which.

use crate::Client;
use crate::print::say;
use postgres_protocol::escape::escape_literal;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use transfer::{Cause, Connection, Conninfo, Error, Result, Rows};

/// Both sides print values and names alike, see all rows or fail, and let no timeout end a step.
const SETTINGS: &str = "SET search_path = ''; SET timezone = 'UTC'; SET datestyle = 'ISO, MDY';
    SET intervalstyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex; SET lc_monetary = 'C';
    SET array_nulls = on; SET xmloption = content; SET quote_all_identifiers = off;
    SET standard_conforming_strings = on; SET row_security = off; SET synchronous_commit = on;
    SET default_transaction_read_only = off; SET default_transaction_isolation = 'read committed';
    SET statement_timeout = 0; SET lock_timeout = 0; SET idle_in_transaction_session_timeout = 0;
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('idle_session_timeout', 'transaction_timeout')";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The queries of the catalog need `pg_attribute.attgenerated`.
const OLDEST_VERSION: u64 = 12;
/// The first key of the import's advisory locks is "PDBI" in ASCII.
const LOCK_CLASS: i32 = 0x5044_4249;

pub(super) struct Server {
    pub(super) connection: Connection,
    pub(super) label: &'static str,
    /// This is the major version. That of the target follows [`Server::adopt_version`].
    pub(super) version: u64,
}

impl Server {
    pub(super) fn source(client: &mut Client<'_>, url: &str) -> Result<Server> {
        let source = Server::new("the source", client.connect_to(url))?;
        if source.version < OLDEST_VERSION {
            return Err(Error::input(format!("the source must be PostgreSQL {OLDEST_VERSION} or newer")));
        }
        Ok(source)
    }

    pub(super) fn target(client: &mut Client<'_>) -> Result<Server> {
        let mut target = Server::new("PhantomDB", client.connect())?;
        if !target.exists("pg_settings WHERE name = 'phantom.postgres_version'")? {
            return Err(Error::input("--url must name a PhantomDB server"));
        }
        if target.value("SHOW is_superuser")? != "on" {
            return Err(Error::input("only a superuser of PhantomDB can import a database"));
        }
        // The imported event triggers must not fire for the import's own statements.
        target.execute("SET session_replication_role = replica")?;
        Ok(target)
    }

    /// Opens a session in another database of the target.
    pub(super) fn target_in(client: &mut Client<'_>, database: &str) -> Result<Server> {
        let usual = client.login.database.replace(database.to_owned());
        let server = Server::target(client);
        client.login.database = usual;
        server
    }

    fn new(label: &'static str, connection: Result<Connection>) -> Result<Server> {
        let connection = connection.map_err(|error| labeled(label, error))?;
        let mut server = Server { connection, label, version: 0 };
        server.configure()?;
        server.version = number(&server.value("SHOW server_version_num")?)? / 10_000;
        Ok(server)
    }

    pub(super) fn configure(&mut self) -> Result<()> {
        self.execute(SETTINGS)
    }

    /// Returns the version under which PhantomDB behaves most like this server.
    pub(super) fn emulated_version(&self) -> u64 {
        if self.version > 15 { 18 } else { 15 }
    }

    pub(super) fn adopt_version(&mut self, other: &Server) -> Result<()> {
        self.version = other.emulated_version();
        self.execute(&format!("SET phantom.postgres_version = {}", self.version))
    }

    /// Opens another session, which takes the commands of the replication protocol.
    pub(super) fn replication_session(&self, client: &mut Client<'_>) -> Result<Server> {
        Server::new(
            self.label,
            client.connect_to(&format!("{} replication=database", self.conninfo().with_password)),
        )
    }

    pub(super) fn conninfo(&self) -> &Conninfo {
        &self.connection.conninfo
    }

    /// Returns the clause of a subscription to this server.
    pub(super) fn connection_clause(&self, url: Option<&str>) -> String {
        format!("CONNECTION {}", escape_literal(url.unwrap_or(&self.conninfo().with_password)))
    }

    pub(super) fn query(&mut self, sql: &str) -> Result<Rows> {
        self.connection.check_interrupt()?;
        self.connection.query(sql).map_err(|error| labeled(self.label, error))
    }

    pub(super) fn execute(&mut self, sql: &str) -> Result<()> {
        self.query(sql).map(drop)
    }

    /// Runs statements in the open transaction. If the server refuses one, they are undone and the error is returned.
    pub(super) fn attempt(&mut self, statements: &str) -> Result<Option<Error>> {
        match self.execute(&format!("SAVEPOINT attempt; {statements} RELEASE attempt")) {
            Err(error) if error.cause == Cause::Server => {
                self.execute("ROLLBACK TO attempt; RELEASE attempt").map(|()| Some(error))
            }
            result => result.map(|()| None),
        }
    }

    /// Returns the first row, with NULL as the empty string.
    pub(super) fn row<const N: usize>(&mut self, sql: &str) -> Result<[String; N]> {
        let row = self.query(sql)?.texts::<N>().next().map(|row| row.map(str::to_owned));
        row.ok_or_else(|| Error::input(format!("{} has returned no row for {sql}", self.label)))
    }

    pub(super) fn value(&mut self, sql: &str) -> Result<String> {
        self.row(sql).map(|[value]| value)
    }

    pub(super) fn column(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.query(sql)?.texts().map(|[value]| value.to_owned()).collect())
    }

    /// `from` is the rest of a query after FROM.
    pub(super) fn exists(&mut self, from: &str) -> Result<bool> {
        Ok(self.query(&format!("SELECT 1 FROM {from} LIMIT 1"))?.scalar().is_some())
    }

    pub(super) fn has_subscription(&mut self, name: &str) -> Result<bool> {
        self.exists(&format!("pg_subscription WHERE subname = '{name}'"))
    }

    pub(super) fn create_slot_if_missing(&mut self, name: &str) -> Result<()> {
        if self.exists(&format!("pg_replication_slots WHERE slot_name = '{name}'"))? {
            return Ok(());
        }
        self.execute(&format!("SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')"))
    }

    pub(super) fn alter_database(&mut self, action: &str) -> Result<()> {
        let name = self.value("SELECT quote_ident(current_database())")?;
        self.execute(&format!("ALTER DATABASE {name} {action}"))
    }

    /// Commits a message, and returns its LSN as a literal. All earlier commits are below it.
    pub(super) fn emit_marker(&mut self) -> Result<String> {
        let lsn = self.value("SELECT pg_logical_emit_message(true, 'phantomdb import', ''::text)")?;
        Ok(escape_literal(&lsn))
    }

    /// The session of a killed command holds the lock until its last statement has ended.
    pub(super) fn lock(&mut self, key: u64) -> Result<()> {
        if self.value(&format!("SELECT pg_try_advisory_lock({LOCK_CLASS}, {key})"))? == "t" {
            return Ok(());
        }
        say(&format!("waiting for another session of this import on {}", self.label))?;
        self.execute(&format!("SELECT pg_advisory_lock({LOCK_CLASS}, {key})"))
    }

    /// Makes the session usable after an error or Ctrl-C, so that a step can be undone.
    pub(super) fn recover(&mut self) -> Result<()> {
        self.connection.interrupt.store(false, Relaxed);
        if self.connection.wire.status == b'I' { Ok(()) } else { self.execute("ROLLBACK") }
    }
}

fn labeled(label: &str, mut error: Error) -> Error {
    error.message = format!("{label}: {}", error.message);
    error
}

pub(super) fn number(text: &str) -> Result<u64> {
    text.parse().map_err(|_| Error::input(format!("a server has sent \"{text}\" in place of a number")))
}

/// Polls until the condition holds. Its queries fail after Ctrl-C.
pub(super) fn wait_until(mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    while !condition()? {
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
