//! A table with those below it: one scan over the child tables that are not ruled out, each reached by its own access path.

use super::{Lowerer, Pins, Rel};
use crate::Result;
use crate::catalog::ColumnMap;
use crate::exec::access::members::read_of;
use crate::exec::batch::scan::{Counts, Family, Member};
use crate::exec::batch::turns::Turns;
use crate::exec::batch::unary::Work;
use crate::ir::{Expr, ExprKind, FromIndex, Query, Rewrite, rewrite};
use crate::plan::{
    Access, FirstRows, Partitionwise, Pruning, Reached, TableSize, carried_to, conjuncts_of, in_member,
    table_size,
};
use crate::resources::error::from_df;
use crate::table::TableCodec;
use datafusion::logical_expr::LogicalPlanBuilder;
use std::sync::Arc;

/// What the partition trees of one FROM go by, beside the predicates over each alone.
#[derive(Default)]
pub(super) struct Families {
    /// In which they are read, if partition by partition.
    pub(super) turns: Option<Arc<Turns>>,
    /// The conjuncts of WHERE and of the inner joins.
    pub(super) of_all_rows: Vec<Expr>,
    /// The predicate of the join that the next one enters, if its rows count only where that holds.
    pub(super) on: Option<Expr>,
}

impl Lowerer {
    /// The child tables that may have rows for `conditions`, which are over `range` alone, and their size together.
    pub(super) fn family(
        &self,
        named: &TableCodec,
        range: FromIndex,
        conditions: &[Expr],
        query: &Query,
        around: &Families,
    ) -> Result<(Arc<Family>, TableSize)> {
        let env = &self.env;
        let (catalog, store, eval) = (&*env.catalog, &env.session.node.statistics, env.eval(&self.client));
        let on = around.on.as_ref().map(conjuncts_of).unwrap_or_default();
        let carried = carried_to(range, &around.of_all_rows.iter().chain(on.clone()).collect::<Vec<_>>());
        let known: Vec<&Expr> = conditions.iter().chain(on).chain(&carried).collect();
        let pruning = Pruning::new(catalog, named.table.oid, range, &known)?;
        let (mut members, mut all, mut scanned) = (vec![], TableSize::default(), 0.0);
        for member in pruning.members(&eval)? {
            env.cancel.check()?;
            let codec = TableCodec::of(catalog, member)?;
            let columns = ColumnMap::between(&named.table, &codec.table)?;
            let own = conditions.iter().map(|e| in_member(e, range, &columns)).collect::<Result<Vec<_>>>()?;
            let Reached { read, bounds, rest } = self.reach(&codec, range, &own)?;
            let size = table_size(store, &env.view, catalog, &read, &own, &eval)?;
            all.add_member(&size, &named.table, &columns);
            if matches!(read.access, Access::Rows(_)) {
                scanned += size.all;
            }
            env.session.members.lock().push(read_of(catalog, member, query.lock_on(range)));
            let read = Arc::new(read);
            members.push(Member { read, columns, size, bounds, rest, counts: Counts::default() });
        }
        all.settle_family(store, catalog, &named.table);
        self.effort.scans(scanned as u64);
        // Parameters that are left represent the values of a query around this one.
        let varies = known.iter().any(|e| rewrite::any(e, &|e| matches!(e.kind, ExprKind::Param(_))));
        let mut family = Family::new(members, varies.then_some(pruning), scanned);
        if let Some(turns) = &around.turns {
            family = family.in_turns(turns, named.table.oid, catalog)?;
        }
        Ok((Arc::new(family), all))
    }

    /// FROM, WHERE and the groups of a query, partition by partition as far as that goes.
    pub(super) fn grouped_rows(&mut self, query: &mut Query, pins: Pins) -> Result<Rel> {
        let wise = Partitionwise::of(query, &self.env.catalog, &self.env.info)?.filter(|_| pins.is_empty());
        let groups_too = wise.as_ref().is_some_and(|wise| wise.groups);
        let turns = match wise {
            Some(wise) => Some(Turns::new(wise.numbers, usize::MAX)),
            None if pins.is_empty() => self.up_to_enough(query)?,
            None => None,
        };
        let mut rel = self.from_where(query, pins, turns.clone())?;
        rel = self.in_turns(rel, turns.clone().filter(|_| !groups_too))?;
        if query.aggregated || !query.group_by.is_empty() || query.having.is_some() {
            rel = self.pinned_aggregates(rel, query)?;
            rel = self.group(rel, query)?;
            // DataFusion would replace an aggregate that nobody reads, and its input, by one empty row.
            if query.group_by.is_empty() && !self.is_root() && !self.statement.allows(Rewrite::Prefetch) {
                rel = self.fenced(rel)?;
            }
        }
        self.in_turns(rel, turns.filter(|_| groups_too))
    }

    /// Rounds in the order in which a query wants rows, if it wants the first ones only.
    fn up_to_enough(&self, query: &Query) -> Result<Option<Arc<Turns>>> {
        let Some(FirstRows { range, table, order }) = FirstRows::of(query) else { return Ok(None) };
        let Some(enough) = (if query.aggregated { Some(1) } else { self.max_rows(query)? }) else {
            return Ok(None);
        };
        let runs = Pruning::new(&self.env.catalog, table, range, &[])?.runs(&order, &self.env.eval(&[]))?;
        let is_ordered = runs.len() > 2;
        let numbers =
            runs.into_iter().zip(0..).flat_map(|(run, at)| run.into_iter().map(move |member| (member, at)));
        Ok(is_ordered.then(|| Turns::new(numbers.collect(), enough)))
    }

    fn in_turns(&self, rel: Rel, turns: Option<Arc<Turns>>) -> Result<Rel> {
        let Some(turns) = turns else { return Ok(rel) };
        let builder = self.unary(LogicalPlanBuilder::from(rel.plan), Work::Turns(turns), vec![], vec![])?;
        Ok(Rel { plan: builder.build().map_err(from_df)?, scope: rel.scope })
    }
}
