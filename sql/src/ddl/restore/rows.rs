//! Rows written anew, value by value: a stored value of a user's type holds OIDs, and a key the place of an enum's label.
//! The entries of indexes are made from the new values.

use super::oids::Renumbering;
use super::source::Source;
use crate::catalog::{CatalogSnapshot, TableDescriptor};
use crate::ddl::fill::Filler;
use crate::ddl::rewrite::write_row;
use crate::exec::access::ExecContext;
use crate::expr::{CallContext, DomainRules, EvalContext};
use crate::table::TableCodec;
use crate::types::{ArrayValue, Datum, TypeLookup, TypeRef};
use crate::{Oid, Result, SqlError};
use std::sync::Arc;
use txn::KvBlock;

pub(super) fn has_user_types(table: &TableDescriptor) -> bool {
    table.live_columns().any(|column| column.ty.oid >= Oid::FIRST_USER)
}

/// From the types of one catalog to those of another.
pub(super) struct Translation<'t> {
    pub(super) source: &'t Source,
    /// With the new table and its indexes.
    pub(super) here: &'t CatalogSnapshot,
    pub(super) oids: &'t Renumbering,
}

impl Translation<'_> {
    pub(super) async fn rows(&self, table: &TableDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
        let old = TableCodec::of(&self.source.catalog, table.oid)?;
        let new = TableCodec::of(self.here, self.oids.of(table.oid))?;
        let domains = self.changed_domains(table)?;
        let indexes = new.indexes.iter().map(|index| index.oid);
        let mut filler = Filler::new(cx, std::iter::once(new.table.primary_key).chain(indexes).collect());
        let owner = cx.info.of_owner(self.here, new.table.owner);
        let eval = EvalContext { call: CallContext::new(&owner, self.here), params: &[] };
        let (mut scan, mut block) = (self.source.image.scan(old.span()), KvBlock::default());
        let mut values = vec![Datum::Null; old.width()];
        while scan.next_block(&mut block).await? {
            for at in 0..block.len() {
                old.decode(block.key(at), block.row(at), old.live_columns(), &mut values)?;
                for &column in old.live_columns() {
                    let then = std::mem::replace(&mut values[column], Datum::Null);
                    values[column] = self.value(old.column_type(column).oid, then)?;
                }
                domains.iter().try_for_each(|(column, rules)| rules.check(&eval, &values[*column]))?;
                write_row(cx, &mut filler, &new, &values, &eval).await?;
            }
            filler.write_if_full(cx).await?;
        }
        cx.info.end_behalf(&owner);
        filler.finish(cx).await
    }

    /// A value of the backup's type `ty`.
    fn value(&self, ty: Oid, value: Datum) -> Result<Datum> {
        if ty < Oid::FIRST_USER {
            return Ok(value);
        }
        let then = &self.source.catalog;
        let base = then.base_type(TypeRef::of(ty)).oid;
        let lost = || SqlError::internal("a value of the backup does not fit its type");
        match value {
            Datum::Enum(label) => self
                .here
                .enum_labels(self.oids.of(base))
                .and_then(|all| all.named(&label.text))
                .ok_or_else(lost),
            Datum::Array(array) => {
                let ArrayValue { element, dims, items } = Arc::unwrap_or_clone(array);
                let items = items.into_iter().map(|item| self.value(element, item)).collect::<Result<_>>()?;
                Ok(Datum::Array(Arc::new(ArrayValue { element: self.oids.of(element), dims, items })))
            }
            Datum::Record(record) => {
                let shapes = then.row_shape(base).zip(self.here.row_shape(self.oids.of(base)));
                let (old, new) = shapes.ok_or_else(lost)?;
                let fields = old.fields.iter().zip(record.iter());
                let fields = fields.map(|(field, (_, value))| self.value(field.base.oid, value.clone()));
                Ok(new.row(fields.collect::<Result<Vec<_>>>()?))
            }
            other => Ok(other),
        }
    }

    /// The columns, by position, whose domain has other rules here: their values have to meet them.
    fn changed_domains(&self, table: &TableDescriptor) -> Result<Vec<(usize, Arc<DomainRules>)>> {
        let mut changed = vec![];
        for (at, column) in table.columns.iter().enumerate().filter(|(_, column)| !column.dropped) {
            let ty = self.oids.of(column.ty.oid);
            let here = rules(self.here, ty);
            if !here.is_empty() && here != rules(&self.source.catalog, column.ty.oid) {
                changed.push((at, DomainRules::of(self.here, ty)?));
            }
        }
        Ok(changed)
    }
}

/// What a domain and those below it ask: NOT NULL, and checks, each with whether it is NOT VALID.
fn rules(catalog: &CatalogSnapshot, ty: Oid) -> Vec<(bool, Vec<(bool, &str)>)> {
    let chain = std::iter::successors(catalog.domain(ty), |domain| catalog.domain(domain.base.oid));
    chain
        .map(|it| (it.not_null, it.checks.iter().map(|check| (check.not_valid, &*check.expr)).collect()))
        .collect()
}
