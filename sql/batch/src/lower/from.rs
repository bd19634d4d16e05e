//! FROM and WHERE. Conjuncts over one table go into its read, where they choose the access and are evaluated in their order;
//! the rest goes above the joins, for DataFusion to push down. Volatile conjuncts stay there, and come last.

use super::effects::{is_lazy, is_prelude};
use super::lateral::{inner_items, is_lateral, lateral_order};
use super::locking::{Pins, column_type};
use super::partition_tree::PartitionTrees;
use super::path_columns::wanted_paths;
use super::row_program::may_wait;
use super::sample::Drawn;
use super::{Lowered, Lowerer, Rel, Scope};
use crate::decode::scanned_type;
use crate::leaf::{BATCH_ROWS, Leaf, LeafInput, PlanColumn, ROW_KEY_SLOT, ShownScan, TableSource};
use crate::rounds::PartitionRounds;
use datafusion::catalog::default_table_source::provider_as_source;
use datafusion::logical_expr::{Expr as DfExpr, JoinType, LogicalPlan, LogicalPlanBuilder, SortExpr, Union};
use rustc_hash::FxHashMap;
use sql_bind::bind::system_column_name;
use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::{
    Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, GivenSlot, JoinKind, Query, ROW_KEY, Rewrite,
    SampleMethod, TABLE_OID, rewrite,
};
use sql_plan::expr::{compile, table_function};
use sql_plan::plan::{
    Access, BlockSample, Contents, Indexes, ItemSizes, Reached, ReaderKind, conjuncts_of, guards_first,
    has_subquery, has_volatile, is_true, needs_guards, predicate_cost, ranges_read, reach, reach_cheapest,
    table_size, take_inner_predicates,
};
use sql_plan::table::{PathColumn, TableCodec};
use sql_runtime::resources::error::from_df;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// What FROM needs to know of the query around it.
pub(super) struct FromCx {
    /// Columns that anything in the query reads, by range.
    pub(super) wanted: FxHashMap<FromIndex, Vec<i16>>,
    paths: FxHashMap<FromIndex, Vec<PathColumn>>,
    /// Conjuncts of WHERE and of inner joins, those that a table took removed.
    pub(super) conjuncts: Vec<Expr>,
    /// Tables that have been read.
    sizes: ItemSizes,
    /// Rows that represent FROM items.
    pins: Pins,
    partition_trees: PartitionTrees,
    /// The items whose order the joined rows keep, if one of them is sorted. Empty where nothing is joined.
    leaders: Vec<FromIndex>,
    /// The key that restores that order.
    ordinal: Option<SortExpr>,
    /// All conjuncts, which may fix the first columns of an index. `None`: ORDER BY cannot be applied early, as in a join that runs
    /// partition by partition, or need not be, as without side effects.
    pub(super) bounds: Option<Vec<Expr>>,
    /// The rows have been brought into the order of ORDER BY.
    pub(super) is_sorted: bool,
}

impl Lowerer {
    /// The rows of FROM that pass WHERE.
    pub(super) fn from_where(
        &mut self,
        query: &mut Query,
        pins: Pins,
        rounds: Option<Arc<PartitionRounds>>,
    ) -> Result<Rel> {
        let (sizes, partition_trees) =
            (ItemSizes::default(), PartitionTrees { rounds, ..PartitionTrees::default() });
        let mut cx = FromCx {
            wanted: wanted_columns(query)?,
            paths: wanted_paths(query)?,
            conjuncts: vec![],
            sizes,
            pins,
            partition_trees,
            leaders: leaders(query),
            ordinal: None,
            bounds: None,
            is_sorted: false,
        };
        cx.conjuncts.extend(query.filter.take().iter().flat_map(conjuncts_of).cloned());
        for item in &mut query.from {
            take_inner_predicates(item, &mut cx.conjuncts);
        }
        if query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::PartitionTree(_))) {
            cx.partition_trees.of_all_rows.clone_from(&cx.conjuncts);
        }
        let joins_in_rounds =
            cx.partition_trees.rounds.is_some() && !matches!(query.from[..], [FromItem::Range(_)]);
        if !self.statement.allows(Rewrite::Prefetch) && !joins_in_rounds {
            cx.bounds = Some(cx.conjuncts.clone());
        }
        let from = std::mem::take(&mut query.from);
        let rel = match free_items(&from, query)? {
            Some(items) => {
                let mut rels = vec![];
                for item in &items {
                    rels.push(self.join_item(None, item, JoinKind::Cross, None, true, query, &mut cx)?);
                }
                self.join_tree((&items, rels), query, &mut cx.conjuncts, &cx.sizes)?
            }
            None => {
                let mut rel: Option<Rel> = None;
                for item in lateral_order(&from, query, &cx.conjuncts)? {
                    rel = Some(self.join_item(rel, item, JoinKind::Cross, None, true, query, &mut cx)?);
                }
                rel
            }
        };
        query.from = from;
        let rel = match rel {
            Some(rel) => rel,
            None => self.one_row()?,
        };
        let (rel, pinned) = self.restrict(rel, std::mem::take(&mut cx.conjuncts), query)?;
        let mut rel = self.in_leader_order(rel, &mut cx)?;
        if pinned.iter().any(|e| !self.properties(e).allows(Rewrite::Prefetch)) {
            rel = self.in_index_order(rel, query, &mut cx)?;
        }
        if cx.is_sorted {
            query.order_by.clear();
        }
        self.filter(rel, &pinned)
    }

    /// Gives joined rows the order of the sorted item among them, if there is one.
    pub(super) fn in_leader_order(&self, mut rel: Rel, cx: &mut FromCx) -> Result<Rel> {
        if let Some(ordinal) = cx.ordinal.take() {
            rel.plan = self.restore_order(rel.plan, ordinal)?;
            rel.scope.is_ordered = true;
        }
        Ok(rel)
    }

    /// Applies conjuncts of WHERE, those with subqueries last. Returns the pinned ones, which are left to the caller.
    pub(super) fn restrict(
        &mut self,
        rel: Rel,
        conjuncts: Vec<Expr>,
        query: &Query,
    ) -> Result<(Rel, Vec<Expr>)> {
        let (plain, others): (Vec<Expr>, Vec<Expr>) =
            conjuncts.into_iter().partition(|e| !has_subquery(e) && !self.is_pinned_predicate(e));
        let (mut rel, mut pinned) = (self.filter(rel, &plain)?, vec![]);
        for conjunct in others {
            match self.as_semi_join(&conjunct, query)? {
                Some((inner, kind)) => rel = self.semi_join(rel, inner, kind)?,
                None if self.is_pinned_predicate(&conjunct) => pinned.push(conjunct),
                None => rel = self.filter(rel, &[conjunct])?,
            }
        }
        Ok((rel, pinned))
    }

    /// One row without columns.
    fn one_row(&self) -> Result<Rel> {
        let plan = LogicalPlanBuilder::empty(true).build().map_err(from_df)?;
        Ok(Rel { plan, scope: Scope::default() })
    }

    fn values(
        &mut self,
        range: FromIndex,
        rows: &[Vec<Expr>],
        columns: Vec<PlanColumn>,
        query: &Query,
    ) -> Result<Rel> {
        if rows.iter().flatten().any(may_wait) {
            return self.computed_values(range, rows, &columns, query);
        }
        let compiled =
            rows.iter().map(|row| row.iter().map(|e| compile(e, &|_| None)).collect::<Result<Vec<_>>>());
        let compiled = Arc::new(compiled.collect::<Result<Vec<_>>>()?);
        let effects =
            rows.iter().flatten().map(|e| self.properties(e)).find(|value| !value.allows(Rewrite::Prefetch));
        let Some(effects) = effects else {
            return self.leaf(range, LeafInput::Values(compiled, BATCH_ROWS), columns, query);
        };
        let rel = self.leaf(range, LeafInput::Values(compiled, 1), columns, query)?;
        self.with_barrier(self.input_for(rel, effects)?)
    }

    /// VALUES with subqueries or sequences: each row a query of its own.
    fn computed_values(
        &mut self,
        range: FromIndex,
        rows: &[Vec<Expr>],
        columns: &[PlanColumn],
        query: &Query,
    ) -> Result<Rel> {
        let mut branches = vec![];
        for row in rows {
            let mut exprs = row.clone();
            let empty = self.one_row()?;
            let rel = self.subqueries(empty, &mut exprs)?;
            branches.push(Arc::new(self.project(rel, &exprs, columns)?.build().map_err(from_df)?));
        }
        let plan = match branches.len() {
            1 => Arc::unwrap_or_clone(branches.remove(0)),
            _ => LogicalPlan::Union(Union::try_new_with_loose_types(branches).map_err(from_df)?),
        };
        let rel = self.named(range, plan, columns, query)?;
        if is_lazy(&rel.plan) { self.in_one_partition(rel) } else { Ok(rel) }
    }

    /// Rows for which every conjunct is true.
    pub(super) fn filter(&mut self, rel: Rel, conjuncts: &[Expr]) -> Result<Rel> {
        let (mut pinned, mut movable): (Vec<Expr>, Vec<Expr>) = conjuncts
            .iter()
            .cloned()
            .partition(|e| self.is_pinned_predicate(e) || (has_subquery(e) && self.is_pinned(e)));
        let mut rel = self.movable_subqueries(rel, &mut movable)?;
        let lowered =
            guarded(&movable).iter().map(|e| self.expr(e, &rel.scope)).collect::<Result<Vec<_>>>()?;
        if let Some(predicate) = lowered.into_iter().reduce(DfExpr::and) {
            rel.plan = LogicalPlanBuilder::from(rel.plan)
                .filter(predicate)
                .and_then(LogicalPlanBuilder::build)
                .map_err(from_df)?;
        }
        if pinned.is_empty() {
            return Ok(rel);
        }
        pinned.sort_by_cached_key(|e| (!self.properties(e).allows(Rewrite::Move)).then(|| predicate_cost(e)));
        self.row_program(rel, pinned, vec![])
    }

    /// Joins one more item to the rows so far. `filterable`: WHERE may be evaluated at its scans.
    #[expect(clippy::too_many_arguments, reason = "one recursive walk over FROM with its whole state")]
    pub(super) fn join_item(
        &mut self,
        left: Option<Rel>,
        item: &FromItem,
        kind: JoinKind,
        on: Option<&Expr>,
        filterable: bool,
        query: &Query,
        cx: &mut FromCx,
    ) -> Result<Rel> {
        sql_types::stack::check()?;
        if let Some(before) = &left
            && cx.pins.is_empty()
            && is_lateral(item, query)?
        {
            return self.lateral_item(before.clone(), item, kind, on, filterable, query, cx);
        }
        let left = match left {
            Some(left) if filterable && kind == JoinKind::Left && self.has_due_effects(&left, query, cx) => {
                Some(self.restrict_with_effects(left, query, cx)?)
            }
            left => left,
        };
        let filterable_right = filterable && !matches!(kind, JoinKind::Left | JoinKind::Full);
        let right = match item {
            FromItem::Range(range) => {
                let is_partition_tree =
                    matches!(query.ranges[range.0 as usize].kind, FromKind::PartitionTree(_));
                cx.partition_trees.on = on
                    .filter(|_| is_partition_tree && !matches!(kind, JoinKind::Right | JoinKind::Full))
                    .cloned();
                let mut rel = self.range(*range, filterable_right, query, cx)?;
                rel.scope.is_ordered &= cx.leaders.is_empty() || cx.leaders.contains(range);
                let keeps_order = cx.leaders.is_empty() || (filterable_right && self.can_drive(&rel));
                if rel.scope.is_ordered && cx.ordinal.is_none() && !keeps_order {
                    let (plan, ordinal) = self.numbered(rel.plan)?;
                    (rel.plan, cx.ordinal) = (plan, Some(ordinal));
                }
                rel
            }
            FromItem::Join { kind, left: l, right: r, on, .. } => {
                let keeps_left = filterable_right && !matches!(kind, JoinKind::Right | JoinKind::Full);
                let l = self.join_item(None, l, JoinKind::Cross, None, keeps_left, query, cx)?;
                self.join_item(Some(l), r, *kind, on.as_ref(), filterable_right, query, cx)?
            }
        };
        let Some(left) = left else { return Ok(right) };
        let is_inner = matches!(kind, JoinKind::Inner | JoinKind::Cross);
        // Predicates of WHERE come down to the join later.
        let conjuncts = on.map(conjuncts_of).unwrap_or_default().into_iter().chain(&cx.conjuncts);
        match is_inner && self.cost_class.is_short() && looks_up(conjuncts, &left, &right) {
            true => self.join(right, left, kind, on),
            false => self.join(left, right, kind, on),
        }
    }

    pub(super) fn join(&mut self, left: Rel, right: Rel, kind: JoinKind, on: Option<&Expr>) -> Result<Rel> {
        self.env.cancel.check_with_deadline()?;
        let mut conjuncts: Vec<Expr> =
            on.map(|on| conjuncts_of(on).into_iter().cloned().collect()).unwrap_or_default();
        let (mut left, mut right) = self.side_subqueries(left, right, &mut conjuncts)?;
        self.pin_to_join([&mut left, &mut right], &mut conjuncts)?;
        let is_ordered = self.mark_driver(&mut left, &mut right, kind)?;
        if matches!(kind, JoinKind::Inner | JoinKind::Cross)
            && is_prelude(&right.plan)
            && !is_prelude(&left.plan)
        {
            std::mem::swap(&mut left, &mut right);
        }
        let mut scope = Scope { is_ordered, ..left.scope };
        scope.columns.extend(right.scope.columns);
        scope.paths.extend(right.scope.paths);
        let (mut left, mut right) = (left.plan, right.plan);
        // The rows of a short query keep the order of what is written first: that is the probe side, and the other is the
        // build side.
        let kind = if kind == JoinKind::Left && self.cost_class.is_short() && !is_prelude(&left) {
            std::mem::swap(&mut left, &mut right);
            JoinKind::Right
        } else {
            kind
        };
        let kind = match kind {
            JoinKind::Cross | JoinKind::Inner => JoinType::Inner,
            JoinKind::Left => JoinType::Left,
            JoinKind::Right => JoinType::Right,
            JoinKind::Full => JoinType::Full,
        };
        let builder = LogicalPlanBuilder::from(left);
        let lowered = guarded(&conjuncts).iter().map(|e| self.expr(e, &scope)).collect::<Result<Vec<_>>>()?;
        let builder = match (kind, lowered.is_empty()) {
            (JoinType::Inner, true) => builder.cross_join(right),
            (kind, true) => builder.join_on(right, kind, [datafusion::logical_expr::lit(true)]),
            (kind, false) => builder.join_on(right, kind, lowered),
        };
        let plan = builder.and_then(LogicalPlanBuilder::build).map_err(from_df)?;
        Ok(Rel { plan, scope })
    }

    fn range(&mut self, range: FromIndex, filterable: bool, query: &Query, cx: &mut FromCx) -> Result<Rel> {
        let entry = &query.ranges[range.0 as usize];
        if let Some(pin) = cx.pins.get(&range).cloned() {
            match &entry.kind {
                // Policies are checked again on the table's row.
                FromKind::Subquery { query, .. } if query.secured_table().is_some() => {
                    self.pins = Pins::from_iter([(FromIndex(0), pin)])
                }
                _ => return self.pinned(range, pin, query, cx),
            }
        }
        let all: Vec<PlanColumn> =
            entry.columns.iter().map(|c| PlanColumn { name: self.name("c"), ty: c.ty }).collect();
        match &entry.kind {
            FromKind::Table(descriptor) | FromKind::PartitionTree(descriptor) => {
                let Some(sample) = query.samples.iter().find(|s| s.range == range) else {
                    return self.table(range, descriptor, filterable, None, query, cx);
                };
                let wanted = cx.wanted.entry(range).or_default();
                if !wanted.contains(&ROW_KEY) {
                    wanted.push(ROW_KEY);
                }
                if sample.method == SampleMethod::SystemRows {
                    let rel = self.table(range, descriptor, false, None, query, cx)?;
                    return self.sampled_rows(rel, &sample.size);
                }
                let sample = Drawn::new(sample, &*TableCodec::of(&self.env.catalog, descriptor.oid())?);
                let rel = self.table(range, descriptor, filterable, sample.blocks(), query, cx)?;
                self.sampled(rel, range, sample)
            }
            FromKind::Virtual(oid) => self.virtual_table(range, *oid, filterable, query, cx),
            FromKind::Values(rows) => self.values(range, rows, all, query),
            FromKind::Functions { calls, ordinality } => {
                if calls.iter().any(|f| may_wait(&f.call)) {
                    let empty = self.one_row()?;
                    return self.functions_over(empty, range, false, query);
                }
                let calls = calls.iter().map(|f| table_function(f, &|_| None)).collect::<Result<_>>()?;
                let source = LeafInput::Functions { calls: Arc::new(calls), ordinality: *ordinality };
                self.leaf(range, source, all, query)
            }
            FromKind::Subquery { query: inner, .. } if self.is_same_in_each_run(inner) => {
                self.leaf(range, self.computed_once(inner)?, all, query)
            }
            FromKind::Subquery { query: inner, .. } => {
                let lowered = self.query(inner)?;
                self.derived(range, lowered, query)
            }
            FromKind::Cte { levels_up, index } | FromKind::WorkTable { levels_up, index } => {
                self.cte(range, *levels_up, *index, query)
            }
            FromKind::Given(slot) => {
                let cte = matches!(slot, GivenSlot::With(_)).then(|| entry.alias.clone());
                self.leaf(range, LeafInput::Rows(self.env.given.get(*slot)?, cte), all, query)
            }
            FromKind::Join { .. } => Err(SqlError::internal("the columns of a join in FROM")),
        }
    }

    /// A FROM item that has one given row, or none.
    fn pinned(
        &self,
        range: FromIndex,
        pin: Option<FxHashMap<i16, Datum>>,
        query: &Query,
        cx: &FromCx,
    ) -> Result<Rel> {
        let numbers = cx.wanted.get(&range).cloned().unwrap_or_default();
        let columns: Vec<PlanColumn> = numbers
            .iter()
            .map(|number| PlanColumn { name: self.name("c"), ty: column_type(query, range, *number) })
            .collect();
        let mut scope = Scope::default();
        for (number, c) in numbers.iter().zip(&columns) {
            scope.add(range, *number, &c.name, c.ty);
        }
        let value = |pin: &FxHashMap<i16, Datum>, number| pin.get(number).cloned().unwrap_or(Datum::Null);
        let rows = pin
            .iter()
            .map(|pin| numbers.iter().map(|number| value(pin, number)).collect::<Vec<_>>())
            .collect();
        let leaf = Leaf { source: LeafInput::Rows(Arc::new(rows), None), columns, env: self.env.clone() };
        Ok(Rel { plan: self.scan(leaf)?, scope })
    }

    /// The rows of a query as an item of FROM.
    pub(super) fn derived(&self, range: FromIndex, lowered: Lowered, query: &Query) -> Result<Rel> {
        let mut rel = self.named(range, self.bound_expansion(lowered.plan)?, &lowered.columns, query)?;
        rel.scope.is_ordered = lowered.is_ordered;
        Ok(rel)
    }

    /// A plan whose columns are those of the range, in order.
    fn named(
        &self,
        range: FromIndex,
        plan: LogicalPlan,
        columns: &[PlanColumn],
        query: &Query,
    ) -> Result<Rel> {
        let mut scope = Scope::default();
        for (number, c) in numbers(query, range).zip(columns) {
            scope.add(range, number, &c.name, c.ty);
        }
        Ok(Rel { plan, scope })
    }

    pub(super) fn leaf(
        &self,
        range: FromIndex,
        source: LeafInput,
        columns: Vec<PlanColumn>,
        query: &Query,
    ) -> Result<Rel> {
        if let Some(entry) = query.ranges.get(range.0 as usize) {
            self.label(&columns, entry);
        }
        let leaf = Leaf { source, columns: columns.clone(), env: self.env.clone() };
        self.named(range, self.scan(leaf)?, &columns, query)
    }

    /// Gives the columns of an item their names for EXPLAIN.
    pub(super) fn label(&self, columns: &[PlanColumn], entry: &FromEntry) {
        for (column, own) in columns.iter().zip(&entry.columns) {
            let name = if own.name.is_empty() { "?column?" } else { &own.name };
            self.env.notes.note_label(&column.name, &entry.alias, name);
        }
    }

    pub(super) fn scan(&self, leaf: Leaf) -> Result<LogicalPlan> {
        let names: Vec<String> = leaf.columns.iter().map(|c| c.name.clone()).collect();
        let table = self.name("t");
        let source = provider_as_source(Arc::new(leaf));
        let scan = LogicalPlanBuilder::scan(table.as_str(), source, None).map_err(from_df)?;
        if names.is_empty() {
            return scan.build().map_err(from_df);
        }
        // The table's name goes: columns are distinguished by their own names.
        let columns = names.iter().map(|name| {
            datafusion::logical_expr::Expr::Column(datafusion::common::Column::new(
                Some(table.as_str()),
                name,
            ))
            .alias(name)
        });
        scan.project(columns.collect::<Vec<_>>()).and_then(LogicalPlanBuilder::build).map_err(from_df)
    }

    fn table(
        &mut self,
        range: FromIndex,
        descriptor: &Descriptor,
        filterable: bool,
        blocks: Option<BlockSample>,
        query: &Query,
        cx: &mut FromCx,
    ) -> Result<Rel> {
        self.env.cancel.check_with_deadline()?;
        let Descriptor::Table(table) = descriptor else {
            return Err(SqlError::not_built(format!("reading \"{}\"", descriptor.name())));
        };
        let paths = cx.paths.remove(&range).unwrap_or_default();
        let codec = TableCodec::with_path_columns(table, &self.env.catalog, paths)?;
        let mine = |e: &Expr| {
            ranges_read(e) == [range] && !has_subquery(e) && !has_volatile(e) && !reads_system_column(e)
        };
        let mut taken: Vec<Expr> = vec![];
        if filterable {
            (taken, cx.conjuncts) = std::mem::take(&mut cx.conjuncts).into_iter().partition(|e| mine(e));
        }
        let wanted = cx.wanted.get(&range).cloned().unwrap_or_default();
        let width = codec.width();
        let mut positions = wanted.iter().map(|n| slot(*n, width)).collect::<Result<Vec<_>>>()?;
        let is_partition_tree = matches!(query.ranges[range.0 as usize].kind, FromKind::PartitionTree(_));
        // Each child table has an access of its own: all predicates are evaluated on what these give.
        let Reached { mut read, bounds, mut rest } = match is_partition_tree {
            true => {
                guards_first(&mut taken);
                Reached { rest: taken.clone(), ..reach(&codec, range, &[], Indexes::Primary)? }
            }
            // Columnar copies lack the keys of their rows.
            false if wanted.contains(&ROW_KEY) => self.reach_for(ReaderKind::Row, &codec, range, &taken)?,
            false => self.reach(&codec, range, &taken)?,
        };
        if let Some(blocks) = blocks.filter(|_| !is_partition_tree && read.access.is_whole()) {
            read.access = Access::Sample(blocks);
        }
        // A predicate that reads a setting which the statement may change is not pushed down, unless it guards a later predicate.
        let guards = rest.iter().rposition(|e| !self.is_pinned(e) && may_fail(e)).unwrap_or(0);
        cx.conjuncts.extend(rest.extract_if(guards.., |e| self.is_pinned(e)));
        let mut columns: Vec<PlanColumn> = positions
            .iter()
            .map(|at| PlanColumn { name: self.name("c"), ty: scanned_type(&codec, *at) })
            .collect();
        let mut scope = Scope::default();
        for (number, c) in wanted.iter().zip(&columns) {
            scope.add(range, *number, &c.name, c.ty);
            if *number < 0 {
                let name = system_column_name(*number).unwrap_or("row key");
                self.env.notes.note_label(&c.name, &query.ranges[range.0 as usize].alias, name);
            }
        }
        if !is_partition_tree
            && matches!(read.access, Access::Rows(_))
            && wanted.iter().all(|number| *number > 0)
        {
            for (position, path) in codec.path_columns() {
                let name = self.name("c");
                scope.add_path(range, path, &name);
                columns.push(PlanColumn { name, ty: path.ty() });
                positions.push(position);
            }
        }
        let (env, client) = (&self.env, self.client.clone());
        let eval = env.eval(&client);
        let (partition_tree, size) = match is_partition_tree {
            true => self
                .partition_tree(&codec, range, &taken, query, &cx.partition_trees)
                .map(|(partition_tree, size)| (Some(partition_tree), size))?,
            false => {
                let store = &env.session.node.statistics;
                (None, table_size(store, &env.view, &env.catalog, &read, &taken, &eval)?)
            }
        };
        if !is_partition_tree && matches!(read.access, Access::Rows(_)) {
            self.cost_class.scans(size.all as u64);
        }
        let source = LeafInput::Table(TableSource {
            range,
            read: Arc::new(read),
            partition_tree,
            positions,
            shown: Arc::new(ShownScan {
                alias: query.ranges[range.0 as usize].alias.clone(),
                bounds,
                rest: rest.clone(),
            }),
            filters: self.scan_filters(rest, &scope)?,
            size: size.clone(),
        });
        cx.sizes.insert(range, size);
        let plan = self.scan(Leaf { source, columns, env: self.env.clone() })?;
        Ok(Rel { plan, scope })
    }

    /// The cheapest access path to a table's rows.
    pub(super) fn reach(
        &self,
        codec: &Arc<TableCodec>,
        range: FromIndex,
        predicates: &[Expr],
    ) -> Result<Reached> {
        self.reach_for(ReaderKind::of_batches(&self.env.view), codec, range, predicates)
    }

    fn reach_for(
        &self,
        reader: ReaderKind,
        codec: &Arc<TableCodec>,
        range: FromIndex,
        predicates: &[Expr],
    ) -> Result<Reached> {
        let (env, eval) = (&self.env, self.env.eval(&self.client));
        let contents = Contents::of(&env.session.node.statistics, &env.view, codec, &eval)?;
        reach_cheapest(codec, range, predicates, &contents, reader)
    }

    /// Predicates of a scan in their order: those that cannot fail pass over whole columns; from the first other one on they
    /// are evaluated row by row, one after the other.
    fn scan_filters(&self, conjuncts: Vec<Expr>, scope: &Scope) -> Result<Vec<DfExpr>> {
        let mut safe: Option<DfExpr> = None;
        let over_paths = conjuncts.into_iter().map(|e| Ok(scope.over_paths(&e)?.unwrap_or(e)));
        let mut rest = over_paths.collect::<Result<Vec<_>>>()?.into_iter().peekable();
        while let Some(next) = rest.peek()
            && let Some(native) = self.native(next, scope)?
        {
            safe = Some(safe.map_or(native.clone(), |all| all.and(native)));
            rest.next();
        }
        let rest: Vec<Expr> = rest.collect();
        let mut filters: Vec<DfExpr> = safe.into_iter().collect();
        match rest.len() {
            0 => {}
            1 => filters.push(self.expr(&rest[0], scope)?),
            _ => filters.push(self.expr(&one_by_one(rest), scope)?),
        }
        Ok(filters)
    }
}

/// See `FromCx::leaders`: the first item, and for aggregates any.
fn leaders(query: &Query) -> Vec<FromIndex> {
    let mut all = vec![];
    query.from.iter().for_each(|item| item.add_ranges(&mut all));
    if all.len() == 1 && !query.filter.as_ref().is_some_and(has_subquery) {
        all.clear();
    } else if !query.is_grouped() {
        all.truncate(1);
    }
    all
}

/// The items of FROM that inner joins connect, for any order; `None` when one of them reads another.
fn free_items<'f>(from: &'f [FromItem], query: &Query) -> Result<Option<Vec<&'f FromItem>>> {
    let items = inner_items(from);
    for item in &items {
        if is_lateral(item, query)? {
            return Ok(None);
        }
    }
    Ok(Some(items))
}

/// The place of a column in the row that a scan reads: system columns follow the table's own.
fn slot(number: i16, width: usize) -> Result<usize> {
    match number {
        ROW_KEY => Ok(width + ROW_KEY_SLOT),
        TABLE_OID..=-1 => Ok(width + usize::from(number.unsigned_abs())),
        _ => usize::try_from(number - 1).map_err(|_| SqlError::internal("a column without a place")),
    }
}

pub(super) fn reads_system_column(e: &Expr) -> bool {
    rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Column(c) if c.column < 0))
}

fn numbers(query: &Query, range: FromIndex) -> impl Iterator<Item = i16> {
    query.ranges[range.0 as usize].columns.iter().map(|c| c.number)
}

/// Columns that the query and the queries in it read of its ranges.
pub(super) fn wanted_columns(query: &mut Query) -> Result<FxHashMap<FromIndex, Vec<i16>>> {
    let mut wanted: FxHashMap<FromIndex, Vec<i16>> = FxHashMap::default();
    rewrite::query(query, 0, &mut |e, depth| {
        if let ExprKind::Column(c) = &e.kind
            && c.levels_up == depth
        {
            let columns = wanted.entry(c.range).or_default();
            if !columns.contains(&c.column) {
                columns.push(c.column);
            }
        }
        Ok(())
    })?;
    Ok(wanted)
}

/// Whether a predicate references both sides of a join and nothing else, so that rows of the one are looked up for the other's.
fn looks_up<'e>(mut conjuncts: impl Iterator<Item = &'e Expr>, left: &Rel, right: &Rel) -> bool {
    conjuncts.any(|conjunct| {
        let reads = ranges_read(conjunct);
        let of = |rel: &Rel| reads.iter().filter(|range| rel.scope.has(**range)).count();
        of(left) > 0 && of(right) > 0 && of(left) + of(right) == reads.len()
    })
}

/// Conjuncts in an order of evaluation that is safe: one that may fail also evaluates those that `guards_first` puts before it
/// and that read no other ranges, as PostgreSQL evaluates them one after the other.
fn guarded(conjuncts: &[Expr]) -> Vec<Expr> {
    let with_guards = |(at, conjunct): (usize, &Expr)| {
        if !may_fail(conjunct) {
            return conjunct.clone();
        }
        let reads = ranges_read(conjunct);
        // DataFusion finds the keys of a hash join only in a plain AND.
        let is_opaque = needs_guards(conjunct) && !(reads.len() > 1 && is_equality(conjunct));
        let later = conjuncts[at + 1..].iter().filter(|e| is_opaque && !needs_guards(e));
        let is_in_reach =
            |e: &&Expr| ranges_read(e).iter().all(|range| reads.contains(range)) && !has_volatile(e);
        let mut all: Vec<Expr> = conjuncts[..at].iter().chain(later).filter(is_in_reach).cloned().collect();
        if all.is_empty() {
            return conjunct.clone();
        }
        all.push(conjunct.clone());
        if !is_opaque {
            return Expr::new(ExprKind::And(all), TypeRef::of(Oid::BOOL));
        }
        guards_first(&mut all);
        one_by_one(all)
    };
    conjuncts.iter().enumerate().map(with_guards).collect()
}

/// The AND of predicates, where one that can fail is evaluated only if those before it are true.
fn one_by_one(predicates: Vec<Expr>) -> Expr {
    let guards = predicates.iter().rposition(needs_guards).unwrap_or(0);
    let all = predicates.into_iter().enumerate().map(|(at, e)| if at < guards { is_true(e) } else { e });
    Expr::new(ExprKind::And(all.collect()), TypeRef::of(Oid::BOOL))
}

fn is_equality(e: &Expr) -> bool {
    matches!(e.kind, ExprKind::Call { function, .. } if Registry::get().equality(function).is_some())
}

fn may_fail(e: &Expr) -> bool {
    !e.own_properties(None).allows(Rewrite::Unguard)
}
