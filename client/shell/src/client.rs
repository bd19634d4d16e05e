//! A command's way to its server.

use crate::print::report;
use crate::{Command, Exit, terminal};
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use transfer::{Cause, Connection, Result};

/// The error of a login contains this if a password could help.
pub const PASSWORD_MISSING: &str = "password missing";
/// The process ends at once after this many presses of Ctrl-C without effect.
const MAX_INTERRUPTS: u32 = 3;

/// These take precedence over the connection parameters of the command line.
#[derive(Clone, Default)]
pub struct Login {
    /// This names another server. Neither the command line nor the `PG…` variables apply to it.
    pub other_url: Option<String>,
    /// This is a name, or a connection string with only `dbname`.
    pub database: Option<String>,
    pub user: Option<String>,
    pub password: Option<String>,
}

pub type Connect<'c> = &'c dyn Fn(&Login) -> Result<Connection>;

pub struct Client<'c> {
    connect: Connect<'c>,
    runtime: Handle,
    pub(crate) login: Login,
    interrupt: Option<Arc<AtomicBool>>,
}

impl Client<'_> {
    /// Runs a command on this thread, which is outside the runtime, and prints its error.
    pub fn run(command: &impl Command, runtime: Handle, connect: Connect<'_>) -> Exit {
        command
            .run(&mut Client { connect, runtime, login: Login::default(), interrupt: None })
            .unwrap_or_else(|error| {
                report(&format!("phantomdb: {error}"));
                if error.cause == Cause::Connection { Exit::NoConnection } else { Exit::Failure }
            })
    }

    /// Logs in, and asks a terminal for a missing password. From now on, Ctrl-C interrupts the connection's work.
    pub(crate) fn connect(&mut self) -> Result<Connection> {
        let mut login = self.login.clone();
        let connection = self.log_in(&mut login, "Password: ");
        self.login = login;
        connection
    }

    /// Connects to the source of an import.
    pub(crate) fn connect_to(&mut self, url: &str) -> Result<Connection> {
        self.log_in(
            &mut Login { other_url: Some(url.to_owned()), ..Login::default() },
            "Password of the source: ",
        )
    }

    fn log_in(&mut self, login: &mut Login, prompt: &str) -> Result<Connection> {
        let mut connection = match (self.connect)(login) {
            Err(error) if error.message.contains(PASSWORD_MISSING) && io::stdin().is_terminal() => {
                login.password = Some(terminal::read_password(prompt)?.ok_or(error)?);
                (self.connect)(login)?
            }
            result => result?,
        };
        match &self.interrupt {
            Some(interrupt) => connection.interrupt = interrupt.clone(),
            None => self.catch_signals(connection.interrupt.clone())?,
        }
        Ok(connection)
    }

    /// Opens a session in which no object of a user can stand in for a built-in one.
    pub(crate) fn connect_to_catalog(&mut self) -> Result<Connection> {
        let mut connection = self.connect()?;
        connection.query("SET search_path = pg_catalog")?;
        Ok(connection)
    }

    fn catch_signals(&mut self, interrupt: Arc<AtomicBool>) -> io::Result<()> {
        let _context = self.runtime.enter();
        let (mut signals, mut presses) = (signal(SignalKind::interrupt())?, 0);
        self.interrupt = Some(interrupt.clone());
        self.runtime.spawn(async move {
            while signals.recv().await.is_some() {
                presses = if interrupt.swap(true, Relaxed) { presses + 1 } else { 1 };
                if presses == MAX_INTERRUPTS {
                    terminal::raise(libc::SIGINT);
                }
            }
        });
        Ok(())
    }
}
