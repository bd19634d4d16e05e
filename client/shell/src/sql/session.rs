//! The shell's arguments, its state and its loop.

use super::completion::complete;
use super::execute::{CopyFile, describe_error};
use super::pager::Pager;
use super::source::{MAX_STATEMENT_BYTES, Source};
use super::split::{Dialect, Piece, Splitter};
use crate::print::{Format, Style, report, say};
use crate::{Client, Command, Exit};
use std::io::{self, IsTerminal, Write};
use std::mem::take;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use transfer::export::Formulas;
use transfer::{Cause, Connection, Error, Result};

#[derive(clap::Args)]
pub struct Sql {
    /// Run this SQL or backslash command, and exit; can be repeated
    #[arg(long, short, value_name = "SQL", conflicts_with = "file", allow_hyphen_values = true)]
    command: Vec<String>,
    /// Run this script or plain dump, and exit; can be repeated
    #[arg(long, short, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// The database, in place of the one in --url
    #[arg(long, short, value_name = "NAME")]
    dbname: Option<String>,
    /// With ON_ERROR_STOP=1, a script ends at its first error
    #[arg(long, short = 'v', value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Run all commands or scripts in one transaction
    #[arg(long, short = '1')]
    single_transaction: bool,
    /// Print only results and errors
    #[arg(long, short)]
    quiet: bool,
    /// The format of results: table, csv or json
    #[arg(long, value_name = "NAME", default_value = "table")]
    format: Format,
    /// The same as --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,
    /// In CSV, put no apostrophe before text that a spreadsheet would run as a formula
    #[arg(long)]
    no_formula_guard: bool,
}

/// The reading of a source ends early for one of these reasons.
pub(super) enum Stop {
    Quit,
    /// The error has been printed.
    Failed(Exit),
}

pub(super) type Flow = std::result::Result<(), Stop>;

pub(super) struct Session<'s, 'c> {
    pub(super) client: &'s mut Client<'c>,
    pub(super) connection: Connection,
    pub(super) database: String,
    pub(super) style: Style,
    pub(super) is_quiet: bool,
    pub(super) shows_timing: bool,
    pub(super) has_pager: bool,
    pub(super) stops_on_error: bool,
    /// `\restrict` has turned off all backslash commands until `\unrestrict` gives this key.
    pub(super) restrict_key: Option<String>,
    pub(super) include_depth: usize,
    pub(super) last_statement: Vec<u8>,
    pub(super) last_has_failed: bool,
}

impl Command for Sql {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let mut scripts = self.file.iter().map(|path| Source::open(path)).collect::<Result<Vec<_>>>()?;
        let has_work = !self.command.is_empty() || !scripts.is_empty();
        let is_interactive = !has_work && io::stdin().is_terminal() && io::stdout().is_terminal();
        if is_interactive && self.single_transaction {
            return Err(Error::input("--single-transaction needs a command or a script"));
        }
        let mut session = Session::open(self, client)?;
        if is_interactive {
            return session.interact();
        }
        scripts.extend((!has_work).then(|| Source::open(Path::new("-"))).transpose()?);
        let control = |session: &mut Session<'_, '_>, sql: &str| {
            if !self.single_transaction {
                return Ok(());
            }
            session
                .connection
                .query(sql)
                .map(drop)
                .or_else(|error| session.settle(Err(error), &Source::stdin()))
        };
        let flow = control(&mut session, "BEGIN")
            .and_then(|()| self.command.iter().try_for_each(|command| session.run_command(command)))
            .and_then(|()| scripts.iter_mut().try_for_each(|script| session.run_script(script)))
            .and_then(|()| control(&mut session, "COMMIT"));
        Ok(match flow {
            Err(Stop::Failed(exit)) if exit == Exit::NoConnection || self.command.is_empty() => exit,
            Err(Stop::Failed(_)) => Exit::Failure,
            _ if session.last_has_failed && !self.command.is_empty() => Exit::Failure,
            _ => Exit::Success,
        })
    }
}

fn ignore_quit(flow: Flow) -> Flow {
    if matches!(flow, Err(Stop::Quit)) { Ok(()) } else { flow }
}

fn log_in(client: &mut Client<'_>) -> Result<(Connection, String)> {
    let mut connection = client.connect()?;
    let database =
        connection.query("SELECT pg_catalog.current_database()")?.scalar().unwrap_or_default().to_owned();
    Ok((connection, database))
}

impl<'s, 'c> Session<'s, 'c> {
    fn open(arguments: &Sql, client: &'s mut Client<'c>) -> Result<Self> {
        client.login.database.clone_from(&arguments.dbname);
        let (connection, database) = log_in(client)?;
        let format = if arguments.json { Format::Json } else { arguments.format };
        let mut session = Session {
            client,
            connection,
            database,
            style: Style {
                format,
                is_expanded: false,
                formulas: Formulas::guard_if(!arguments.no_formula_guard),
            },
            is_quiet: arguments.quiet,
            shows_timing: false,
            has_pager: !std::env::var("TERM").is_ok_and(|name| name == "dumb"),
            stops_on_error: false,
            restrict_key: None,
            include_depth: 0,
            last_statement: vec![],
            last_has_failed: false,
        };
        for assignment in &arguments.set {
            let (name, value) = assignment.split_once('=').unwrap_or((assignment, "off"));
            session.set(name, value)?;
        }
        Ok(session)
    }

    pub(super) fn reconnect(&mut self) -> Result<()> {
        (self.connection, self.database) = log_in(self.client)?;
        self.inform(&self.connection_info())
    }

    pub(super) fn connection_info(&self) -> String {
        format!(
            "You are connected to database \"{}\" as user \"{}\".",
            self.database,
            self.parameter("session_authorization")
        )
    }

    fn parameter(&self, name: &str) -> &str {
        self.connection.wire.parameters.get(name).map_or("", String::as_str)
    }

    /// Prints a line that is no result, unless the output is for a program.
    pub(super) fn inform(&self, text: &str) -> Result<()> {
        if self.informs() { Ok(say(text)?) } else { Ok(()) }
    }

    pub(super) fn informs(&self) -> bool {
        !self.is_quiet && self.style.format == Format::Table
    }

    pub(super) fn pager(&self, source: &Source) -> Pager {
        Pager::new(self.has_pager && source.is_terminal() && self.style.format == Format::Table)
    }

    pub(super) fn close(&self, mut pager: Pager) -> Result<()> {
        if pager.finish()? {
            // A Ctrl-C was meant for the pager.
            self.connection.interrupt.store(false, Relaxed);
        }
        Ok(())
    }

    pub(super) fn page(&self, text: &str, source: &Source) -> Result<()> {
        let mut pager = self.pager(source);
        pager.write_all(text.as_bytes())?;
        self.close(pager)
    }

    fn interact(&mut self) -> Result<Exit> {
        self.inform(&format!("{} Type \\? for help.", self.connection_info()))?;
        let mut terminal = Source::terminal()?;
        loop {
            let flow = self.read(&mut terminal);
            terminal.discard_pending();
            self.connection.interrupt.store(false, Relaxed);
            match flow {
                Ok(()) | Err(Stop::Quit) => return Ok(Exit::Success),
                Err(Stop::Failed(Exit::Failure)) => return Ok(Exit::Failure),
                Err(Stop::Failed(Exit::NoConnection)) => {
                    report("The session has ended, with its transaction and settings. Connecting again.");
                    self.reconnect()?;
                }
                Err(Stop::Failed(_)) => {}
            }
        }
    }

    /// As in psql, the statements of one `-c` are a single query.
    fn run_command(&mut self, command: &str) -> Flow {
        let source = &mut Source::stdin();
        match command.trim_start().strip_prefix('\\') {
            Some(command) => ignore_quit(self.meta(command.as_bytes(), &mut Splitter::default(), source)),
            None => {
                let result =
                    self.execute(command.as_bytes(), &mut CopyFile::Inline { is_unread: false }, source);
                self.settle(result, source)
            }
        }
    }

    pub(super) fn run_script(&mut self, script: &mut Source) -> Flow {
        ignore_quit(self.read(script))
    }

    fn read(&mut self, source: &mut Source) -> Flow {
        let (mut splitter, mut line, mut entry) = (Splitter::default(), vec![], vec![]);
        while self.read_line(source, &splitter, &mut line).map_err(|error| unreadable(&error, source))? {
            if source.is_terminal()
                && splitter.text.is_empty()
                && matches!(line.trim_ascii(), b"exit" | b"quit")
            {
                return Err(Stop::Quit);
            }
            let text = source.check_start(&line).map_err(|error| unreadable(&error, source))?;
            let flow = self.run_line(text, &mut splitter, source);
            entry.extend(line.drain(..).take_while(|_| source.is_terminal()));
            if splitter.text.is_empty() {
                source.remember(&take(&mut entry));
            }
            flow?;
        }
        if splitter.text.is_empty() || source.is_terminal() {
            Ok(())
        } else {
            self.run_statement(splitter, source)
        }
    }

    fn read_line(&mut self, source: &mut Source, splitter: &Splitter, line: &mut Vec<u8>) -> Result<bool> {
        if splitter.text.len() > MAX_STATEMENT_BYTES {
            return Err(Error::input("the statement is longer than 1 GiB"));
        }
        let transaction = match self.connection.wire.status {
            b'T' => "*",
            b'E' => "!",
            _ => "",
        };
        let role = if self.parameter("is_superuser") == "on" { '#' } else { '>' };
        let prompt = format!("{}{}{transaction}{role} ", self.database, splitter.prompt());
        let mut complete = |text: &str, cursor: usize| {
            complete(&mut self.connection, &String::from_utf8_lossy(&splitter.text), text, cursor)
        };
        let has_line = source.read_line(line, &prompt, Some(&mut complete))?;
        // With TERM=dumb the editor reads no keys, and Ctrl-C arrives as a signal.
        if source.is_terminal() {
            self.connection.check_interrupt()?;
        }
        Ok(has_line)
    }

    fn run_line(&mut self, mut line: &[u8], splitter: &mut Splitter, source: &mut Source) -> Flow {
        loop {
            let dialect = Dialect {
                escapes_all_strings: self.parameter("standard_conforming_strings") == "off",
                encoding: self.parameter("client_encoding"),
            };
            match splitter.feed(&mut line, dialect) {
                Some(Piece::Statement) => self.run_statement(take(splitter), source)?,
                Some(Piece::Command(command)) => self.meta(command, splitter, source)?,
                None => return Ok(()),
            }
        }
    }

    pub(super) fn run_statement(&mut self, statement: Splitter, source: &mut Source) -> Flow {
        let file = CopyFile::Inline { is_unread: statement.has_inline_data };
        let flow = self.run_with(&statement.text, file, source);
        self.last_statement = statement.text;
        flow
    }

    /// The data of a failed COPY is skipped, so that it never runs as SQL.
    pub(super) fn run_with(&mut self, sql: &[u8], mut file: CopyFile, source: &mut Source) -> Flow {
        let result = self.execute(sql, &mut file, source);
        self.settle(result, source)?;
        match file {
            CopyFile::Inline { is_unread: true } if source.is_terminal() => source.discard_pending(),
            CopyFile::Inline { is_unread: true } => {
                while source.read_data(&mut vec![]).map_err(|error| unreadable(&error, source))? {}
            }
            _ => {}
        }
        Ok(())
    }

    /// Prints the error of a statement or command, and decides whether to go on.
    pub(super) fn settle(&mut self, result: Result<()>, source: &Source) -> Flow {
        let result = result.and_then(|()| self.connection.check_interrupt());
        self.last_has_failed = result.is_err();
        let Err(error) = result else { return Ok(()) };
        report(&format!("{}{}", source.place(), describe_error(&error)));
        match error.cause {
            Cause::Connection => Err(Stop::Failed(Exit::NoConnection)),
            Cause::Server if !self.stops_on_error && self.connection.check_interrupt().is_ok() => Ok(()),
            // After a command that this shell lacks, such as `\if`, the rest of a script could do harm.
            _ => Err(Stop::Failed(Exit::ScriptStopped)),
        }
    }
}

fn unreadable(error: &Error, source: &Source) -> Stop {
    if error.cause == Cause::Canceled {
        return Stop::Failed(Exit::ScriptStopped);
    }
    report(&format!("{}{}", source.place(), describe_error(error)));
    Stop::Failed(Exit::Failure)
}
