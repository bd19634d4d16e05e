//! A table with those below it: one scan over the child tables that are not ruled out, each reached by its own access path.

use super::{Lowerer, Pins, Rel};
use crate::rounds::PartitionRounds;
use crate::scan::{ChildTable, PartitionTree};
use crate::unary::Work;
use datafusion::logical_expr::LogicalPlanBuilder;
use sql_catalog::catalog::ColumnMap;
use sql_catalog::ir::{Expr, ExprKind, FromIndex, Query, Rewrite, rewrite};
use sql_plan::plan::{
    Access, FirstRows, Partitionwise, Pruning, Reached, TableSize, carried_to, conjuncts_of, in_child_table,
    table_size,
};
use sql_plan::table::TableCodec;
use sql_runtime::access::child_tables::read_of;
use sql_runtime::resources::error::from_df;
use sql_types::Result;
use std::sync::Arc;

/// What the partition trees of one FROM go by, beside the predicates over each alone.
#[derive(Default)]
pub(super) struct PartitionTrees {
    /// In which they are read, if partition by partition.
    pub(super) rounds: Option<Arc<PartitionRounds>>,
    /// The conjuncts of WHERE and of the inner joins.
    pub(super) of_all_rows: Vec<Expr>,
    /// The predicate of the join that the next one enters, if its rows count only where that holds.
    pub(super) on: Option<Expr>,
}

impl Lowerer {
    /// The child tables that may have rows for `predicates`, which are over `range` alone, and their size together.
    pub(super) fn partition_tree(
        &self,
        named: &TableCodec,
        range: FromIndex,
        predicates: &[Expr],
        query: &Query,
        around: &PartitionTrees,
    ) -> Result<(Arc<PartitionTree>, TableSize)> {
        let env = &self.env;
        let (catalog, store, eval) = (&*env.catalog, &env.session.node.statistics, env.eval(&self.client));
        let on = around.on.as_ref().map(conjuncts_of).unwrap_or_default();
        let carried = carried_to(range, &around.of_all_rows.iter().chain(on.clone()).collect::<Vec<_>>());
        let known: Vec<&Expr> = predicates.iter().chain(on).chain(&carried).collect();
        let pruning = Pruning::new(catalog, named.table.oid, range, &known)?;
        let (mut child_tables, mut all, mut scanned) = (vec![], TableSize::default(), 0.0);
        for child_table in pruning.child_tables(&eval)? {
            env.cancel.check()?;
            let codec = TableCodec::of(catalog, child_table)?;
            let columns = ColumnMap::between(&named.table, &codec.table)?;
            let own =
                predicates.iter().map(|e| in_child_table(e, range, &columns)).collect::<Result<Vec<_>>>()?;
            let Reached { read, bounds, rest } = self.reach(&codec, range, &own)?;
            let size = table_size(store, &env.view, catalog, &read, &own, &eval)?;
            all.add_child_table(&size, &named.table, &columns);
            if matches!(read.access, Access::Rows(_)) {
                scanned += size.all;
            }
            env.session.child_tables.lock().push(read_of(catalog, child_table, query.lock_on(range)));
            let read = Arc::new(read);
            child_tables.push(ChildTable { read, columns, size, bounds, rest, counts: Arc::default() });
        }
        all.settle_partition_tree(store, catalog, &named.table);
        self.cost_class.scans(scanned as u64);
        // Parameters that are left represent the values of a query around this one.
        let varies = known.iter().any(|e| rewrite::any(e, &|e| matches!(e.kind, ExprKind::Param(_))));
        let mut partition_tree = PartitionTree::new(child_tables, varies.then_some(pruning), scanned);
        if let Some(rounds) = &around.rounds {
            partition_tree = partition_tree.in_rounds(rounds, named.table.oid, catalog)?;
        }
        Ok((Arc::new(partition_tree), all))
    }

    /// FROM, WHERE and the groups of a query, partition by partition as far as that goes.
    pub(super) fn grouped_rows(&mut self, query: &mut Query, pins: Pins) -> Result<Rel> {
        let wise = Partitionwise::of(query, &self.env.catalog, &self.env.info)?.filter(|_| pins.is_empty());
        let groups_too = wise.as_ref().is_some_and(|wise| wise.groups);
        let rounds = match wise {
            Some(wise) => Some(PartitionRounds::new(wise.numbers, usize::MAX)),
            None if pins.is_empty() => self.up_to_enough(query)?,
            None => None,
        };
        let mut rel = self.from_where(query, pins, rounds.clone())?;
        rel = self.in_rounds(rel, rounds.clone().filter(|_| !groups_too))?;
        if query.aggregated || !query.group_by.is_empty() || query.having.is_some() {
            rel = self.pinned_aggregates(rel, query)?;
            rel = self.group(rel, query)?;
            // DataFusion would replace an aggregate that nobody reads, and its input, by one empty row.
            if query.group_by.is_empty() && !self.is_root() && !self.statement.allows(Rewrite::Prefetch) {
                rel = self.with_barrier(rel)?;
            }
        }
        self.in_rounds(rel, rounds.filter(|_| groups_too))
    }

    /// Rounds in the order in which a query wants rows, if it wants the first ones only.
    fn up_to_enough(&self, query: &Query) -> Result<Option<Arc<PartitionRounds>>> {
        let Some(FirstRows { range, table, order }) = FirstRows::of(query) else { return Ok(None) };
        let Some(enough) = (if query.aggregated { Some(1) } else { self.max_rows(query)? }) else {
            return Ok(None);
        };
        let runs = Pruning::new(&self.env.catalog, table, range, &[])?.runs(&order, &self.env.eval(&[]))?;
        let is_ordered = runs.len() > 2;
        let numbers = runs
            .into_iter()
            .zip(0..)
            .flat_map(|(run, at)| run.into_iter().map(move |child_table| (child_table, at)));
        Ok(is_ordered.then(|| PartitionRounds::new(numbers.collect(), enough)))
    }

    fn in_rounds(&self, rel: Rel, rounds: Option<Arc<PartitionRounds>>) -> Result<Rel> {
        let Some(rounds) = rounds else { return Ok(rel) };
        let builder =
            self.unary(LogicalPlanBuilder::from(rel.plan), Work::PartitionRounds(rounds), vec![], vec![])?;
        Ok(Rel { plan: builder.build().map_err(from_df)?, scope: rel.scope })
    }
}
