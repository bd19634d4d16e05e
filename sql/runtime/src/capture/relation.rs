//! A table as a reader's publications show it: under which name, with which actions, rows and columns.

use sql_bind::bind::bind_stored_expr;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap, PublishedAs, TableDescriptor, schema_name};
use sql_plan::expr::{Compiled, EvalContext, compile};
use sql_plan::table::TableCodec;
use sql_syntax::words::{ReplicaIdentity, TriggerEvent};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// The changes that a reader wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// Unlike a publication, this always includes generated columns.
    AllTables,
    AllPublications,
    Publications(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    pub oid: Oid,
    pub schema: String,
    pub name: String,
    pub identity: ReplicaIdentity,
    pub columns: Vec<RelationColumn>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelationColumn {
    pub number: i16,
    pub name: String,
    /// The declared type, which may be a domain.
    pub ty: TypeRef,
    /// The type of its values.
    pub base: TypeRef,
    /// It is a part of the replica identity.
    pub is_identity: bool,
}

/// A row has one value for each column of its `Relation`. An old row is null outside the replica identity.
#[derive(Clone, Debug)]
pub enum RowEvent {
    Insert {
        new: Vec<Datum>,
    },
    /// There is an old row if the replica identity has changed or is FULL.
    Update {
        old: Option<Vec<Datum>>,
        new: Vec<Datum>,
    },
    /// Only `Selection::AllTables` gives one without an old row, for a table without a replica identity.
    Delete {
        old: Option<Vec<Datum>>,
    },
}

pub(super) struct SelectedTable {
    /// The target: the table itself, or the one above it under whose name it is published.
    pub(super) relation: Arc<Relation>,
    /// The table itself, in the second case.
    pub(super) partition: Option<Arc<Relation>>,
    codec: Arc<TableCodec>,
    identity: Vec<usize>,
    to_target: ColumnMap,
    /// The actions that are sent. If one has row filters, a row must pass one of them.
    actions: Vec<(TriggerEvent, Vec<Compiled>)>,
}

impl SelectedTable {
    /// `None`: the selection does not have the table.
    pub(super) fn new(
        catalog: &CatalogSnapshot,
        oid: Oid,
        selection: &Selection,
    ) -> Result<Option<SelectedTable>> {
        let table = catalog.table(oid).ok_or_else(|| {
            SqlError::new(
                SqlState::DATA_CORRUPTED,
                format!("the change log names an unknown table with OID {oid}"),
            )
        })?;
        let (published, is_whole) =
            (selection.publications_of(table, catalog)?, *selection == Selection::AllTables);
        // Any publication adds its actions, but only those with the topmost target choose rows and columns.
        let top = published.iter().map(|it| it.levels_up).max();
        let topmost: Vec<_> = published.iter().copied().filter(|it| Some(it.levels_up) == top).collect();
        let (target, columns) = match topmost.first() {
            Some(first) => (first.target, common_columns(first, &topmost, catalog)?),
            None if is_whole => (table, table.live_columns().map(|it| &it.name[..]).collect()),
            None => return Ok(None),
        };
        let mut actions = vec![];
        for action in
            [TriggerEvent::Insert, TriggerEvent::Update, TriggerEvent::Delete, TriggerEvent::Truncate]
        {
            if is_whole || published.iter().any(|it| it.publication.actions.contains(&action)) {
                actions.push((action, row_filters(&topmost, action, catalog)?));
            }
        }
        Ok(Some(SelectedTable {
            relation: Relation::new(target, &columns, catalog),
            partition: (target.oid != oid).then(|| Relation::new(table, &columns, catalog)),
            // Without the OID it has no indexes, whose expressions may need objects that are not archived.
            codec: TableCodec::new(&TableDescriptor { oid: Oid::NONE, ..table.clone() }, catalog)?,
            identity: catalog.identity_columns(table).unwrap_or_default(),
            to_target: ColumnMap::between(target, table)?,
            actions,
        }))
    }

    pub(super) fn sends_truncate(&self) -> bool {
        self.partition.is_none() && self.actions.iter().any(|(action, _)| *action == TriggerEvent::Truncate)
    }

    pub(super) fn new_row(&self, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
        self.target_row(key, row, self.codec.live_columns())
    }

    pub(super) fn old_row(&self, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
        self.target_row(key, row, &self.identity)
    }

    fn target_row(&self, key: &[u8], row: &[u8], wanted: &[usize]) -> Result<Vec<Datum>> {
        let mut values = vec![Datum::Null; self.codec.width()];
        self.codec.decode(&self.codec.key_from_suffix(key), row, wanted, &mut values)?;
        Ok(if self.to_target.is_same() { values } else { self.to_target.up(&values) })
    }

    /// Applies actions, row filters and the column list to a change of whole rows. To a subscriber, an updated row that
    /// enters the filters is inserted, and one that leaves them is deleted.
    pub(super) fn publish(&self, change: RowEvent, eval: &EvalContext<'_>) -> Result<Option<RowEvent>> {
        Ok(match change {
            RowEvent::Insert { new } => {
                self.sent(TriggerEvent::Insert, new, eval)?.map(|new| RowEvent::Insert { new })
            }
            RowEvent::Update { old: None, new } => {
                self.sent(TriggerEvent::Update, new, eval)?.map(|new| RowEvent::Update { old: None, new })
            }
            RowEvent::Update { old: Some(old), new } => {
                match (
                    self.sent(TriggerEvent::Update, old, eval)?,
                    self.sent(TriggerEvent::Update, new, eval)?,
                ) {
                    (None, None) => None,
                    (None, Some(new)) => Some(RowEvent::Insert { new }),
                    (old, None) => Some(RowEvent::Delete { old }),
                    (old, Some(new)) => Some(RowEvent::Update { old, new }),
                }
            }
            RowEvent::Delete { old: Some(old) } => {
                self.sent(TriggerEvent::Delete, old, eval)?.map(|old| RowEvent::Delete { old: Some(old) })
            }
            RowEvent::Delete { old: None } => Some(RowEvent::Delete { old: None }),
        })
    }

    /// The listed columns of a row, if it is sent.
    fn sent(
        &self,
        action: TriggerEvent,
        row: Vec<Datum>,
        eval: &EvalContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        let Some((_, filters)) = self.actions.iter().find(|(it, _)| *it == action) else { return Ok(None) };
        let mut passes = filters.is_empty();
        for filter in filters {
            passes = passes || filter.passes(eval, &row)?;
        }
        let columns = &self.relation.columns;
        Ok(passes.then(|| match columns.len() == row.len() {
            true => row,
            false => columns.iter().map(|column| row[column.number as usize - 1].clone()).collect(),
        }))
    }
}

impl Selection {
    fn publications_of<'c>(
        &self,
        table: &'c TableDescriptor,
        catalog: &'c CatalogSnapshot,
    ) -> Result<Vec<PublishedAs<'c>>> {
        match self {
            Selection::AllTables => Ok(vec![]),
            Selection::AllPublications => Ok(catalog.publications_of(table).collect()),
            Selection::Publications(names) => {
                let found = names.iter().map(|name| catalog.require_publication(name));
                found
                    .filter_map(|found| found.map(|it| catalog.published_as(it, table)).transpose())
                    .collect()
            }
        }
    }
}

impl Relation {
    fn new(table: &TableDescriptor, listed: &[&str], catalog: &CatalogSnapshot) -> Arc<Relation> {
        let identity = catalog.identity_columns(table).unwrap_or_default();
        let columns =
            table.live_columns().filter(|it| listed.contains(&&it.name[..])).map(|it| RelationColumn {
                number: it.number,
                name: it.name.clone(),
                ty: it.ty,
                base: catalog.base_type(it.ty),
                is_identity: identity.contains(&(it.number as usize - 1)),
            });
        Arc::new(Relation {
            oid: table.oid,
            schema: schema_name(catalog, table.schema),
            name: table.name.clone(),
            identity: table.replica_identity,
            columns: columns.collect(),
        })
    }
}

/// The names of the published columns, on which all publications must agree.
fn common_columns<'c>(
    first: &PublishedAs<'c>,
    all: &[PublishedAs<'c>],
    catalog: &CatalogSnapshot,
) -> Result<Vec<&'c str>> {
    let names = |it: &PublishedAs<'c>| Vec::from_iter(it.sent_columns().map(|column| &column.name[..]));
    let common = names(first);
    if all.iter().all(|other| names(other) == common) {
        return Ok(common);
    }
    let (schema, name) = (schema_name(catalog, first.target.schema), &first.target.name);
    let message =
        format!("cannot use different column lists for table \"{schema}.{name}\" in different publications");
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

/// There are none if one publication of the action has none.
fn row_filters(
    published: &[PublishedAs<'_>],
    action: TriggerEvent,
    catalog: &CatalogSnapshot,
) -> Result<Vec<Compiled>> {
    let mut filters = vec![];
    for it in published.iter().filter(|it| it.publication.actions.contains(&action)) {
        let Some(text) = it.filter else { return Ok(vec![]) };
        let mut filter = bind_stored_expr(catalog, text, Some(it.target), Some(TypeRef::of(Oid::BOOL)))?;
        sql_bind::bind::virtuals::expand_row(&mut filter, it.target, catalog)?;
        filters.push(compile(&filter, &|column| usize::try_from(column.column - 1).ok())?);
    }
    Ok(filters)
}
