//! Creates the source's schema in the target, and rolls that back.

use super::statements;
use crate::migrate::schema::Schema;
use crate::migrate::server::Server;
use crate::migrate::tables::{self, Tables};
use postgres_protocol::message::backend::Message;
use transfer::{Error, Result};

/// The server's notice about an index ends like this.
const UNUSED_INDEX: &str = "will not be used by queries";

pub(super) struct Trial<'s> {
    pub(super) created: Tables,
    /// These statements of the schema have failed.
    pub(super) failures: Vec<(&'s str, Error)>,
    pub(super) warnings: Vec<String>,
}

/// What a server has answered to one request.
pub(super) struct Answer {
    notices: Vec<Error>,
    pub(super) error: Option<Error>,
}

pub(super) fn run<'s>(schema: &'s Schema, source: &mut Server, target: &mut Server) -> Result<Trial<'s>> {
    let (mut failures, mut warnings) = (vec![], vec![]);
    target.execute("BEGIN; SAVEPOINT trial")?;
    for sql in &schema.statements {
        // A dump turns the notices off.
        let step = format!("SET client_min_messages = notice; {sql} RELEASE trial; SAVEPOINT trial");
        target.connection.wire.queue_query(step.as_bytes())?;
        let Answer { notices, error } = answer(target)?;
        let unused = notices.iter().filter(|notice| notice.message.ends_with(UNUSED_INDEX));
        warnings.extend(
            unused.map(|it| format!("{}\n  {}", it.message, it.detail.as_deref().unwrap_or_default())),
        );
        if let Some(error) = error {
            target.execute("ROLLBACK TO trial")?;
            failures.push((sql.as_str(), error));
        }
    }
    let created = tables::list(target)?;
    // In an incomplete schema, statements would fail for reasons that are already listed.
    if failures.is_empty() {
        warnings.extend(statements::failing(source, target)?);
    }
    target.execute("ROLLBACK")?;
    Ok(Trial { created, failures, warnings })
}

/// Sends the queued request. It fails only if the session cannot go on.
pub(super) fn answer(server: &mut Server) -> Result<Answer> {
    let mut answer = Answer { notices: vec![], error: None };
    loop {
        match server.connection.receive()? {
            Message::NoticeResponse(body) => answer.notices.push(Error::from_fields(body.fields())),
            Message::ErrorResponse(body) => answer.error = Some(Error::from_fields(body.fields())),
            Message::ReadyForQuery(_) => return server.connection.check_interrupt().map(|()| answer),
            _ => {}
        }
    }
}
