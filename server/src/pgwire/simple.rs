//! The Query message: one statement or several, and their common transaction.

use super::connection::{Connection, Left, Sql, bare};
use super::decode;
use super::encode;
use super::input::Frame;
use super::run::{lock_tables, run_now};
use sql::SqlError;
use sql::session::Portal;
use sql::session::retry::{self, Frontend, OutputPosition};
use sql::syntax::Statement;
use std::io;

impl Connection {
    /// A statement that was analysed before; it runs at once if it needs no I/O.
    pub(super) fn query_now(&mut self, frame: &Frame) -> Option<Left> {
        let Ok(text) = decode::text(self.input.body(frame)) else { return Some(Left::Message) };
        self.session.begin_command();
        let Some(mut portal) = self.session.open_known(text) else { return Some(Left::Message) };
        if portal.prepared.statement.as_ref().is_some_and(|statement| self.session.logs(statement)) {
            self.log_statement(frame);
        }
        if !portal.is_immediate() {
            return Some(Left::Statement(portal));
        }
        let before = self.position();
        if self.describe_rows(&portal).is_err() {
            return Some(Left::Statement(portal));
        }
        match run_now(&mut self.session, &mut self.out, &mut portal, None) {
            None => {
                self.out.truncate(before.at);
                return Some(Left::Statement(portal));
            }
            Some(Ok(step)) if self.session.sync_now() => self.complete(step),
            Some(Ok(step)) => return Some(Left::Commit(step)),
            Some(Err(error)) => {
                self.take_description_back(before, &error, |own| own.query_text(frame));
                self.error_in(frame, &error, portal.text());
            }
        }
        self.ready();
        None
    }

    /// The rest of `query_now`.
    pub(super) async fn run_known(&mut self, frame: &Frame, portal: Portal) -> io::Result<()> {
        let (text, before) = (portal.text(), self.position());
        if let Err(error) = self.run_portal(portal, true).await? {
            if retry::rewind_if_outdated(self, before) {
                return Box::pin(self.query(frame)).await;
            }
            self.take_description_back(before, &error, |own| own.query_text(frame));
            self.error_in(frame, &error, text);
        }
        self.sync_and_ready().await
    }

    pub(super) async fn query(&mut self, frame: &Frame) -> io::Result<()> {
        self.session.begin_command();
        if self.session.is_walsender() && Box::pin(self.replication_query(frame)).await? {
            return Ok(());
        }
        let statements = match decode::text(self.input.body(frame)) {
            Ok(text) => self.session.batch(text).map_err(|error| (error, Some(text.into()))),
            Err(error) => Err(bare(error)),
        };
        let statements = match statements {
            Ok(statements) => statements,
            Err((error, text)) => {
                self.error(&error, text.as_deref());
                self.ready();
                return Ok(());
            }
        };
        if statements.iter().any(|statement| self.session.logs(statement)) {
            self.log_statement(frame);
        }
        if statements.is_empty() {
            encode::empty_query(&mut self.out);
        }
        let count = statements.len();
        for (at, statement) in statements.into_iter().enumerate() {
            let (text, range, before) = (statement.text.clone(), statement.range.clone(), self.position());
            self.session.begin_command();
            // Each statement uses the timeout in effect when it begins; the first one's started with the message.
            self.begin_time();
            let alike = (count > 1).then(|| self.session.open_alike(&statement)).flatten();
            // A position in a statement without its literals is none in the client's text.
            let has_positions = alike.is_none();
            // Statements such as SAVEPOINT never look for a cancel request themselves.
            let cancelled = if at > 0 { self.session.handle().cancel.check() } else { Ok(()) };
            let portal = match (cancelled, alike) {
                (Err(error), _) => Err(error),
                (Ok(()), Some(portal)) => Ok(portal),
                (Ok(()), None) => self.open(statement).await?,
            };
            let run = match portal {
                Ok(portal) => self.run_portal(portal, at + 1 == count).await?,
                Err(error) => Err(error),
            };
            if let Err(error) = run {
                if count == 1 && retry::rewind_if_outdated(self, before) {
                    return Box::pin(self.query(frame)).await;
                }
                self.take_description_back(before, &error, |_| text[range].to_owned());
                self.error_in(frame, &error, has_positions.then_some(text));
                break;
            }
        }
        self.sync_and_ready().await
    }

    async fn open(&mut self, statement: Statement) -> io::Result<Sql<Portal>> {
        let prepared = match self.session.analyse_simple(statement) {
            Ok(prepared) => lock_tables(self, prepared).await?,
            failed => failed,
        };
        Ok(prepared.and_then(|prepared| self.session.open_analysed(prepared)))
    }

    fn query_text(&self, frame: &Frame) -> String {
        decode::text(self.input.body(frame)).unwrap_or_default().to_owned()
    }

    /// Discards the RowDescription of a failed query if PostgreSQL would have failed before sending it, during constant
    /// folding.
    fn take_description_back(
        &mut self,
        before: OutputPosition,
        error: &SqlError,
        text: impl FnOnce(&Connection) -> String,
    ) {
        let is_all = before.sent == self.sent
            && self.out.get(before.at..).is_some_and(encode::is_only_row_description);
        if is_all {
            let text = text(self);
            if self.session.fails_as_constant(&text, error) {
                self.out.truncate(before.at);
            }
        }
    }

    /// One statement to its CommandComplete; `last` ends the transaction of the query string.
    async fn run_portal(&mut self, portal: Portal, last: bool) -> io::Result<Sql<()>> {
        if let Err(error) = self.describe_rows(&portal) {
            return Ok(Err(error));
        }
        let finished = retry::run_to_commit(self, portal, last).await?;
        Ok(finished.map(|step| self.complete(step)))
    }

    fn describe_rows(&mut self, portal: &Portal) -> Sql<()> {
        let (Some(columns), encoding) = (&portal.columns, self.encoding()) else { return Ok(()) };
        encode::row_description(&mut self.out, encoding, columns, &portal.formats)
    }
}
