//! Partitioned tables. A partition has no storage: it is the rows of its table between its bounds.

pub(super) mod keys;

use super::binding::bind_text;
use super::names::{fold, table as table_named};
use super::{change, column, create_as, index, rewrite, table as tables};
use crate::bind::{self, BindContext, Kept, ParamTypes, bind_stored_condition};
use crate::catalog::store::encode;
use crate::catalog::{
    CatalogSnapshot, CheckConstraint, Column, Descriptor, IndexColumn, Partition, PartitionBound,
    PartitionKey, PartitionStrategy, RangeEdge, RowSecurity, TableDescriptor, schema_name, within,
};
use crate::exec::access::ExecContext;
use crate::expr::{EvalContext, compile};
use crate::ir::Bound;
use crate::parse::definition::AlterAction;
use crate::plan::{Around, PlanContext, plan_modify};
use crate::quote::{quote_identifier, quote_literal};
use crate::types::{self, Datum};
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    CreateTable, Expr, ForValues, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName,
    PartitionBoundValue,
};
use std::cmp::Ordering;

/// PARTITION BY of a new table.
pub(super) fn key(table: &TableDescriptor, by: &Expr) -> Result<PartitionKey> {
    let Expr::Function(call) = by else { return Err(SqlError::not_built("this form of PARTITION BY")) };
    let FunctionArguments::List(args) = &call.args else {
        return Err(SqlError::not_built("this form of PARTITION BY"));
    };
    let strategy = match call.name.to_string().to_lowercase().as_str() {
        "range" => PartitionStrategy::Range,
        "list" => PartitionStrategy::List,
        "hash" => return Err(SqlError::not_built("PARTITION BY HASH")),
        other => {
            let message = format!("unrecognized partitioning strategy \"{other}\"");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    };
    let mut columns = vec![];
    for arg in &args.args {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name))) = arg else {
            return Err(SqlError::not_built("a partition key of expressions"));
        };
        let column = table.column_named(&fold(name)).ok_or_else(|| {
            let message = format!("column \"{}\" named in partition key does not exist", fold(name));
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        if column.generated.is_some() {
            let message = "cannot use generated column in partition key";
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
                .with_detail(format!("Column \"{}\" is a generated column.", column.name)));
        }
        if strategy == PartitionStrategy::Range && bind::with_language(column.ty.collation).is_some() {
            return Err(SqlError::not_built("ranges of texts that are sorted by language"));
        }
        columns.push(IndexColumn { column: column.number, ..IndexColumn::default() });
    }
    if strategy == PartitionStrategy::List && columns.len() > 1 {
        let message = "cannot use \"list\" partition strategy with more than one column";
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    Ok(PartitionKey { strategy, columns })
}

/// CREATE TABLE … PARTITION OF; `table` has everything but its columns.
pub(super) async fn create(
    create: &CreateTable,
    of: &ObjectName,
    table: TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let whole = table_named(of, cx)?;
    change::require_owner(cx, "table", &whole.name, whole.owner)?;
    let Some(key) = &whole.partitioned else {
        let message = format!("\"{}\" is not partitioned", whole.name);
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    };
    if !create.columns.is_empty() || !create.constraints.is_empty() {
        return Err(SqlError::not_built("columns and constraints of a partition's own"));
    }
    if create.partition_by.is_some() {
        return Err(SqlError::not_built("a partition with partitions"));
    }
    change::exclude_users(cx, &whole).await?;
    let columns: Vec<&Column> = key.columns.iter().filter_map(|part| whole.column(part.column)).collect();
    let given = create.for_values.as_ref().unwrap_or(&ForValues::Default);
    let bound = bound(cx, key.strategy, &columns, given)?;
    refuse_empty(cx, &columns, &table.name, &bound)?;
    refuse_overlap(cx, &whole, &columns, &table.name, &bound)?;
    refuse_taken_rows(cx, &whole, &bound).await?;
    let partition = Some(Partition { of: whole.oid, bound, has_rows: true });
    let table = follow(cx, TableDescriptor { partition, ..table }, &whole).await?;
    change::create(cx, Descriptor::Table(table)).await?;
    renew(cx, whole.oid).await
}

/// Writes a table's descriptor again: plans that write to it know the partitions.
async fn renew(cx: &mut ExecContext<'_>, table: Oid) -> Result<()> {
    let table = index::current(cx, table)?;
    change::replace(cx, Descriptor::Table(table)).await
}

fn refused(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message.into())
}

fn bound(
    cx: &ExecContext<'_>,
    strategy: PartitionStrategy,
    columns: &[&Column],
    given: &ForValues,
) -> Result<PartitionBound> {
    match (strategy, given) {
        (_, ForValues::Default) => Ok(PartitionBound::Default),
        (PartitionStrategy::List, ForValues::In(values)) => {
            let column = columns.first().ok_or_else(|| SqlError::internal("a partition key is empty"))?;
            let mut list = vec![];
            for value in values {
                let value = column::neutral_text(cx, column.ty, &constant(cx, column, &value.to_string())?)?;
                if !list.contains(&value) {
                    list.push(value);
                }
            }
            Ok(PartitionBound::List(list))
        }
        (PartitionStrategy::Range, ForValues::From { from, to }) => Ok(PartitionBound::Range {
            from: edges(cx, columns, from, "FROM")?,
            to: edges(cx, columns, to, "TO")?,
        }),
        _ => {
            let strategy = strategy.word().to_lowercase();
            Err(refused(format!("invalid bound specification for a {strategy} partition")))
        }
    }
}

fn edges(
    cx: &ExecContext<'_>,
    columns: &[&Column],
    given: &[PartitionBoundValue],
    word: &str,
) -> Result<Vec<RangeEdge>> {
    if given.len() != columns.len() {
        return Err(refused(format!("{word} must specify exactly one value per partitioning column")));
    }
    let mut edges: Vec<RangeEdge> = vec![];
    for (column, value) in columns.iter().zip(given) {
        let edge = match value {
            PartitionBoundValue::MinValue => RangeEdge::Lowest,
            PartitionBoundValue::MaxValue => RangeEdge::Highest,
            PartitionBoundValue::Expr(value) => {
                let value = constant(cx, column, &value.to_string())?;
                let text = column::neutral_text(cx, column.ty, &value)?;
                let null = "cannot specify NULL in range bound";
                let missing = || SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, null);
                RangeEdge::Value(text.ok_or_else(missing)?)
            }
        };
        let before = edges.last().filter(|last| !matches!(last, RangeEdge::Value(_)));
        if let Some(before) = before.filter(|before| **before != edge) {
            let word = if *before == RangeEdge::Lowest { "MINVALUE" } else { "MAXVALUE" };
            let message = format!("every bound following {word} must also be {word}");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        edges.push(edge);
    }
    Ok(edges)
}

/// The value of an expression as one of a column.
fn constant(cx: &ExecContext<'_>, column: &Column, text: &str) -> Result<Datum> {
    let expr = bind_text(cx, text, None, column.ty)?;
    compile(&expr, &|_| None)?.eval(&EvalContext { call: cx.call(), params: &[] }, &[])
}

/// How one end of a range lies to another.
fn compare(cx: &ExecContext<'_>, columns: &[&Column], a: &[RangeEdge], b: &[RangeEdge]) -> Result<Ordering> {
    let rank = |edge: &RangeEdge| match edge {
        RangeEdge::Lowest => 0,
        RangeEdge::Value(_) => 1,
        RangeEdge::Highest => 2,
    };
    for ((column, a), b) in columns.iter().zip(a).zip(b) {
        let ordering = match (a, b) {
            (RangeEdge::Value(a), RangeEdge::Value(b)) => {
                let value = |text: &String| constant(cx, column, &quote_literal(text));
                let ty = cx.txn.catalog().snapshot().base_type(column.ty).oid;
                types::compare(ty, &value(a)?, &value(b)?)
            }
            // Two ends without a limit are one, whatever follows.
            (a, b) if a == b => return Ok(Ordering::Equal),
            (a, b) => rank(a).cmp(&rank(b)),
        };
        if ordering != Ordering::Equal {
            return Ok(ordering);
        }
    }
    Ok(Ordering::Equal)
}

fn refuse_empty(cx: &ExecContext<'_>, columns: &[&Column], name: &str, bound: &PartitionBound) -> Result<()> {
    let PartitionBound::Range { from, to } = bound else { return Ok(()) };
    if compare(cx, columns, from, to)? == Ordering::Less {
        return Ok(());
    }
    let shown = |end: &[RangeEdge]| crate::pgcatalog::range_end(columns, end);
    let message = format!("empty range bound specified for partition \"{name}\"");
    let (from, to) = (shown(from), shown(to));
    let detail = format!("Specified lower bound {from} is greater than or equal to upper bound {to}.");
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message).with_detail(detail))
}

fn refuse_overlap(
    cx: &ExecContext<'_>,
    whole: &TableDescriptor,
    columns: &[&Column],
    name: &str,
    bound: &PartitionBound,
) -> Result<()> {
    let refused = |message| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    for other in cx.txn.catalog().snapshot().children(whole.oid) {
        let Some(partition) = &other.partition else { continue };
        let overlap = match (bound, &partition.bound) {
            (PartitionBound::Default, PartitionBound::Default) => {
                return refused(format!(
                    "partition \"{name}\" conflicts with existing default partition \"{}\"",
                    other.name
                ));
            }
            (PartitionBound::List(new), PartitionBound::List(old)) => share(cx, columns, new, old)?,
            (
                PartitionBound::Range { from, to },
                PartitionBound::Range { from: other_from, to: other_to },
            ) => {
                compare(cx, columns, from, other_to)? == Ordering::Less
                    && compare(cx, columns, other_from, to)? == Ordering::Less
            }
            _ => false,
        };
        if overlap {
            return refused(format!("partition \"{name}\" would overlap partition \"{}\"", other.name));
        }
    }
    Ok(())
}

/// Whether two lists have a value in common.
fn share(
    cx: &ExecContext<'_>,
    columns: &[&Column],
    a: &[Option<String>],
    b: &[Option<String>],
) -> Result<bool> {
    for a in a {
        for b in b {
            let same = match (a, b) {
                (Some(a), Some(b)) => {
                    let edge = |text: &String| [RangeEdge::Value(text.clone())];
                    compare(cx, columns, &edge(a), &edge(b))? == Ordering::Equal
                }
                (a, b) => a == b,
            };
            if same {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// 23514 when the default partition has rows that a new one would take.
async fn refuse_taken_rows(
    cx: &mut ExecContext<'_>,
    whole: &TableDescriptor,
    bound: &PartitionBound,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let is_default =
        |t: &&TableDescriptor| matches!(&t.partition, Some(p) if p.bound == PartitionBound::Default);
    let Some(default) = catalog.children(whole.oid).find(is_default) else { return Ok(()) };
    let name = default.name.clone();
    let text = format!("NOT {}", within(whole, bound));
    let condition = bind_stored_condition(catalog, &text, whole, Kept::Check)?;
    let condition = compile(&condition, &|c| usize::try_from(c.column - 1).ok())?;
    rewrite::check_rows(cx, whole.oid, &condition, || {
        let message = format!(
            "updated partition constraint for default partition \"{name}\" would be violated by some row"
        );
        SqlError::new(SqlState::CHECK_VIOLATION, message)
    })
    .await
}

/// A partition with the columns and checks of its table.
async fn follow(
    cx: &ExecContext<'_>,
    partition: TableDescriptor,
    whole: &TableDescriptor,
) -> Result<TableDescriptor> {
    let column = |(at, column): (usize, &Column)| {
        let own = partition.columns.get(at);
        let (comment, acl) = own.map_or((None, None), |own| (own.comment.clone(), own.acl.clone()));
        Column { identity: None, missing: None, comment, acl, ..column.clone() }
    };
    let columns = whole.columns.iter().enumerate().map(column).collect();
    let mut checks = vec![];
    for check in &whole.checks {
        let own = partition.checks.iter().find(|own| own.name == check.name);
        let (oid, comment) = match own {
            Some(own) => (own.oid, own.comment.clone()),
            None => (cx.node.next_oid().await?, None),
        };
        checks.push(CheckConstraint { oid, comment, ..check.clone() });
    }
    let mut partition = TableDescriptor { columns, checks, ..partition };
    tables::set_layout(&mut partition);
    Ok(partition)
}

/// Brings the partitions of a changed table up to date.
pub(super) async fn update(cx: &mut ExecContext<'_>, table: Oid) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let Some(whole) = catalog.table(table).cloned() else { return Ok(()) };
    let partitions: Vec<TableDescriptor> = catalog.children(table).cloned().collect();
    for old in partitions {
        let new = Descriptor::Table(follow(cx, old.clone(), &whole).await?);
        if encode(&Descriptor::Table(old))? != encode(&new)? {
            change::write(cx, new).await?;
        }
    }
    Ok(())
}

/// Deletes the rows of a partition.
pub(super) async fn empty(cx: &mut ExecContext<'_>, partition: &TableDescriptor) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let schema = quote_identifier(&schema_name(&catalog, partition.schema));
    let text = format!("DELETE FROM {schema}.{}", quote_identifier(&partition.name));
    let statements = crate::parse::parse(&text)?;
    let statement = statements.first().ok_or_else(|| SqlError::internal("a statement vanished"))?;
    let open = without_policies(&catalog, partition);
    let bound = bind::bind(
        &mut BindContext {
            catalog: &open,
            search_path: &cx.info.search_path,
            session: cx.info,
            params: &mut ParamTypes::default(),
        },
        statement,
    )?;
    let Bound::Modify(modify) = &bound else { return Err(SqlError::internal("DELETE is a query")) };
    let plans = PlanContext { catalog, info: cx.info.clone() };
    let (mut plan, _) = plan_modify(&plans, modify, Around::default())?;
    plan.triggers.clear();
    create_as::run(cx, plan).await?;
    Ok(())
}

/// A catalog in which a partition's table hides no rows from anybody.
fn without_policies(catalog: &CatalogSnapshot, partition: &TableDescriptor) -> CatalogSnapshot {
    let mut open = catalog.clone();
    let whole = partition.partition.as_ref().and_then(|partition| catalog.table(partition.of));
    if let Some(whole) = whole {
        let whole = TableDescriptor { row_security: RowSecurity::default(), ..whole.clone() };
        open.put(Descriptor::Table(whole));
    }
    open
}

/// Drops a partition, and with it its rows.
pub(super) async fn leave(cx: &mut ExecContext<'_>, partition: &TableDescriptor) -> Result<()> {
    change::refuse_waiting(cx, partition, "DROP TABLE")?;
    change::exclude_users(cx, partition).await?;
    empty(cx, partition).await?;
    change::remove(cx, &Descriptor::Table(partition.clone())).await?;
    match &partition.partition {
        Some(partition) => renew(cx, partition.of).await,
        None => Ok(()),
    }
}

/// 0A000 for what only whole tables have.
pub(super) fn refuse(table: &TableDescriptor, what: &str) -> Result<()> {
    match table.partition {
        Some(_) => Err(SqlError::not_built(format!("{what} on a single partition"))),
        None => Ok(()),
    }
}

/// What ALTER TABLE may not do to a partition, or to the key of a partitioned table.
pub(super) fn refuse_change(table: &TableDescriptor, action: &AlterAction) -> Result<()> {
    let changed: Option<(&str, &Ident)> = match action {
        AlterAction::DropColumn { name, .. } => Some(("drop", name)),
        AlterAction::RenameColumn { name, .. } => Some(("rename", name)),
        AlterAction::SetType { column, .. } => Some(("alter", column)),
        _ => None,
    };
    if let (Some(key), Some((verb, name))) = (&table.partitioned, changed) {
        let name = fold(name);
        let in_key =
            table.column_named(&name).is_some_and(|c| key.columns.iter().any(|part| part.column == c.number));
        if in_key && verb != "rename" {
            return Err(refused(format!(
                "cannot {verb} column \"{name}\" because it is part of the partition key of relation \"{}\"",
                table.name
            )));
        }
    }
    if table.partition.is_none() {
        return Ok(());
    }
    match action {
        AlterAction::Rename(_)
        | AlterAction::OwnerTo(_)
        | AlterAction::SetSchema(_)
        | AlterAction::SetOptions(_)
        | AlterAction::ResetOptions(_) => Ok(()),
        AlterAction::AddColumn { .. } => {
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot add column to a partition"))
        }
        _ => match changed {
            Some((verb, name)) => Err(refused(format!("cannot {verb} inherited column \"{}\"", fold(name)))),
            None => refuse(table, "this form of ALTER TABLE"),
        },
    }
}
