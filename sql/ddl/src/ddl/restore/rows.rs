//! The rows of restored tables. They are rewritten, value by value, where a stored value of a user-defined type holds OIDs, or
//! a key the place of an enum's label, and where the backup has those of all partitions in one place. The entries of indexes
//! are made from the new values then. Rows that a replication slot follows take the same way, and are logged as inserts.

use super::oids::Renumbering;
use super::source::RestoreSource;
use crate::ddl::change;
use crate::ddl::duplicate::copy_rows;
use crate::ddl::fill::Filler;
use crate::ddl::migrate::partition_of;
use crate::ddl::rewrite::{filled_indexes, write_row};
use sql_catalog::catalog::keys::out_of_line_prefix;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, DomainRules, EvalContext};
use sql_plan::table::{Partitions, TableCodec};
use sql_runtime::access::ExecContext;
use sql_runtime::capture::{follow_level, is_captured, log_row};
use sql_state::shared::backups::SnapshotScan;
use sql_syntax::words::TriggerEvent;
use sql_types::types::{ArrayValue, Datum, TypeLookup, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::key::prefix_span;
use txn::KvBlock;

pub(super) fn has_user_types(table: &TableDescriptor) -> bool {
    table.live_columns().any(|column| column.ty.oid >= Oid::FIRST_USER)
}

/// From the types of one catalog to those of another.
pub(super) struct Translation<'t> {
    pub(super) source: &'t RestoreSource,
    /// With the new tables and their indexes.
    pub(super) here: &'t CatalogSnapshot,
    pub(super) oids: &'t Renumbering,
}

impl Translation<'_> {
    pub(super) fn new_table(&self, old: &TableDescriptor) -> Result<&TableDescriptor> {
        self.here
            .table(self.oids.of(old.oid))
            .ok_or_else(|| SqlError::internal("a restored table is not there"))
    }

    /// Fills the counterparts of some tables. `may_differ`: whether a table's bytes may be wrong here.
    pub(super) async fn fill(
        &self,
        tables: &[&TableDescriptor],
        may_differ: impl Fn(&TableDescriptor) -> bool,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let then = &self.source.catalog;
        let mut together: BTreeMap<Oid, Vec<Oid>> = BTreeMap::new();
        for &old in tables.iter().filter(|table| table.partitioned.is_none()) {
            let is_followed = self.is_followed(self.new_table(old)?, cx).await?;
            match self.source.holder(old) {
                Some(whole) => together.entry(whole).or_default().push(old.oid),
                None if is_followed || may_differ(old) => self.rows(old.oid, &[old.oid], cx).await?,
                None => copy_rows(&*self.source.data_snapshot, (then, old), self.new_table(old)?, cx).await?,
            }
        }
        for (whole, partitions) in together {
            self.rows(whole, &partitions, cx).await?;
        }
        Ok(())
    }

    /// Whether a slot needs the rows of a new table. The lock makes a slot that is created later wait for them.
    async fn is_followed(&self, new: &TableDescriptor, cx: &mut ExecContext<'_>) -> Result<bool> {
        if new.database != cx.info.database {
            return Ok(false);
        }
        change::exclude_users(cx, new).await?;
        follow_level(self.here, new, cx);
        Ok(is_captured(&*TableCodec::of(self.here, new.oid)?, cx.txn))
    }

    /// Reads the storage of one table for the rows of `wanted`: the table itself, or partitions whose rows it holds.
    async fn rows(&self, stored: Oid, wanted: &[Oid], cx: &mut ExecContext<'_>) -> Result<()> {
        let then = &self.source.catalog;
        let old = TableCodec::of(then, stored)?;
        let partitions = old.table.partitioned.as_ref().map(|_| Partitions::of(then, stored)).transpose()?;
        let domains = self.changed_domains(&old.table)?;
        let (mut targets, mut indexes) = (BTreeMap::new(), vec![]);
        for table in wanted {
            let new = TableCodec::of(self.here, self.oids.of(*table))?;
            let first = indexes.len();
            indexes.extend(filled_indexes(&new));
            targets.insert(*table, (first, new));
        }
        let mut filler = Filler::new(cx, indexes);
        // Indexes of partitions are those of their table, whose owner has made them.
        let owner = self.here.table(self.oids.of(stored)).or(targets.values().next().map(|it| &it.1.table));
        let owner = cx.info.of_owner(self.here, owner.map_or(old.table.owner, |table| table.owner));
        let eval = EvalContext { call: CallContext::new(&owner, self.here), params: &[] };
        let (mut scan, mut block) = (self.source.data_snapshot.scan(old.span()), KvBlock::default());
        let mut values = vec![Datum::Null; old.width()];
        let mut large = LargeValues { source: self.source, scan: None, block: KvBlock::default(), at: 0 };
        while scan.next_block(&mut block).await? {
            for at in 0..block.len() {
                let whole = large.inline(&old, block.key(at), block.row(at)).await?;
                old.decode(block.key(at), &whole, old.live_columns(), &mut values)?;
                let table =
                    partitions.as_ref().map_or(Ok(stored), |all| partition_of(all, &eval, &values))?;
                let Some((first, new)) = targets.get(&table) else { continue };
                for &column in old.live_columns() {
                    let then = std::mem::replace(&mut values[column], Datum::Null);
                    values[column] = self.value(old.column_type(column).oid, then)?;
                }
                domains.iter().try_for_each(|(column, rules)| rules.check(&eval, &values[*column]))?;
                filler.count_from(*first);
                let mut row = vec![];
                new.encode_row(&values, &mut row)?;
                let key = write_row(cx, &mut filler, new, (&values, &row), &eval).await?;
                if new.table.database == cx.info.database && is_captured(new, cx.txn) {
                    log_row(cx, new, TriggerEvent::Insert, [Some((&key[..], &row[..])), None])?;
                    cx.txn.open(cx.node).spill_if_needed().await.map_err(txn_error)?;
                }
                filler.write_if_full(cx).await?;
            }
            cx.cancel.check()?;
        }
        cx.info.end_security_context(&owner);
        filler.finish(cx).await?;
        cx.txn.open(cx.node).spill_if_needed().await.map_err(txn_error)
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

/// Reads the out-of-line values of a table in a backup, which have the order of their rows.
struct LargeValues<'s> {
    source: &'s RestoreSource,
    /// It is opened for the first value.
    scan: Option<Box<dyn SnapshotScan>>,
    block: KvBlock,
    at: usize,
}

impl LargeValues<'_> {
    /// Returns the next row with its values in line.
    async fn inline<'r>(&mut self, codec: &TableCodec, key: &[u8], row: &'r [u8]) -> Result<Cow<'r, [u8]>> {
        let mut values = vec![];
        for key in codec.value_keys((key, row), codec.live_columns())? {
            values.push(self.skip_to(&codec.table, &key).await?);
        }
        if values.is_empty() {
            return Ok(Cow::Borrowed(row));
        }
        codec.inline(row, codec.live_columns(), &values)?.map(Cow::Owned).ok_or_else(|| codec.missing_value())
    }

    async fn skip_to(&mut self, table: &TableDescriptor, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let scan = self
            .scan
            .get_or_insert_with(|| self.source.data_snapshot.scan(prefix_span(&out_of_line_prefix(table))));
        loop {
            if let Some(at) = (self.at..self.block.len()).find(|at| self.block.key(*at) >= key) {
                self.at = at;
                return Ok((self.block.key(at) == key).then(|| self.block.row(at).to_vec()));
            }
            self.at = 0;
            if !scan.next_block(&mut self.block).await? {
                return Ok(None);
            }
        }
    }
}

/// What a domain and those below it require: NOT NULL, and checks, each with whether it is NOT VALID.
fn rules(catalog: &CatalogSnapshot, ty: Oid) -> Vec<(bool, Vec<(bool, &str)>)> {
    let chain = std::iter::successors(catalog.domain(ty), |domain| catalog.domain(domain.base.oid));
    chain
        .map(|it| (it.not_null, it.checks.iter().map(|check| (check.not_valid, &*check.expr)).collect()))
        .collect()
}
