//! Statements and their durations in the log: `log_statement`, `log_duration`, `log_min_duration_statement`.
//!
//! As in PostgreSQL, a query string is logged whole once it has been parsed, a prepared statement at each Execute; Parse, Bind and
//! Execute are timed each by itself, and what fails has no duration. While these settings are off, nothing here is called.

use super::connection::Connection;
use super::decode::{self, Target};
use super::input::Frame;
use super::kind;
use sql::log::{LogContext, STATEMENT, bounded, millis};
use sql::session_line;
use sql::syntax::Statement;
use std::sync::Arc;
use std::time::Instant;

/// A message whose duration is being measured.
pub(super) struct Timed {
    began: Instant,
    step: &'static str,
    /// `None`: it is in the log already.
    text: Option<Arc<str>>,
}

fn step(frame: &Frame) -> Option<&'static str> {
    match frame.kind {
        kind::QUERY => Some("query"),
        kind::PARSE => Some("parse"),
        kind::BIND => Some("bind"),
        kind::EXECUTE => Some("execute"),
        _ => None,
    }
}

impl Connection {
    /// The statement that a message has or names. Not to be called once a COPY has read on.
    pub(super) fn text_of(&self, frame: &Frame) -> Option<Arc<str>> {
        let body = self.input.body(frame);
        let named = match frame.kind {
            kind::QUERY => return decode::text(body).ok().map(Arc::from),
            kind::PARSE => return decode::parse(body).ok().map(|message| message.text.into()),
            kind::BIND => self.session.statement_named(decode::bind(body).ok()?.statement),
            kind::DESCRIBE => match decode::target(body, "DESCRIBE").ok()? {
                Target::Statement(name) => self.session.statement_named(name),
                Target::Portal(name) => self.session.statement_of_portal(name),
            },
            kind::EXECUTE => self.executed_by(frame),
            _ => None,
        };
        named.map(|statement| statement.text.clone())
    }

    fn executed_by(&self, frame: &Frame) -> Option<&Statement> {
        self.session.statement_of_portal(decode::execute(self.input.body(frame)).ok()?.0)
    }

    /// A message begins.
    #[cold]
    pub(super) fn begin_logged(&mut self, frame: &Frame) {
        if let Some(step) = step(frame).filter(|_| self.session.settings().live().log.takes_time()) {
            self.timed = Some(Timed { began: Instant::now(), step, text: self.text_of(frame) });
        }
        if frame.kind == kind::EXECUTE
            && self.executed_by(frame).is_some_and(|statement| self.session.logs(statement))
        {
            self.log_statement(frame);
        }
    }

    #[cold]
    pub(super) fn log_statement(&mut self, frame: &Frame) {
        let (who, text) = (LogContext::of(self.session.handle()), self.text_of(frame).unwrap_or_default());
        session_line!(
            STATEMENT,
            INFO,
            &who,
            step = step(frame),
            statement = &*bounded(&self.session.redaction()(&text)),
            "statement"
        );
        if let Some(timed) = &mut self.timed {
            timed.text = None;
        }
    }

    /// The message has been processed without an error.
    #[cold]
    pub(super) fn log_duration(&mut self) {
        let Some(Timed { began, step, text }) = self.timed.take() else { return };
        let (log, took) = (self.session.settings().live().log, began.elapsed());
        let is_slow = log.slow.is_some_and(|min| took >= min);
        if is_slow || log.durations {
            let shown = self.session.redaction();
            let statement = text.filter(|_| is_slow).map(|text| bounded(&shown(&text)).into_owned());
            let (who, statement) = (LogContext::of(self.session.handle()), statement.as_deref());
            session_line!(STATEMENT, INFO, &who, step, duration_ms = millis(took), statement, "duration");
        }
    }
}
