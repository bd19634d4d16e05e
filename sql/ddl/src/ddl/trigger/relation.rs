//! Which kinds of relation accept which triggers. A view is represented as a table here.

use crate::ddl::dependency::kind_word;
use crate::ddl::names::{find, fold, no_relation};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor};
use sql_catalog::privilege::Object;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::CreateTrigger;
use sql_syntax::words::{Privileges, TriggerEvent, TriggerTiming};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

/// The table or view of that name.
pub(super) fn named(name: &ObjectName, cx: &ExecContext<'_>) -> Result<TableDescriptor> {
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let kinds = match &*found {
        Descriptor::Table(table) if table.materialized.is_none() => return Ok(table.clone()),
        Descriptor::View(view) => return Ok(view.as_table()),
        Descriptor::Index(_) => "indexes".to_owned(),
        other => format!("{}s", kind_word(other)),
    };
    let message = format!("relation \"{}\" cannot have triggers", found.name());
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        .with_detail(format!("This operation is not supported for {kinds}.")))
}

/// The relation of a new trigger; 42809 if it is of a kind that has no such triggers.
pub(super) fn for_new(create: &CreateTrigger, cx: &ExecContext<'_>) -> Result<TableDescriptor> {
    let table = named(&create.table, cx)?;
    let is_instead = create.timing == TriggerTiming::InsteadOf;
    let (kind, why) = match cx.txn.catalog().snapshot().view(table.oid) {
        None if is_instead => ("table", "Tables cannot have INSTEAD OF triggers."),
        Some(_) if create.each_row && !is_instead => {
            ("view", "Views cannot have row-level BEFORE or AFTER triggers.")
        }
        Some(_) if create.events.contains(&TriggerEvent::Truncate) => {
            ("view", "Views cannot have TRUNCATE triggers.")
        }
        _ => return Ok(table),
    };
    Err(wrong_kind(&table, kind, why))
}

fn wrong_kind(table: &TableDescriptor, kind: &str, why: &str) -> SqlError {
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is a {kind}", table.name)).with_detail(why)
}

/// Fails with 42501 without the privilege TRIGGER.
pub(super) fn require_trigger(catalog: &CatalogSnapshot, role: Oid, table: &TableDescriptor) -> Result<()> {
    let object = catalog.get(table.oid).and_then(|found| Object::of(found));
    object.unwrap_or_else(|| Object::table(table)).require(catalog, role, Privileges::TRIGGER, &table.name)
}

/// Rejects the parts of a definition that do not go together.
pub(super) fn reject_misplaced(
    create: &CreateTrigger,
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
) -> Result<()> {
    let is_instead = create.timing == TriggerTiming::InsteadOf;
    let unsupported = [
        (
            create.each_row && create.events.contains(&TriggerEvent::Truncate),
            "TRUNCATE FOR EACH ROW triggers are not supported",
        ),
        (is_instead && !create.each_row, "INSTEAD OF triggers must be FOR EACH ROW"),
        (is_instead && create.condition.is_some(), "INSTEAD OF triggers cannot have WHEN conditions"),
        (is_instead && !create.columns.is_empty(), "INSTEAD OF triggers cannot have column lists"),
    ];
    if let Some((_, message)) = unsupported.into_iter().find(|(applies, _)| *applies) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    if (create.old_table.is_some() || create.new_table.is_some()) && catalog.view(table.oid).is_some() {
        return Err(wrong_kind(table, "view", "Triggers on views cannot have transition tables."));
    }
    let columns: Vec<String> = create.columns.iter().map(fold).collect();
    match columns.iter().enumerate().find(|(at, name)| columns[..*at].contains(name)) {
        Some((_, name)) => {
            let message = format!("column \"{name}\" specified more than once");
            Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message))
        }
        None => Ok(()),
    }
}
