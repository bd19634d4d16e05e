//! The messages of the extended query protocol.

use super::connection::{Connection, Failed, Sql, bare, client_encoding};
use super::decode::{self, Bind, Target};
use super::encode;
use super::input::Frame;
use super::run::{lock_tables, run_now};
use sql::info::SessionInfo;
use sql::session::portals::Format;
use sql::session::retry;
use sql::session::transaction::Sent;
use sql::session::{Portal, Prepared, Session, run};
use sql::types::Datum;
use sql::{Oid, SqlError, SqlState};
use std::io;
use std::sync::Arc;

/// The HTTP API never resumes this portal. Its row limit therefore suspends only a query that has no effects to lose.
pub(crate) const PREVIEW_PORTAL: &str = "phantomdb preview";

/// The outcome of a message on the fast path. `None`: it may take long, and nothing has happened yet.
type Now = Option<Result<(), Failed>>;

impl Connection {
    /// Parse of a text that is known.
    pub(super) fn parse_now(&mut self, frame: &Frame) -> Now {
        let message = match decode::parse(self.input.body(frame)) {
            Ok(message) => message,
            Err(error) => return Some(Err(bare(error))),
        };
        let parsed = self.session.parse_known(message.name, message.text, &message.types)?;
        Some(parsed.map_err(bare).map(|()| encode::parse_complete(&mut self.out)))
    }

    pub(super) async fn parse(&mut self, frame: &Frame) -> io::Result<Result<(), Failed>> {
        let message = match decode::parse(self.input.body(frame)) {
            Ok(message) => message,
            Err(error) => return Ok(Err(bare(error))),
        };
        let (name, text) = (message.name.to_owned(), Arc::from(message.text));
        let parsed = match self.session.parse(&name, message.text, message.types) {
            Ok(prepared) if self.session.locks_at_parse(&name, &prepared) => {
                lock_tables(self, prepared).await?
            }
            other => other,
        };
        Ok(parsed.map_err(|error| (error, Some(text))).map(|prepared| {
            self.session.keep_statement(&name, prepared);
            encode::parse_complete(&mut self.out);
        }))
    }

    /// Bind of a statement whose plan still holds.
    pub(super) fn bind_now(&mut self, frame: &Frame) -> Now {
        let message = match decode::bind(self.input.body(frame)) {
            Ok(message) => message,
            Err(error) => return Some(Err(bare(error))),
        };
        let prepared = self.session.statement_known(message.statement).map_err(bare).transpose()?;
        Some(prepared.and_then(|prepared| bind_values(&mut self.session, &mut self.out, message, prepared)))
    }

    pub(super) fn bind(&mut self, frame: &Frame) -> Result<(), Failed> {
        let message = decode::bind(self.input.body(frame)).map_err(bare)?;
        let prepared = self.session.statement(message.statement).map_err(bare)?;
        bind_values(&mut self.session, &mut self.out, message, prepared)
    }

    /// Describe of a portal, or of a statement whose plan still holds.
    pub(super) fn describe_now(&mut self, frame: &Frame) -> Now {
        match decode::target(self.input.body(frame), "DESCRIBE") {
            Ok(Target::Statement(name)) => match self.session.statement_known(name) {
                Ok(prepared) => Some(describe_statement(&self.session, &mut self.out, &*prepared?)),
                Err(error) => Some(Err(bare(error))),
            },
            Ok(Target::Portal(name)) => Some(describe_portal(&mut self.session, &mut self.out, name)),
            Err(error) => Some(Err(bare(error))),
        }
    }

    pub(super) fn describe(&mut self, frame: &Frame) -> Result<(), Failed> {
        match decode::target(self.input.body(frame), "DESCRIBE").map_err(bare)? {
            Target::Statement(name) => {
                let prepared = self.session.statement(name).map_err(bare)?;
                describe_statement(&self.session, &mut self.out, &prepared)
            }
            Target::Portal(name) => describe_portal(&mut self.session, &mut self.out, name),
        }
    }

    /// Execute of a portal that needs no I/O; `None`: it has to wait.
    pub(super) fn execute_now(&mut self, frame: &Frame) -> Option<Result<(), Failed>> {
        let (name, max_rows) = match decode::execute(self.input.body(frame)) {
            Ok(message) => message,
            Err(error) => return Some(Err(bare(error))),
        };
        if !self.session.portals().get(name).is_ok_and(Portal::is_immediate) {
            return None;
        }
        let mut portal = match self.session.begin_execute(name) {
            Ok(portal) => portal,
            Err(error) => return Some(Err(bare(error))),
        };
        let max_rows = max_rows.filter(|_| may_suspend(name, &portal));
        // A retry would repeat only the first statement of the transaction.
        self.pending_commit = None;
        let step = run_now(&mut self.session, &mut self.out, &mut portal, max_rows);
        let failed = matches!(step, Some(Err(_)));
        let statement = portal.prepared.statement.as_ref().filter(|_| failed);
        let text = statement.map(|statement| statement.text.clone());
        self.session.end_execute(name, portal);
        match step? {
            Ok(step) => {
                self.complete(step);
                Some(Ok(()))
            }
            Err(error) => Some(Err((error, text))),
        }
    }

    pub(super) async fn execute(&mut self, frame: &Frame) -> io::Result<Result<(), Failed>> {
        let (name, max_rows) = match decode::execute(self.input.body(frame)) {
            // The unnamed portal's name allocates nothing.
            Ok((name, max_rows)) => (name.to_owned(), max_rows),
            Err(error) => return Ok(Err(bare(error))),
        };
        let mut portal = match self.session.begin_execute(&name) {
            Ok(portal) => portal,
            Err(error) => return Ok(Err(bare(error))),
        };
        let max_rows = max_rows.filter(|_| may_suspend(&name, &portal));
        let mut pending = None;
        let sent = if self.input.is_sync_next() { Sent::Last } else { Sent::InPipeline };
        let outcome = retry::run_until_sync(self, &mut portal, max_rows, sent, &mut pending).await?;
        self.pending_commit = pending;
        match outcome {
            Ok(()) => {
                self.session.end_execute(&name, portal);
                Ok(Ok(()))
            }
            Err(error) => {
                let text = portal.prepared.statement.as_ref().map(|statement| statement.text.clone());
                Ok(Err((error, text)))
            }
        }
    }

    pub(super) fn close(&mut self, frame: &Frame) -> Result<(), Failed> {
        match decode::target(self.input.body(frame), "CLOSE").map_err(bare)? {
            Target::Statement(name) => self.session.close_statement(name),
            Target::Portal(name) => drop(self.session.portals().remove(name)),
        }
        encode::close_complete(&mut self.out);
        Ok(())
    }
}

fn may_suspend(name: &str, portal: &Portal) -> bool {
    name != PREVIEW_PORTAL || portal.prepared.plan.as_ref().is_some_and(|plan| plan.only_reads)
}

fn bind_values(
    session: &mut Session,
    out: &mut Vec<u8>,
    mut message: Bind<'_>,
    prepared: Arc<Prepared>,
) -> Result<(), Failed> {
    if message.count != prepared.params.len() {
        return Err(bare(SqlError::new(
            SqlState::PROTOCOL_VIOLATION,
            format!(
                "bind message supplies {} parameters, but prepared statement \"{}\" requires {}",
                message.count,
                message.statement,
                prepared.params.len()
            ),
        )));
    }
    let info = session.info().map_err(bare)?;
    let mut values = Vec::with_capacity(message.count);
    let portal = message.portal;
    for (at, ty) in prepared.params.iter().enumerate() {
        let format = message.formats.of(at);
        let value = message.value().and_then(|bytes| parameter(*ty, bytes, format, &info));
        values.push(value.map_err(|error| bare(at_parameter(error, portal, at, format)))?);
    }
    drop(info);
    let formats = message.result_formats().map_err(bare)?;
    session.bind(portal, prepared, values, formats).map_err(bare)?;
    encode::bind_complete(out);
    Ok(())
}

fn describe_statement(session: &Session, out: &mut Vec<u8>, prepared: &Prepared) -> Result<(), Failed> {
    encode::parameter_description(out, &prepared.params);
    match &prepared.columns {
        Some(columns) => encode::row_description(out, client_encoding(session), columns, &Default::default())
            .map_err(bare)?,
        None => encode::no_data(out),
    }
    Ok(())
}

fn describe_portal(session: &mut Session, out: &mut Vec<u8>, name: &str) -> Result<(), Failed> {
    session.check_portal(name).map_err(bare)?;
    let encoding = client_encoding(session);
    let portal = session.portals().get(name).map_err(bare)?;
    match &portal.columns {
        Some(columns) => encode::row_description(out, encoding, columns, &portal.formats).map_err(bare)?,
        None => encode::no_data(out),
    }
    Ok(())
}

/// A parameter's value from its bytes; no bytes are NULL.
pub(super) fn parameter(ty: Oid, bytes: Option<&[u8]>, format: Format, info: &SessionInfo) -> Sql<Datum> {
    match (bytes, format) {
        (None, _) => Ok(Datum::Null),
        (Some(bytes), Format::Binary) => run::receive(ty, bytes, info),
        (Some(bytes), Format::Text) if info.format.client_encoding.converts() => {
            run::input(ty, &info.format.client_encoding.decode(bytes)?, info)
        }
        (Some(bytes), Format::Text) => run::input(ty, decode::utf8(bytes)?, info),
    }
}

/// Says which parameter was at fault. Values are not shown, as under PostgreSQL's default of
/// `log_parameter_max_length_on_error`.
fn at_parameter(error: SqlError, portal: &str, at: usize, format: Format) -> SqlError {
    let portal = match portal {
        "" => "unnamed portal".to_owned(),
        name => format!("portal \"{name}\""),
    };
    let unread = [
        SqlState::PROTOCOL_VIOLATION,
        SqlState::CHARACTER_NOT_IN_REPERTOIRE,
        SqlState::UNTRANSLATABLE_CHARACTER,
    ];
    let read = !unread.contains(&error.code());
    let value = if read && format == Format::Text { " = '...'" } else { "" };
    error.with_context(format!("{portal} parameter ${}{value}", at + 1))
}
