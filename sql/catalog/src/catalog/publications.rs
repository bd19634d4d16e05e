//! Which publications have a table, and what identifies its rows to a replica.

use sql_syntax::words::ReplicaIdentity;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::sagas::SAGA_SCHEMA;
use super::{
    Capture, CatalogSnapshot, Column, Descriptor, IndexDescriptor, Persistence, PublicationDescriptor,
    PublicationMember, TableDescriptor,
};

/// How one publication sends the changes of a table.
#[derive(Clone, Copy, Debug)]
pub struct PublishedAs<'c> {
    pub publication: &'c PublicationDescriptor,
    /// The table itself, or a partitioned table above it.
    pub target: &'c TableDescriptor,
    /// The number of levels between the two.
    pub levels_up: usize,
    /// The column list and the row filter are over the target.
    pub columns: Option<&'c [i16]>,
    pub filter: Option<&'c str>,
}

impl<'c> PublishedAs<'c> {
    /// The columns of the target that are sent. A column list takes precedence over `publish_generated_columns`.
    pub fn sent_columns(self) -> impl Iterator<Item = &'c Column> {
        self.target.live_columns().filter(move |column| match self.columns {
            Some(listed) => listed.contains(&column.number),
            None => column.generated.is_none() || self.publication.sends_generated && !column.is_virtual,
        })
    }
}

impl Descriptor {
    /// The memberships of a table or a schema.
    pub fn publications(&self) -> &[PublicationMember] {
        match self {
            Descriptor::Table(table) => &table.publications,
            Descriptor::Schema(schema) => &schema.publications,
            _ => &[],
        }
    }

    pub fn membership(&self, publication: Oid) -> Option<&PublicationMember> {
        self.publications().iter().find(|member| member.publication == publication)
    }
}

impl CatalogSnapshot {
    pub fn capture(&self) -> Capture {
        match self.get(self.database).map(|found| &**found) {
            Some(Descriptor::Database(database)) => database.capture,
            _ => Capture::Off,
        }
    }

    /// In the order of their names.
    pub fn publications(&self) -> impl Iterator<Item = &PublicationDescriptor> {
        self.publications.keys().filter_map(|name| self.publication(name))
    }

    pub fn publication(&self, name: &str) -> Option<&PublicationDescriptor> {
        match &**self.get(*self.publications.get(name)?)? {
            Descriptor::Publication(publication) => Some(publication),
            _ => None,
        }
    }

    /// As `publication`, or 42704.
    pub fn require_publication(&self, name: &str) -> Result<&PublicationDescriptor> {
        self.publication(name).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist"))
        })
    }

    /// The tables and schemas that a publication names, in the order in which they were added.
    pub fn publication_members(&self, publication: Oid) -> Vec<(&Descriptor, &PublicationMember)> {
        let mut all: Vec<_> =
            self.objects().filter_map(|it| Some((&**it, it.membership(publication)?))).collect();
        all.sort_unstable_by_key(|(_, member)| member.oid);
        all
    }

    pub fn is_publishable(&self, table: &TableDescriptor) -> bool {
        table.is_base_table()
            && table.persistence == Persistence::Permanent
            && self.schema(SAGA_SCHEMA) != Some(table.schema)
            && self.view(table.oid).is_none()
    }

    /// `None`: the publication does not send the table's changes.
    pub fn published_as<'c>(
        &'c self,
        publication: &'c PublicationDescriptor,
        table: &'c TableDescriptor,
    ) -> Option<PublishedAs<'c>> {
        if !self.is_publishable(table) || table.partitioned.is_some() && !publication.via_root {
            return None;
        }
        let membership = |object: Oid| self.get(object)?.membership(publication.oid);
        let is_whole = |table: &TableDescriptor| publication.all_tables || membership(table.schema).is_some();
        let upwards = std::iter::once(table).chain(self.partitioned_above(table)).enumerate();
        let topmost = upwards.filter(|(_, it)| is_whole(it) || membership(it.oid).is_some()).last()?;
        let (levels_up, target) = if publication.via_root { topmost } else { (0, table) };
        let member = membership(target.oid).filter(|_| !is_whole(target));
        let columns = member.and_then(|member| member.columns.as_deref());
        let filter = member.and_then(|member| member.filter.as_deref());
        Some(PublishedAs { publication, target, levels_up, columns, filter })
    }

    pub fn publications_of<'c>(
        &'c self,
        table: &'c TableDescriptor,
    ) -> impl Iterator<Item = PublishedAs<'c>> {
        self.publications().filter_map(move |publication| self.published_as(publication, table))
    }

    /// The tables under whose names a publication sends changes, oldest first.
    pub fn published_tables<'c>(&'c self, publication: &'c PublicationDescriptor) -> Vec<PublishedAs<'c>> {
        let all = self.objects().filter_map(|it| self.published_as(publication, self.table(it.oid())?));
        let mut targets: Vec<_> = all.filter(|it| it.levels_up == 0).collect();
        targets.sort_unstable_by_key(|it| it.target.oid);
        targets
    }

    /// Whether a slot may need the changes of a table.
    pub fn captures(&self, table: &TableDescriptor) -> bool {
        match self.capture() {
            Capture::Off => false,
            Capture::Published => self.publications_of(table).next().is_some(),
            Capture::All => self.is_publishable(table),
        }
    }

    /// The index that is the table's replica identity.
    pub fn identity_index(&self, table: &TableDescriptor) -> Option<&IndexDescriptor> {
        let mut usable =
            self.indexes_of(table.oid).filter(|it| it.is_valid() && !it.deferral.is_deferrable());
        match table.replica_identity {
            ReplicaIdentity::PrimaryKey => usable.find(|index| index.primary),
            ReplicaIdentity::Index => usable.find(|index| index.replica_identity),
            ReplicaIdentity::Full | ReplicaIdentity::Nothing => None,
        }
    }

    /// The positions of the columns of the table's replica identity, if it has one.
    pub fn identity_columns(&self, table: &TableDescriptor) -> Option<Vec<usize>> {
        let index = match table.replica_identity {
            ReplicaIdentity::Full => None,
            _ => Some(self.identity_index(table)?),
        };
        let is_key =
            |number: &i16| index.is_none_or(|index| index.columns.iter().any(|it| it.column == *number));
        Some(
            table
                .live_columns()
                .map(|it| it.number)
                .filter(is_key)
                .map(|number| number as usize - 1)
                .collect(),
        )
    }
}
