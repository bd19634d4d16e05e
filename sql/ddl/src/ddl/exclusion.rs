//! EXCLUDE constraints: an index that says where rows can conflict, and operators that say whether they do.

use super::constraint::reject_taken;
use super::index::{self, NewIndex, access_method, current, included, index_column};
use super::names::{fold, made_up};
use super::{change, check, foreign_key, rewrite};
use sql_bind::bind::find_operator;
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Descriptor, IndexColumn, IndexDescriptor, TableDescriptor,
};
use sql_exec::write::exclusion::Candidate;
use sql_plan::expr::CallContext;
use sql_plan::expr::EvalContext;
use sql_runtime::access::{ExecContext, TableReader};
use sql_runtime::node::require_format;
use sql_syntax::tablespace::of_key;
use sql_system::pgcatalog::{class_for, operator_family};
use sql_types::registry::{OperatorRow, Registry};
use sql_types::types::{TypeRef, format_type};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{ExcludeConstraint, ExcludeConstraintElement, ExcludeConstraintOperator};

pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    exclude: &ExcludeConstraint,
    only: bool,
) -> Result<()> {
    let table = current(cx, oid)?;
    if table.partitioned.is_some() && !cx.info.behavior().has_all_partitioned_constraints {
        let message = "exclusion constraints are not supported on partitioned tables";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let method = match &exclude.index_method {
        Some(name) => access_method(cx, &fold(name))?,
        None => AccessMethod::Btree,
    };
    if matches!(method, AccessMethod::Gin | AccessMethod::Brin | AccessMethod::Bloom) {
        let message = format!("access method \"{}\" does not support exclusion constraints", method.name());
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let (mut columns, mut exclusion) = (vec![], vec![]);
    for element in &exclude.elements {
        let (column, ty) = column(cx, &table, method, element)?;
        exclusion.push(operator(cx, method, ty, &element.operator)?);
        columns.push(column);
    }
    let name = match &exclude.name {
        Some(name) => fold(name),
        None => {
            let names: Vec<String> = columns.iter().map(|c| c.plain_name(&table)).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            made_up(cx.txn.catalog().snapshot(), table.schema, &table.name, &names, "excl", |_| false)
        }
    };
    if let Some(relation) = cx.txn.catalog().snapshot().relation(table.schema, &name) {
        return Err(change::taken(relation));
    }
    reject_taken(cx, &table, &name)?;
    let predicate = exclude.where_clause.as_ref();
    let tablespace = super::tablespace::assign::of_index(cx, &table, of_key(&exclude.include)).await?;
    let new = IndexDescriptor {
        tablespace,
        name,
        method,
        columns,
        exclusion,
        include: included(&table, &exclude.include)?,
        options: index::key_options(method, &exclude.include)?,
        predicate: predicate.map(|expr| index::predicate_text(cx, &table, expr)).transpose()?,
        constraint: cx.node.next_oid().await?,
        deferral: foreign_key::deferral(exclude.characteristics.as_ref())?,
        ..Default::default()
    };
    let index = index::add(cx, oid, NewIndex(new)).await?;
    check_rows(cx, oid, index).await?;
    index::partitioned::spread(cx, index, only).await
}

/// Makes a key WITHOUT OVERLAPS an exclusion constraint: `&&` on its last column, and `=` on the others.
pub(super) fn make_temporal(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    key: &mut IndexDescriptor,
) -> Result<()> {
    let [_, .., period] = &key.columns[..] else {
        return Err(SqlError::new(
            SqlState::SYNTAX_ERROR,
            "constraint using WITHOUT OVERLAPS needs at least two columns",
        ));
    };
    require_range(cx, table, period)?;
    if key.nulls_not_distinct {
        return Err(SqlError::not_built("WITHOUT OVERLAPS with NULLS NOT DISTINCT"));
    }
    for column in &key.columns {
        let name = ExcludeConstraintOperator::Token(
            if column.column == period.column { "&&" } else { "=" }.to_owned(),
        );
        key.exclusion.push(operator(cx, AccessMethod::Gist, type_of(cx, table, column), &name)?);
    }
    (key.method, key.unique) = (AccessMethod::Gist, false);
    Ok(())
}

fn require_range(cx: &ExecContext<'_>, table: &TableDescriptor, period: &IndexColumn) -> Result<()> {
    if Registry::get().range(type_of(cx, table, period).oid).is_some() {
        return Ok(());
    }
    let name = period.plain_name(table);
    let message = format!("column \"{name}\" in WITHOUT OVERLAPS is not a range or multirange type");
    Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message))
}

/// Whether a constraint takes a type for its order alone. PostgreSQL gets the `gist` classes of such types from an extension.
pub(super) fn needs_no_class(catalog: &CatalogSnapshot, method: AccessMethod, ty: Oid) -> bool {
    let is_sorted = Registry::get().default_btree_opclass(catalog.class_type(ty)).is_some();
    method == AccessMethod::Gist && class_for(catalog, method, ty, None).is_none() && is_sorted
}

/// A column of the constraint, and its type.
fn column(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    method: AccessMethod,
    element: &ExcludeConstraintElement,
) -> Result<(IndexColumn, TypeRef)> {
    let given = &element.column;
    if given.operator_class.is_none() {
        let column = index_column(cx, table, AccessMethod::Btree, given)?;
        let ty = type_of(cx, table, &column);
        if needs_no_class(cx.txn.catalog().snapshot(), method, ty.oid) {
            return Ok((column, ty));
        }
    }
    let column = index_column(cx, table, method, given)?;
    let ty = type_of(cx, table, &column);
    Ok((column, ty))
}

fn type_of(cx: &ExecContext<'_>, table: &TableDescriptor, column: &IndexColumn) -> TypeRef {
    let ty = column.type_in(table);
    cx.txn.catalog().snapshot().base_type(ty.unwrap_or(TypeRef::of(Oid::UNKNOWN)))
}

/// The operator of a column: it must be commutative and supported by the index.
fn operator(
    cx: &ExecContext<'_>,
    method: AccessMethod,
    ty: TypeRef,
    given: &ExcludeConstraintOperator,
) -> Result<Oid> {
    let name = match given {
        ExcludeConstraintOperator::Token(name) => name,
        ExcludeConstraintOperator::PGOperator(parts) => parts.last().map_or("", String::as_str),
    };
    let name = if name == "!=" { "<>" } else { name };
    cx.txn.catalog().snapshot().reject_nondeterministic("an exclusion constraint", ty)?;
    if cx.txn.catalog().snapshot().inexact_collation(ty).is_some() {
        require_format(&cx.node.db, "an exclusion constraint with citext")?;
    }
    let row = find_operator(cx.txn.catalog().snapshot(), name, ty.oid)?;
    let rejected =
        |message, detail| Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_detail(detail));
    if row.commutator != row.oid {
        let message = format!("operator {} is not commutative", shown(row));
        return rejected(message, "Only commutative operators can be used in exclusion constraints.");
    }
    let (knows, family) = match operator_family(cx.txn.catalog().snapshot(), method, ty.oid) {
        Some(family) if family.is_of_btree_gist() => (matches!(name, "=" | "<>"), family.name),
        Some(family) => (family.has(row.oid), family.name),
        None => (matches!(name, "=" | "<>"), String::new()),
    };
    if !knows {
        let message = format!("operator {} is not a member of operator family \"{family}\"", shown(row));
        let detail = "The exclusion operator must be related to the index operator class for the constraint.";
        return rejected(message, detail);
    }
    Ok(row.oid)
}

fn shown(row: &OperatorRow) -> String {
    format!("{}({},{})", row.name, format_type(row.left, -1), format_type(row.right, -1))
}

/// Gives the constraints of a table the operators for the types that its columns have in `new`.
pub(super) async fn follow_types(
    cx: &mut ExecContext<'_>,
    old: &TableDescriptor,
    new: &TableDescriptor,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    for index in catalog.indexes_of(old.oid).filter(|index| !index.exclusion.is_empty()) {
        if let Some(period) = index.columns.last().filter(|_| index.without_overlaps) {
            require_range(cx, new, period)?;
        }
        let mut exclusion = index.exclusion.clone();
        for (column, own) in index.columns.iter().zip(&mut exclusion) {
            if column.type_in(old) != column.type_in(new) {
                let name = Registry::get().operator(*own).map_or("", |row| row.name);
                let name = ExcludeConstraintOperator::Token(name.to_owned());
                *own = operator(cx, index.method, type_of(cx, new, column), &name)?;
            }
        }
        if exclusion != index.exclusion {
            change::replace(cx, Descriptor::Index(IndexDescriptor { exclusion, ..index.clone() })).await?;
        }
    }
    Ok(())
}

/// Checks all constraints of a table on rows that have got new values.
pub(super) async fn recheck_rows(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    for index in catalog.indexes_of(table.oid).filter(|index| !index.exclusion.is_empty()) {
        if let Some(period) = index.period_check(table) {
            check::check_rows(cx, table, &period).await?;
        }
        check_rows(cx, table.oid, index.oid).await?;
    }
    Ok(())
}

/// Fails with 23P01 when two rows that are there conflict.
pub(super) async fn check_rows(cx: &mut ExecContext<'_>, table: Oid, index: Oid) -> Result<()> {
    if current(cx, table)?.partitioned.is_some() {
        return Ok(());
    }
    let codec = rewrite::codec(cx, table)?;
    let at = codec.indexes.iter().position(|i| i.oid == index);
    let at = at.ok_or_else(|| SqlError::internal("new index missing from its table"))?;
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    let view = cx.txn.fresh_view(cx.node).await?;
    let mut rows = TableReader::all(&codec, cx).await?;
    while rows.refill(&codec).await? {
        cx.cancel.check()?;
        while let Some((key, values)) = rows.next_row(&codec)? {
            let Some(candidate) = Candidate::new(&codec, at, &key, &values, &eval)? else { continue };
            if let (Some(conflict), _) = candidate.search(&view, &eval).await? {
                return Err(candidate.could_not_create(cx, &conflict));
            }
        }
    }
    Ok(())
}
