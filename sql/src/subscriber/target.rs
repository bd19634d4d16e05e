//! Maps a published relation to the local table of its name, column by column.

use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Identity, IndexDescriptor, TableDescriptor, schema_name,
};
use sql_types::Result;
use sql_types::quote::quote_identifier;
use sql_types::types::TypeRef;

use super::pgoutput::Relation;

/// All names are quoted.
pub(super) struct Target {
    pub(super) name: String,
    pub(super) own_rows: String,
    pub(super) is_partitioned: bool,
    /// They have the publisher's order.
    pub(super) columns: Vec<TargetColumn>,
    /// These are all columns that are not generated, published or not.
    pub(super) writable: Vec<String>,
    /// Whether the comparisons can match only one row.
    pub(super) is_unique: bool,
}

pub(super) struct TargetColumn {
    pub(super) name: String,
    pub(super) ty: TypeRef,
    /// UPDATE cannot set a column that is GENERATED ALWAYS AS IDENTITY.
    pub(super) is_updatable: bool,
    /// The old value is compared by this equality operator.
    pub(super) operator: Option<String>,
    /// It is compared by its text, which tells 1.0 from 1.00 and needs no operator.
    pub(super) compares_text: bool,
}

impl TargetColumn {
    pub(super) fn is_compared(&self) -> bool {
        self.operator.is_some() || self.compares_text
    }
}

impl Target {
    pub(super) fn new(
        relation: &Relation,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<Target> {
        let (mut local, mut identity) = (vec![], vec![]);
        for published in &relation.columns {
            let column = relation.name.column(table, &published.name)?;
            identity.extend(published.is_in_identity.then_some(column.number));
            local.push(column);
        }
        let indexes = Vec::from_iter(catalog.indexes_of(table.oid).filter(|it| finds_equal_values(it)));
        let key = indexes.iter().find(|index| identifies_rows(index, table, &identity));
        let columns = local.into_iter().map(|column| {
            let has_it = |index: &&IndexDescriptor| index.columns.iter().any(|it| it.column == column.number);
            let (has_operator, compares_text) = match key {
                _ if !identity.contains(&column.number) => (false, false),
                _ if !relation.has_full_identity => (true, false),
                Some(key) => (has_it(key), false),
                None => (indexes.iter().any(has_it), true),
            };
            let ty = catalog.base_type(column.ty);
            TargetColumn {
                name: quote_identifier(&column.name),
                ty,
                is_updatable: column.identity != Some(Identity::Always),
                operator: has_operator.then(|| equality(ty, catalog)),
                compares_text,
            }
        });
        let writable = table.live_columns().filter(|column| column.generated.is_none());
        Ok(Target {
            name: relation.name.quoted(),
            own_rows: relation.name.own_rows(table.partitioned.is_some()),
            is_partitioned: table.partitioned.is_some(),
            columns: columns.collect(),
            writable: writable.map(|column| quote_identifier(&column.name)).collect(),
            is_unique: key.is_some(),
        })
    }
}

/// The types in other indexes, such as `point`, may have no equality operator.
fn finds_equal_values(index: &IndexDescriptor) -> bool {
    index.is_valid() && matches!(index.method, AccessMethod::Btree | AccessMethod::Hash)
}

/// Whether an index is unique at all times, over columns of the replica identity.
fn identifies_rows(index: &IndexDescriptor, table: &TableDescriptor, identity: &[i16]) -> bool {
    let is_usable =
        |number: i16| identity.contains(&number) && table.column(number).is_some_and(|it| it.not_null);
    index.unique
        && index.predicate.is_none()
        && !index.deferral.is_deferrable()
        && index.columns.iter().all(|it| is_usable(it.column))
}

/// The search path is empty, so the operator of an extension's type needs its schema.
fn equality(ty: TypeRef, catalog: &CatalogSnapshot) -> String {
    let is_array = sql_types::registry::Registry::get().array_element(ty.oid).is_some();
    match catalog.schema_by_extension(ty.oid) {
        Some(schema) if !is_array => {
            format!("OPERATOR({}.=)", quote_identifier(&schema_name(catalog, schema)))
        }
        _ => "=".to_owned(),
    }
}
