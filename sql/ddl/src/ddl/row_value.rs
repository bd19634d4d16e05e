//! A value for each row of a table: a column's new one, or that of a check. USING, defaults and checks may call functions whose
//! bodies are statements: then the value is that of a query, with the row's columns as parameters that it finds by name.

use super::binding::with_binder;
use smol_str::SmolStr;
use sql_bind::bind::{self, NamedParam, Names, ParamTypes};
use sql_catalog::catalog::TableDescriptor;
use sql_exec::write::source::column_value;
use sql_plan::expr::{Compiled, EvalContext, constrain};
use sql_plan::plan::{ColumnSource, Plans};
use sql_runtime::access::{ExecContext, run_inner};
use sql_syntax::Fragment;
use sql_system::pgcatalog::expression::{StoredExprKind, Style, shown};
use sql_types::types::{self, Coercion, Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

pub(super) enum RowValue {
    Source(ColumnSource),
    Statement(RowStatement),
}

pub(super) struct RowStatement {
    text: Fragment,
    params: ParamTypes,
    columns: Vec<RowColumn>,
    plans: Plans,
    to: TypeRef,
}

/// A column of the old row.
struct RowColumn {
    at: usize,
    name: SmolStr,
    ty: Oid,
    /// The expression of a virtual column. An error in binding it comes with the first row.
    computed: Option<Result<Compiled>>,
}

impl From<ColumnSource> for RowValue {
    fn from(source: ColumnSource) -> RowValue {
        RowValue::Source(source)
    }
}

/// Compiles an expression over the stored columns of a row.
pub(super) fn over_row(expr: &sql_catalog::ir::Expr) -> Result<Compiled> {
    sql_plan::expr::compile(expr, &|at| usize::try_from(at.column - 1).ok())
}

/// The value of a text that was rejected because it runs statements; `None`: there is another fault in it.
pub(super) fn statement(
    cx: &ExecContext<'_>,
    text: &str,
    table: &TableDescriptor,
    to: TypeRef,
    rejected: &SqlError,
) -> Option<RowValue> {
    if rejected.code() != SqlState::FEATURE_NOT_SUPPORTED {
        return None;
    }
    with_binder(cx, |bind_cx| bind::bind_with_calls(bind_cx, text, Some(table), Some(to))).ok()?;
    Some(query(cx, text, table, to))
}

/// The value of a stored default or check that runs statements.
pub(super) fn stored(cx: &ExecContext<'_>, text: &str, table: &TableDescriptor, to: TypeRef) -> RowValue {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    query(cx, &shown(&names, table, StoredExprKind::Expression, text, Style::Plain), table, to)
}

fn query(cx: &ExecContext<'_>, text: &str, table: &TableDescriptor, to: TypeRef) -> RowValue {
    let catalog = cx.txn.catalog().snapshot();
    let columns = table.live_columns().map(|column| {
        let ty = catalog.base_type(column.ty).oid;
        let computed = column
            .is_computed_on_read
            .then(|| bind::virtuals::column_value(column, table, catalog).and_then(|value| over_row(&value)));
        RowColumn { at: column.number as usize - 1, name: SmolStr::from(&column.name), ty, computed }
    });
    let columns: Vec<RowColumn> = columns.collect();
    let param = |name: &str, field: Option<&str>, of, ty| NamedParam {
        name: name.to_owned(),
        field: field.map(str::to_owned),
        of,
        ty,
    };
    // A column is found by its own name, and by the table's before it; the table's alone is the row.
    let own = (0..).zip(&columns).map(|(of, column)| param(&column.name, None, of, column.ty));
    let whole = columns.len() as u16;
    let row = param(&table.name, None, whole, Oid::RECORD);
    let fields = columns.iter().map(|column| param(&table.name, Some(&column.name), whole, column.ty));
    let params = ParamTypes::named(own.chain([row]).chain(fields).collect());
    RowValue::Statement(RowStatement {
        text: format!("SELECT {}", bind::assignment_text(text, catalog.base_type(to).oid, None)).into(),
        params,
        columns,
        plans: Plans::default(),
        to,
    })
}

impl RowValue {
    pub(super) async fn of(
        &self,
        cx: &mut ExecContext<'_>,
        eval: &EvalContext<'_>,
        row: &[Datum],
    ) -> Result<Datum> {
        let statement = match self {
            RowValue::Source(source) => return column_value(cx, eval, source, &[], row).await,
            RowValue::Statement(statement) => statement,
        };
        let value = |column: &RowColumn| match &column.computed {
            Some(value) => value.as_ref().map_err(SqlError::clone)?.eval(eval, row),
            None => Ok(row[column.at].clone()),
        };
        let all = statement.columns.iter().map(value).collect::<Result<Vec<_>>>()?;
        let each = || all.iter().cloned();
        let fields = statement.columns.iter().map(|column| column.ty).zip(each()).collect();
        let names = Some(statement.columns.iter().map(|column| column.name.clone()).collect());
        let whole = Datum::Record(Arc::new(types::Record { fields, names }));
        let values = each().chain([whole]).chain(each()).collect();
        let outer = cx.txn.outer_statement();
        let result =
            Box::pin(run_inner(&statement.plans, &statement.text, statement.params.clone(), values, cx))
                .await;
        cx.txn.resume(outer);
        let value = result?.rows.pop().and_then(|mut row| row.pop()).unwrap_or(Datum::Null);
        constrain(&cx.call(), statement.to, value, Coercion::Assignment)
    }
}
