//! The partitions of one table in which a test may hold.

use super::clause::{Op, Predicate, Test, bare};
use super::scale::{Scaled, is_same_order, scaled};
use super::slots::{Side, SlotSet, Slots};
use crate::expr::EvalContext;
use crate::plan::partition_tree_read::in_child_table;
use crate::table::{Bounds, IndexSource, KeyPart, KeyValues};
use smallvec::SmallVec;
use sql_bind::bind::same_over;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, SortKey};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// A partitioned table of the partition tree, as one predicate sees it.
#[derive(Debug)]
pub(super) struct Level {
    slots: Arc<Slots>,
    /// From the table that the statement names to this one.
    columns: ColumnMap,
    /// By operand: the part of the key that it is.
    parts: Vec<Option<usize>>,
}

/// What the tests beside one, under AND, say of a part of the key.
#[derive(Clone, Debug)]
enum Known {
    Nothing,
    Present,
    /// It may be null.
    Is(Datum),
}

/// Returns the `citext` of which an expression is the collation key, if that key is just the text in lower case, as in bounds.
fn folded_citext<'e>(expr: &'e Expr, catalog: &CatalogSnapshot) -> Option<(&'e Expr, Oid)> {
    let (value, collation) = expr.as_collation_key()?;
    let is_folded =
        catalog.base_type(value.ty).oid == Oid::CITEXT && catalog.sort_collation(collation).is_none();
    is_folded.then(|| (bare(value), Oid::CITEXT))
}

impl Level {
    pub(super) fn new(
        catalog: &CatalogSnapshot,
        named: Oid,
        table: Oid,
        predicate: &Predicate,
    ) -> Result<Level> {
        let find =
            |oid| catalog.table(oid).ok_or_else(|| SqlError::internal("a child table that is not there"));
        let columns = ColumnMap::between(find(named)?, find(table)?)?;
        let mut level = Level { slots: Slots::of(catalog, table)?, columns, parts: vec![] };
        let parts = predicate.operands.iter().map(|operand| {
            let (expr, ty) = folded_citext(&operand.expr, catalog).unwrap_or((&operand.expr, operand.ty));
            level.key().iter().position(|part| level.is(expr, ty, predicate.range, part))
        });
        level.parts = parts.collect();
        Ok(level)
    }

    /// Whether the predicate says anything of the key.
    pub(super) fn is_restricted(&self) -> bool {
        self.parts.iter().any(Option::is_some)
    }

    pub(super) fn is_default(&self, partition: Oid) -> bool {
        self.slots.partitions.default == Some(partition)
    }

    /// Whether the ranges lie in an order of rows, and if so, whether it descends.
    pub(super) fn sorts(
        &self,
        order: &[SortKey],
        predicate: &Predicate,
        catalog: &CatalogSnapshot,
    ) -> Option<bool> {
        let descending = order.first()?.descending;
        let fits = |(key, part): (&SortKey, &KeyPart)| {
            let ty = catalog.base_type(key.expr.ty).oid;
            key.descending == descending && self.is(bare(&key.expr), ty, predicate.range, part)
        };
        let has_ranges = matches!(self.slots.partitions.bounds, Bounds::Range(_));
        (has_ranges && order.iter().zip(self.key()).all(fits)).then_some(descending)
    }

    /// In the order of their bounds.
    pub(super) fn partitions(&self, test: &Test, eval: &EvalContext<'_>) -> Result<Vec<Oid>> {
        let known: SmallVec<Known, 2> = std::iter::repeat_n(Known::Nothing, self.key().len()).collect();
        Ok(self.slots.partitions_of(&self.slots_of(test, &known, eval)?))
    }

    fn key(&self) -> &[KeyPart] {
        &self.slots.partitions.parts
    }

    /// Whether an expression over the named table, compared as a `ty`, is a part of the key.
    fn is(&self, expr: &Expr, ty: Oid, range: FromIndex, part: &KeyPart) -> bool {
        is_same_order(ty, part.ty.oid)
            && match (&part.source, &expr.kind) {
                (
                    IndexSource::Column(at),
                    ExprKind::Column(ColumnRef { levels_up: 0, range: own, column }),
                ) => *own == range && self.columns.number(*column) == Some(*at as i16 + 1),
                (IndexSource::Column(_), _) => false,
                (IndexSource::Expression(stored), _) => in_child_table(expr, range, &self.columns)
                    .is_ok_and(|own| stored.forms().any(|form| same_over(&own, bare(form), range))),
            }
    }

    fn slots_of(&self, test: &Test, known: &[Known], eval: &EvalContext<'_>) -> Result<SlotSet> {
        match test {
            Test::Any(items) => {
                let sets = items.iter().map(|item| self.slots_of(item, known, eval));
                sets.collect::<Result<Vec<_>>>().map(SlotSet::union)
            }
            Test::All(items) => {
                let mut known: SmallVec<Known, 2> = known.into();
                if known.len() > 1 {
                    self.learn(test, &mut known, eval);
                }
                let narrowed = |set: SlotSet, item| Ok(set.common(&self.slots_of(item, &known, eval)?));
                items.iter().try_fold(self.slots.all(), narrowed)
            }
            Test::Null { operand, is_null } => match (self.parts[*operand], is_null) {
                (None, _) => Ok(self.slots.all()),
                (Some(part), true) => self.equal(part, Datum::Null, known, eval),
                (Some(part), false) => Ok(self.present(part, known)),
            },
            Test::Compare { operand, op, value, ty } => {
                let Some(part) = self.parts[*operand] else { return Ok(self.slots.all()) };
                match (self.scaled(part, value, *ty, eval), op) {
                    (Some(Scaled::Exact(value)), Op::Eq) => self.equal(part, value, known, eval),
                    (Some(value), _) => Ok(self.compared(part, *op, value, known)),
                    (None, _) => Ok(self.present(part, known)),
                }
            }
        }
    }

    fn scaled(&self, part: usize, value: &Datum, ty: Oid, eval: &EvalContext<'_>) -> Option<Scaled> {
        let part = &self.key()[part];
        scaled(value, ty, part.ty.oid, eval).filter(|_| part.can_prune_by(ty))
    }

    /// Notes what a test says of single parts.
    fn learn(&self, test: &Test, known: &mut [Known], eval: &EvalContext<'_>) {
        let (operand, new) = match test {
            Test::All(items) => return items.iter().for_each(|item| self.learn(item, known, eval)),
            Test::Any(_) => return,
            Test::Null { operand, is_null: true } => (operand, Known::Is(Datum::Null)),
            Test::Compare { operand, op: Op::Eq, value, ty } => {
                match self.parts[*operand].and_then(|part| self.scaled(part, value, *ty, eval)) {
                    Some(Scaled::Exact(value)) => (operand, Known::Is(value)),
                    _ => (operand, Known::Present),
                }
            }
            Test::Null { operand, .. } | Test::Compare { operand, .. } => (operand, Known::Present),
        };
        if let Some(part) = self.parts[*operand]
            && !matches!(known[part], Known::Is(_))
        {
            known[part] = new;
        }
    }

    fn is_hashed(&self) -> bool {
        matches!(self.slots.partitions.bounds, Bounds::Hash { .. })
    }

    /// Where a part has a value, or is null.
    fn equal(&self, part: usize, value: Datum, known: &[Known], eval: &EvalContext<'_>) -> Result<SlotSet> {
        let of = |(at, known): (usize, &Known)| match known {
            _ if at == part => Some(value.clone()),
            Known::Is(value) => Some(value.clone()),
            Known::Nothing | Known::Present => None,
        };
        let key: KeyValues = known.iter().enumerate().map_while(of).collect();
        Ok(match self.is_hashed() {
            true if key.len() == known.len() => self.slots.hashed(eval, &key)?,
            true => self.slots.all(),
            false if value.is_null() || key.iter().any(Datum::is_null) => self.slots.null(),
            false => self.or_null(self.slots.between((&key, Side::Before), (&key, Side::After)), part, known),
        })
    }

    /// Where a part is not null.
    fn present(&self, part: usize, known: &[Known]) -> SlotSet {
        match self.is_hashed() {
            true => self.slots.all(),
            false => self.or_null(self.slots.between((&[], Side::Before), (&[], Side::After)), part, known),
        }
    }

    /// A comparison narrows as far as the parts before its own have values.
    fn compared(&self, part: usize, op: Op, value: Scaled, known: &[Known]) -> SlotSet {
        let of = |known: &Known| match known {
            Known::Is(value) if !value.is_null() => Some(value.clone()),
            _ => None,
        };
        let before: KeyValues = known[..part].iter().map_while(of).collect();
        if self.is_hashed() || before.len() < part {
            return self.present(part, known);
        }
        let key = |value: Datum| before.iter().cloned().chain([value]).collect::<KeyValues>();
        let (low, high, takes_ends) = match value {
            Scaled::Exact(value) => (key(value.clone()), key(value), op.takes(std::cmp::Ordering::Equal)),
            Scaled::Between(low, high) => (key(low), key(high), true),
        };
        let (from, to) = if takes_ends { (Side::Before, Side::After) } else { (Side::After, Side::Before) };
        let below = || self.slots.between((&before, Side::Before), (&high, to));
        let above = || self.slots.between((&low, from), (&before, Side::After));
        let set = match op {
            Op::Lt | Op::Le => below(),
            Op::Gt | Op::Ge => above(),
            Op::Eq => below().common(&above()),
            Op::Ne => SlotSet::union([below(), above()]),
        };
        self.or_null(set, part, known)
    }

    /// A key in which `part` has a value has no range all the same, if another part is null.
    fn or_null(&self, set: SlotSet, part: usize, known: &[Known]) -> SlotSet {
        let may_be_null = |(at, known): (usize, &Known)| {
            at != part && matches!(known, Known::Nothing | Known::Is(Datum::Null))
        };
        match known.iter().enumerate().any(may_be_null) {
            true => SlotSet::union([set, self.slots.null()]),
            false => set,
        }
    }
}
