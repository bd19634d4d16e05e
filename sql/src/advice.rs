//! The functions that consider indexes without building them: `pg_index_advice`, and those behind the extension `hypopg`.
//! `workload` finds the statements to advise on; `plan::advice` does the rest.

mod workload;

use sql_bind::bind::Names;
use sql_catalog::catalog::IndexDescriptor;
use sql_ddl::ddl;
use sql_plan::plan::Sizes;
use sql_plan::plan::advice::{Advisor, IndexAdvice, hypothetical};
use sql_runtime::access::ExecContext;
use sql_syntax::Body;
use sql_system::pgcatalog::deparse;
use sql_system::pgcatalog::expression::Style;
use sql_types::quote::quote_identifier;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Statement;

const CREATE: Oid = Oid(15_106);
const DROP: Oid = Oid(15_107);
const LIST: Oid = Oid(15_108);
/// Of a session. Every EXPLAIN copies the catalog for each.
const MAX_HYPOTHETICAL: usize = 100;

/// For a function that `Oid::considers_indexes`.
pub(crate) fn call(function: Oid, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    match (function, args) {
        (CREATE, [Datum::Text(text)]) => create(text, cx),
        (DROP, [Datum::Oid(oid)]) => {
            let mut all = cx.info.objects.hypothetical_indexes.lock();
            Ok(vec![Datum::Bool(all.extract_if(.., |index| index.oid == *oid).count() > 0)])
        }
        (LIST, _) => Ok(list(cx)),
        (_, []) => advise(workload::of_history(cx)?, cx),
        (_, [Datum::Text(text)]) => advise(workload::of_text(text, cx)?, cx),
        (DROP, _) => Ok(vec![Datum::Null]),
        _ => Ok(vec![]),
    }
}

fn text(value: &str) -> (Oid, Datum) {
    (Oid::TEXT, Datum::text(value))
}

fn create(statements: &str, cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let mut rows = vec![];
    for statement in sql_syntax::parse(statements).map_err(SqlError::unplaced)? {
        let index = match &statement.body {
            Body::Ddl(tree) if let Statement::CreateIndex(create) = &**tree => {
                ddl::described_index(create, cx)?
            }
            _ => {
                return Err(SqlError::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    "the statement is no CREATE INDEX",
                ));
            }
        };
        let (catalog, mut all) = (cx.txn.catalog().shared(), cx.info.objects.hypothetical_indexes.lock());
        if catalog.table(index.table).is_some_and(|table| table.partitioned.is_some()) {
            return Err(SqlError::not_built("a hypothetical index on a partitioned table"));
        }
        let extended = hypothetical::with_indexes(catalog, &all);
        all.retain(|known| extended.index(known.oid).is_some());
        if all.len() == MAX_HYPOTHETICAL {
            let message = format!("a session can have at most {MAX_HYPOTHETICAL} hypothetical indexes");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let index = hypothetical::completed(index, &extended)?;
        hypothetical::with_index(&extended, &index)?;
        rows.push(Datum::record(vec![(Oid::OID, Datum::Oid(index.oid)), text(&index.name)]));
        all.push(index);
    }
    Ok(rows)
}

fn list(cx: &ExecContext<'_>) -> Vec<Datum> {
    let all = cx.info.objects.hypothetical_indexes.lock();
    let catalog = hypothetical::with_indexes(cx.txn.catalog().shared(), &all);
    let names = Names { catalog: &catalog, session: cx.info };
    let row = |index: &IndexDescriptor| {
        let [own, table] = [index.oid, index.table].map(|oid| (Oid::OID, Datum::Oid(oid)));
        let definition = text(&definition(catalog.index(index.oid)?, &names)?);
        Some(Datum::record(vec![own, text(&index.name), table, text(index.method.name()), definition]))
    };
    all.iter().filter_map(row).collect()
}

/// Without a name, so that it can be run as it is.
fn definition(index: &IndexDescriptor, names: &Names<'_>) -> Option<String> {
    let named = deparse::index(names, index, names.catalog.table(index.table)?, Style::Plain);
    Some(named.replacen(&format!("{} ", quote_identifier(&index.name)), "", 1))
}

fn advise(
    workload: Vec<sql_plan::plan::advice::WorkloadStatement>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Datum>> {
    let (view, catalog) = (cx.txn.view(cx.node), cx.txn.catalog().shared().clone());
    let (sizes, is_measured) =
        (Sizes { store: &cx.node.statistics, view: &view }, workload.iter().all(|it| it.id.is_some()));
    let advice =
        Advisor { session: cx.info, sizes, cancel: cx.cancel, catalog: catalog.clone() }.advise(workload)?;
    let names = Names { catalog: &catalog, session: cx.info };
    let row = |IndexAdvice { index, ids, cost_before, cost_after, saved_millis }| {
        let cost = |cost: f64| {
            (Oid::FLOAT8, Datum::Float8((cost * sql_plan::plan::explain::ROW_COST * 100.0).round() / 100.0))
        };
        Some(Datum::record(vec![
            (Oid::REGCLASS, Datum::Oid(index.table)),
            text(&definition(&index, &names)?),
            (Oid::INT8_ARRAY, Datum::array(Oid::INT8, ids.into_iter().map(Datum::Int8).collect())),
            cost(cost_before),
            cost(cost_after),
            (Oid::FLOAT8, if is_measured { Datum::Float8(saved_millis.round()) } else { Datum::Null }),
        ]))
    };
    Ok(advice.into_iter().filter_map(row).collect())
}
