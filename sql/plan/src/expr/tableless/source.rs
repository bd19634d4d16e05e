//! The sources of a tableless query's rows. Each one fills its own slots of the query's row.

use super::group::RowSet;
use super::scope::{Exprs, passes, unsupported};
use super::{Row, Scope, Sink, TablelessQuery};
use crate::expr::compile::compile_in;
use crate::expr::set_function::table_function_with;
use crate::expr::{Compiled, EvalContext, SetFunction, side_by_side};
use rustc_hash::{FxHashMap, FxHashSet};
use sql_catalog::ir::{FromItem, FromKind, JoinKind, Query, SetOp, SetOpKind};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::ops::Range;
use std::sync::Arc;

#[derive(Debug)]
pub(super) enum Source {
    /// A query without FROM has one row.
    OneRow,
    Scan(Range<usize>, Relation),
    Join(Box<Join>),
}

#[derive(Debug)]
pub(super) enum Relation {
    Functions {
        calls: Vec<SetFunction>,
        ordinality: bool,
    },
    Values(Vec<Exprs>),
    Query(Arc<TablelessQuery>),
    /// This slot holds the rows, as an array of arrays.
    WorkTable(usize),
    SetOperation(Box<SetOperation>),
}

#[derive(Debug)]
pub(super) struct Join {
    kind: JoinKind,
    left: Source,
    right: Source,
    on: Option<Compiled>,
}

#[derive(Debug)]
pub(super) struct SetOperation {
    kind: SetOpKind,
    all: bool,
    left: TablelessQuery,
    right: TablelessQuery,
    /// A recursive query keeps its working table in this slot.
    work_table: Option<usize>,
}

impl Source {
    pub(super) fn of_query(query: &Query, work_table: Option<usize>, scope: &Scope) -> Result<Source> {
        sql_types::stack::check()?;
        if let Some(SetOp { kind, all, left, right, types }) = query.set_op.as_deref() {
            let (left, right) = (TablelessQuery::new(left, scope)?, TablelessQuery::new(right, scope)?);
            let operation = SetOperation { kind: *kind, all: *all, left, right, work_table };
            let first = scope.level(0)?.ranges[0];
            return Ok(Source::Scan(first..first + types.len(), Relation::SetOperation(Box::new(operation))));
        }
        query
            .from
            .iter()
            .try_fold(Source::OneRow, |all, item| Ok(all.cross(Source::of_item(item, query, scope)?)))
    }

    fn of_item(item: &FromItem, query: &Query, scope: &Scope) -> Result<Source> {
        match item {
            FromItem::Range(range) => {
                let (entry, first) =
                    (&query.ranges[range.0 as usize], scope.level(0)?.ranges[range.0 as usize]);
                Ok(Source::Scan(first..first + entry.columns.len(), Relation::new(&entry.kind, scope)?))
            }
            FromItem::Join { kind, left, right, on, .. } => Ok(Source::Join(Box::new(Join {
                kind: *kind,
                left: Source::of_item(left, query, scope)?,
                right: Source::of_item(right, query, scope)?,
                on: scope.optional(on.as_ref())?,
            }))),
        }
    }

    pub(super) fn cross(self, right: Source) -> Source {
        match self {
            Source::OneRow => right,
            left => Source::Join(Box::new(Join { kind: JoinKind::Cross, left, right, on: None })),
        }
    }

    pub(super) fn run(&self, cx: &EvalContext<'_>, row: &mut Row, sink: Sink<'_>) -> Result<bool> {
        match self {
            Source::OneRow => sink(row),
            Source::Join(join) => join.run(cx, row, sink),
            Source::Scan(slots, relation) => relation.run(cx, row.clone(), &mut |values| {
                sql_types::memory::check()?;
                cx.call.around.map_or(Ok(()), |calls| calls.spend(1))?;
                row[slots.clone()]
                    .iter_mut()
                    .zip(values.iter())
                    .for_each(|(slot, value)| slot.clone_from(value));
                sink(row)
            }),
        }
    }

    fn set_null(&self, row: &mut [Datum]) {
        match self {
            Source::OneRow => {}
            Source::Scan(slots, _) => row[slots.clone()].fill(Datum::Null),
            Source::Join(join) => [&join.left, &join.right].into_iter().for_each(|side| side.set_null(row)),
        }
    }
}

impl Join {
    fn run(&self, cx: &EvalContext<'_>, row: &mut Row, sink: Sink<'_>) -> Result<bool> {
        let keeps_right = matches!(self.kind, JoinKind::Right | JoinKind::Full);
        // A right side that is kept cannot be lateral, so a position identifies its row.
        let mut matched = FxHashSet::default();
        let wants_more = self.left.run(cx, row, &mut |row| {
            let (mut position, mut has_match) = (0_usize, false);
            let wants_more = self.right.run(cx, row, &mut |row| {
                position += 1;
                if !passes(self.on.as_ref(), cx, row)? {
                    return Ok(true);
                }
                has_match = true;
                matched.extend(keeps_right.then_some(position));
                sink(row)
            })?;
            if has_match || !matches!(self.kind, JoinKind::Left | JoinKind::Full) {
                return Ok(wants_more);
            }
            self.right.set_null(row);
            sink(row)
        })?;
        if !wants_more || !keeps_right {
            return Ok(wants_more);
        }
        self.left.set_null(row);
        let mut position = 0_usize;
        self.right.run(cx, row, &mut |row| {
            position += 1;
            Ok(matched.contains(&position) || sink(row)?)
        })
    }
}

impl Relation {
    fn new(kind: &FromKind, scope: &Scope) -> Result<Relation> {
        Ok(match kind {
            FromKind::Functions { calls, ordinality } => {
                let calls = calls.iter().map(|call| table_function_with(call, &|arg| compile_in(arg, scope)));
                Relation::Functions { calls: calls.collect::<Result<_>>()?, ordinality: *ordinality }
            }
            FromKind::Values(rows) => {
                Relation::Values(rows.iter().map(|row| scope.exprs(row)).collect::<Result<_>>()?)
            }
            FromKind::Subquery { query, .. } => Relation::Query(Arc::new(TablelessQuery::new(query, scope)?)),
            FromKind::Cte { levels_up, index } => {
                let query = scope.level(*levels_up)?.ctes.get(*index as usize).cloned();
                Relation::Query(query.ok_or_else(|| unsupported("a forward reference in WITH"))?)
            }
            FromKind::WorkTable { levels_up, index } => {
                Relation::WorkTable(scope.level(*levels_up)?.work_tables + *index as usize)
            }
            _ => return Err(unsupported("reading a table")),
        })
    }

    /// Passes the relation's own columns to the sink.
    fn run(&self, cx: &EvalContext<'_>, outer: Row, sink: Sink<'_>) -> Result<bool> {
        match self {
            Relation::Functions { calls, ordinality } => {
                drain(side_by_side(calls, *ordinality, cx, &outer)?, sink)
            }
            Relation::Values(rows) => drain(rows.iter().map(|row| row.eval(cx, &outer)), sink),
            Relation::Query(query) => query.run(cx, &outer, sink),
            Relation::WorkTable(slot) => {
                let items =
                    |array: &Datum| sql_functions::args::array(array).map(|array| array.items.clone());
                drain(items(&outer[*slot])?.iter().map(items), sink)
            }
            Relation::SetOperation(operation) if operation.kind == SetOpKind::Union => {
                operation.union(cx, outer, sink)
            }
            Relation::SetOperation(operation) => operation.intersect_or_except(cx, &outer, sink),
        }
    }
}

impl SetOperation {
    fn union(&self, cx: &EvalContext<'_>, mut outer: Row, sink: Sink<'_>) -> Result<bool> {
        let mut seen = RowSet::default();
        let rounds = if self.work_table.is_some() { usize::MAX } else { 1 };
        for term in std::iter::once(&self.left).chain(std::iter::repeat_n(&self.right, rounds)) {
            let mut new_rows = vec![];
            let wants_more = term.run(cx, &outer, &mut |row| {
                if !self.all && !seen.insert(cx, self.left.types(), row)? {
                    return Ok(true);
                }
                new_rows.extend(self.work_table.map(|_| Datum::array(Oid::NONE, row.clone())));
                sink(row)
            })?;
            match self.work_table {
                _ if !wants_more => return Ok(false),
                Some(_) if new_rows.is_empty() => break,
                Some(slot) => outer[slot] = Datum::array(Oid::NONE, new_rows),
                None => {}
            }
        }
        Ok(true)
    }

    fn intersect_or_except(&self, cx: &EvalContext<'_>, outer: &[Datum], sink: Sink<'_>) -> Result<bool> {
        let (types, mut numbers) = (self.left.types(), RowSet::default());
        let (mut unmatched, mut seen) = (FxHashMap::<usize, usize>::default(), FxHashSet::default());
        self.right.run(cx, outer, &mut |row| {
            *unmatched.entry(numbers.number(cx, types, row)?).or_default() += 1;
            Ok(true)
        })?;
        self.left.run(cx, outer, &mut |row| {
            let number = numbers.number(cx, types, row)?;
            let count = unmatched.entry(number).or_default();
            let is_wanted = (*count > 0) == (self.kind == SetOpKind::Intersect);
            *count = count.saturating_sub(1);
            if (self.all || seen.insert(number)) && is_wanted { sink(row) } else { Ok(true) }
        })
    }
}

pub(super) fn drain(rows: impl Iterator<Item = Result<Row>>, sink: Sink<'_>) -> Result<bool> {
    for row in rows {
        if !sink(&mut row?)? {
            return Ok(false);
        }
    }
    Ok(true)
}
