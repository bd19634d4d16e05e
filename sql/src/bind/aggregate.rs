//! Aggregate calls, and GROUPING.

use super::Binder;
use super::coerce::place;
use super::resolve::Candidate;
use super::scope::Clause;
use super::walk::{any, find, same};
use crate::catalog::FunctionDescriptor;
use crate::ir::{Aggregate, Expr, ExprKind, Offset, SortKey, WindowCall};
use crate::registry::{AggregateKind, ProcRow, Registry};
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Function};

/// An aggregate of PostgreSQL's or of the user.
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
        if let Some(clause) = self.clause.refuses_aggregates() {
            let message = format!("grouping operations are not allowed in {clause}");
            return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at));
        }
        if args.len() > 31 {
            let message = "GROUPING must have fewer than 32 arguments";
            return Err(place(SqlError::new(SqlState::TOO_MANY_ARGUMENTS, message), at));
        }
        self.level().has_aggregates = true;
        Ok(Expr::new(ExprKind::Grouping(args), self.ty(Oid::INT4)).with_at(at))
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
            if let Some(place_name) = self.clause.refuses_aggregates() {
                let message = format!("aggregate functions are not allowed in {place_name}");
                return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at));
            }
            let nested = |e: &Expr| matches!(e.kind, ExprKind::Aggregate(_));
            if let Some(inner) = values.iter().find_map(|v| find(v, &nested)) {
                let message = "aggregate function calls cannot be nested";
                return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), inner.at));
            }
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
        let reads = |up: bool| {
            let reads = move |e: &Expr| matches!(&e.kind, ExprKind::Column(c) if (c.levels_up > 0) == up);
            args.iter().chain(&filter).any(|v| any(v, &reads))
        };
        if !windowed && reads(true) && !reads(false) {
            return Err(place(SqlError::not_built("an outer-level aggregate in a subquery"), at));
        }
        let ty = self.base_type(self.ty(result));
        if let Some(over) = &call.over {
            if shape.distinct {
                let message = "DISTINCT is not implemented for window functions";
                return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
            }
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
        if shape.distinct && (row.oid >= Oid::FIRST_USER || SHOWS_ORDER.contains(&row.name)) {
            // Distinct values are found by sorting them.
            let sorted = |arg: &Expr| order_by.iter().any(|k| same(as_written(arg), k.value()));
            let rest = args.iter().filter(|a| !matches!(a.kind, ExprKind::Const(_)) && !sorted(a));
            let rest = rest.map(|a| SortKey { expr: a.clone(), descending: false, nulls_first: false });
            let rest: Vec<SortKey> = rest.collect();
            order_by.extend(rest);
        }
        self.level().has_aggregates = true;
        let kind = ExprKind::Aggregate(Box::new(Aggregate {
            function: row.oid,
            args,
            distinct: shape.distinct,
            order_by,
            filter,
            star: shape.star,
            direct,
        }));
        Ok(Expr::new(kind, ty).with_at(at))
    }

    /// A hypothetical row and the columns that it is sorted among: as many, and of the same types.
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
            let (pair, ty) = self.unify(vec![column, value], "WITHIN GROUP")?;
            let (mut pair, _) = self.keys(pair, ty)?;
            both.0.extend(pair.pop());
            both.1.extend(pair.pop());
        }
        Ok(both)
    }
}

/// Aggregates whose answer shows in which order the rows came.
const SHOWS_ORDER: [&str; 4] = ["array_agg", "string_agg", "json_agg", "jsonb_agg"];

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

/// What a call says of an aggregate beside its arguments.
pub(super) struct AggregateShape<'a> {
    pub(super) star: bool,
    pub(super) distinct: bool,
    pub(super) order: &'a [ast::OrderByExpr],
    /// How many arguments stand before WITHIN GROUP.
    pub(super) direct: usize,
}
