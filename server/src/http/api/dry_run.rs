//! Keeps the transaction of a dry run from committing, whatever the client sends.
//!
//! Inside a transaction block only COMMIT and PREPARE TRANSACTION make changes last: routines cannot commit there, and statements
//! with transactions of their own are refused. A query must also be a single statement, or a ROLLBACK could precede a change.

use super::ApiError;
use super::event::Transaction;
use axum::http::StatusCode;
use sql::SqlState;
use sql::syntax::{self, Body, SessionStatement};

/// Makes the session refuse functions such as `pg_drain_node`. It precedes each statement, because the last may have undone it.
pub(super) const SETUP: &str = "SET LOCAL phantomdb.dry_run = 'on'";

/// Checks a query before it is sent. Parsing takes long for a large text.
pub(super) fn check(text: &str, transaction: Transaction) -> Result<(), ApiError> {
    let refuse = |code: SqlState, message: &str| Err(ApiError::new(StatusCode::BAD_REQUEST, code, message));
    if !matches!(transaction, Transaction::Open | Transaction::Failed) {
        return refuse(SqlState::NO_ACTIVE_SQL_TRANSACTION, "a dry run needs a transaction block");
    }
    match parse(text)?.as_slice() {
        [only] if commits(&only.body) => {
            refuse(SqlState::INVALID_TRANSACTION_TERMINATION, "a dry run cannot commit")
        }
        [] | [_] => Ok(()),
        _ => refuse(SqlState::SYNTAX_ERROR, "a dry run takes one statement in a request"),
    }
}

/// A text that fails here is not sent, because the session's settings may give it a meaning.
fn parse(text: &str) -> Result<Vec<syntax::Statement>, ApiError> {
    syntax::parse(text).map_err(|error| {
        let mut refusal = ApiError::new(StatusCode::BAD_REQUEST, error.code(), error.message());
        if let Some(before) = error.fields().at.and_then(|at| text.get(..at)) {
            refusal.fields.0.insert("position", (before.chars().count() + 1).to_string());
        }
        refusal
    })
}

fn commits(body: &Body) -> bool {
    let Body::Session(statement) = body else { return false };
    matches!(**statement, SessionStatement::Commit { .. } | SessionStatement::PrepareTransaction(_))
}
