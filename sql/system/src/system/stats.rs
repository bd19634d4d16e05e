//! Statistics counters (`shared::stats`): the functions behind the extension `pg_stat_statements`, and the resets.

use sql_catalog::catalog::Descriptor;
use sql_catalog::privilege::disclosure::{REDACTED, Source};
use sql_functions::set::Rows;
use sql_state::shared::NodeView;
use sql_state::shared::stats::{CountersPart, CountersReset, RelationKind, StatementCounters, Times};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SetTable, SystemContext, Table, is_true, oid, wrong};

pub(super) const TABLE: Table = &[
    ("pg_stat_clear_snapshot", |cx, _| {
        cx.session.node.iter().for_each(|node| node.stats.forget_gathered());
        void()
    }),
    // Nothing waits to be written to the counters.
    ("pg_stat_force_next_flush", |_, _| void()),
    ("pg_stat_reset", reset_database),
    ("pg_stat_reset_single_table_counters", reset_relation),
    ("statement_usage_info", info),
    ("statement_usage_reset", reset_statements),
];

pub(super) const SETS: SetTable = &[("statement_usage", statements)];

fn void() -> Result<Datum> {
    Ok(Datum::text(""))
}

fn node<'c>(cx: &SystemContext<'c>) -> Result<&'c NodeView> {
    cx.session.node.as_deref().ok_or_else(|| SqlError::internal("counters without a session"))
}

fn bigint(count: u64) -> (Oid, Datum) {
    (Oid::INT8, Datum::Int8(count.cast_signed()))
}

fn statements(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Rows> {
    let (shows_text, viewer) = (is_true(args, 0), cx.session.viewer(cx.catalog));
    let all = node(cx)?.all_counters(CountersPart::Statements)?.statements.all();
    let all = all.into_iter().filter(|stats| stats.calls().count > 0);
    let all =
        Vec::from_iter(all.map(|stats| (viewer.may_see(Source::StatementCounters(stats.key.role)), stats)));
    Ok(Box::new(all.into_iter().map(move |(is_seen, stats)| Ok(statement(&stats, is_seen, shows_text)))))
}

fn statement(stats: &StatementCounters, is_seen: bool, shows_text: bool) -> Datum {
    let key = stats.key;
    let text = if is_seen { stats.text.as_str() } else { REDACTED };
    let plan = stats.plan.lock().clone().filter(|_| is_seen);
    let mut fields = vec![
        (Oid::OID, Datum::Oid(key.role)),
        (Oid::OID, Datum::Oid(key.database)),
        (Oid::BOOL, Datum::Bool(key.is_top_level)),
        (Oid::INT8, if is_seen { Datum::Int8(key.id) } else { Datum::Null }),
        (Oid::TEXT, if shows_text { Datum::text(text) } else { Datum::Null }),
    ];
    for Times { count, total, min, max, mean, deviation } in [stats.plans(), stats.calls()] {
        fields.push(bigint(count));
        fields.extend([total, min, max, mean, deviation].map(|time| (Oid::FLOAT8, Datum::Float8(time))));
    }
    fields.extend([bigint(stats.rows()), (Oid::TEXT, plan.as_deref().map_or(Datum::Null, Datum::text))]);
    Datum::record(fields)
}

fn info(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    let (evictions, since) = node(cx)?.all_counters(CountersPart::Statements)?.statements.evictions();
    Ok(Datum::record(vec![bigint(evictions), (Oid::TIMESTAMPTZ, Datum::Timestamp(since))]))
}

/// By role, database and statement; 0 stands for all. Others than superusers are granted the extension's function.
fn reset_statements(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    if !cx.session.superuser {
        let message = "permission denied for function statement_usage_reset";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    let (role, database) = (oid(args, 0)?, oid(args, 1)?);
    let Some(&Datum::Int8(id)) = args.get(2) else { return Err(wrong("bigint")) };
    node(cx)?.reset_counters(CountersReset::Statements { role, database, id })?;
    void()
}

fn reset_database(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    node(cx)?.reset_counters(CountersReset::Database(cx.session.database))?;
    void()
}

fn reset_relation(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (node, relation) = (node(cx)?, oid(args, 0)?);
    let kind = match cx.catalog.get(relation).map(|found| &**found) {
        Some(Descriptor::Table(_)) => RelationKind::Table,
        Some(Descriptor::Index(_)) => RelationKind::Index,
        _ => return void(),
    };
    node.reset_counters(CountersReset::Relation { database: cx.session.database, relation, kind })?;
    void()
}
