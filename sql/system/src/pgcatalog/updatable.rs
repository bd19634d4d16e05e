//! Which changes a relation accepts, as `pg_relation_is_updatable` and `information_schema` report it.

use sql_bind::bind::{Layer, Names};
use sql_catalog::catalog::{Descriptor, virtual_table_by_oid};
use sql_syntax::words::TriggerEvent;
use sql_types::Oid;

use super::views::bound_view;

/// Events: 1 shifted by PostgreSQL's number of the command.
const UPDATE: i32 = 1 << 2;
const INSERT: i32 = 1 << 3;
const DELETE: i32 = 1 << 4;
const ALL: i32 = UPDATE | INSERT | DELETE;

/// Whether INSTEAD OF triggers count as making a view updatable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Triggers {
    Count,
    Ignored,
}

/// The changes that a relation takes, as events.
pub(crate) fn events(names: &Names<'_>, relation: Oid, triggers: Triggers) -> i32 {
    of_columns(names, relation, None, triggers)
}

pub(crate) fn column(names: &Names<'_>, relation: Oid, column: i16, triggers: Triggers) -> bool {
    column > 0 && changes(of_columns(names, relation, Some(&[column]), triggers))
}

/// Whether the events make a relation updatable in the standard's sense.
pub(super) fn changes(events: i32) -> bool {
    events & (UPDATE | DELETE) == UPDATE | DELETE
}

pub(super) fn inserts(events: i32) -> bool {
    events & INSERT != 0
}

/// `wanted`: the columns of which one has to take values; `None`: any. A view in a cycle of views does not bind.
fn of_columns(names: &Names<'_>, relation: Oid, wanted: Option<&[i16]>, triggers: Triggers) -> i32 {
    let view = match names.catalog.get(relation).map(|d| &**d) {
        Some(Descriptor::Table(table)) if table.is_base_table() => return ALL,
        Some(Descriptor::View(view)) => view,
        None if virtual_table_by_oid(relation).is_some_and(|table| table.kind == 'r') => return ALL,
        _ => return 0,
    };
    let bits =
        [(TriggerEvent::Insert, INSERT), (TriggerEvent::Update, UPDATE), (TriggerEvent::Delete, DELETE)];
    let has_rule =
        |event| names.catalog.rules_of(relation).any(|it| it.event == event && it.replaces_statement());
    let instead = bits
        .into_iter()
        .filter(|(event, _)| has_rule(*event) || triggers == Triggers::Count && view.has_instead_of(*event));
    let instead: i32 = instead.map(|(_, bit)| bit).sum();
    let Ok(Ok(layer)) = bound_view(names, view).and_then(Layer::of) else { return instead };
    let columns =
        layer.updatable_columns().filter(|(own, _)| wanted.is_none_or(|wanted| wanted.contains(own)));
    let beneath: Vec<i16> = columns.map(|(_, beneath)| beneath).collect();
    let own = if beneath.is_empty() { DELETE } else { ALL };
    instead | (own & of_columns(names, layer.base.oid(), Some(&beneath), triggers))
}
