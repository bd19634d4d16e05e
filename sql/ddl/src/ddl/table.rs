//! CREATE TABLE.

use super::column::{Definition, settle_generated};
use super::inherit::{self, InheritedColumns};
use super::names::fold;
use super::tablespace::assign;
use super::{change, check, constraint, index, like, method, partition, stemmers, temporary, typed};
use sql_catalog::catalog::keys::storage_span;
use sql_catalog::catalog::placement::REPLICAS;
use sql_catalog::catalog::store::unfinished_key;
use sql_catalog::catalog::{Descriptor, Persistence, RowLayout, TableDescriptor};
use sql_plan::table::Partitions;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CreateTable, TableElement, TableOrigin};
use sql_syntax::lexer::offset_of;
use sql_syntax::words::TableMethod;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{ColumnDef, ColumnOption, TableConstraint};
use txn::NewStorage;

pub(super) async fn create(create: &CreateTable, cx: &mut ExecContext<'_>) -> Result<()> {
    let at = create.name.0.first().and_then(|part| offset_of(part.as_ident()?.span));
    let target = temporary::target(&create.name, create.temporary, cx).await;
    let (schema, name) = target.map_err(|error| at.map_or(error.clone(), |at| error.at(at)))?;
    if create.if_not_exists
        && let Some(existing) = cx.txn.catalog().snapshot().relation(schema, &name)
    {
        super::extension::member::reject_foreign(existing.oid(), cx)?;
        let message = format!("relation \"{name}\" already exists, skipping");
        cx.notice(SqlError::new(SqlState::DUPLICATE_TABLE, message));
        return Ok(());
    }
    let mut definition = Definition::of(begin(create, schema, name, cx).await?);
    let copied = add_columns(create, &mut definition, cx).await?;
    let Definition { mut table, constraints, sequences, .. } = definition;
    for at in 0..table.columns.len() {
        // An expression from a parent or from LIKE keeps the meaning that it has there.
        if writes_generation(create, &table.columns[at].name) {
            settle_generated(&mut table, at, cx)?;
        }
    }
    set_layout(&mut table);
    match &create.server {
        Some(server) => {
            table.foreign = Some(Box::pin(super::foreign_data::new_table(create, server, cx)).await?)
        }
        None => assign::new_table(cx, &mut table, create.tablespace.as_deref()).await?,
    }
    let (oid, parent) = (table.oid, table.partition.as_ref().map(|partition| partition.of));
    change::create(cx, Descriptor::Table(table)).await?;
    for sequence in sequences {
        change::create(cx, Descriptor::Sequence(sequence)).await?;
    }
    super::stored::bind_own_names(cx, oid).await?;
    // The key may name the table's own row type.
    if let Some(by) = &create.partition_by {
        let mut table = index::current(cx, oid)?;
        table.partitioned = Some(partition::read_key(cx, &table, by)?);
        change::replace(cx, Descriptor::Table(table)).await?;
        Partitions::of(cx.txn.catalog().snapshot(), oid)?;
    }
    check::add_first(cx, oid, &constraints).await?;
    if let Some(parent) = parent {
        partition::finish(cx, parent, oid).await?;
    }
    // Foreign keys come last: they may lead to an index that LIKE brings.
    let others = constraints.into_iter().filter(|it| !matches!(it, TableConstraint::Check(_)));
    let (foreign, keys): (Vec<_>, Vec<_>) =
        others.partition(|it| matches!(it, TableConstraint::ForeignKey(_)));
    constraint::add_all(cx, oid, &keys).await?;
    for source in &copied {
        like::finish(source, oid, cx).await?;
    }
    constraint::add_all(cx, oid, &foreign).await
}

/// Whether the statement itself has the generation expression of a column.
fn writes_generation(create: &CreateTable, name: &str) -> bool {
    create.elements.iter().any(|element| {
        let TableElement::Column(column) = element else { return false };
        let mut options = column.options.iter().map(|it| &it.option);
        fold(&column.name) == name && options.any(|it| matches!(it, ColumnOption::Generated { .. }))
    })
}

/// Gives a definition its columns and collects its constraints; what LIKE has left to do.
async fn add_columns(
    create: &CreateTable,
    definition: &mut Definition,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<like::LikeSource>> {
    let parents = match &create.origin {
        TableOrigin::Inherits(names) if !names.is_empty() && create.partition_by.is_some() => {
            let message = "cannot create partitioned table as inheritance child";
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        TableOrigin::Inherits(names) => {
            let parents = inherit::parents(names, &definition.table, cx).await?;
            definition.table.inherits = parents.iter().map(|parent| parent.oid).collect();
            parents
        }
        TableOrigin::Partition { of, bound } => {
            vec![partition::begin(cx, &mut definition.table, of, bound).await?]
        }
        TableOrigin::Type(name) => typed::add_columns(&mut definition.table, name, cx).map(|()| vec![])?,
    };
    let inherited = InheritedColumns::give(cx, &mut definition.table, &parents).await?;
    let mut copied = vec![];
    for element in &create.elements {
        match element {
            TableElement::Column(column) => add_column(&create.origin, definition, column, cx).await?,
            TableElement::Constraint(constraint) => definition.constraints.push(constraint.clone()),
            TableElement::NotNull(clause) => definition.not_nulls.push(clause.clone()),
            TableElement::Like(source, parts) => {
                copied.extend(like::columns(definition, source, parts, cx).await?)
            }
        }
    }
    if matches!(create.origin, TableOrigin::Inherits(_)) {
        inherited.merge(cx, definition)?;
    }
    super::column::not_null::declare(cx, definition)?;
    Ok(copied)
}

async fn add_column(
    origin: &TableOrigin,
    definition: &mut Definition,
    column: &ColumnDef,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    match origin {
        TableOrigin::Inherits(_) => definition.add_column(column, cx).await,
        TableOrigin::Type(_) => definition.add_options(column, "typed tables", cx).await,
        TableOrigin::Partition { .. } => definition.add_options(column, "partitions", cx).await,
    }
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
) -> Result<TableDescriptor> {
    check_options(&create.options)?;
    let is_temporary = cx.info.temporary_schema(cx.txn.catalog().snapshot()) == Some(schema);
    let rejected = |message: &str| Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    if schema == Oid::PG_CATALOG {
        let message = format!("permission denied to create \"pg_catalog.{name}\"");
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
            .with_detail("System catalog modifications are currently disallowed."));
    }
    if create.unlogged && is_temporary {
        return rejected("only temporary relations may be created in temporary schemas");
    }
    if create.on_commit.is_some() && !is_temporary {
        return rejected("ON COMMIT can only be used on temporary tables");
    }
    // A partitioned table has no rows to keep anywhere.
    let using = if create.partition_by.is_some() { Some(TableMethod::Heap) } else { create.using };
    let table = new_table(cx, schema, name, persistence(is_temporary, create.unlogged), using).await?;
    Ok(TableDescriptor {
        options: create.options.clone(),
        on_commit: create.on_commit.unwrap_or_default(),
        ..table
    })
}

/// A table without columns.
pub(super) async fn new_table(
    cx: &mut ExecContext<'_>,
    schema: Oid,
    name: String,
    persistence: Persistence,
    using: Option<TableMethod>,
) -> Result<TableDescriptor> {
    let method = method::of_new(cx, using, persistence)?;
    let has_newer_stems = Box::pin(stemmers::of_new_table(cx)).await?;
    let oid = cx.node.next_oid().await?;
    Ok(TableDescriptor {
        oid,
        database: cx.info.database,
        name,
        schema,
        owner: cx.info.role,
        storage_id: new_storage(cx, oid, persistence, method),
        persistence,
        next_index_number: 1,
        has_newer_stems,
        ..Default::default()
    })
}

/// A place for new rows of a table, in the store that it lies in.
pub(super) async fn fresh_storage(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<u64> {
    let oid = cx.node.next_oid().await?;
    Ok(new_storage(cx, oid, table.persistence, table.method()))
}

/// Makes a storage id of a fresh OID. Only this transaction knows it, so its loads may write to the LSM in place.
fn new_storage(cx: &mut ExecContext<'_>, oid: Oid, persistence: Persistence, method: TableMethod) -> u64 {
    let id = TableDescriptor::storage_for(oid, persistence, method);
    if persistence != Persistence::Temporary && method == TableMethod::Heap {
        let span = storage_span(id);
        cx.txn.begin(cx.node).note_new_storage(NewStorage { record: unfinished_key(&span).into(), span });
    }
    id
}

/// Storage parameters. `fillfactor` and the autovacuum family control PostgreSQL's heap: they are stored and shown, and only
/// those of `settings::AutoAnalyze` control anything here.
pub(super) fn check_options(options: &[(String, String)]) -> Result<()> {
    let heap = |name: &str| {
        let name = name.strip_prefix("toast.").unwrap_or(name);
        matches!(name, "fillfactor" | "toast_tuple_target" | "parallel_workers" | "vacuum_truncate")
            || name.starts_with("autovacuum_")
    };
    for (name, value) in options {
        if !heap(name) && name != REPLICAS && !sql_plan::table::ColumnarFormat::takes(name, value)? {
            let message = format!("unrecognized parameter \"{name}\"");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    }
    super::storage_parameter::check_values(options)
}

/// Makes the row layout of the columns as they are now the newest one.
pub(super) fn set_layout(table: &mut TableDescriptor) {
    let columns = sql_plan::table::layout_columns(table);
    if table.layouts.last().is_some_and(|l| l.columns == columns) {
        return;
    }
    let id = table.layouts.last().map_or(1, |l| l.id + 1);
    table.layouts.push(RowLayout { id, columns });
}
