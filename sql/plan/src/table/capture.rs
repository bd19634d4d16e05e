//! What logical replication asks of the writers of a table.

use sql_bind::bind::{TextKind, stored_mentions};
use sql_catalog::catalog::{CatalogSnapshot, PublishedAs, TableDescriptor, TablespaceDescriptor};
use sql_syntax::words::{ReplicaIdentity, TriggerEvent};
use sql_types::version::Behavior;
use sql_types::{Result, SqlError, SqlState};

#[derive(Debug)]
pub struct TableCapture {
    pub is_publishable: bool,
    /// Its changes go to the change log.
    pub is_captured: bool,
    /// It has a tablespace, so its changes must stay where its rows are.
    pub is_placed: bool,
    /// The positions of the columns of its replica identity.
    pub identity: Option<Vec<usize>>,
    /// The published actions for which that identity is not enough.
    refused: Vec<(TriggerEvent, Refusal)>,
}

#[derive(Debug)]
enum Refusal {
    Always(SqlError),
    /// The identity has a generated column that is not sent. PostgreSQL 15 allows that.
    ForGenerated(SqlError),
}

impl TableCapture {
    pub(super) fn of(table: &TableDescriptor, catalog: &CatalogSnapshot) -> TableCapture {
        let identity = catalog.identity_columns(table);
        let refused = [TriggerEvent::Update, TriggerEvent::Delete]
            .into_iter()
            .filter_map(|event| Some((event, refusal(table, identity.as_deref(), event, catalog)?)))
            .collect();
        TableCapture {
            is_publishable: catalog.is_publishable(table),
            is_captured: catalog.captures(table),
            is_placed: catalog.tablespace_of(table) != TablespaceDescriptor::DEFAULT,
            identity,
            refused,
        }
    }

    #[inline]
    pub fn allows_all(&self) -> bool {
        self.refused.is_empty()
    }

    /// Fails with 55000 or 42P10 if a subscriber could not repeat such a change.
    #[inline]
    pub fn allow(&self, event: TriggerEvent, behavior: &Behavior) -> Result<()> {
        match self.refused.iter().find(|(refused, _)| *refused == event) {
            Some((_, Refusal::Always(error))) => Err(error.clone()),
            Some((_, Refusal::ForGenerated(error))) if behavior.publishes_generated_columns => {
                Err(error.clone())
            }
            _ => Ok(()),
        }
    }
}

fn refusal(
    table: &TableDescriptor,
    identity: Option<&[usize]>,
    event: TriggerEvent,
    catalog: &CatalogSnapshot,
) -> Option<Refusal> {
    let published: Vec<_> =
        catalog.publications_of(table).filter(|it| it.publication.actions.contains(&event)).collect();
    if published.is_empty() || table.partitioned.is_some() {
        return None;
    }
    let (verb, plural, gerund) = match event {
        TriggerEvent::Update => ("update", "updates", "updating"),
        _ => ("delete from", "deletes", "deleting from"),
    };
    let cannot = format!("cannot {verb} table \"{}\"", table.name);
    // The target's columns have the same names, but may have other numbers.
    let key_of = |it: &PublishedAs<'_>| -> Vec<i16> {
        let columns = identity.unwrap_or_default().iter();
        columns.filter_map(|at| Some(it.target.column_named(&table.columns[*at].name)?.number)).collect()
    };
    let is_full = table.replica_identity == ReplicaIdentity::Full;
    let filters_by_others = |it: &PublishedAs<'_>| {
        let read =
            it.filter.map(|text| stored_mentions(catalog, text, TextKind::Value(Some(it.target), None)));
        read.is_some_and(|read| read.columns.iter().any(|used| !key_of(it).contains(&used.column)))
    };
    let omits_key = |it: &PublishedAs<'_>| {
        it.columns.is_some_and(|listed| is_full || key_of(it).iter().any(|number| !listed.contains(number)))
    };
    let omits_generated =
        |it: &PublishedAs<'_>| key_of(it).iter().any(|key| it.sent_columns().all(|sent| sent.number != *key));
    let detail =
        if !is_full && published.iter().any(filters_by_others) {
            "Column used in the publication WHERE expression is not part of the replica identity."
        } else if published.iter().any(omits_key) {
            "Column list used by the publication does not cover the replica identity."
        } else if published.iter().any(omits_generated) {
            let detail = "Replica identity must not contain unpublished generated columns.";
            return Some(Refusal::ForGenerated(
                SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, cannot).with_detail(detail),
            ));
        } else {
            return identity.is_none().then(|| {
                let message =
                    format!("{cannot} because it does not have a replica identity and publishes {plural}");
                Refusal::Always(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(
                    format!("To enable {gerund} the table, set REPLICA IDENTITY using ALTER TABLE."),
                ))
            });
        };
    Some(Refusal::Always(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, cannot).with_detail(detail)))
}
