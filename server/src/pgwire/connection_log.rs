//! The connection log: connections, disconnections, and every error sent to a client.

use super::auth::Rejection;
use crate::proxy::tunnel::{ClientRequest, Handshake};
use crate::telemetry::errors;
use sql::log::{CONNECTION, LogContext, STATEMENT, bounded, bounded_name, millis};
use sql::session::Session;
use sql::settings::ErrorLevel;
use sql::shared::Peer;
use sql::syntax::secrets::{
    may_hold_secret, shown_text, without_literals, without_quoted, without_strings, without_values,
};
use sql::{SqlError, SqlState, session_line};
use std::borrow::Cow;
use std::{fmt, io};

/// The id that links an error's log line to its message to the client. Random, so that nodes need not agree on it.
#[derive(Clone, Copy)]
pub(crate) struct Trace(u64);

impl Trace {
    /// Counts the error, too.
    fn of(error: &SqlError) -> Trace {
        errors::count(error.code());
        Trace(rand::random())
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "trace-{:016x}", self.0)
    }
}

/// A client without a session, by the names that it gives.
pub(crate) fn stranger(handshake: &Handshake) -> LogContext {
    let who = LogContext { client: Some(handshake.origin.peer), ..LogContext::default() };
    let ClientRequest::Start(startup) = &handshake.want else { return who };
    let application = startup.settings.iter().rfind(|(name, _)| name == "application_name");
    LogContext {
        user: Some(bounded_name(&startup.user)),
        database: Some(bounded_name(&startup.database)),
        application: application.map(|(_, name)| bounded_name(name)),
        ..who
    }
}

/// Logs a client that is rejected, or disconnected because its node or the leader stops.
pub(crate) fn rejected(who: &LogContext, Rejection { error, reason, rule }: &Rejection) -> Trace {
    let (trace, sqlstate, error) = (Trace::of(error), error.code().code(), &*bounded(error.message()));
    let what =
        if sqlstate == SqlState::ADMIN_SHUTDOWN.code() { "session ended" } else { "connection refused" };
    session_line!(CONNECTION, WARN, who, sqlstate, %trace, error, reason = reason.as_deref(), rule = *rule, "{what}");
    trace
}

/// A connection has broken before its startup packet. That is worth a line if it was for the client's certificate.
pub(super) fn not_opened(peer: Peer, error: &io::Error) {
    if let Some(cause @ rustls::Error::InvalidCertificate(_)) =
        error.get_ref().and_then(|it| it.downcast_ref())
    {
        let message = format!("could not accept SSL connection: {cause}");
        let error = SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message);
        rejected(&LogContext { client: Some(peer), ..LogContext::default() }, &error.into());
    }
}

pub(super) fn logged_in(session: &Session, method: &str, tls: bool) {
    if session.settings().live().log.connections {
        session_line!(
            CONNECTION,
            INFO,
            &LogContext::of(session.handle()),
            method,
            tls,
            "connection authorized"
        );
    }
}

/// `is_migrating`: the lease goes, and the session with it if it can.
pub(super) fn left(session: &Session, is_migrating: bool) {
    if session.settings().live().log.disconnections {
        let what = if is_migrating { "session leaves this node" } else { "disconnection" };
        let session_ms = millis(session.handle().age());
        session_line!(CONNECTION, INFO, &LogContext::of(session.handle()), session_ms, "{what}");
    }
}

/// A session's error, and the query string that it came from.
pub(super) fn failed(session: &Session, level: ErrorLevel, error: &SqlError, text: Option<&str>) -> Trace {
    let (trace, who, code) = (Trace::of(error), LogContext::of(session.handle()), error.code());
    let said = RedactedError::of(session, error, text);
    let statement = said.statement.filter(|_| level >= session.settings().live().log.statement_from);
    let texts =
        [Some(&*said.message), said.detail, said.context, statement.as_deref()].map(|it| it.map(bounded));
    let [error, detail, context, statement] = texts.each_ref().map(Option::as_deref);
    let what = if level == ErrorLevel::Error { "statement failed" } else { "session ended" };
    let sqlstate = code.code();
    if is_of_class(code, &[SqlState::INTERNAL_ERROR, SqlState::SYSTEM_ERROR]) {
        session_line!(STATEMENT, ERROR, &who, sqlstate, %trace, error, detail, context, statement, "{what}");
    } else {
        session_line!(STATEMENT, WARN, &who, sqlstate, %trace, error, detail, context, statement, "{what}");
    }
    trace
}

fn is_of_class(code: SqlState, others: &[SqlState]) -> bool {
    others.iter().any(|other| other.class() == code.class())
}

/// What the log may repeat of an error: no secrets, no values of parameters, and no rows that must stay in their regions.
struct RedactedError<'e> {
    message: Cow<'e, str>,
    detail: Option<&'e str>,
    context: Option<&'e str>,
    statement: Option<Cow<'e, str>>,
}

impl<'e> RedactedError<'e> {
    fn of(session: &Session, error: &'e SqlError, text: Option<&'e str>) -> RedactedError<'e> {
        if session.may_meet_regional_rows() {
            let (message, statement) = (without_values(error), text.map(without_literals));
            return RedactedError { message, detail: None, context: None, statement };
        }
        let (fields, code) = (error.fields(), error.code());
        let (detail, context) = (fields.detail.as_deref(), fields.context.as_deref());
        let min = |statement| RedactedError {
            message: without_quoted(error.message()),
            detail: None,
            context: None,
            statement,
        };
        // The statements of functions are in the context, or as the inner text.
        let inner = fields.inner.as_ref().map(|(_, text)| text.as_str());
        if [context, inner].into_iter().flatten().any(may_hold_secret) {
            return min(text.map(|text| without_strings(text).into()));
        }
        // The commit at Sync has no text, and may have been given any.
        let has_parameters = text.is_none_or(|text| text.contains("$1"));
        let statement = text.map(shown_text);
        if text.is_some_and(may_hold_secret)
            || (has_parameters && is_of_class(code, &[SqlState::DATA_EXCEPTION]))
        {
            return min(statement);
        }
        let shows_row =
            is_of_class(code, &[SqlState::UNIQUE_VIOLATION, SqlState::WITH_CHECK_OPTION_VIOLATION]);
        let detail = detail.filter(|_| !(has_parameters && shows_row));
        RedactedError { message: error.message().into(), detail, context, statement }
    }
}
