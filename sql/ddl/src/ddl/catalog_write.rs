//! Changes the objects whose catalog rows a `CatalogWrite` selects.
//!
//! PostgreSQL checks nothing on such a write. Here, one that would leave wrong or unreadable data fails.

use super::dependency::{self, Object};
use super::renamed_type::literal_types;
use super::{change, composite, database, enum_literal, rewrite, types};
use futures::future::BoxFuture;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, TypeDefinition, TypeDescriptor};
use sql_plan::plan::{CatalogChange, CatalogWrite, Plans};
use sql_runtime::access::{ExecContext, TableReader, run_inner};
use sql_syntax::Fragment;
use sql_syntax::ddl::AlterAction;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

/// Returns the command tag.
pub fn write_catalog<'a>(
    write: &'a CatalogWrite,
    params: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<String>> {
    Box::pin(async move {
        if !cx.info.superuser {
            return Err(SqlError::new(
                SqlState::INSUFFICIENT_PRIVILEGE,
                "must be superuser to change a system catalog",
            ));
        }
        cx.txn.check_writable(format_args!("{}", write.command))?;
        let (outer, plans, query) =
            (cx.txn.outer_statement(), Plans::default(), Fragment::from(write.query.as_str()));
        let found = Box::pin(run_inner(&plans, &query, write.params.clone(), params.to_vec(), cx)).await;
        cx.txn.resume(outer);
        let rows = found?.rows;
        for row in &rows {
            let [Datum::Oid(object), values @ ..] = &row[..] else {
                return Err(SqlError::internal("a catalog row without its OID"));
            };
            for (change, value) in write.changes.iter().zip(values) {
                Box::pin(apply(*object, *change, value, cx)).await?;
            }
        }
        Ok(format!("{} {}", write.command, rows.len()))
    })
}

async fn apply(object: Oid, change: CatalogChange, value: &Datum, cx: &mut ExecContext<'_>) -> Result<()> {
    match (change, value) {
        (CatalogChange::ConstraintValidated, Datum::Bool(false)) => invalidate(object, cx).await,
        (CatalogChange::ConstraintValidated, Datum::Bool(true)) => {
            Err(SqlError::not_built("marking a constraint as valid")
                .with_hint("Use ALTER TABLE ... VALIDATE CONSTRAINT."))
        }
        (CatalogChange::DatabaseOption(name), Datum::Bool(on)) => {
            set_option(object, name, on.to_string(), cx).await
        }
        (CatalogChange::DatabaseOption(name), Datum::Int4(n)) => {
            set_option(object, name, n.to_string(), cx).await
        }
        (CatalogChange::RenameLabel, Datum::Text(to)) => rename_label(object, to, cx).await,
        (CatalogChange::ReorderLabel, Datum::Float4(order)) => reorder_label(object, *order, cx).await,
        (CatalogChange::DropLabel, _) => drop_label(object, cx).await,
        _ => Err(SqlError::new(
            SqlState::NOT_NULL_VIOLATION,
            "a column of a system catalog cannot be set to null",
        )),
    }
}

fn tables(catalog: &CatalogSnapshot) -> impl Iterator<Item = &TableDescriptor> {
    catalog.objects().filter_map(|object| catalog.table(object.oid()))
}

/// Marks a constraint as NOT VALID, so that VALIDATE CONSTRAINT checks all rows again.
async fn invalidate(constraint: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let found = tables(cx.txn.catalog().snapshot())
        .find(|table| {
            table.foreign_keys.iter().any(|key| key.oid == constraint)
                || table.checks.iter().any(|check| check.oid == constraint)
        })
        .cloned();
    let mut table = found.ok_or_else(|| SqlError::not_built("invalidating this kind of constraint"))?;
    table.foreign_keys.iter_mut().for_each(|key| key.not_valid |= key.oid == constraint);
    table.checks.iter_mut().for_each(|check| check.not_valid |= check.oid == constraint);
    change::reject_if_shadowed(cx, &table)?;
    change::annotate(cx, Descriptor::Table(table)).await
}

async fn set_option(oid: Oid, option: &str, value: String, cx: &mut ExecContext<'_>) -> Result<()> {
    let found = cx.txn.catalog().snapshot().get(oid).map(|found| Descriptor::clone(found));
    let Some(Descriptor::Database(mut changed)) = found else { return Err(SqlError::schema_changed()) };
    database::set_options(&mut changed, &[(option.to_owned(), value)], cx.info.database)?;
    change::replace(cx, Descriptor::Database(changed)).await
}

/// Returns the enum that has a label, with the label's position and text.
fn find_label(label: Oid, catalog: &CatalogSnapshot) -> Result<(TypeDescriptor, usize, String)> {
    let found = catalog.objects().find_map(|object| {
        let Descriptor::Type(ty) = &**object else { return None };
        let all = ty.enum_labels()?;
        let at = all.values.iter().position(|value| value.oid == label)?;
        Some((ty.clone(), at, all.labels[at].clone()))
    });
    found.ok_or_else(SqlError::schema_changed)
}

async fn rename_label(oid: Oid, to: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let (mut ty, _, label) = find_label(oid, cx.txn.catalog().snapshot())?;
    if label == to {
        return Ok(());
    }
    types::alter_labels(&mut ty, &AlterAction::RenameValue { label, to: to.to_owned() }, cx).await?;
    change::replace(cx, Descriptor::Type(ty)).await
}

/// Stored keys hold the order of their labels, so nothing may use the enum yet.
async fn reorder_label(oid: Oid, order: f32, cx: &mut ExecContext<'_>) -> Result<()> {
    let (mut ty, at, label) = find_label(oid, cx.txn.catalog().snapshot())?;
    enum_literal::exclude(cx, ty.oid, &label).await?;
    if dependency::all_of(cx.txn.catalog().snapshot(), &[Object::Whole(ty.oid)]).len() > 1 {
        return Err(SqlError::not_built("reordering the labels of an enum that is in use"));
    }
    if !order.is_finite() {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "enumsortorder must be finite"));
    }
    if let TypeDefinition::Enum { labels, values } = &mut ty.definition {
        let (label, mut value) = (labels.remove(at), values.remove(at));
        let to = values.partition_point(|it| it.order < order);
        if values.get(to).is_some_and(|next| next.order <= order) {
            let message = "duplicate key value violates unique constraint \"pg_enum_typid_sortorder_index\"";
            return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, message));
        }
        value.order = order;
        labels.insert(to, label);
        values.insert(to, value);
    }
    change::write(cx, Descriptor::Type(ty)).await
}

async fn drop_label(oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let (mut ty, at, label) = find_label(oid, &catalog)?;
    enum_literal::exclude(cx, ty.oid, &label).await?;
    for mut table in tables_with(&catalog, ty.oid) {
        change::reject_if_shadowed(cx, &table)?;
        change::exclude_users(cx, &table).await?;
        if stores_label(table.oid, oid, cx).await? {
            return Err(in_use(&label, &format!("a row of \"{}\"", table.name)));
        }
        // No row is left that shows the label as the default of an added column.
        for column in table.columns.iter_mut().filter(|column| column.ty.oid == ty.oid) {
            column.missing.take_if(|missing| *missing == label);
        }
        // A writer with an older catalog learns of the change from the table's new version.
        change::write(cx, Descriptor::Table(table)).await?;
    }
    reject_literals(ty.oid, &label, cx)?;
    if let TypeDefinition::Enum { labels, values } = &mut ty.definition {
        labels.remove(at);
        values.remove(at);
    }
    change::write(cx, Descriptor::Type(ty)).await
}

fn tables_with(catalog: &CatalogSnapshot, ty: Oid) -> Vec<TableDescriptor> {
    let holds =
        |table: &&TableDescriptor| table.live_columns().any(|it| composite::holds(catalog, it.ty.oid, ty));
    tables(catalog).filter(holds).cloned().collect()
}

async fn stores_label(table: Oid, label: Oid, cx: &mut ExecContext<'_>) -> Result<bool> {
    let codec = rewrite::codec(cx, table)?;
    let mut rows = TableReader::all(&codec, cx).await?;
    while rows.refill(&codec).await? {
        cx.cancel.check()?;
        while let Some((_, values)) = rows.next_row(&codec)? {
            if values.iter().any(|value| has_label(value, label)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn has_label(value: &Datum, label: Oid) -> bool {
    match value {
        Datum::Enum(own) => own.oid == label,
        Datum::Array(array) => array.items.iter().any(|item| has_label(item, label)),
        Datum::Record(fields) => fields.iter().any(|(_, field)| has_label(field, label)),
        _ => false,
    }
}

/// Fails if a definition has literals of the enum and spells the label. The characters between its words may be escaped.
fn reject_literals(ty: Oid, label: &str, cx: &ExecContext<'_>) -> Result<()> {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
    }
    let catalog = cx.txn.catalog().snapshot();
    let spells = |text: &String| words(label).all(|word| words(text).any(|own| own == word));
    for object in catalog.objects() {
        if enum_literal::texts(object).iter().any(spells)
            && literal_types(object, catalog, cx.info)
                .into_iter()
                .any(|own| composite::holds(catalog, own, ty))
        {
            return Err(in_use(label, &format!("the definition of \"{}\"", object.name())));
        }
    }
    Ok(())
}

fn in_use(label: &str, user: &str) -> SqlError {
    let message = format!("cannot drop enum label \"{label}\" because {user} uses it");
    SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
}
