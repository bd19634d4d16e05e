//! Row ids for tables without a primary key.

use super::{SqlNode, group_value};
use sql_catalog::catalog::keys::key_kind_of;
use sql_catalog::catalog::{CatalogSnapshot, TableGroup};
use sql_plan::table::TableCodec;
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;

impl SqlNode {
    /// The id of a new row, in the range of the rows that it refers to if that range has ids to give. 0 for a table with a
    /// primary key.
    pub async fn row_id_for(
        &self,
        codec: &TableCodec,
        values: &[Datum],
        catalog: &CatalogSnapshot,
    ) -> Result<i64> {
        if !codec.has_row_id() {
            return Ok(0);
        }
        let is_placed = !codec.table.foreign_keys.is_empty() && self.db.ranges().has_span_sets();
        let first = if is_placed { self.first_row_id(codec, values, catalog) } else { None };
        Ok(first.unwrap_or(0) + self.next_row_id().await?)
    }

    fn first_row_id(&self, codec: &TableCodec, values: &[Datum], catalog: &CatalogSnapshot) -> Option<i64> {
        let table = codec.table.oid;
        let group =
            catalog.compiled.get_or_make(table, || Ok(Arc::new(TableGroup::of(catalog, table)))).ok()?;
        let group = Option::as_ref(&group)?;
        let column = usize::try_from(group.keyless_column(table)? - 1).ok()?;
        let (value, ty) =
            (values.get(column).filter(|value| !value.is_null())?, codec.column_type(column).oid);
        let key = group.first().key_of(&group_value(value, ty, key_kind_of(ty, catalog)?).ok()?)?;
        group.first_row_id(table, &self.db.ranges().find(&key)?.spans)
    }
}
