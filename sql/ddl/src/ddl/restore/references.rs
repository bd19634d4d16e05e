//! Foreign keys from a restored table to an existing one: found by names, and checked against the current rows.

use sql_catalog::catalog::{CatalogSnapshot, Descriptor, ForeignKey, TableDescriptor, schema_name};
use sql_runtime::access::ExecContext;
use sql_types::quote::quote_identifier;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::notice;
use crate::ddl::foreign_key::partitioned::{rewrite_descriptors, spread, validate_all};
use crate::ddl::foreign_key::{reject_other_types, unique_index};
use crate::ddl::{change, index};

/// Adds a key of the backup to `table` and its partitions: as NOT VALID if a row breaks it, not at all if it has nothing to refer to.
pub(super) async fn add(
    then: &CatalogSnapshot,
    old: &ForeignKey,
    table: Oid,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut child = index::current(cx, table)?;
    let (parent, mut key) = match counterpart(then, old, &child, cx) {
        Ok(found) => found,
        Err(why) => {
            cx.notice(notice(format!("foreign key \"{}\" is left out: {}", old.name, why.message())));
            return Ok(());
        }
    };
    key.oid = cx.node.next_oid().await?;
    // So that plans which do not look for these children go stale. Its writers wait from here on.
    rewrite_descriptors(cx, &parent).await?;
    child.foreign_keys.push(key.clone());
    change::replace(cx, Descriptor::Table(child)).await?;
    let mut all = vec![(table, key.clone())];
    all.extend(spread(cx, table, &key).await?);
    if key.not_valid {
        return Ok(());
    }
    match validate_all(cx, all.clone()).await {
        Err(broken) if broken.code() == SqlState::FOREIGN_KEY_VIOLATION => {
            let (name, detail) = (&key.name, broken.fields().detail.clone().unwrap_or_default());
            let hint = format!(
                "Fix the rows, then use ALTER TABLE … VALIDATE CONSTRAINT {}.",
                quote_identifier(name)
            );
            let message = format!("foreign key \"{name}\" comes back as NOT VALID");
            cx.notice(notice(message).with_detail(detail).with_hint(hint));
            mark_not_valid(&all, cx).await
        }
        checked => checked,
    }
}

/// Each key comes with its table.
async fn mark_not_valid(keys: &[(Oid, ForeignKey)], cx: &mut ExecContext<'_>) -> Result<()> {
    for (table, key) in keys {
        let mut table = index::current(cx, *table)?;
        table.foreign_keys.iter_mut().filter(|own| own.oid == key.oid).for_each(|own| own.not_valid = true);
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

/// The referenced table here, and the key to it.
fn counterpart(
    then: &CatalogSnapshot,
    key: &ForeignKey,
    child: &TableDescriptor,
    cx: &ExecContext<'_>,
) -> Result<(TableDescriptor, ForeignKey)> {
    let here = cx.txn.catalog().snapshot();
    let old =
        then.table(key.referenced_table).ok_or_else(|| notice("the backup lacks its table".to_owned()))?;
    let schema = schema_name(then, old.schema);
    let shown = format!("table \"{schema}.{}\"", old.name);
    let named = here.schema(&schema).and_then(|schema| here.relation(schema, &old.name));
    let parent = named.and_then(|named| here.table(named.oid())).filter(|found| found.oid != child.oid);
    let parent = parent.ok_or_else(|| notice(format!("{shown} does not exist")))?;
    let number = |number: &i16| {
        let name = old.column(*number).map_or("", |column| &*column.name);
        let found = parent.column_named(name).map(|column| column.number);
        found.ok_or_else(|| notice(format!("{shown} has no column \"{name}\"")))
    };
    let referenced_columns =
        key.referenced_columns.iter().map(number).collect::<Result<Vec<_>, SqlError>>()?;
    let referenced_index = unique_index(cx, parent, &referenced_columns, key.has_period)?;
    let referenced_index =
        referenced_index.ok_or_else(|| notice(format!("{shown} has no such unique key")))?;
    reject_other_types(cx, &key.name, (child, &key.columns), (parent, &referenced_columns))?;
    let key = ForeignKey {
        parent: Oid::NONE,
        referenced_table: parent.oid,
        referenced_index,
        referenced_columns,
        ..key.clone()
    };
    Ok((parent.clone(), key))
}
