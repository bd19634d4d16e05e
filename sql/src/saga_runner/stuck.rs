//! Lists the stuck sagas of a database, whoever started them, for the server's checks.

use super::has_sagas;
use crate::saga::log::{self, StuckSaga};
use crate::session::Session;
use futures::future::BoxFuture;
use sql_runtime::node::SqlNode;
use sql_syntax::Isolation;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// Returns the first `max` of them. The session that reads them is in no registry, so it does not hold up DROP DATABASE.
pub fn stuck_sagas(node: &Arc<SqlNode>, database: Oid, max: usize) -> BoxFuture<'_, Result<Vec<StuckSaga>>> {
    let read = async move {
        let mut session = Session::of_role(node, &Arc::default(), database, Oid::BOOTSTRAP_ROLE)?;
        // The owner of the database sets the session's search path, and could put functions of its own first.
        let info = session.begin_alone(Isolation::ReadCommitted, "stuck sagas").await?.as_server();
        let sagas = match session.context(&info) {
            Ok(mut cx) => log::stuck(max, &mut cx).await,
            Err(error) => Err(error),
        };
        session.end_alone(sagas).await
    };
    Box::pin(async move {
        if !has_sagas(node, database) {
            return Ok(vec![]);
        }
        // The database may be dropped meanwhile.
        read.await.or_else(|error| if has_sagas(node, database) { Err(error) } else { Ok(vec![]) })
    })
}
