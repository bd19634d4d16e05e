//! Checks that the names in the expressions of a restored table resolve in this catalog.

use super::counterpart::WHOLE_DATABASE;
use super::oids::Renumbering;
use sql_bind::bind::{bind_policy, bind_stored_expr, bind_stored_shown, bind_trigger_condition};
use sql_catalog::catalog::{CatalogSnapshot, Column, StoredRelation, TableDescriptor};
use sql_state::info::SessionInfo;
use sql_types::oid::derived;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;

/// Fails for an expression that was bound then and is not here.
pub(super) fn require_meaning(
    (then, old): (&CatalogSnapshot, &TableDescriptor),
    (here, new): (&CatalogSnapshot, &TableDescriptor),
    session: &SessionInfo,
) -> Result<()> {
    let faulty_then = faults(then, old, session);
    let is_new = |(what, _): &(String, SqlError)| faulty_then.iter().all(|(known, _)| known != what);
    let Some((what, error)) = faults(here, new, session).into_iter().find(is_new) else { return Ok(()) };
    let hint = match old.name == new.name {
        true => WHOLE_DATABASE.to_owned(),
        false => format!(
            "If it names its own table, restore that under its own name in another schema. {WHOLE_DATABASE}"
        ),
    };
    Err(SqlError::new(error.code(), format!("cannot restore {what}: {}", error.message())).with_hint(hint))
}

fn faults(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    session: &SessionInfo,
) -> Vec<(String, SqlError)> {
    let mut all = vec![];
    let mut note = |kind: &str, name: &str, error: Option<SqlError>| {
        all.extend(error.map(|error| (format!("{kind} \"{name}\""), error)));
    };
    let fault = |text: &str, want| bind_stored_expr(catalog, text, Some(table), want).err();
    for column in table.live_columns() {
        let mut texts = column.default.iter().chain(&column.generated);
        note("column", &column.name, texts.find_map(|text| fault(text, Some(column.ty))));
    }
    for check in &table.checks {
        note("constraint", &check.name, bind_stored_shown(catalog, &check.expr, Some(table), None).err());
    }
    let mut keys =
        table.partitioned.iter().flat_map(|key| &key.columns).filter_map(|part| part.expr.as_ref());
    note("the partition key of", &table.name, keys.find_map(|text| fault(text, None)));
    for index in catalog.indexes_of(table.oid) {
        let mut texts =
            index.columns.iter().filter_map(|column| column.expr.as_ref()).chain(&index.predicate);
        note("index", &index.name, texts.find_map(|text| fault(text, None)));
    }
    for trigger in &table.triggers {
        let error =
            trigger.condition.as_ref().and_then(|text| bind_trigger_condition(catalog, table, text).err());
        note("trigger", &trigger.name, error);
    }
    for policy in &table.row_security.policies {
        let mut conditions = policy.using().into_iter().chain(policy.check());
        note(
            "policy",
            &policy.name,
            conditions.find_map(|it| bind_policy(catalog, session, table, it).err()),
        );
    }
    all
}

/// Policies know the columns of other tables by number. Gives them the numbers of the columns of the same names here.
pub(super) fn follow_columns(
    table: &mut TableDescriptor,
    own: &BTreeSet<Oid>,
    (then, here): (&CatalogSnapshot, &CatalogSnapshot),
    oids: &Renumbering,
) -> Result<()> {
    for policy in &mut table.row_security.policies {
        let texts: String =
            policy.using.iter().chain(&policy.check).map(|text| text.to_lowercase()).collect();
        let relations = policy.using_relations.iter_mut().chain(&mut policy.check_relations);
        for relation in relations.filter(|relation| !own.contains(&relation.oid)) {
            let (old, new) = (columns(then, relation.oid), columns(here, oids.of(relation.oid)));
            if let Err(column) = renumber(relation, old, new, &texts) {
                let (policy, table) = (&policy.name, &relation.name);
                let message =
                    format!("cannot restore policy \"{policy}\": column {table}.{column} does not exist");
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message).with_hint(WHOLE_DATABASE));
            }
        }
    }
    Ok(())
}

fn columns(catalog: &CatalogSnapshot, relation: Oid) -> &[Column] {
    catalog.row_columns(derived::row_type(relation)).unwrap_or_default()
}

/// Fails with the name of a column that is gone and may appear in `texts`: there it could come to mean a column of the policy's
/// own table.
fn renumber(
    relation: &mut StoredRelation,
    old: &[Column],
    new: &[Column],
    texts: &str,
) -> Result<(), String> {
    let name =
        |number: i16| old.iter().find(|column| column.number == number).map_or("", |column| &*column.name);
    let here = |number: i16| new.iter().find(|it| !it.dropped && it.name == name(number)).map(|it| it.number);
    let is_missed = |(number, written): &&(i16, String)| {
        here(*number).is_none() && texts.contains(&written.to_lowercase().replace('"', "\"\""))
    };
    if let Some((_, written)) = relation.columns.iter().find(is_missed) {
        return Err(written.clone());
    }
    relation.used.retain_mut(|number| here(*number).map(|found| *number = found).is_some());
    relation.columns.retain_mut(|(number, _)| here(*number).map(|found| *number = found).is_some());
    Ok(())
}
