//! The functions that administer the cluster. `phantomdb node` and `phantomdb cluster` call them when they use the SQL port.

use cluster::members::MemberState;
use sql_runtime::access::ExecContext;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

/// Runs a function that `Oid::administers_cluster`. All are strict, and none is undone by a rollback.
pub(super) async fn call(function: Oid, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    if args.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }
    let cluster = cx.node.options.cluster.clone();
    if function == Oid::PG_CLUSTER_STATUS {
        return json(&cluster.status().await?);
    }
    require_superuser(function, cx)?;
    let request = match (function, args) {
        (Oid::PG_MOVE_LEADER, [range, node]) => cluster.move_leader(id("range", range)?, id("node", node)?),
        (Oid::PG_DRAIN_NODE, [node]) => {
            cluster.set_node_state(id("node", node)?, MemberState::Draining, false)
        }
        (Oid::PG_RECOMMISSION_NODE, [node]) => {
            cluster.set_node_state(id("node", node)?, MemberState::Active, false)
        }
        (Oid::PG_DECOMMISSION_NODE, [node, Datum::Bool(allow_fewer)]) => {
            cluster.set_node_state(id("node", node)?, MemberState::Decommissioning, *allow_fewer)
        }
        (Oid::PG_RECOVER_RANGES, [Datum::Array(lost), Datum::Bool(accepts_loss), after]) => {
            let (ranges, further) =
                cluster.recover_ranges(node_ids(&lost.items)?, *accepts_loss, id("range", after)?).await?;
            return json(&serde_json::json!({"ranges": ranges, "further": further}));
        }
        _ => return Err(SqlError::internal("an administrative function with other arguments")),
    };
    request.await.map(|()| Datum::text(""))
}

fn require_superuser(function: Oid, cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser {
        return Ok(());
    }
    let name = Registry::get().proc(function).map_or("", |row| row.name);
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied for function {name}")))
}

fn node_ids(values: &[Datum]) -> Result<Vec<u64>> {
    if values.is_empty() {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "lost_nodes must name a node"));
    }
    values.iter().map(|node| id("node", node)).collect()
}

fn id(what: &str, value: &Datum) -> Result<u64> {
    let Datum::Int8(id) = *value else {
        return Err(SqlError::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            format!("the id of a {what} must not be null"),
        ));
    };
    u64::try_from(id)
        .map_err(|_| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("{what} {id} does not exist")))
}

fn json(value: &impl serde::Serialize) -> Result<Datum> {
    serde_json::to_string(value).map(Datum::text).map_err(|error| SqlError::internal(error.to_string()))
}
