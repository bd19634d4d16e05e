//! Aggregates, GROUP BY, HAVING and DISTINCT. `rollup` is a shortcut for grouping sets.

mod rollup;

use super::builder::{aggregate, project};
use super::input_order::{lists, shows_order};
use super::simpler_groups::{has_one_scale, simplify};
use super::subquery::{innermost_calls, replace_calls};
use super::{Lowerer, Rel, Scope, column};
use crate::aggregate::{
    Call, Compute, aggregate_function, exact_spread, first, float_aggregate, kernel_of, numeric_aggregate,
};
use crate::key::key_expr;
use crate::leaf::PlanColumn;
use datafusion::arrow::datatypes::DataType;
use datafusion::functions_aggregate::bit_and_or_xor::{bit_and_udaf, bit_or_udaf, bit_xor_udaf};
use datafusion::functions_aggregate::bool_and_or::{bool_and_udaf, bool_or_udaf};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{AggregateUDF, Expr as DfExpr, LogicalPlanBuilder, cast, lit};
use rollup::Merge;
use rustc_hash::FxHashMap;
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{Aggregate, ColumnRef, Expr, ExprKind, Query};
use sql_functions::aggregate::Spread;
use sql_plan::plan::grouping::grouping_value;
use sql_plan::plan::order::{KeyClass, group_class, key_class};
use sql_plan::plan::window::under_filter;
use sql_plan::plan::{CallOrder, conjuncts_of, has_volatile};
use sql_runtime::resources::error::from_df;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// DataFusion finds a column by comparing all names, so its time for a plan grows with the square of the calls.
const MAX_CALLS: usize = 4096;

impl Lowerer {
    /// One row a group. What is above reads grouping expressions and aggregates as columns.
    pub(super) fn group(&mut self, rel: Rel, query: &mut Query) -> Result<Rel> {
        let mut rel = self.grouped_set_calls(rel, query)?;
        simplify(query, &self.env.catalog)?;
        let mut keys = query.group_by.clone();
        let mut calls: Vec<(Aggregate, TypeRef)> = vec![];
        let mut known: FxHashMap<String, usize> = FxHashMap::default();
        query.for_each_output(&mut |e| {
            e.walk(&mut |e| {
                if let ExprKind::Aggregate(call) = &e.kind
                    && let Ok(print) = fingerprint(e)
                    && !known.contains_key(&print)
                {
                    known.insert(print, calls.len());
                    calls.push(((**call).clone(), e.ty));
                }
            });
            Ok(())
        })?;
        if calls.len() > MAX_CALLS {
            let message = format!("a query can have at most {MAX_CALLS} different aggregate calls");
            return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
        }
        for (call, _) in &mut calls {
            rel = self.volatile_filter(rel, call.filter.as_mut())?;
        }
        // Arguments may hold subqueries; keys too.
        let mut args: Vec<Expr> = calls.iter().flat_map(|(call, _)| argument_exprs(call)).collect();
        let prints = keys.iter().map(fingerprint).collect::<Result<Vec<_>>>()?;
        let key_count = keys.len();
        let max_key_nodes = keys.iter().map(|key| key.size().1).max().unwrap_or(0);
        keys.append(&mut args);
        let mut rel = self.subqueries(rel, &mut keys)?;
        let args = keys.split_off(key_count);
        let loose = loose_columns(query, &prints, max_key_nodes)?;
        let is_rolled_up = query.grouping_sets.as_ref().is_some_and(|sets| sets.len() > 1)
            && !keys.is_empty()
            && loose.is_empty()
            && !self.cost_class.is_short();
        let merges = calls.iter().map(|(call, ty)| self.merge_of(call, *ty)).collect::<Option<Vec<_>>>();
        let (rel, mut made) = match (&query.grouping_sets, merges.filter(|_| is_rolled_up)) {
            (Some(sets), Some(merges)) => {
                let (rel, finest) = self.aggregate(rel, &keys, Calls::Own(&calls, args), &[], None)?;
                self.rolled_up(rel, finest, &merges, sets)?
            }
            (sets, _) => {
                let real =
                    sets.as_ref().map(|sets| self.grouping_sets(&mut rel, &mut keys, sets)).transpose()?;
                if self.cost_class.is_short() || calls.iter().any(|(call, _)| shows_order(call)) {
                    rel = self.in_one_partition(rel)?;
                }
                self.aggregate(rel, &keys, Calls::Own(&calls, args), &loose, real.flatten().as_ref())?
            }
        };
        let set = made.keys.get(key_count).cloned();
        made.keys.truncate(key_count);
        for e in grouping_calls(query) {
            let meaning = grouping_value(&e.kind, &prints, set.as_ref(), query.grouping_sets.as_deref())?;
            made.groupings.push((fingerprint(&e)?, meaning));
        }
        made.prints = prints;
        self.replace_grouped(query, &made, &known, max_key_nodes)?;
        let Some(having) = query.having.take() else { return Ok(rel) };
        let conjuncts: Vec<Expr> = conjuncts_of(&having).into_iter().cloned().collect();
        self.filter(rel, &conjuncts)
    }

    /// Makes a volatile FILTER a column: the call and each of its arguments read it.
    pub(super) fn volatile_filter(&mut self, rel: Rel, filter: Option<&mut Expr>) -> Result<Rel> {
        let Some(filter) = filter.filter(|filter| has_volatile(filter)) else { return Ok(rel) };
        let Rel { plan, mut scope } = self.subqueries(rel, std::slice::from_mut(filter))?;
        let name = self.name("p");
        let mut columns: Vec<DfExpr> = plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        columns.push(self.expr(filter, &scope)?.alias(&name));
        *filter = self.made(&name, filter.ty, &mut scope);
        let plan = project(plan, columns).and_then(LogicalPlanBuilder::build);
        Ok(Rel { plan: plan.map_err(from_df)?, scope })
    }

    /// Functions that return sets and are grouped by multiply the rows before these are grouped.
    fn grouped_set_calls(&mut self, mut rel: Rel, query: &mut Query) -> Result<Rel> {
        loop {
            let calls = innermost_calls(&query.group_by)?;
            if calls.is_empty() {
                return Ok(rel);
            }
            let values;
            (rel, values) = self.set_calls_of_one_depth(rel, &calls)?;
            query.group_by.iter_mut().try_for_each(|key| replace_calls(key, &calls, &values))?;
            query.for_each_output(&mut |e| replace_calls(e, &calls, &values))?;
        }
    }

    fn aggregate(
        &mut self,
        rel: Rel,
        keys: &[Expr],
        calls: Calls<'_>,
        loose: &[(ColumnRef, TypeRef)],
        real: Option<&Expr>,
    ) -> Result<(Rel, Made)> {
        let mut input = vec![];
        let mut group = vec![];
        let mut outputs = vec![];
        let mut scope = Scope { is_one_row: keys.is_empty(), ..Scope::default() };
        let mut made = Made::default();
        for key in keys {
            let name = self.name("g");
            input.push(self.expr(key, &rel.scope)?.alias(&name));
            let class =
                if has_one_scale(key) { KeyClass::Native } else { group_class(key.ty, &self.env.catalog)? };
            let new = match class {
                KeyClass::Native => {
                    group.push(column(&name));
                    self.made(&name, key.ty, &mut scope)
                }
                KeyClass::Encoded => {
                    let by = self.name("k");
                    input.push(key_expr(self.expr(key, &rel.scope)?, key.ty.oid, &self.env)?.alias(&by));
                    group.push(column(&by));
                    let carried = self.name("f");
                    outputs.push(first(key.ty).call(vec![column(&name)]).alias(&carried));
                    self.made(&carried, key.ty, &mut scope)
                }
            };
            made.keys.push(new);
        }
        for (loose, ty) in loose {
            let name = self.name("l");
            input.push(DfExpr::Column(rel.scope.get(*loose)?.column.clone()).alias(&name));
            let carried = self.name("f");
            outputs.push(first(*ty).call(vec![column(&name)]).alias(&carried));
            made.loose.push((*loose, self.made(&carried, *ty, &mut scope)));
        }
        let real = match real {
            Some(real) => {
                let name = self.name("r");
                input.push(self.expr(real, &rel.scope)?.alias(&name));
                Some(column(&name))
            }
            None => None,
        };
        let mut add = |lowered: DfExpr, ty: TypeRef| {
            let name = self.name("a");
            outputs.push(lowered.alias(&name));
            made.calls.push(self.made(&name, ty, &mut scope));
        };
        match calls {
            Calls::Own(calls, args) => {
                let mut args = args.into_iter();
                for (call, ty) in calls {
                    add(self.call(call, *ty, &mut args, &rel.scope, &mut input, real.as_ref())?, *ty);
                }
            }
            Calls::Merged(merges, results) => {
                for (merge, result) in merges.iter().zip(results) {
                    let name = self.name("p");
                    input.push(self.expr(&result, &rel.scope)?.alias(&name));
                    add(native(&merge.function, vec![column(&name)], false, None), result.ty);
                }
            }
        }
        if input.is_empty() {
            input.push(lit(true).alias(self.name("x")));
        }
        let mut builder = project(rel.plan, input).map_err(from_df)?;
        if outputs.is_empty() && group.is_empty() {
            outputs.push(native(&count_udaf(), vec![lit(1i64)], false, None).alias(self.name("x")));
        }
        // Distinct values of many rows are groups: all threads gather them, spilling if memory runs out.
        if let Some((value, count)) = distinct_count(&outputs).filter(|_| !self.cost_class.is_short()) {
            let finer = group.iter().cloned().chain([value]);
            builder = builder.aggregate(finer, Vec::<DfExpr>::new()).map_err(from_df)?;
            outputs = vec![count];
        }
        let plan = aggregate(builder, group, outputs).and_then(LogicalPlanBuilder::build).map_err(from_df)?;
        Ok((Rel { plan, scope }, made))
    }

    /// One call. Its arguments become columns of `input`, the projection below.
    fn call(
        &self,
        call: &Aggregate,
        ty: TypeRef,
        args: &mut impl Iterator<Item = Expr>,
        scope: &Scope,
        input: &mut Vec<DfExpr>,
        real: Option<&DfExpr>,
    ) -> Result<DfExpr> {
        let mut place = |e: Option<Expr>| -> Result<(DfExpr, Oid)> {
            let e = e.ok_or_else(|| SqlError::internal("argument of an aggregate"))?;
            let name = self.name("p");
            input.push(self.expr(&e, scope)?.alias(&name));
            Ok((column(&name), e.ty.oid))
        };
        // An ordered-set aggregate gets its direct arguments with every row, before the sorted ones.
        let placed =
            call.direct.iter().chain(&call.args).map(|_| place(args.next())).collect::<Result<Vec<_>>>()?;
        let order = call.order_by.iter().map(|_| place(args.next())).collect::<Result<Vec<_>>>()?;
        let filter = call.filter.as_ref().map(|_| place(args.next())).transpose()?.map(|(f, _)| f);
        let filter = filter.into_iter().chain(real.cloned()).reduce(DfExpr::and).map(Box::new);
        let name = Registry::get().proc(call.function).map_or("", |p| p.name);
        let types: Vec<Oid> = placed.iter().map(|(_, ty)| *ty).collect();
        let mut exprs: Vec<DfExpr> = placed.into_iter().map(|(e, _)| e).collect();
        if let ("count", true, [ty]) = (name, call.distinct, &types[..])
            && key_class(*ty, &self.env.catalog).is_ok()
        {
            let keys = exprs.into_iter().map(|e| key_expr(e, *ty, &self.env)).collect::<Result<_>>()?;
            return Ok(native(&count_udaf(), keys, true, filter));
        }
        if let Some((function, exprs)) = self.native_call(name, call, &types, &exprs) {
            return Ok(native(&function, exprs, false, filter));
        }
        let kernel = kernel_of(call.function, &call.args, &self.env)?.map(Compute::Kernel);
        let compute =
            kernel.or_else(|| sql_functions::hypothetical(call.function).map(Compute::Hypothetical));
        let compute = compute.ok_or_else(|| SqlError::not_built(format!("aggregate {name}")))?;
        if exprs.is_empty() {
            exprs.push(lit(true));
        }
        if shows_order(call) {
            self.cost_class.stay_single();
        }
        let function = aggregate_function(Call {
            function: call.function,
            compute,
            args: if types.is_empty() { vec![Oid::BOOL] } else { types },
            returns: ty,
            distinct: call.distinct,
            keeps_rows: call.distinct || !order.is_empty() || lists(call.function),
            order: call.order_by.iter().map(CallOrder::of).collect(),
            env: self.env.clone(),
        });
        exprs.extend(order.into_iter().map(|(e, _)| e));
        Ok(native(&Arc::new(function), exprs, false, filter))
    }

    /// DataFusion's own function, where it computes the same.
    fn native_call(
        &self,
        name: &str,
        call: &Aggregate,
        types: &[Oid],
        exprs: &[DfExpr],
    ) -> Option<(Arc<AggregateUDF>, Vec<DfExpr>)> {
        let is_native = |ty: &Oid| key_class(*ty, &self.env.catalog) == Ok(KeyClass::Native);
        match (name, types) {
            // The argument is written out for each row: a bit, here.
            ("count", []) => Some((count_udaf(), vec![lit(true)])),
            ("count", [_]) if !call.distinct => Some((count_udaf(), exprs.to_vec())),
            ("min" | "max", [ty]) if is_native(ty) && !matches!(*ty, Oid::BOOL | Oid::UUID) => {
                let function = if name == "min" { min_udaf() } else { max_udaf() };
                Some((function, exprs.to_vec()))
            }
            // Four billion rows of int4 fit into 64 bits.
            ("sum", [Oid::INT2 | Oid::INT4]) if !call.distinct => {
                Some((sum_udaf(), exprs.iter().map(|e| cast(e.clone(), DataType::Int64)).collect()))
            }
            ("bool_and" | "every", [Oid::BOOL]) => Some((bool_and_udaf(), exprs.to_vec())),
            ("bool_or", [Oid::BOOL]) => Some((bool_or_udaf(), exprs.to_vec())),
            ("bit_and", [Oid::INT2 | Oid::INT4 | Oid::INT8]) => Some((bit_and_udaf(), exprs.to_vec())),
            ("bit_or", [Oid::INT2 | Oid::INT4 | Oid::INT8]) => Some((bit_or_udaf(), exprs.to_vec())),
            ("bit_xor", [Oid::INT2 | Oid::INT4 | Oid::INT8]) if !call.distinct => {
                Some((bit_xor_udaf(), exprs.to_vec()))
            }
            (_, [ty @ (Oid::INT2 | Oid::INT4 | Oid::INT8 | Oid::NUMERIC)])
                if let Some(spread) = Spread::named(name).filter(|_| !call.distinct) =>
            {
                let wide = |e: &DfExpr| {
                    if *ty == Oid::NUMERIC { e.clone() } else { cast(e.clone(), DataType::Int64) }
                };
                Some((Arc::new(exact_spread(spread)), exprs.iter().map(wide).collect()))
            }
            ("sum", [Oid::INT8]) | (_, [Oid::NUMERIC]) if !call.distinct => {
                Some((Arc::new(numeric_aggregate(name)?), exprs.to_vec()))
            }
            // The smallest of values is the smallest of distinct ones.
            (_, [ty @ (Oid::FLOAT4 | Oid::FLOAT8)]) if !call.distinct || matches!(name, "min" | "max") => {
                let single = *ty == Oid::FLOAT4 && matches!(name, "sum" | "min" | "max");
                let returns = if single { Oid::FLOAT4 } else { Oid::FLOAT8 };
                let wide = exprs.iter().map(|e| cast(e.clone(), DataType::Float64));
                Some((Arc::new(float_aggregate(call.function, returns)?), wide.collect()))
            }
            _ => None,
        }
    }

    /// Puts the made columns for grouping expressions and aggregates in everything above.
    fn replace_grouped(
        &self,
        query: &mut Query,
        made: &Made,
        known: &FxHashMap<String, usize>,
        max_key_nodes: usize,
    ) -> Result<()> {
        query.for_each_output(&mut |e| {
            rewrite::replace(e, &mut |e| {
                if !is_group_call(e) && is_larger(e, max_key_nodes) {
                    return Ok(None);
                }
                let print = fingerprint(e)?;
                if let ExprKind::Aggregate(_) = &e.kind {
                    let at =
                        known.get(&print).ok_or_else(|| SqlError::internal("aggregate out of nowhere"))?;
                    return Ok(Some(made.calls[*at].clone()));
                }
                let grouping = made.groupings.iter().find(|(known, _)| *known == print);
                Ok(made.key(&print).or(grouping.map(|(_, value)| value)).cloned())
            })?;
            // Loose columns, and outer references of subqueries.
            rewrite::expr(e, 0, &mut |e, depth| {
                let ExprKind::Column(c) = &e.kind else { return Ok(()) };
                if c.levels_up != depth {
                    return Ok(());
                }
                let plain = ColumnRef { levels_up: 0, ..*c };
                let print = fingerprint(&Expr::new(ExprKind::Column(plain), e.ty))?;
                let key = made.key(&print);
                let loose = made.loose.iter().find(|(column, _)| *column == plain).map(|(_, new)| new);
                if let Some(Expr { kind: ExprKind::Column(new), .. }) = key.or(loose) {
                    e.kind = ExprKind::Column(ColumnRef { levels_up: depth, ..*new });
                }
                Ok(())
            })
        })
    }

    /// Distinct rows over `columns`; other columns go.
    pub(super) fn distinct(
        &self,
        builder: LogicalPlanBuilder,
        columns: &[PlanColumn],
    ) -> Result<LogicalPlanBuilder> {
        self.distinct_with(builder, columns, vec![])
    }

    /// Groups by all `columns`, which keep their names, with more aggregates.
    pub(super) fn distinct_with(
        &self,
        builder: LogicalPlanBuilder,
        columns: &[PlanColumn],
        more: Vec<DfExpr>,
    ) -> Result<LogicalPlanBuilder> {
        let mut input: Vec<DfExpr> = vec![];
        let (mut group, mut outputs, mut last) = (vec![], more, vec![]);
        for existing in builder.schema().columns() {
            input.push(DfExpr::Column(existing));
        }
        for c in columns {
            match group_class(c.ty, &self.env.catalog)? {
                KeyClass::Native => {
                    group.push(column(&c.name));
                    last.push(column(&c.name));
                }
                KeyClass::Encoded => {
                    let (by, carried) = (self.name("k"), self.name("f"));
                    input.push(key_expr(column(&c.name), c.ty.oid, &self.env)?.alias(&by));
                    group.push(column(&by));
                    outputs.push(first(c.ty).call(vec![column(&c.name)]).alias(&carried));
                    last.push(column(&carried).alias(&c.name));
                }
            }
        }
        let projected: Vec<DfExpr> = outputs
            .iter()
            .filter_map(|e| match e {
                DfExpr::Alias(alias) if !last.iter().any(|l| reads(l, &alias.name)) => {
                    Some(column(&alias.name))
                }
                _ => None,
            })
            .collect();
        last.extend(projected);
        // Rows without columns are all the same, and there is none of no rows.
        if group.is_empty() {
            let same = self.name("x");
            input.push(lit(true).alias(&same));
            group.push(column(&same));
        }
        let builder = project(builder, input).map_err(from_df)?;
        let builder = aggregate(builder, group, outputs).map_err(from_df)?;
        project(builder, last).map_err(from_df)
    }
}

/// If the only output counts distinct values: these, and the output that counts them once each is in one row.
fn distinct_count(outputs: &[DfExpr]) -> Option<(DfExpr, DfExpr)> {
    let [DfExpr::Alias(output)] = outputs else { return None };
    let DfExpr::AggregateFunction(AggregateFunction { params, .. }) = &*output.expr else { return None };
    let ([value], true, None) = (&params.args[..], params.distinct, &params.filter) else { return None };
    let name = format!("{}d", output.name);
    let count = native(&count_udaf(), vec![column(&name)], false, None).alias(&output.name);
    Some((value.clone().alias(name), count))
}

/// Whether an output is the column of that name, under an alias or not.
fn reads(e: &DfExpr, name: &str) -> bool {
    match e {
        DfExpr::Alias(alias) => reads(&alias.expr, name),
        DfExpr::Column(c) => c.name == name,
        _ => false,
    }
}

enum Calls<'c> {
    /// With their `argument_exprs`.
    Own(&'c [(Aggregate, TypeRef)], Vec<Expr>),
    /// Of the results for finer groups.
    Merged(&'c [Merge], Vec<Expr>),
}

/// What replaces grouping expressions, aggregates, and columns that depend on the group.
#[derive(Default)]
struct Made {
    /// Grouping expressions by `prints`, in their order.
    keys: Vec<Expr>,
    prints: Vec<String>,
    calls: Vec<Expr>,
    loose: Vec<(ColumnRef, Expr)>,
    /// Calls of GROUPING.
    groupings: Vec<(String, Expr)>,
}

impl Made {
    fn key(&self, print: &str) -> Option<&Expr> {
        self.prints.iter().position(|known| known == print).and_then(|at| self.keys.get(at))
    }
}

/// The calls of GROUPING above the groups.
fn grouping_calls(query: &mut Query) -> Vec<Expr> {
    let mut found = vec![];
    let visited = query.for_each_output(&mut |e| {
        e.walk(&mut |e| {
            if let ExprKind::Grouping(_) = &e.kind {
                found.push(e.clone());
            }
        });
        Ok(())
    });
    visited.map_or(vec![], |()| found)
}

fn native(
    function: &Arc<AggregateUDF>,
    args: Vec<DfExpr>,
    distinct: bool,
    filter: Option<Box<DfExpr>>,
) -> DfExpr {
    DfExpr::AggregateFunction(AggregateFunction::new_udf(
        function.clone(),
        args,
        distinct,
        filter,
        vec![],
        None,
    ))
}

/// Arguments, sort keys, filter: the order in which `call` takes them.
fn argument_exprs(call: &Aggregate) -> impl Iterator<Item = Expr> {
    let values = call.direct.iter().chain(&call.args).chain(call.order_by.iter().map(|k| &k.expr));
    values.map(|e| under_filter(e, call.filter.as_ref())).chain(call.filter.clone())
}

fn is_group_call(e: &Expr) -> bool {
    matches!(e.kind, ExprKind::Aggregate(_) | ExprKind::Grouping(_))
}

/// Whether an expression has more than `max` nodes. It counts no further, which spares a large output a fingerprint at each level.
fn is_larger(e: &Expr, max: usize) -> bool {
    fn count(e: &Expr, left: &mut usize) {
        if *left > 0 {
            *left -= 1;
            e.for_each_child(&mut |child| count(child, left));
        }
    }
    let mut left = max + 1;
    count(e, &mut left);
    left == 0
}

/// Columns read outside aggregates that are no grouping expression: the primary key determines them.
fn loose_columns(
    query: &mut Query,
    keys: &[String],
    max_key_nodes: usize,
) -> Result<Vec<(ColumnRef, TypeRef)>> {
    let mut found: Vec<(ColumnRef, TypeRef)> = vec![];
    query.for_each_output(&mut |e| {
        let mut copy = e.clone();
        rewrite::replace(&mut copy, &mut |e| {
            let covered =
                is_group_call(e) || (!is_larger(e, max_key_nodes) && keys.contains(&fingerprint(e)?));
            Ok(covered.then(|| Expr::constant(Datum::Null, e.ty)))
        })?;
        rewrite::expr(&mut copy, 0, &mut |e, depth| {
            if let ExprKind::Column(c) = &e.kind
                && c.levels_up == depth
            {
                let plain = ColumnRef { levels_up: 0, ..*c };
                let print = fingerprint(&Expr::new(ExprKind::Column(plain), e.ty))?;
                if !keys.contains(&print) && !found.iter().any(|(known, _)| *known == plain) {
                    found.push((plain, e.ty));
                }
            }
            Ok(())
        })
    })?;
    Ok(found)
}
