//! Aggregate calls, and GROUPING.

use super::Binder;
use super::coerce::{place, without_base_cast};
use super::resolve::Candidate;
use super::scope::Clause;
use super::walk::{any, children, find_deep, own_column, same};
use sql_catalog::catalog::FunctionDescriptor;
use sql_catalog::ir::{Aggregate, Expr, ExprKind, FromKind, Offset, SortKey, WindowCall};
use sql_types::registry::{AggregateKind, ProcRow, Registry};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Function};

/// A built-in or user-defined aggregate.
#[derive(Clone, Copy)]
pub(super) struct Callee<'a> {
    oid: Oid,
    name: &'a str,
    ret: Oid,
}

impl Callee<'_> {
    pub(super) fn own(row: &ProcRow) -> Callee<'_> {
        Callee { oid: row.oid, name: row.name, ret: row.ret }
    }

    pub(super) fn user(function: &FunctionDescriptor) -> Callee<'_> {
        Callee { oid: function.oid, name: &function.name, ret: function.returns.oid }
    }
}

impl Binder<'_> {
    /// GROUPING(…); `check_grouping` says whether its arguments are grouped by.
    pub(super) fn grouping(&mut self, args: Vec<Expr>, at: Offset) -> Result<Expr> {
        if args.len() > 31 {
            let message = "GROUPING must have fewer than 32 arguments";
            return Err(place(SqlError::new(SqlState::TOO_MANY_ARGUMENTS, message), at));
        }
        let args = args.iter().map(without_base_cast).cloned().collect();
        let call = Expr::new(ExprKind::Grouping(args), self.ty(Oid::INT4)).with_at(at);
        self.assign_to_level(call, "grouping operations")
    }

    /// Makes the query that a call belongs to an aggregating one: 42803 if its current clause takes no aggregates.
    fn assign_to_level(&mut self, call: Expr, what: &str) -> Result<Expr> {
        let reject = |message: String, at| Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at));
        let up = aggregate_level(&call).unwrap_or(0);
        if let Some(inner) = children(&call).into_iter().find_map(|arg| find_aggregate(arg, up)) {
            return reject("aggregate function calls cannot be nested".into(), inner.at);
        }
        if reads_cte_below(&call, up) {
            let message = "outer-level aggregate cannot use a nested CTE";
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), call.at));
        }
        let level = self.levels.iter_mut().rev().nth(up.into());
        let level = level.ok_or_else(|| SqlError::internal("an aggregate outside of any query"))?;
        let clause = if up == 0 { Some(self.clause) } else { level.subquery_clause };
        if let Some(clause) =
            clause.map_or(Some("FROM clause of their own query level"), Clause::rejects_aggregates)
        {
            return reject(format!("{what} are not allowed in {clause}"), call.at);
        }
        level.has_aggregates = true;
        level.has_aggregates_in_subqueries |= up > 0;
        Ok(call)
    }

    pub(super) fn aggregate(
        &mut self,
        found: Candidate<Callee<'_>>,
        values: Vec<Expr>,
        shape: AggregateShape<'_>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let row = found.row;
        let windowed = call.over.is_some();
        let kind = Registry::get().aggregate(row.oid).map_or(AggregateKind::Normal, |a| a.kind);
        if let Some(error) = misshapen(row.name, kind, &shape, call, values.is_empty()) {
            return Err(place(error, at));
        }
        if !windowed {
            let is_window = |e: &Expr| matches!(e.kind, ExprKind::Window(_));
            if values.iter().any(|v| any(v, &is_window)) {
                let message = "aggregate function calls cannot contain window function calls";
                return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at));
            }
        }
        let (args, result) = self.coerce_args(values, &found.args, row.ret, at)?;
        // A hypothetical row takes the types of the columns that it is sorted among.
        let args: Vec<Expr> = match kind {
            AggregateKind::Hypothetical => args,
            _ => args.into_iter().map(|a| self.unknown_to_text(a)).collect(),
        };
        let mut args = self.gather_variadic(args, found.variadic)?;
        let filter = match &call.filter {
            Some(filter) => Some(self.condition(Clause::Filter, "FILTER", filter)?),
            None => None,
        };
        if row.oid >= Oid::FIRST_USER {
            self.pass_collation(&mut args);
        }
        let ty = self.base_type(self.ty(result));
        if let Some(over) = &call.over {
            self.check_window_call(call, &args, at)?;
            let window = self.window(over, at)?;
            let kind = ExprKind::Window(Box::new(WindowCall {
                function: row.oid,
                is_aggregate: true,
                args,
                filter,
                star: shape.star,
                window,
            }));
            return Ok(Expr::new(kind, ty).with_at(at));
        }
        let mut order_by = Vec::with_capacity(shape.order.len());
        let direct = if kind != AggregateKind::Normal {
            let mut sorted = args.split_off(shape.direct.min(args.len()));
            if kind == AggregateKind::Hypothetical {
                (args, sorted) = self.hypothetical_row(row.name, args, sorted, at)?;
            }
            for (key, value) in shape.order.iter().zip(sorted.clone()) {
                order_by.push(self.sort_key(value, &key.options)?);
            }
            std::mem::replace(&mut args, sorted)
        } else {
            for key in shape.order {
                let value = self.expr_in(Clause::Aggregate, &key.expr)?;
                let value = self.unknown_to_text(value);
                order_by.push(self.sort_key(value, &key.options)?);
            }
            Vec::new()
        };
        let is_arg = |key: &SortKey| args.iter().any(|a| same(as_written(a), key.value()));
        if shape.distinct && !order_by.iter().all(is_arg) {
            let message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
            return Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), at));
        }
        if shape.distinct {
            args = self.distinct_arguments(row.name, args)?;
        }
        if shape.distinct && !self.as_written && (row.oid >= Oid::FIRST_USER || shows_order(row.name)) {
            // Distinct values are found by sorting them.
            let sorted = |arg: &Expr| order_by.iter().any(|k| same(as_written(arg), k.value()));
            let rest = args.iter().filter(|a| !matches!(a.kind, ExprKind::Const(_)) && !sorted(a));
            let key = |a: &Expr| {
                Ok(SortKey { expr: self.sorted(a.clone())?, descending: false, nulls_first: false })
            };
            let rest: Vec<SortKey> = rest.map(key).collect::<Result<_>>()?;
            order_by.extend(rest);
        }
        let kind = ExprKind::Aggregate(Box::new(Aggregate {
            function: row.oid,
            args,
            distinct: shape.distinct,
            order_by,
            filter,
            star: shape.star,
            direct,
        }));
        self.assign_to_level(Expr::new(kind, ty).with_at(at), "aggregate functions")
    }

    /// Matches a hypothetical row to the sort columns, in number and in types.
    fn hypothetical_row(
        &mut self,
        name: &str,
        direct: Vec<Expr>,
        sorted: Vec<Expr>,
        at: Offset,
    ) -> Result<(Vec<Expr>, Vec<Expr>)> {
        if direct.len() != sorted.len() {
            let hint = format!(
                "To use the hypothetical-set aggregate {name}, the number of hypothetical direct arguments (here {}) must match the number of ordering columns (here {}).",
                direct.len(),
                sorted.len()
            );
            let all: Vec<Expr> = direct.into_iter().chain(sorted).collect();
            return Err(self.no_function(name, &all, at).with_hint(hint));
        }
        let mut both = (Vec::with_capacity(direct.len()), Vec::with_capacity(sorted.len()));
        for (value, column) in direct.into_iter().zip(sorted) {
            let (pair, _) = self.unify(vec![column, value], "WITHIN GROUP")?;
            let mut pair = self.comparison_keys(pair)?;
            both.0.extend(pair.pop());
            both.1.extend(pair.pop());
        }
        Ok(both)
    }
}

/// Whether the result of a built-in aggregate depends on the input order.
fn shows_order(name: &str) -> bool {
    matches!(name, "array_agg" | "string_agg") || name.starts_with("json")
}

/// How many queries out an aggregate or GROUPING belongs: to the innermost one whose columns it reads. `None` for any
/// other expression.
pub(super) fn aggregate_level(call: &Expr) -> Option<u16> {
    if !matches!(call.kind, ExprKind::Aggregate(_) | ExprKind::Grouping(_)) {
        return None;
    }
    let mut level: Option<u16> = None;
    call.walk_deep(&mut |e, depth| {
        if let ExprKind::Column(column) = &e.kind {
            level = level.into_iter().chain(column.levels_up.checked_sub(depth)).min();
        }
    });
    Some(level.unwrap_or(0))
}

/// An aggregate in `expr` that belongs to the query `up` levels out.
pub(super) fn find_aggregate(expr: &Expr, up: u16) -> Option<&Expr> {
    find_deep(expr, &|e, depth| aggregate_level(e) == Some(up + depth))
}

/// Whether a body has an aggregate that would belong to the caller's query if arguments replaced its parameters.
pub(super) fn aggregates_only_parameters(body: &Expr) -> bool {
    let is_one = |e: &Expr, _: u16| {
        matches!(e.kind, ExprKind::Aggregate(_) | ExprKind::Grouping(_))
            && own_column(e).is_none()
            && find_deep(e, &|e, _| matches!(e.kind, ExprKind::Param(_))).is_some()
    };
    find_deep(body, &is_one).is_some()
}

/// Whether a call reads a WITH query that is out of reach `up` queries further out.
fn reads_cte_below(call: &Expr, up: u16) -> bool {
    let mut found = false;
    call.walk(&mut |e| {
        let ExprKind::Subquery(subquery) = &e.kind else { return };
        subquery.query.for_each_query(1, &mut |query, depth| {
            let between = depth..depth + up;
            found |= query
                .ranges
                .iter()
                .any(|r| matches!(&r.kind, FromKind::Cte { levels_up, .. } if between.contains(levels_up)));
        });
    });
    found
}

/// An argument without the coercion to the declared type.
fn as_written(arg: &Expr) -> &Expr {
    match &arg.kind {
        ExprKind::Cast { arg, explicit: false, .. } => as_written(arg),
        _ => arg,
    }
}

/// A call whose clauses do not suit the aggregate.
fn misshapen(
    name: &str,
    kind: AggregateKind,
    shape: &AggregateShape<'_>,
    call: &Function,
    no_arguments: bool,
) -> Option<SqlError> {
    let normal = kind == AggregateKind::Normal;
    let within = !call.within_group.is_empty();
    let message = match () {
        () if normal && within => {
            format!("{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
        }
        () if !normal && !within => format!("WITHIN GROUP is required for ordered-set aggregate {name}"),
        () if !normal && call.over.is_some() => {
            let message = format!("OVER is not supported for ordered-set aggregate {name}");
            return Some(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        () if no_arguments && !shape.star => {
            format!("{name}(*) must be used to call a parameterless aggregate function")
        }
        () => return None,
    };
    Some(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
}

/// The clauses of an aggregate call other than its arguments.
pub(super) struct AggregateShape<'a> {
    pub(super) star: bool,
    pub(super) distinct: bool,
    pub(super) order: &'a [ast::OrderByExpr],
    /// How many arguments come before WITHIN GROUP.
    pub(super) direct: usize,
}
