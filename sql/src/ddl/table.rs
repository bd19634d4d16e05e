//! CREATE TABLE.

use super::binding::{self, bind_text, resolve_type};
use super::names::{fold, made_up};
use super::{change, composite, constraint, like, partition, sequence, stored, temporary, typed, volatility};
use crate::catalog::sequences::Purpose;
use crate::catalog::{
    Column, Descriptor, Identity, Persistence, RowLayout, SequenceDescriptor, TableDescriptor,
};
use crate::exec::access::ExecContext;
use crate::ir::ExprKind;
use crate::parse::definition::SequenceOption;
use crate::parse::lexer::offset_of;
use crate::parse::rewrite::{is_table_type, like_options};
use crate::parse::sequence_name;
use crate::types::TypeRef;
use crate::words::OnCommit;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    ColumnDef, ColumnOption, CreateTable, CreateTableOptions, DataType, GeneratedAs, HiveDistributionStyle,
    Ident, OnCommit as AstOnCommit, TableConstraint,
};
use storage::key::UNLOGGED_SIDS;

/// PostgreSQL's limit of columns.
const MOST_COLUMNS: usize = 1600;

/// A table being defined: its descriptor, and what has to be made with it.
pub(super) struct Definition {
    pub(super) table: TableDescriptor,
    pub(super) constraints: Vec<TableConstraint>,
    pub(super) sequences: Vec<SequenceDescriptor>,
}

pub(super) async fn create(create: &CreateTable, cx: &mut ExecContext<'_>) -> Result<String> {
    refuse_unbuilt(create)?;
    let at = create.name.0.first().and_then(|part| offset_of(part.as_ident()?.span));
    let target = temporary::target(&create.name, create.temporary, cx).await;
    let (schema, name) = target.map_err(|error| at.map_or(error.clone(), |at| error.at(at)))?;
    if create.if_not_exists && cx.txn.catalog().snapshot().relation(schema, &name).is_some() {
        cx.notice(SqlError::new(
            SqlState::DUPLICATE_TABLE,
            format!("relation \"{name}\" already exists, skipping"),
        ));
        return Ok("CREATE TABLE".into());
    }
    let mut definition = begin(create, schema, name, cx).await?;
    if let Some(of) = &create.partition_of {
        partition::create(create, of, definition.table, cx).await?;
        return Ok("CREATE TABLE".into());
    }
    let mut indexes = vec![];
    match create.columns.split_first() {
        Some((of, options)) if is_table_type(&of.name) => {
            typed::columns(&mut definition, &of.data_type, options, cx).await?;
        }
        _ => {
            for column in &create.columns {
                match like_options(&column.name) {
                    Some(options) => {
                        indexes.extend(like::columns(&mut definition, &column.data_type, options, cx).await?);
                    }
                    None => add_column(&mut definition, column, cx).await?,
                }
            }
        }
    }
    if definition.table.columns.len() > MOST_COLUMNS {
        return Err(SqlError::new(
            SqlState::TOO_MANY_COLUMNS,
            format!("tables can have at most {MOST_COLUMNS} columns"),
        ));
    }
    definition.constraints.extend(create.constraints.iter().cloned());
    let Definition { mut table, constraints, sequences } = definition;
    if let Some(by) = &create.partition_by {
        table.partitioned = Some(partition::key(&table, by)?);
    }
    (0..table.columns.len()).try_for_each(|at| settle_generated(&mut table, at, cx))?;
    set_layout(&mut table);
    change::create(cx, Descriptor::Table(table.clone())).await?;
    for sequence in sequences {
        change::create(cx, Descriptor::Sequence(sequence)).await?;
    }
    constraint::refuse_twins(&constraints)?;
    constraint::add_all(cx, table.oid, &constraints).await?;
    for copied in &indexes {
        like::make_indexes(copied, table.oid, cx).await?;
    }
    Ok("CREATE TABLE".into())
}

fn refuse_unbuilt(create: &CreateTable) -> Result<()> {
    let unbuilt = [
        (create.like.is_some(), "CREATE TABLE ... LIKE"),
        (create.inherits.is_some(), "CREATE TABLE ... INHERITS"),
        (is_foreign(create) || create.query.is_some(), "this form of CREATE TABLE"),
    ];
    match unbuilt.iter().find(|(asked, _)| *asked) {
        Some((_, what)) => Err(SqlError::not_built(what)),
        None => Ok(()),
    }
}

/// Whether there are clauses that the crate reads for other databases.
fn is_foreign(create: &CreateTable) -> bool {
    create.or_replace
        || create.external
        || create.transient
        || create.volatile
        || create.strict
        || create.without_rowid
        || create.clone.is_some()
        || create.clustered_by.is_some()
        || create.order_by.is_some()
        || create.hive_formats.is_some()
        || create.hive_distribution != HiveDistributionStyle::NONE
}

pub(super) fn persistence(is_temporary: bool, unlogged: bool) -> Persistence {
    match (is_temporary, unlogged) {
        (true, _) => Persistence::Temporary,
        // Nothing is lost by keeping its rows as safe as any other's.
        (false, true) => Persistence::Unlogged,
        (false, false) => Persistence::Permanent,
    }
}

async fn begin(
    create: &CreateTable,
    schema: Oid,
    name: String,
    cx: &mut ExecContext<'_>,
) -> Result<Definition> {
    let options = match &create.table_options {
        CreateTableOptions::None => vec![],
        CreateTableOptions::With(options) | CreateTableOptions::Options(options) => {
            options.iter().map(given_option).collect::<Result<_>>()?
        }
        _ => return Err(SqlError::not_built("this table option")),
    };
    check_options(&options)?;
    let is_temporary = cx.info.temporary_schema(cx.txn.catalog().snapshot()) == Some(schema);
    let persistence = persistence(is_temporary, create.unlogged);
    let on_commit = match create.on_commit {
        None | Some(AstOnCommit::PreserveRows) => OnCommit::PreserveRows,
        Some(AstOnCommit::DeleteRows) => OnCommit::DeleteRows,
        Some(AstOnCommit::Drop) => OnCommit::Drop,
    };
    if create.on_commit.is_some() && !is_temporary {
        return Err(SqlError::new(
            SqlState::INVALID_TABLE_DEFINITION,
            "ON COMMIT can only be used on temporary tables",
        ));
    }
    let table = new_table(cx, schema, name, persistence).await?;
    let table = TableDescriptor { options, on_commit, ..table };
    Ok(Definition { table, constraints: vec![], sequences: vec![] })
}

/// A table without columns.
pub(super) async fn new_table(
    cx: &ExecContext<'_>,
    schema: Oid,
    name: String,
    persistence: Persistence,
) -> Result<TableDescriptor> {
    let oid = cx.node.next_oid().await?;
    Ok(TableDescriptor {
        oid,
        database: cx.info.database,
        name,
        schema,
        owner: cx.info.role,
        storage_id: storage_id(oid, persistence),
        persistence,
        next_index_number: 1,
        ..Default::default()
    })
}

/// Where the rows of a table lie, by a new OID.
fn storage_id(oid: Oid, persistence: Persistence) -> u64 {
    match persistence {
        Persistence::Temporary => UNLOGGED_SIDS + u64::from(oid.0),
        Persistence::Permanent | Persistence::Unlogged => u64::from(oid.0),
    }
}

/// A place for new rows of a table.
pub(super) async fn fresh_storage(cx: &ExecContext<'_>, table: &TableDescriptor) -> Result<u64> {
    Ok(storage_id(cx.node.next_oid().await?, table.persistence))
}

fn given_option(option: &sqlparser::ast::SqlOption) -> Result<(String, String)> {
    match option {
        sqlparser::ast::SqlOption::KeyValue { key, value } => Ok((fold(key), value.to_string())),
        other => Err(SqlError::not_built(format!("table option {other}"))),
    }
}

/// Storage parameters. `fillfactor` and the autovacuum family steer PostgreSQL's heap: they are kept
/// and shown, and there is nothing here for them to steer.
pub(super) fn check_options(options: &[(String, String)]) -> Result<()> {
    let heap = |name: &str| {
        let name = name.strip_prefix("toast.").unwrap_or(name);
        matches!(name, "fillfactor" | "toast_tuple_target" | "parallel_workers" | "vacuum_truncate")
            || name.starts_with("autovacuum_")
    };
    match options.iter().find(|(name, _)| !heap(name)) {
        None => Ok(()),
        Some((name, _)) => Err(SqlError::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("unrecognized parameter \"{name}\""),
        )),
    }
}

/// Adds one column; its constraints join the table's, its sequence the definition's.
pub(super) async fn add_column(
    definition: &mut Definition,
    column: &ColumnDef,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let serial = serial_type(&column.data_type);
    let number = new_column(definition, fold(&column.name), cx, |cx| match serial {
        Some(oid) => Ok(TypeRef::of(oid)),
        None => resolve_type(cx, &column.data_type),
    })?;
    if let Some(ty) = serial {
        column_mut(definition, number).not_null = true;
        let sequence = owned_sequence(definition, number, ty, &[], cx).await?;
        let default = stored::StoredText::nextval(sequence).to_string();
        column_mut(definition, number).default = Some(default);
    }
    for option in &column.options {
        apply_option(definition, number, option.name.as_ref(), &option.option, cx).await?;
    }
    Ok(())
}

/// Adds a column without any options; its number.
pub(super) fn new_column(
    definition: &mut Definition,
    name: String,
    cx: &ExecContext<'_>,
    ty: impl FnOnce(&ExecContext<'_>) -> Result<TypeRef>,
) -> Result<i16> {
    if definition.table.column_named(&name).is_some() {
        return Err(SqlError::new(
            SqlState::DUPLICATE_COLUMN,
            format!("column \"{name}\" specified more than once"),
        ));
    }
    let ty = ty(cx)?;
    let own_row = crate::oid::derived::row_type(definition.table.oid);
    composite::refuse_member(cx.txn.catalog().snapshot(), &name, ty, own_row)?;
    let number = i16::try_from(definition.table.columns.len() + 1)
        .map_err(|_| SqlError::new(SqlState::TOO_MANY_COLUMNS, "too many columns"))?;
    definition.table.columns.push(Column::new(number, name, ty));
    Ok(number)
}

/// A generated column is made of the row's own values, and always the same.
pub(super) fn settle_generated(table: &mut TableDescriptor, at: usize, cx: &ExecContext<'_>) -> Result<()> {
    let Some(text) = table.columns[at].generated.take() else { return Ok(()) };
    let text = stored::kept_value(cx, text, Some(&*table), table.columns[at].ty);
    table.columns[at].generated = Some(text.clone());
    let refused = |message| SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message);
    let expr = bind_text(cx, &text, Some(&*table), table.columns[at].ty)?;
    let mut generated = None;
    expr.walk(&mut |e| {
        if let ExprKind::Column(c) = &e.kind {
            generated = generated.or(table.column(c.column).filter(|read| read.generated.is_some()));
        }
    });
    if let Some(read) = generated {
        let name = &read.name;
        let message = format!("cannot use generated column \"{name}\" in column generation expression");
        let detail = "A generated column cannot reference another generated column.";
        return Err(refused(message).with_detail(detail));
    }
    if volatility::kept_may_change(cx, table, &text, &expr)? {
        return Err(refused("generation expression is not immutable".to_owned()));
    }
    Ok(())
}

fn column_mut(definition: &mut Definition, number: i16) -> &mut Column {
    &mut definition.table.columns[number as usize - 1]
}

/// The integer type behind serial, or `None`.
fn serial_type(ty: &DataType) -> Option<Oid> {
    let DataType::Custom(name, modifiers) = ty else { return None };
    if !modifiers.is_empty() {
        return None;
    }
    match name.to_string().to_lowercase().as_str() {
        "smallserial" | "serial2" => Some(Oid::INT2),
        "serial" | "serial4" => Some(Oid::INT4),
        "bigserial" | "serial8" => Some(Oid::INT8),
        _ => None,
    }
}

/// Plans the sequence of a serial or identity column; its OID.
pub(super) async fn owned_sequence(
    definition: &mut Definition,
    number: i16,
    ty: Oid,
    options: &[SequenceOption],
    cx: &mut ExecContext<'_>,
) -> Result<Oid> {
    let (table, column) = (&definition.table, definition.table.columns[number as usize - 1].name.clone());
    let planned = &definition.sequences;
    let catalog = cx.txn.catalog().snapshot();
    let taken = |name: &str| planned.iter().any(|s| s.name == name);
    let name = made_up(catalog, table.schema, &table.name, &[&column], "seq", taken);
    let oid = cx.node.next_oid().await?;
    let mut sequence = SequenceDescriptor {
        oid,
        database: definition.table.database,
        name,
        schema: definition.table.schema,
        owner: definition.table.owner,
        owned_by: Some((definition.table.oid, number)),
        temporary: definition.table.persistence == Persistence::Temporary,
        ..sequence::of_type(ty)
    };
    sequence::apply(&mut sequence, options, Purpose::New, cx).await?;
    definition.sequences.push(sequence);
    Ok(oid)
}

pub(super) async fn apply_option(
    definition: &mut Definition,
    number: i16,
    name: Option<&Ident>,
    option: &ColumnOption,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let column = column_mut(definition, number);
    match option {
        ColumnOption::Null => {}
        ColumnOption::NotNull => column.not_null = true,
        ColumnOption::Default(expr) => {
            column.default = stored::default_text(cx, expr, column.ty)?;
        }
        ColumnOption::Collation(collation) => {
            let ty = binding::collated(cx, column.ty, Some(collation))?;
            column.ty = ty;
        }
        ColumnOption::Generated { generated_as, sequence_options, generation_expr, .. } => {
            if let (Some(expr), None) = (generation_expr, sequence_options) {
                column.generated = Some(expr.to_string());
                return Ok(());
            }
            column.identity = Some(match generated_as {
                GeneratedAs::Always => Identity::Always,
                _ => Identity::ByDefault,
            });
            column.not_null = true;
            let ty = column.ty.oid;
            if !matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8) {
                return Err(SqlError::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    "identity column type must be smallint, integer, or bigint",
                ));
            }
            let mut options = sequence::of_column(sequence_options.as_deref().unwrap_or(&[]))?;
            options.extend(sequence_name(option).map(SequenceOption::Name));
            owned_sequence(definition, number, ty, &options, cx).await?;
        }
        option => {
            let own = column.name.clone();
            let constraint = constraint::of_column(option, &own, name)
                .ok_or_else(|| SqlError::not_built(format!("column option {option}")))?;
            definition.constraints.push(constraint);
        }
    }
    Ok(())
}

/// Makes the row layout of the columns as they are now the newest one.
pub(super) fn set_layout(table: &mut TableDescriptor) {
    let columns = crate::table::layout_columns(table);
    if table.layouts.last().is_some_and(|l| l.columns == columns) {
        return;
    }
    let id = table.layouts.last().map_or(1, |l| l.id + 1);
    table.layouts.push(RowLayout { id, columns });
}
