//! `pg_nodes` and `pg_ranges`, which PostgreSQL does not have, and `pg_stat_replication`.

use super::CatalogCx;
use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, named, optional};
use sql_catalog::privilege::disclosure::Source;
use sql_state::shared::{NodeRole, NodeRow, RangeRow};
use sql_types::types::money::lsn;
use sql_types::types::{self, Datum, TypeRef};
use sql_types::{Oid, Result};
use std::net::IpAddr;

fn all_nodes(cx: &CatalogCx<'_>) -> Vec<NodeRow> {
    cx.session.node.as_ref().map_or_else(Vec::new, |node| node.cluster.nodes())
}

pub(super) fn reads_all(cx: &CatalogCx<'_>) -> bool {
    cx.session.viewer(cx.catalog).may_see(Source::Cluster)
}

pub(super) fn number(value: u64) -> Datum {
    Datum::Int8(i64::try_from(value).unwrap_or(i64::MAX))
}

pub(super) fn nodes(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |node: &NodeRow| {
        let known = [
            ("id", number(node.id)),
            ("address", optional(node.address.as_deref())),
            ("sql_address", optional(node.sql_address.as_deref())),
            ("locality", name(&node.locality)),
            ("state", name(&node.state)),
            ("role", name(node.role.name())),
            ("live", flag(node.live)),
            ("lag", node.lag.map_or(Datum::Null, number)),
            ("version", optional(node.version.as_deref())),
            ("clock_offset_ms", node.clock_offset_ms.map_or(Datum::Null, Datum::Int8)),
            ("gateway", flag(node.is_gateway)),
            ("led_ranges", number(node.led_ranges)),
            ("sessions", number(node.sessions)),
            ("caught_up", flag(node.is_caught_up)),
            ("can_stop", node.can_stop.map_or(Datum::Null, flag)),
            ("reason", optional(node.reason.as_deref())),
        ];
        named(view, &known)
    };
    Ok(all_nodes(cx).iter().map(row).collect())
}

/// A split key contains user data, which not every role may see.
pub(super) fn key(key: &[u8], seen: bool) -> Datum {
    if seen && !key.is_empty() { Datum::Bytes(key.to_vec().into()) } else { Datum::Null }
}

pub(super) fn ranges(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (seen, tables) = (reads_all(cx), super::range_spans::tables_by_range(cx));
    let tables = |range| tables.get(&range).into_iter().flatten().copied().map(Datum::Oid).collect();
    let ids = |ids: &[u64]| Datum::array(Oid::INT8, ids.iter().copied().map(number).collect());
    let row = |range: &RangeRow| {
        let placed = range.placed.as_ref();
        let target = placed.map(|it| &it.target_voters).filter(|voters| !voters.is_empty());
        let known = [
            ("id", number(range.id)),
            ("start_key", key(&range.start_key, seen)),
            ("end_key", key(&range.end_key, seen)),
            ("leader", range.leader.map_or(Datum::Null, number)),
            ("voters", ids(&range.voters)),
            ("learners", ids(&range.learners)),
            ("applied_index", number(range.applied_index)),
            ("bytes", range.bytes.map_or(Datum::Null, number)),
            ("tables", Datum::array(Oid::REGCLASS, tables(range.id))),
            ("commits_per_second", Datum::Float8(range.commits_per_second.round())),
            ("placement", name(placed.map_or("global", |it| &it.policy))),
            ("state", optional(placed.map(|it| &it.state[..]))),
            ("target_voters", target.map_or(Datum::Null, |voters| ids(voters))),
            ("reason", optional(placed.map(|it| &it.reason[..]).filter(|reason| !reason.is_empty()))),
        ];
        named(view, &known)
    };
    let ranges = cx.session.node.as_ref().map_or_else(Vec::new, |node| node.cluster.ranges());
    Ok(ranges.iter().map(row).collect())
}

/// The live followers, as PostgreSQL shows the standbys that are connected. The leader knows only what each has synced: all
/// four positions show that value.
pub(super) fn replication(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let current = cx.session.node.as_ref().map_or(0, |node| node.cluster.log_position());
    cx.session.hold_lsn(current);
    let row = |node: &NodeRow| {
        let mut known = vec![("application_name", name(format!("node {}", node.id)))];
        if reads_all(cx) {
            let votes = node.role == NodeRole::Voter;
            known.extend([
                ("state", name(if node.is_caught_up { "streaming" } else { "catchup" })),
                ("sync_priority", Datum::Int4(i32::from(votes))),
                ("sync_state", name(if votes { "quorum" } else { "async" })),
            ]);
            let synced = node.lag.map_or(Datum::Null, |lag| lsn(current.saturating_sub(lag)));
            known.extend(
                ["sent_lsn", "write_lsn", "flush_lsn", "replay_lsn"].map(|column| (column, synced.clone())),
            );
            known.extend(client(cx, node).into_iter().flatten());
        }
        named(view, &known)
    };
    let follows = |node: &&NodeRow| node.live && matches!(node.role, NodeRole::Voter | NodeRole::Learner);
    Ok(all_nodes(cx).iter().filter(follows).map(row).collect())
}

/// The columns of a node's address.
fn client(cx: &CatalogCx<'_>, node: &NodeRow) -> Option<[(&'static str, Datum); 2]> {
    let (host, port) = node.address.as_ref()?.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let host = match host.parse::<IpAddr>() {
        Ok(_) => ("client_addr", types::input(TypeRef::of(Oid::INET), host, &cx.session.format).ok()?),
        Err(_) => ("client_hostname", name(host)),
    };
    Some([host, ("client_port", Datum::Int4(port.parse().ok()?))])
}
