//! Statements that the server runs for itself: as the first superuser, in the database `postgres`.

use sql::access::RowSink;
use sql::node::SqlNode;
use sql::session::{Session, Step};
use sql::shared::Sessions;
use sql::types::Datum;
use sql::{Oid, SqlError};
use std::sync::Arc;

/// OID of the database `postgres`, whatever it is called now.
const POSTGRES: Oid = Oid(5);

pub(crate) struct InternalSession(Session);

impl InternalSession {
    pub(crate) fn open(node: &Arc<SqlNode>, sessions: &Arc<Sessions>) -> Result<InternalSession, SqlError> {
        Session::of_role(node, sessions, POSTGRES, Oid::BOOTSTRAP_ROLE).map(InternalSession)
    }

    /// Runs statements in one transaction; how many rows they gave.
    pub(crate) async fn execute(&mut self, text: &str) -> Result<usize, SqlError> {
        let session = &mut self.0;
        session.begin_command();
        let mut rows = Count(0);
        for statement in session.batch(text)? {
            let mut portal = session.open(statement)?;
            while !matches!(session.run(&mut portal, None, &mut rows).await?, Step::Done(_)) {}
        }
        session.sync().await?;
        Ok(rows.0)
    }
}

struct Count(usize);

impl RowSink for Count {
    fn row(&mut self, _: &[Datum]) -> Result<(), SqlError> {
        self.0 += 1;
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}
