//! CREATE INDEX, and the indexes of constraints. `partitioned`: those of partitioned tables. `reindex`. `vector`: `hnsw` and `ivfflat`.

pub(super) mod partitioned;
pub(super) mod reindex;
mod vector;

use super::names::{fold, made_up, parts, table};
use super::stored::granted_text;
use super::tablespace::assign;
use super::{binding, change, dependency, online, rewrite, volatility};
use sql_bind::bind::{Names, PredicateKind, bind_stored_expr, bind_stored_predicate, output_type};
use sql_catalog::catalog::{
    AccessMethod, Column, Descriptor, IndexColumn, IndexDescriptor, IndexKind, TableDescriptor,
    stored_functions,
};
use sql_catalog::ir::{Expr as Bound, ExprKind};
use sql_plan::table::{for_build, is_collated, is_searchable};
use sql_runtime::access::ExecContext;
use sql_syntax::keys::{index_option, unmarked};
use sql_syntax::tablespace;
use sql_syntax::words::FamilyKind;
use sql_system::pgcatalog::{class_for, class_name};
use sql_types::quote::quote_identifier;
use sql_types::registry::{Registry, extension};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    CreateIndex, Expr, Ident, IndexColumn as AstColumn, ObjectName, OrderBySort, Value, ValueWithSpan,
};

pub(super) async fn create(create: &CreateIndex, cx: &mut ExecContext<'_>) -> Result<String> {
    let done = || Ok("CREATE INDEX".to_owned());
    let method = method_of(create, cx)?;
    let (marks, table_name) = unmarked(&create.table_name);
    let (table, only) = (table(&table_name, cx)?, marks.contains(&"only"));
    let word = if table.materialized.is_some() { "materialized view" } else { "table" };
    change::require_owner(cx, word, &table.name, table.owner)?;
    change::reject_waiting(cx, &table, "CREATE INDEX")?;
    if create.concurrently && table.partitioned.is_some() {
        let message = format!("cannot create index on partitioned table \"{}\" concurrently", table.name);
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let index = with_columns(create, &table, method, cx)?;
    let name = match &create.name {
        Some(name) => parts(name)?.pop().unwrap_or_default(),
        None => generated_name(cx, &table, &index),
    };
    if create.if_not_exists && cx.txn.catalog().snapshot().relation(table.schema, &name).is_some() {
        let message = format!("relation \"{name}\" already exists, skipping");
        cx.notice(SqlError::new(SqlState::DUPLICATE_TABLE, message));
        return done();
    }
    let named = tablespace::of_index(&create.table_name)
        .map(str::to_owned)
        .or_else(|| assign::default_name(cx, &table));
    let tablespace = assign::of_index(cx, &table, named.as_deref()).await?;
    let index = with_options(create, &table, IndexDescriptor { name, tablespace, ..index }, cx)?;
    let unused = unused_notice(cx, &table, &index)?;
    match online::suits(cx, &table, &index, create.concurrently).await? {
        true => online::create(cx, &table, NewIndex(index), create.concurrently).await?,
        false => {
            let made = add(cx, table.oid, NewIndex(index)).await?;
            partitioned::spread(cx, made, only).await?;
        }
    }
    unused.into_iter().for_each(|notice| cx.notice(notice));
    done()
}

/// The index that a statement describes, as far as that is known before it is built.
pub fn described(create: &CreateIndex, cx: &mut ExecContext<'_>) -> Result<IndexDescriptor> {
    let (method, table) = (method_of(create, cx)?, table(&unmarked(&create.table_name).1, cx)?);
    let index = with_columns(create, &table, method, cx)?;
    let name = generated_name(cx, &table, &index);
    with_options(create, &table, IndexDescriptor { name, table: table.oid, ..index }, cx)
}

fn method_of(create: &CreateIndex, cx: &ExecContext<'_>) -> Result<AccessMethod> {
    let method = match &create.using {
        Some(sqlparser::ast::IndexType::Custom(name)) => access_method(cx, &fold(name))?,
        Some(using) => access_method(cx, &using.to_string().to_lowercase())?,
        None => AccessMethod::Btree,
    };
    reject_options(create, method).map(|()| method)
}

fn with_columns(
    create: &CreateIndex,
    table: &TableDescriptor,
    method: AccessMethod,
    cx: &ExecContext<'_>,
) -> Result<IndexDescriptor> {
    let columns = columns_or_expressions(cx, table, method, &create.columns)?;
    Ok(IndexDescriptor { method, columns, include: included(table, &create.include)?, ..Default::default() })
}

fn with_options(
    create: &CreateIndex,
    table: &TableDescriptor,
    index: IndexDescriptor,
    cx: &ExecContext<'_>,
) -> Result<IndexDescriptor> {
    let index = IndexDescriptor {
        unique: create.unique,
        predicate: create.predicate.as_ref().map(|expr| predicate_text(cx, table, expr)).transpose()?,
        nulls_not_distinct: create.nulls_distinct == Some(false),
        options: checked_options(index.method, create.with.iter().map(option).collect::<Result<_>>()?)?,
        ..index
    };
    super::column::virtuals::reject_index(cx, table, &index).map(|()| index)
}

/// The notice for an index that is accepted, but that no query will use.
fn unused_notice(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
) -> Result<Option<SqlError>> {
    if is_searchable(index, table, cx.txn.catalog().snapshot())? {
        return Ok(None);
    }
    let method = index.method.name();
    let detail = match index.method {
        AccessMethod::Bloom => format!("Access method \"{method}\" is not implemented."),
        AccessMethod::Hnsw | AccessMethod::IvfFlat
            if index.uses_alterable_objects(cx.txn.catalog().snapshot()) =>
        {
            format!("Access method \"{method}\" is not implemented for user-defined functions.")
        }
        _ => format!("Access method \"{method}\" is not implemented for its operator classes."),
    };
    let message = format!("index \"{}\" will not be used by queries", index.name);
    Ok(Some(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message).with_detail(detail)))
}

pub(super) fn access_method(cx: &ExecContext<'_>, name: &str) -> Result<AccessMethod> {
    let catalog = cx.txn.catalog().snapshot();
    let found = AccessMethod::ALL.iter().find(|(_, known, oid)| *known == name && catalog.has(*oid));
    found.map(|(method, ..)| *method).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("access method \"{name}\" does not exist"))
    })
}

/// Reports 0A000 for what PostgreSQL's access method does not have either.
fn reject_options(create: &CreateIndex, method: AccessMethod) -> Result<()> {
    // The sqlparser crate reads options of other databases, too.
    if !create.index_options.is_empty() || !create.alter_options.is_empty() || create.r#async {
        return Err(SqlError::not_built("this form of CREATE INDEX"));
    }
    if method == AccessMethod::Btree {
        return Ok(());
    }
    let ordered = |c: &AstColumn| c.column.options.sort.is_some() || c.column.options.nulls_first.is_some();
    let has_one_column = matches!(method, AccessMethod::Hash | AccessMethod::Hnsw | AccessMethod::IvfFlat);
    let lacks = [
        (create.unique, "unique indexes"),
        (
            !create.include.is_empty() && !matches!(method, AccessMethod::Gist | AccessMethod::SpGist),
            "included columns",
        ),
        (create.columns.len() > 1 && has_one_column, "multicolumn indexes"),
        (create.columns.iter().any(ordered), "ASC/DESC options"),
    ];
    match lacks.iter().find(|(requested, _)| *requested) {
        None => Ok(()),
        Some((_, what)) => {
            let message = format!("access method \"{}\" does not support {what}", method.name());
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
    }
}

fn option(expr: &Expr) -> Result<(String, String)> {
    if let Expr::BinaryOp { left, op: sqlparser::ast::BinaryOperator::Eq, right } = expr {
        let value = match &**right {
            Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(text), .. }) => text.clone(),
            other => other.to_string(),
        };
        return Ok((left.to_string(), value));
    }
    Err(SqlError::not_built(format!("index option {expr}")))
}

fn checked_options(method: AccessMethod, options: Vec<(String, String)>) -> Result<Vec<(String, String)>> {
    options.iter().try_for_each(|(name, _)| check_option(method, name))?;
    super::storage_parameter::check_values(&options)?;
    vector::check_options(&options)?;
    Ok(options)
}

/// `fillfactor` and its like control PostgreSQL's indexes: they are stored and shown.
pub(super) fn check_option(method: AccessMethod, name: &str) -> Result<()> {
    let known: &[&str] = match method {
        AccessMethod::Btree => &["fillfactor", "deduplicate_items"],
        AccessMethod::Hash | AccessMethod::SpGist => &["fillfactor"],
        AccessMethod::Gist => &["fillfactor", "buffering"],
        AccessMethod::Gin => &["fastupdate", "gin_pending_list_limit"],
        AccessMethod::Brin => &["pages_per_range", "autosummarize"],
        AccessMethod::Bloom => &["length"],
        AccessMethod::Hnsw => &["m", "ef_construction"],
        AccessMethod::IvfFlat => &["lists"],
    };
    // The bits of each column.
    let column = name.strip_prefix("col").and_then(|number| number.parse::<u8>().ok());
    let of_column = method == AccessMethod::Bloom && column.is_some_and(|column| (1..=32).contains(&column));
    if known.contains(&name) || of_column {
        return Ok(());
    }
    let message = format!("unrecognized parameter \"{name}\"");
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
}

/// An index to be made: everything but what `add` knows.
pub(super) struct NewIndex(pub(super) IndexDescriptor);

/// The columns of a constraint, resolved; 42703 for one that the table lacks.
pub(super) fn columns(table: &TableDescriptor, columns: &[AstColumn]) -> Result<Vec<IndexColumn>> {
    let plain = |column: &AstColumn| match &column.column.expr {
        Expr::Identifier(ident) => plain_column(table, ident),
        other => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{other}\""))),
    };
    columns.iter().map(plain).collect()
}

fn plain_column(table: &TableDescriptor, ident: &Ident) -> Result<IndexColumn> {
    if table.column_named(&fold(ident)).is_none() && is_system_column(&fold(ident)) {
        return Err(over_system_column());
    }
    Ok(IndexColumn { column: column_number(table, &fold(ident))?, ..Default::default() })
}

fn over_system_column() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "index creation on system columns is not supported")
}

pub(super) fn is_system_column(name: &str) -> bool {
    matches!(name, "ctid" | "xmin" | "cmin" | "xmax" | "cmax" | "tableoid")
}

fn columns_or_expressions(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    method: AccessMethod,
    columns: &[AstColumn],
) -> Result<Vec<IndexColumn>> {
    columns.iter().map(|column| index_column(cx, table, method, column)).collect()
}

pub(super) fn index_column(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    method: AccessMethod,
    column: &AstColumn,
) -> Result<IndexColumn> {
    let (mut expr, mut under) = (&column.column.expr, None);
    while let Expr::Nested(inner) | Expr::Collate { expr: inner, .. } = expr {
        if let Expr::Collate { collation, .. } = expr {
            under = under.or(Some(collation));
        }
        expr = inner;
    }
    let mut resolved = match expr {
        Expr::Identifier(ident) => plain_column(table, ident).map_err(|error| {
            let is_whole_row = matches!(column.column.expr, Expr::Nested(_)) && fold(ident) == table.name;
            if is_whole_row { SqlError::not_built("an index on a whole row") } else { error }
        })?,
        expr => {
            let text = granted_text(cx, expr.to_string(), Some(table))?;
            let catalog = cx.txn.catalog().snapshot();
            let bound =
                sql_types::interrupt::abortable(|| bind_stored_expr(catalog, &text, Some(table), None))?;
            reject_changing(cx, table, &text, &bound, "expression")?;
            let ty = output_type(&bound);
            if ty.oid == Oid::RECORD {
                return Err(SqlError::new(
                    SqlState::INVALID_TABLE_DEFINITION,
                    "column \"row\" has pseudo-type record",
                ));
            }
            IndexColumn { expr: Some(text), expr_type: Some(ty), ..Default::default() }
        }
    };
    let ty = match resolved.expr_type {
        Some(ty) => ty,
        None => table.columns[resolved.column as usize - 1].ty,
    };
    resolved.collation = match under {
        Some(_) => binding::collated(cx, ty, under)?.collation,
        None => Oid::NONE,
    };
    vector::check_type(method, ty, cx.txn.catalog().snapshot())?;
    let base = cx.txn.catalog().snapshot().base_type(ty).oid;
    let (options, class) = column.operator_class.as_ref().map(unmarked).unzip();
    if let Some((options, class)) = options.zip(class.as_ref()) {
        resolved.class_options = class_options(method, class, options)?;
    }
    if let Some(class) = &class
        && super::operator_family::find(FamilyKind::Class, method, class, cx)?.is_some()
    {
        return Err(SqlError::not_built("an index with a user-defined operator class"));
    }
    resolved.class = match &class {
        Some(class) if method == AccessMethod::Btree => operator_class(cx, class, base)?,
        class if method != AccessMethod::Btree => other_class(cx, method, class.as_ref(), base)?,
        _ => Oid::NONE,
    };
    let options = &column.column.options;
    resolved.descending = match &options.sort {
        None | Some(OrderBySort::Asc) => false,
        Some(OrderBySort::Desc) => true,
        Some(_) => {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "USING is not allowed in an index definition"));
        }
    };
    resolved.nulls_first = options.nulls_first.unwrap_or(resolved.descending);
    Ok(resolved)
}

/// Reports 42P17 for an expression that may come to have another value for the same row.
fn reject_changing(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    text: &str,
    bound: &Bound,
    what: &str,
) -> Result<()> {
    let mut reads_system = false;
    bound.walk(&mut |e| reads_system |= matches!(&e.kind, ExprKind::Column(c) if c.column < 0));
    if reads_system {
        return Err(over_system_column());
    }
    super::binding::check_constants(cx, text, Some(table))?;
    if volatility::stored_may_change(cx, table, text, bound)?
        || volatility::has_mutable_text_cast(cx, table, text)?
    {
        return Err(SqlError::new(
            SqlState::INVALID_OBJECT_DEFINITION,
            format!("functions in index {what} must be marked IMMUTABLE"),
        ));
    }
    Ok(())
}

pub(super) fn predicate_text(cx: &ExecContext<'_>, table: &TableDescriptor, expr: &Expr) -> Result<String> {
    let text = granted_text(cx, expr.to_string(), Some(table))?;
    let bound = bind_stored_predicate(cx.txn.catalog().snapshot(), &text, table, PredicateKind::Predicate)?;
    reject_changing(cx, table, &text, &bound, "predicate")?;
    Ok(text)
}

/// The parameters of an operator class size signatures and summaries, which no index has here.
fn class_options(method: AccessMethod, class: &ObjectName, options: Vec<&str>) -> Result<Vec<String>> {
    let known: &[&str] = match method {
        AccessMethod::Gist => &["siglen", "numranges"],
        AccessMethod::Brin => &["n_distinct_per_range", "false_positive_rate", "values_per_range"],
        _ => &[],
    };
    for (name, value) in options.iter().filter_map(|option| option.split_once('=')) {
        let message = match known.contains(&name) {
            true if value.parse::<f64>().is_ok_and(|number| number != 0.0) => continue,
            true => format!("invalid value for option \"{name}\": {value}"),
            false if known.is_empty() => {
                format!("operator class {} has no options", super::names::display(class))
            }
            false => format!("unrecognized parameter \"{name}\""),
        };
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    Ok(options.into_iter().map(str::to_owned).collect())
}

/// The operator class for an access method other than btree; `Oid::NONE`: the type's default one.
fn other_class(
    cx: &ExecContext<'_>,
    method: AccessMethod,
    class: Option<&ObjectName>,
    ty: Oid,
) -> Result<Oid> {
    let catalog = cx.txn.catalog().snapshot();
    let class = class.map(parts).transpose()?.and_then(|mut name| name.pop());
    let (default, method_name) = (class_for(catalog, method, ty, None), method.name());
    let ty_name = Names { catalog, session: cx.info }.format_type(ty, -1);
    match (class, default) {
        (None, Some(_)) => Ok(Oid::NONE),
        (None, None) => {
            let message = format!(
                "data type {ty_name} has no default operator class for access method \"{method_name}\""
            );
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message).with_hint(
                "You must specify an operator class for the index or define a default operator class for the data type.",
            ))
        }
        (Some(name), default) => match class_for(catalog, method, ty, Some(&name)) {
            found if found.is_some() && found == default => Ok(Oid::NONE),
            Some(found) => Ok(found),
            None => {
                let message =
                    format!("operator class \"{name}\" does not exist for access method \"{method_name}\"");
                Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
            }
        },
    }
}

/// Fails unless the operator classes of a column's indexes take the type that it has now.
pub(super) fn reject_type(cx: &ExecContext<'_>, table: &TableDescriptor, column: &Column) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let ty = catalog.base_type(column.ty).oid;
    for index in catalog.indexes_of(table.oid).filter(|index| index.method != AccessMethod::Btree) {
        for part in index.columns.iter().filter(|part| part.expr.is_none() && part.column == column.number) {
            match class_name(part.class) {
                None if !index.exclusion.is_empty()
                    && super::exclusion::needs_no_class(catalog, index.method, ty) => {}
                None => other_class(cx, index.method, None, ty).map(drop)?,
                Some(class) if class_for(catalog, index.method, ty, Some(&class)).is_none() => {
                    return Err(not_accepted(cx, &class, ty));
                }
                Some(_) => {}
            }
        }
    }
    Ok(())
}

pub(super) fn not_accepted(cx: &ExecContext<'_>, class: &str, ty: Oid) -> SqlError {
    let ty = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.format_type(ty, -1);
    SqlError::new(
        SqlState::DATATYPE_MISMATCH,
        format!("operator class \"{class}\" does not accept data type {ty}"),
    )
}

/// The operator classes that sort as the default one does: text compares by bytes here, which is what
/// the pattern classes are for.
fn operator_class(cx: &ExecContext<'_>, name: &ObjectName, ty: Oid) -> Result<Oid> {
    const CLASSES: [(&str, &[Oid], u32); 4] = [
        ("cidr_ops", &[Oid::INET, Oid::CIDR], 10009),
        ("text_pattern_ops", &[Oid::TEXT, Oid::VARCHAR], 4217),
        ("varchar_pattern_ops", &[Oid::TEXT, Oid::VARCHAR], 4218),
        ("bpchar_pattern_ops", &[Oid::BPCHAR], 4219),
    ];
    let class = parts(name)?.pop().unwrap_or_default();
    if let Some((_, types, oid)) = CLASSES.iter().find(|(known, ..)| *known == class) {
        if types.contains(&ty) {
            return Ok(Oid(*oid));
        }
        return Err(not_accepted(cx, &class, ty));
    }
    let default = match ty {
        Oid::VARCHAR => "text_ops",
        _ => "",
    };
    let own = Registry::get().type_by_oid(ty).map(|row| format!("{}_ops", row.name));
    if own.as_deref() == Some(&*class) || class == default || (ty == Oid::VARCHAR && class == "varchar_ops") {
        return Ok(Oid::NONE);
    }
    // Those of extensions.
    let catalog = cx.txn.catalog().snapshot();
    match class_for(catalog, AccessMethod::Btree, ty, Some(&class)) {
        Some(found) if Some(found) == class_for(catalog, AccessMethod::Btree, ty, None) => Ok(Oid::NONE),
        Some(found) if extension::bringing(found).is_some() => Ok(found),
        _ => Err(SqlError::not_built(format!("operator class \"{class}\""))),
    }
}

/// The name of an index that was given none.
pub(super) fn generated_name(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
) -> String {
    let included = index.include.iter().map(|number| IndexColumn { column: *number, ..Default::default() });
    let mut names: Vec<String> = vec![];
    for column in index.columns.iter().cloned().chain(included).filter(|_| !index.primary) {
        let own = name_part(cx, table, &column);
        let mut numbered = (0_u32..).map(|n| if n == 0 { own.clone() } else { format!("{own}{n}") });
        let name = numbered.find(|name| !names.contains(name));
        names.extend(name);
    }
    let suffix = match index.constraint {
        _ if index.primary => "pkey",
        Oid::NONE => "idx",
        _ if index.exclusion.is_empty() || index.without_overlaps => "key",
        _ => "excl",
    };
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let taken =
        |name: &str| index.constraint != Oid::NONE && super::constraint::has_constraint(cx, table, name);
    made_up(cx.txn.catalog().snapshot(), table.schema, &table.name, &names, suffix, taken)
}

/// What a column adds to the name of its index. The text of an expression has user-defined functions by OID.
fn name_part(cx: &ExecContext<'_>, table: &TableDescriptor, column: &IndexColumn) -> String {
    let name = column.plain_name(table);
    let called = stored_functions(&quote_identifier(&name))
        .next()
        .and_then(|oid| cx.txn.catalog().snapshot().function(oid));
    called.map_or(name, |function| function.name.clone())
}

/// Numbers of INCLUDE columns.
pub(super) fn included(table: &TableDescriptor, names: &[Ident]) -> Result<Vec<i16>> {
    let columns =
        names.iter().filter(|name| index_option(name).is_none() && tablespace::named_by(name).is_none());
    columns.map(|name| column_number(table, &fold(name))).collect()
}

/// The options of a key's index, which are read as a part of its INCLUDE.
pub(super) fn key_options(method: AccessMethod, included: &[Ident]) -> Result<Vec<(String, String)>> {
    let options = included.iter().filter_map(index_option);
    checked_options(method, options.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// The number of a column by name.
pub(super) fn column_number(table: &TableDescriptor, name: &str) -> Result<i16> {
    table
        .column_named(name)
        .map(|c| c.number)
        .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist")))
}

/// Adds a secondary index: descriptor, then the entries of the rows that exist. The table's writers are
/// excluded until this transaction ends, so that index and table agree from its commit on.
pub(super) async fn add(cx: &mut ExecContext<'_>, table: Oid, NewIndex(new): NewIndex) -> Result<Oid> {
    let mut table = current(cx, table)?;
    partitioned::require_key(&table, &new)?;
    change::exclude_writers(cx, &table).await?;
    let oid = cx.node.next_oid().await?;
    let index = IndexDescriptor {
        oid,
        database: table.database,
        schema: table.schema,
        table: table.oid,
        ..for_build(
            IndexDescriptor { number: table.next_index_number, ..new },
            &table,
            cx.txn.catalog().snapshot(),
        )?
    };
    let (has_entries, kind) = (index.has_entries(), index.kind());
    table.next_index_number += 1;
    change::create(cx, Descriptor::Index(index)).await?;
    change::replace(cx, Descriptor::Table(table.clone())).await?;
    if has_entries {
        rewrite::fill_index(cx, &table, oid).await?;
    } else if kind == IndexKind::Segments {
        Box::pin(vector::build(cx, &table, oid)).await?;
    }
    Ok(oid)
}

/// Gives collation keys to the indexes that get their first linguistic collation when a table's rows are rewritten as `new`.
/// That changes nothing for the rows as they are in `old`, so their writers may go on.
pub(super) async fn add_collation_keys(
    cx: &mut ExecContext<'_>,
    old: &TableDescriptor,
    new: &TableDescriptor,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    for index in catalog.indexes_of(old.oid).filter(|index| !index.format.is_collated()) {
        if !is_collated(index, old, &catalog)? && is_collated(index, new, &catalog)? {
            let index = IndexDescriptor { format: index.format.collated(true), ..index.clone() };
            change::replace(cx, Descriptor::Index(index)).await?;
        }
    }
    Ok(())
}

/// Reports 2BP01 for an index that goes only with the partitioned one that it is a part of.
pub(super) fn reject_part(cx: &ExecContext<'_>, index: &IndexDescriptor) -> Result<()> {
    match index.parent {
        Oid::NONE => Ok(()),
        parent => Err(dependency::required_by(index.oid, parent, cx)),
    }
}

/// A table as this transaction sees it now.
pub(super) fn current(cx: &ExecContext<'_>, table: Oid) -> Result<TableDescriptor> {
    let found = cx.txn.catalog().snapshot().table(table).cloned();
    found.ok_or_else(|| SqlError::internal("table vanished during DDL"))
}
