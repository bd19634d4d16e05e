//! A shadow table: each row as it will be when ALTER TABLE is done. Writers maintain it and the job backfills it, like an
//! index.
//!
//! A row has one entry for its next version and those of the indexes of that, where the table's next storage has them. A row
//! that cannot be in the next table has a *rejection* instead, key `table prefix (next storage, index 2³² - 1) · row key`:
//! whoever removes or corrects it takes that away, and while one is left the change cannot happen.

use super::codec::{TableCodec, position};
use super::index::{Entries, Entry, IndexCodec, IndexSource};
use super::index_expr::IndexExpr;
use super::violation::{check_violated, contains_nulls};
use crate::expr::{Compiled, EvalContext};
use sql_catalog::catalog::{CatalogSnapshot, IndexState, ShadowTableDescriptor, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind, rewrite};
use sql_syntax::words::Deferral;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use storage::engine::Span;
use storage::key::{prefix_span, table_prefix};

/// The index number of rejections.
const REJECTIONS: u32 = u32::MAX;

#[derive(Debug)]
pub struct ShadowTable {
    /// The table as it will be.
    next: Arc<TableCodec>,
    /// `None`: the rows stay as they are.
    change: Option<ColumnChange>,
}

/// New values for one column.
#[derive(Debug)]
struct ColumnChange {
    column: usize,
    /// Its value, over a row as it is.
    value: Compiled,
    /// The checks that read the column, each with its error.
    checks: Vec<(Compiled, SqlError)>,
    merges: bool,
}

impl ColumnChange {
    fn new(
        shadow_table: &ShadowTableDescriptor,
        column: usize,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<ColumnChange> {
        let (next, boolean) = (&shadow_table.table, Some(TypeRef::of(Oid::BOOL)));
        let is_changed =
            |e: &Expr| matches!(e.kind, ExprKind::Column(c) if c.column == next.columns[column].number);
        let mut checks = vec![];
        for check in next.checks.iter().filter(|check| !check.not_valid) {
            let IndexExpr { bound, compiled, .. } = IndexExpr::new(&check.expr, boolean, next, catalog)?;
            if rewrite::any(&bound, &is_changed) {
                checks.push((compiled, check_violated(catalog, next, check)));
            }
        }
        let value = IndexExpr::new(&shadow_table.value, Some(next.columns[column].ty), table, catalog)?;
        Ok(ColumnChange { column, value: value.into_compiled(), checks, merges: shadow_table.merges })
    }
}

/// One of the things that are stored of each next row: itself, or an entry of one of its indexes.
#[derive(Clone, Debug)]
pub(super) struct Part {
    shadow_table: Arc<ShadowTable>,
    /// Which index; `None`: the row.
    index: Option<usize>,
}

impl ShadowTable {
    /// `table` is the table as it is.
    pub fn new(
        shadow_table: &ShadowTableDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<Arc<ShadowTable>> {
        let change = shadow_table
            .column
            .map(|number| ColumnChange::new(shadow_table, position(number), table, catalog));
        Ok(Arc::new(ShadowTable {
            change: change.transpose()?,
            next: TableCodec::new(&shadow_table.table, catalog)?,
        }))
    }

    /// What is beside the indexes of the table as it is.
    pub(super) fn parts(self: &Arc<ShadowTable>) -> impl Iterator<Item = IndexCodec> {
        let indexes = (0..self.next.indexes.len()).map(Some);
        std::iter::once(None).chain(indexes).map(|index| {
            let own = index.map(|at| &self.next.indexes[at]);
            IndexCodec {
                included: None,
                may_have_orphans: false,
                refusal: None,
                oid: own.map_or(self.next.table.primary_key, |own| own.oid),
                name: own.map_or(&self.next.table.name, |own| &own.name).clone(),
                unique: false,
                state: IndexState::WriteOnly,
                constraint: Oid::NONE,
                deferral: Deferral::default(),
                exclusion: None,
                parts: vec![],
                inverted: None,
                paths: None,
                predicate: None,
                nulls_not_distinct: false,
                prefix: own.map_or(self.next.prefix(), |own| &own.prefix).to_vec(),
                next: Some(Part { shadow_table: self.clone(), index }),
            }
        })
    }

    pub(super) fn next(&self) -> &TableCodec {
        &self.next
    }

    pub(super) fn holds(&self, key: &[u8]) -> bool {
        let span = self.next.storage_span();
        span.lo[..] <= *key && *key < span.hi[..]
    }

    /// Where rejections are located.
    pub fn rejections(&self) -> Span {
        prefix_span(&self.rejection(&[]))
    }

    /// The row key's columns of a rejection.
    pub fn rejected<'k>(&self, rejection: &'k [u8]) -> &'k [u8] {
        &rejection[self.rejection(&[]).len()..]
    }

    fn rejection(&self, row_suffix: &[u8]) -> Vec<u8> {
        [&table_prefix(self.next.table.storage_id, REJECTIONS)[..], row_suffix].concat()
    }

    /// Whether keys over these columns (`None`: perhaps over all) could meet that differ in the table as it is. Where
    /// they cannot, the table's own keys keep them apart.
    fn may_meet(&self, mut columns: impl Iterator<Item = Option<usize>>) -> bool {
        let Some(change) = &self.change else { return false };
        change.merges && columns.any(|column| column.is_none_or(|column| column == change.column))
    }

    /// The next version of a row; the error if there can be none.
    pub fn row(&self, values: &[Datum], eval: &EvalContext<'_>) -> Result<Vec<Datum>> {
        let mut next = values.to_vec();
        let Some(ColumnChange { column, value, checks, .. }) = &self.change else { return Ok(next) };
        next[*column] = value.eval(eval, values)?;
        if next[*column].is_null() && self.next.table.columns[*column].not_null {
            return Err(contains_nulls(&self.next.table, *column));
        }
        for (check, violated) in checks {
            if let Datum::Bool(false) = check.eval(eval, &next)? {
                return Err(violated.clone());
            }
        }
        Ok(next)
    }
}

impl Part {
    pub(super) fn shadow_table(&self) -> &Arc<ShadowTable> {
        &self.shadow_table
    }

    /// As `IndexCodec::entries`.
    pub(super) fn entries(
        &self,
        values: &[Datum],
        row_suffix: &[u8],
        eval: &EvalContext<'_>,
    ) -> Result<Entries> {
        let (shadow_table, next) = (&self.shadow_table, &self.shadow_table.next);
        let Ok(values) = shadow_table.row(values, eval) else {
            let rejection =
                || Entry { key: shadow_table.rejection(row_suffix), value: vec![], exclusive: false };
            return Ok(self.index.is_none().then(rejection).into_iter().collect());
        };
        let key = match next.has_row_id() {
            true => next.key_from_suffix(row_suffix),
            false => next.row_key(&values, 0)?,
        };
        let Some(index) = self.index else {
            let mut value = vec![];
            next.encode_row(&values, &mut value)?;
            let exclusive = shadow_table.may_meet(next.key_columns().map(Some));
            return Ok(Entries::from([Entry { key, value, exclusive }]));
        };
        let index = &next.indexes[index];
        let mut entries = index.entries(&values, next.key_suffix(&key), eval)?;
        let columns = index.parts.iter().map(|part| match part.source {
            IndexSource::Column(column) => Some(column),
            IndexSource::Expression(_) => None,
        });
        let predicate = index.predicate.as_ref().map(|_| None);
        let may_meet = shadow_table.may_meet(columns.chain(predicate));
        entries.iter_mut().for_each(|entry| entry.exclusive &= may_meet);
        Ok(entries)
    }
}
