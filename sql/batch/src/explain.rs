//! The batch executor's plans as EXPLAIN shows them: operators under the names that PostgreSQL has for
//! them, columns under those of their tables.
//!
//! DataFusion's projections, exchanges between threads and the two halves of an aggregate have no line of their own. Its names
//! of columns (`c17`) are unique in a plan, so one table says what each represents.

mod boundary;
mod names;
mod notes;
mod partition_tree;
mod shared;

pub(crate) use notes::{PlanNotes, SUBPLAN};

use super::aggregate::{HashedGroups, SpillingGroups};
use super::apply::ApplyExec;
use super::distribute::{Coordinator, with_stages};
use super::env::{GivenRows, QueryEnv};
use super::estimate::Estimates;
use super::evaluate::Evaluate;
use super::leaf::shared_of;
use super::lower::{Lowerer, ThreadMode};
use super::measure::Totals;
use super::physical::Planned;
use super::recursive::RecursiveExec;
use super::scan::{COUNTS, ScanExec};
use super::sort::ExternalSort;
use super::spill::Spill;
use super::unary::{UnaryExec, Work};
use super::wrap::{self, WrapExec};
use datafusion::common::JoinType;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateInputMode, AggregateOutputMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::limit::{GlobalLimitExec, LocalLimitExec};
use datafusion::physical_plan::placeholder_row::PlaceholderRowExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion_distributed::NetworkBoundaryExt;
use futures::future::BoxFuture;
use names::Names;
use parking_lot::Mutex;
use shared::Ctes;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::GivenSlot;
use sql_catalog::ir::Query;
use sql_plan::plan::explain::{Actual, Detail, Estimate, Node, OPERATOR_COST, Options, ROW_COST, per_loop};
use sql_plan::plan::outline::listed;
use sql_plan::plan::{Plan, PlanKind, Shown, scan};
use sql_runtime::access::{ExecContext, child_tables};
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A plan of the batch executor; its operators count what they do.
pub struct BatchRun {
    pub(super) env: Arc<QueryEnv>,
    pub(super) plan: Arc<dyn ExecutionPlan>,
    /// Results of subqueries have become constants of the plan, and folding may have carried them into any expression.
    pub(super) has_results: bool,
    pub planning: Duration,
    /// Waiting for its batches.
    pub(super) time: Mutex<Duration>,
}

impl BatchRun {
    /// `shows_steps` is that of the `ExplainPlan`.
    pub fn steps(&self, options: &Options, shows_steps: bool) -> Result<Node> {
        let names = Names::new(&self.plan, &self.env, options.verbose);
        let coordinator = self.plan.downcast_ref::<WrapExec<Coordinator>>().map(|root| &root.wrapping);
        let estimates = Estimates::new(self.env.notes.clone());
        let ctes = Ctes::default();
        let printer = Printer {
            env: &self.env,
            ctes: &ctes,
            coordinator,
            names,
            estimates: &estimates,
            options,
            hides_rows: !shows_steps,
            is_subplan: false,
        };
        let mut root = printer.node(&self.plan)?;
        root.children.splice(0..0, printer.cte_plans()?);
        if self.has_results && !shows_steps {
            root.redact();
        }
        if let Some(actual) = &mut root.actual {
            actual.total = self.time.lock().as_secs_f64() * 1e3;
            actual.startup = actual.startup.min(actual.total);
        }
        Ok(root)
    }
}

/// As `Plan::outline`: the scans, the build side of a join first.
pub(super) fn outline(plan: &Arc<dyn ExecutionPlan>, catalog: &CatalogSnapshot) -> Arc<str> {
    let (mut reads, mut left) = (vec![], vec![plan]);
    while let Some(plan) = left.pop() {
        reads.extend(plan.downcast_ref::<ScanExec>().map(|scan| scan.plan().read.outline(catalog)));
        left.extend(plan.children().into_iter().rev());
    }
    listed("batch", reads.into_iter()).into()
}

/// Plans a query as a run would.
pub fn explain<'a>(
    plan: &'a Plan,
    (query, mut given): (&'a Query, GivenRows),
    params: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<BatchRun>> {
    Box::pin(async move {
        let begun = Instant::now();
        // Data-modifying CTEs have not run.
        if let PlanKind::Parts(whole) = &plan.kind {
            whole
                .parts
                .iter()
                .filter_map(|part| part.index)
                .for_each(|index| given.set(GivenSlot::With(index), Default::default()));
        }
        let (env, _requests, _guard) =
            super::run::environment((plan, query), params, given, &Arc::default(), cx);
        let mut lowerer = Lowerer::new(env.clone(), ThreadMode::Parallel);
        let lowered = lowerer.query(query)?;
        let read = std::mem::take(&mut *env.session.child_tables.lock());
        child_tables::enter(cx, &plan.catalog, &read).await?;
        let planned = Planned::new(&env, &lowered.plan, lowerer.cost_class().threads()).await?;
        let plan = with_stages(planned, &env, false).await?.plan;
        Ok(BatchRun { env, plan, has_results: false, planning: begun.elapsed(), time: Mutex::default() })
    })
}

struct Printer<'a> {
    env: &'a Arc<QueryEnv>,
    ctes: &'a Ctes,
    coordinator: Option<&'a Coordinator>,
    names: Names,
    estimates: &'a Estimates,
    options: &'a Options,
    /// The statement reads rows that the role may not see. Which segments a predicate rules out would show their values.
    hides_rows: bool,
    is_subplan: bool,
}

impl Printer<'_> {
    /// An operator with everything below it. A flat list: every operator appears once.
    fn node(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<Node> {
        sql_types::interrupt::check(1000)?;
        sql_types::stack::check()?;
        let node = if let Some(scan) = plan.downcast_ref::<ScanExec>() {
            return Ok(self.scan(plan, scan));
        } else if let Some(spill) = plan.downcast_ref::<WrapExec<Spill>>()
            && let Some((rows, bytes)) = spill.wrapping.of_parts()
        {
            let mut node = self.node(&spill.input)?;
            node.actual = node.actual.map(|actual| Actual { rows: rows as u64, ..actual });
            return Ok(with_disk_usage(node, bytes));
        } else if let Some(external) = plan.downcast_ref::<WrapExec<ExternalSort>>()
            && let Some(sort) = external.input.downcast_ref::<SortExec>()
        {
            with_disk_usage(self.sort(sort)?, external.wrapping.spilled_bytes())
        } else if let Some(groups) = plan.downcast_ref::<WrapExec<SpillingGroups>>()
            && let Some(aggregate) = groups.input.downcast_ref::<AggregateExec>()
        {
            with_disk_usage(self.aggregate(aggregate)?, groups.wrapping.spilled_bytes())
        } else if let Some(input) = passed_over(plan) {
            return self.node(input);
        } else if let Some(filter) = filter_of(plan) {
            let mut node = self.node(filter.input())?;
            let text = self.names.expr(filter.predicate());
            match node.details.iter_mut().find(|(name, _)| name == "Filter") {
                Some((_, Detail::Text(known))) => *known = format!("({known} AND {text})"),
                _ => node.details.push(("Filter".into(), Detail::Text(text))),
            }
            return Ok(self.measured(plan, node));
        } else if let Some(boundary) = plan.as_network_boundary() {
            self.boundary(plan, boundary.input_stage())?
        } else if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
            self.hash_join(join)?
        } else if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>() {
            // PostgreSQL's loops keep the rows of the first side.
            let (kind, first, second) = match *join.join_type() {
                JoinType::Right => (JoinType::Left, join.right(), join.left()),
                kind => (kind, join.left(), join.right()),
            };
            let mut node = joined("Nested Loop", kind);
            if let Some(filter) = join.filter() {
                node = node.detail("Join Filter", self.names.expr(filter.expression()));
            }
            node.over(self.node(first)?).over(self.node(second)?)
        } else if let Some(join) = plan.downcast_ref::<CrossJoinExec>() {
            joined("Nested Loop", JoinType::Inner)
                .over(self.node(join.left())?)
                .over(self.node(join.right())?)
        } else if let Some(aggregate) = aggregate_of(plan) {
            self.aggregate(aggregate)?
        } else if let Some(sort) = plan.downcast_ref::<SortExec>() {
            self.sort(sort)?
        } else if let Some(limit) = plan.downcast_ref::<GlobalLimitExec>() {
            Node::new("Limit").over(self.node(limit.input())?)
        } else if let Some(limit) = plan.downcast_ref::<LocalLimitExec>() {
            Node::new("Limit").over(self.node(limit.input())?)
        } else if let Some(union) = plan.downcast_ref::<UnionExec>() {
            let mut node = Node::new("Append");
            for input in union.inputs() {
                let mut child = self.node(input)?;
                child.role = "Member";
                node = node.over(child);
            }
            node
        } else {
            self.other(plan)?
        };
        Ok(self.measured(plan, node))
    }

    fn scan(&self, plan: &Arc<dyn ExecutionPlan>, exec: &ScanExec) -> Node {
        let details = exec.plan();
        if let Some(partition_tree) = &details.partition_tree {
            return self.partition_tree(plan, exec, partition_tree);
        }
        let shown = Shown {
            read: &details.read,
            alias: &details.shown.alias,
            bounds: &details.shown.bounds,
            rest: &details.shown.rest,
            size: &details.size,
            qualified: self.options.verbose,
        };
        let mut node = scan(&shown, &self.env.catalog, &self.env.info);
        node.parallel = exec.is_parallel();
        if exec.reads_copy(None) {
            node = of_copy(node);
        }
        let own = node.estimate;
        node = self.measured(plan, node);
        node.estimate = Estimate { width: self.names.width(&plan.schema()), ..own };
        let metrics = plan.metrics().filter(|_| self.options.analyze && !self.hides_rows);
        for name in COUNTS {
            let count = metrics.as_ref().and_then(|metrics| metrics.sum_by_name(name));
            if let Some(count) = count.map(|value| value.as_usize()).filter(|count| *count > 0) {
                node.details.push((name.into(), Detail::Count(count as u64)));
            }
        }
        node
    }

    fn hash_join(&self, join: &HashJoinExec) -> Result<Node> {
        // The probe side is PostgreSQL's left one.
        let kind = match *join.join_type() {
            JoinType::Left => JoinType::Right,
            JoinType::Right => JoinType::Left,
            kind => kind,
        };
        let mut node = joined("Hash Join", kind);
        let pairs = join
            .on()
            .iter()
            .map(|(build, probe)| format!("({} = {})", self.names.expr(probe), self.names.expr(build)));
        node = node.detail("Hash Cond", all(pairs.collect()));
        if let Some(filter) = join.filter() {
            node = node.detail("Join Filter", self.names.expr(filter.expression()));
        }
        let probe = self.node(join.right())?;
        let build = self.node(join.left())?;
        let mut hash = Node::new("Hash");
        hash.estimate = Estimate { startup: build.estimate.total, ..build.estimate };
        hash.actual = build.actual;
        Ok(node.over(probe).over(hash.over(build)))
    }

    fn aggregate(&self, aggregate: &AggregateExec) -> Result<Node> {
        let keys: Vec<String> =
            aggregate.group_expr().expr().iter().map(|(e, _)| self.names.expr(e)).collect();
        let (title, strategy) = match keys.is_empty() {
            true => ("Aggregate", "Plain"),
            false => ("HashAggregate", "Hashed"),
        };
        let mut node = Node::new("Aggregate");
        if !keys.is_empty() {
            node.details.push(("Group Key".into(), Detail::List(keys)));
        }
        // The partial aggregate that runs before the exchange is a part of this step.
        let mut input = aggregate.input();
        while let Some(below) = passed_over(input) {
            input = below;
        }
        let is_partial = |it: &AggregateExec| it.mode().output_mode() == AggregateOutputMode::Partial;
        let (mode, input) = match aggregate_of(input) {
            Some(partial) if is_partial(partial) => ("Simple", partial.input()),
            _ if is_partial(aggregate) => ("Partial", input),
            _ if aggregate.mode().input_mode() == AggregateInputMode::Partial => ("Finalize", input),
            _ => ("Simple", input),
        };
        node.title = if mode == "Simple" { title.to_owned() } else { format!("{mode} {title}") };
        node.traits.push(("Strategy", strategy.to_owned()));
        node.traits.push(("Partial Mode", mode.to_owned()));
        Ok(node.over(self.node(input)?))
    }

    fn sort(&self, sort: &SortExec) -> Result<Node> {
        let key = |by: &datafusion::physical_expr::PhysicalSortExpr| {
            let mut text = self.names.expr(&by.expr);
            match (by.options.descending, by.options.nulls_first) {
                (false, false) => {}
                (false, true) => text.push_str(" NULLS FIRST"),
                (true, true) => text.push_str(" DESC"),
                (true, false) => text.push_str(" DESC NULLS LAST"),
            }
            text
        };
        let keys = sort.expr().iter().map(key).collect();
        let mut node = Node::new("Sort").over(self.node(sort.input())?);
        node.details.push(("Sort Key".into(), Detail::List(keys)));
        match sort.fetch() {
            Some(fetch) => {
                let input = node.children.first().map(|child| child.estimate).unwrap_or_default();
                node.estimate = sorted(input);
                let input = node.children.first().and_then(|child| child.actual);
                node.actual = input.map(|input| Actual { rows: input.rows.min(fetch as u64), ..input });
                Ok(Node::new("Limit").over(node))
            }
            None => Ok(node),
        }
    }

    /// Operators of our own, and those without a name in PostgreSQL.
    fn other(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<Node> {
        let title = described(plan);
        let mut node = Node::new(title.split_once(" on ").map_or(&title[..], |(kind, _)| kind));
        node.title = title;
        for child in plan.children() {
            node = node.over(self.node(child)?);
        }
        if let Some(shared) = shared_of(plan) {
            node = self.with_shared(node, shared)?;
        }
        if let Some(recursive) = plan.downcast_ref::<RecursiveExec>() {
            let names = Names::new(&recursive.next, self.env, self.options.verbose);
            node = node.over(Printer { names, is_subplan: true, ..*self }.node(&recursive.next)?);
        }
        let of_program =
            plan.downcast_ref::<UnaryExec>().into_iter().flat_map(|unary| &unary.recipe.subplans);
        for subquery in of_program.chain(plan.downcast_ref::<ApplyExec>().map(ApplyExec::subquery)) {
            let names = Names::new(subquery, self.env, self.options.verbose);
            let inner = Printer { names, is_subplan: true, ..*self };
            let mut subplan = inner.node(subquery)?;
            subplan.role = "SubPlan";
            subplan.name = Some("SubPlan".into());
            node = node.over(subplan);
        }
        Ok(node)
    }

    /// With the operator's expected rows, and what it did.
    fn measured(&self, plan: &Arc<dyn ExecutionPlan>, mut node: Node) -> Node {
        let inputs = || node.children.iter().map(|child| child.estimate);
        let input_rows: f64 = inputs().map(|e| e.rows).sum();
        let input_cost: f64 = inputs().map(|e| e.total).sum();
        let rows = self.estimates.rows(plan);
        let blocks = matches!(&node.kind[..], "Sort" | "Aggregate");
        let total = input_cost + input_rows * OPERATOR_COST + rows * ROW_COST;
        let startup = if blocks { input_cost } else { inputs().map(|e| e.startup).fold(0.0, f64::max) };
        node.estimate = Estimate { startup, total, rows, width: self.names.width(&plan.schema()) };
        if let Some(reruns) = self.env.reruns.get() {
            let mut totals = reruns.totals(plan);
            totals.loops = totals.loops.max((!self.is_subplan).into());
            if plan.is::<PlaceholderRowExec>() {
                totals.rows = totals.loops;
            }
            node.actual = (totals.loops > 0).then(|| actual(plan, totals, &node.children, blocks));
        }
        node
    }
}

/// `blocks`: the operator reads all of its input before it gives a row.
fn actual(plan: &Arc<dyn ExecutionPlan>, totals: Totals, inputs: &[Node], blocks: bool) -> Actual {
    let Totals { loops, rows, own_time, poll_time } = totals;
    let inputs = inputs.iter().filter_map(|input| input.actual);
    let below = inputs.fold(0.0, |sum, input| sum + input.total * input.loops as f64) / loops as f64;
    let partitions = plan.properties().output_partitioning().partition_count().max(1) as f64;
    let millis = |nanos: u64| nanos as f64 / 1e6 / partitions / loops as f64;
    let total = (below + millis(own_time)).max(millis(poll_time));
    Actual { startup: if blocks { below } else { 0.0 }, total, rows: per_loop(rows, loops), loops }
}

/// The step of a scan that reads segments.
fn of_copy(scan: Node) -> Node {
    let Node { kind, title, .. } = Node::new("Columnar Scan");
    Node { kind, title, index: None, ..scan }
}

fn with_disk_usage(node: Node, bytes: usize) -> Node {
    if bytes == 0 { node } else { node.detail("Disk Usage", format!("{}kB", bytes.div_ceil(1024))) }
}

fn sorted(input: Estimate) -> Estimate {
    Estimate { startup: input.total, total: input.total + input.rows * OPERATOR_COST, ..input }
}

fn filter_of(plan: &Arc<dyn ExecutionPlan>) -> Option<&FilterExec> {
    plan.downcast_ref::<WrapExec<Evaluate>>().map_or(plan, |wrapper| &wrapper.input).downcast_ref()
}

fn aggregate_of(plan: &Arc<dyn ExecutionPlan>) -> Option<&AggregateExec> {
    plan.downcast_ref::<WrapExec<HashedGroups>>().map_or(plan, |wrapper| &wrapper.input).downcast_ref()
}

/// Operators that PostgreSQL's plans do not have.
fn passed_over(plan: &Arc<dyn ExecutionPlan>) -> Option<&Arc<dyn ExecutionPlan>> {
    // These count the rows of the operators that they wrap.
    if filter_of(plan).is_some()
        || plan.is::<WrapExec<SpillingGroups>>()
        || plan.is::<WrapExec<HashedGroups>>()
        || plan.is::<WrapExec<ExternalSort>>()
    {
        return None;
    }
    let passed = plan.is::<ProjectionExec>()
        || plan.is::<CoalescePartitionsExec>()
        || plan.is::<RepartitionExec>()
        || plan.is::<SortPreservingMergeExec>()
        || plan.downcast_ref::<UnaryExec>().is_some_and(|unary| matches!(*unary.recipe.work, Work::Driver))
        || matches!(
            plan.name(),
            "BroadcastExec"
                | "CooperativeExec"
                | "CoalesceBatchesExec"
                | "OutputRequirementExec"
                | wrap::NAME
        );
    passed.then(|| plan.children().first().copied()).flatten()
}

fn joined(kind: &str, join: JoinType) -> Node {
    let word = match join {
        JoinType::Inner => "Inner",
        JoinType::Left => "Left",
        JoinType::Right => "Right",
        JoinType::Full => "Full",
        JoinType::LeftSemi | JoinType::RightSemi => "Semi",
        JoinType::LeftAnti | JoinType::RightAnti => "Anti",
        JoinType::LeftMark | JoinType::RightMark => "Mark",
    };
    let mut node = Node::new(kind);
    if join != JoinType::Inner {
        let (first, last) = kind.rsplit_once(' ').unwrap_or((kind, ""));
        node.title = match kind {
            "Nested Loop" => format!("{kind} {word} Join"),
            _ => format!("{first} {word} {last}"),
        };
    }
    node.join = Some(word);
    node
}

fn all(predicates: Vec<String>) -> String {
    match &predicates[..] {
        [only] => only.clone(),
        _ => format!("({})", predicates.join(" AND ")),
    }
}

/// The name of an operator that is in no list above.
fn described(plan: &Arc<dyn ExecutionPlan>) -> String {
    struct Display<'a>(&'a dyn ExecutionPlan);
    impl std::fmt::Display for Display<'_> {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            self.0.fmt_as(datafusion::physical_plan::DisplayFormatType::Default, f)
        }
    }
    match plan.name() {
        "PlaceholderRowExec" | "EmptyExec" => "Result".to_owned(),
        _ if plan.is::<UnaryExec>() || plan.is::<ApplyExec>() => Display(plan.as_ref()).to_string(),
        "LeafExec" | "RecursiveExec" => Display(plan.as_ref()).to_string(),
        name => name.trim_end_matches("Exec").to_owned(),
    }
}
