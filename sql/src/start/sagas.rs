//! When the saga tables of older builds are upgraded (`saga::upgrade`): at the start, before any session, and from then on in
//! the background. An older node or a prepared transaction can delay an upgrade, and RESTORE can bring old tables back.

use super::upgrades::commit;
use crate::saga::upgrade;
use sql_catalog::catalog::sagas::{is_protected, is_upgraded};
use sql_runtime::node::SqlNode;
use sql_types::Oid;
use std::collections::HashMap;
use std::sync::Arc;

/// By database, the reason for a delay that was logged last.
pub(super) type Delays = HashMap<Oid, String>;

pub(super) async fn upgrade_all(node: &Arc<SqlNode>, delays: &mut Delays) {
    for catalog in node.catalog.all() {
        if is_upgraded(&catalog) {
            continue;
        }
        let upgraded = async {
            if !is_protected(&catalog) {
                commit(node, catalog.database, |cx| Box::pin(upgrade::protect(cx))).await?;
            }
            commit(node, catalog.database, upgrade::complete).await
        };
        let database = catalog.get(catalog.database).map_or("", |database| database.name());
        match upgraded.await.map_err(|error| error.to_string()) {
            Ok(()) => tracing::info!(database, "the saga tables are upgraded"),
            Err(reason) if delays.get(&catalog.database) == Some(&reason) => {}
            Err(reason) => {
                tracing::warn!(database, reason, "the upgrade of the saga tables is delayed");
                delays.insert(catalog.database, reason);
            }
        }
    }
}
