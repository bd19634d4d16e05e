//! ORDER BY, DISTINCT, LIMIT and the like: clauses over a query's output.

use super::Binder;
use super::budget::check_entries;
use super::coerce::place;
use super::collation::output_type;
use super::group::split::over_subquery;
use super::scope::Clause;
use super::walk::{has_subquery, own_column, same};
use sql_catalog::ir::{
    COLLATION_KEY, Distinct, Expr, ExprKind, FromIndex, MAX_COPIED_NODES, Query, ROW_COLLATION_KEY, Rewrite,
    SortKey, Target,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::is_counted;
use sql_types::registry::{CastContext, Registry};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, LimitClause, OrderByKind, OrderByOptions, OrderBySort, Spanned};
use std::mem::take;

impl Binder<'_> {
    pub(super) fn sort_key(&mut self, expr: Expr, options: &OrderByOptions) -> Result<SortKey> {
        let class = Registry::get().default_btree_opclass(self.catalog.class_type(expr.ty.oid));
        if class.is_none() {
            let label = self.type_label(expr.ty.oid);
            let message = format!("could not identify an ordering operator for type {label}");
            let error = SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
                .with_hint("Use an explicit ordering operator or modify the query.");
            return Err(place(error, expr.at));
        }
        let descending = match &options.sort {
            None | Some(OrderBySort::Asc) => false,
            Some(OrderBySort::Desc) => true,
            Some(OrderBySort::Using(operator)) => match operator.0.last().map(ToString::to_string).as_deref()
            {
                Some("<" | "~<~") => false,
                Some(">" | "~>~") => true,
                Some(name) => {
                    let message = format!("operator {name} is not a valid ordering operator");
                    let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(
                        "Ordering operators must be \"<\" or \">\" members of btree operator families.",
                    );
                    return Err(place(error, expr.at));
                }
                None => false,
            },
        };
        // `~<~` and related operators compare bytes under every collation.
        let by_bytes = matches!(&options.sort, Some(OrderBySort::Using(o)) if o.to_string().contains('~'));
        let expr = if by_bytes { expr } else { self.sorted(expr)? };
        Ok(SortKey { expr, descending, nulls_first: options.nulls_first.unwrap_or(descending) })
    }

    /// The keys of ORDER BY: output names and positions first, then expressions over the input.
    pub(super) fn order_by(&mut self, order: Option<&ast::OrderBy>) -> Result<()> {
        let Some(order) = order else { return Ok(()) };
        let OrderByKind::Expressions(keys) = &order.kind else {
            return Err(SqlError::not_built("ORDER BY ALL"));
        };
        check_entries("ORDER BY", keys.len())?;
        let mut bound = Vec::with_capacity(keys.len());
        for key in keys {
            let expr = match self.output(&key.expr, "ORDER BY", true)? {
                Some(expr) => expr,
                None if self.level().query.set_op.is_some() => {
                    // An unknown name is reported before other errors.
                    if matches!(key.expr, ast::Expr::Identifier(_)) {
                        self.expr_in(Clause::OrderBy, &key.expr)?;
                    }
                    let error = SqlError::new(
                        SqlState::FEATURE_NOT_SUPPORTED,
                        "invalid UNION/INTERSECT/EXCEPT ORDER BY clause",
                    )
                    .with_detail("Only result column names can be used, not expressions or functions.")
                    .with_hint(
                        "Add the expression/function to every SELECT, or move the UNION into a FROM clause.",
                    );
                    return Err(place(error, offset_of(key.expr.span())));
                }
                None => self.input_key(Clause::OrderBy, &key.expr)?,
            };
            let key = self.sort_key(expr, &key.options)?;
            if !bound.iter().any(|k: &SortKey| same(&k.expr, &key.expr)) {
                bound.push(key);
                self.check_targets(bound.len())?;
            }
        }
        self.level().query.order_by = bound;
        Ok(())
    }

    /// A key of ORDER BY or DISTINCT ON is a copy of the output that it names, so nested subqueries would double at each level.
    /// If that output is large, `SELECT x FROM t ORDER BY 1` becomes `SELECT c FROM (SELECT x AS c FROM t) ORDER BY c`.
    pub(super) fn share_large_sort_keys(&mut self, query: &mut Query) -> Result<()> {
        if !self.has_large_sort_key(query) {
            return Ok(());
        }
        self.finish_unknown_targets(query);
        let mut inner = take(query);
        (query.ctes, query.distinct) = (take(&mut inner.ctes), take(&mut inner.distinct));
        (query.order_by, query.with_ties) = (take(&mut inner.order_by), take(&mut inner.with_ties));
        (query.limit, query.offset) = (inner.limit.take(), inner.offset.take());
        let column = |at: usize, value: &Expr| Expr::column(FromIndex(0), at as i16 + 1, output_type(value));
        for (at, target) in inner.targets.iter_mut().enumerate() {
            let (expr, name) = (column(at, &target.expr), target.name.clone());
            query.targets.push(Target { expr, name, origin: target.origin, junk: take(&mut target.junk) });
        }
        let distinct_on = if let Distinct::On(keys) = &mut query.distinct { &mut keys[..] } else { &mut [] };
        for value in query.order_by.iter_mut().map(SortKey::value_mut).chain(distinct_on) {
            let known = inner.targets.iter().position(|target| same(&target.expr, value));
            let reference = column(known.unwrap_or(inner.targets.len()), value);
            let value = std::mem::replace(value, reference);
            if known.is_none() {
                inner.targets.push(Target::of(value));
            }
        }
        over_subquery(query, inner, "*SELECT*")
    }

    /// Whether a subquery sorts by a large output, and its other outputs may be computed before the sort too.
    fn has_large_sort_key(&self, query: &Query) -> bool {
        let distinct_on: &[Expr] = if let Distinct::On(keys) = &query.distinct { keys } else { &[] };
        let keys = || query.order_by.iter().map(SortKey::value).chain(distinct_on);
        let is_key = |e: &Expr| keys().any(|key| same(e, key));
        // A key of DISTINCT ON has to stay equal to its sort key, whose collation key is computed outside.
        let is_collation_key =
            |e: &Expr| matches!(e.kind, ExprKind::Call { function: COLLATION_KEY | ROW_COLLATION_KEY, .. });
        let outputs = || query.targets.iter().map(|target| &target.expr);
        keys().next().is_some()
            && query.locking.is_empty()
            && outputs().any(|e| self.is_large_key(e) && is_key(e))
            && !distinct_on.iter().any(is_collation_key)
            && outputs().all(|e| is_key(e) || self.can_move(e))
    }

    /// Whether a key of a subquery has subqueries of its own, and is too large to copy.
    pub(super) fn is_large_key(&self, key: &Expr) -> bool {
        !self.as_written
            && self.levels.iter().any(|level| level.subquery_clause.is_some())
            && has_subquery(key)
            && key.nodes() > MAX_COPIED_NODES + 1
    }

    /// Whether a value may be computed in another place, or another number of times.
    pub(super) fn can_move(&self, value: &Expr) -> bool {
        !value.returns_set() && value.properties(Some(self.catalog)).allows(Rewrite::Move)
    }

    /// A key of ORDER BY, GROUP BY or DISTINCT ON over the input. If it repeats an output or a sort key, the two share
    /// their subqueries, which then run once.
    pub(super) fn input_key(&mut self, clause: Clause, tree: &ast::Expr) -> Result<Expr> {
        let key = self.expr_in(clause, tree)?;
        let key = self.unknown_to_text(key);
        if !has_subquery(&key) {
            return Ok(key);
        }
        let query = &self.level().query;
        let mut known =
            query.targets.iter().map(|t| &t.expr).chain(query.order_by.iter().map(SortKey::value));
        Ok(known.find(|known| same(known, &key)).cloned().unwrap_or(key))
    }

    /// The output column that a key of ORDER BY, GROUP BY or DISTINCT ON names, if it does. A name
    /// in GROUP BY is looked for in the input first (`output_first` false).
    pub(super) fn output(
        &mut self,
        tree: &ast::Expr,
        clause: &str,
        output_first: bool,
    ) -> Result<Option<Expr>> {
        self.output_position(tree, clause, output_first)?.map(|at| self.settled_target(at)).transpose()
    }

    /// The position of that column, from 0.
    pub(super) fn output_position(
        &mut self,
        tree: &ast::Expr,
        clause: &str,
        output_first: bool,
    ) -> Result<Option<usize>> {
        let at = offset_of(tree.span());
        let mut tree = tree;
        while let ast::Expr::Nested(inner) = tree {
            tree = inner;
        }
        match tree {
            ast::Expr::Identifier(name) => {
                if !output_first && self.names_input_column(&name.value) {
                    return Ok(None);
                }
                let targets = &self.level().query.targets;
                let mut found: Vec<usize> = Vec::new();
                for (i, target) in targets.iter().enumerate().filter(|(_, t)| !t.junk && t.name == name.value)
                {
                    if !found.iter().any(|f| same(&targets[*f].expr, &target.expr)) {
                        found.push(i);
                    }
                }
                match found.as_slice() {
                    [] => Ok(None),
                    [only] => Ok(Some(*only)),
                    _ => Err(place(
                        SqlError::new(
                            SqlState::AMBIGUOUS_COLUMN,
                            format!("{clause} \"{}\" is ambiguous", name.value),
                        ),
                        at,
                    )),
                }
            }
            ast::Expr::Value(v) => match &v.value {
                ast::Value::Number(digits, _) => {
                    let count = self.level().query.targets.iter().filter(|t| !t.junk).count();
                    match digits.parse::<usize>() {
                        Ok(n) if (1..=count).contains(&n) => Ok(Some(n - 1)),
                        Ok(n) => Err(place(
                            SqlError::new(
                                SqlState::INVALID_COLUMN_REFERENCE,
                                format!("{clause} position {n} is not in select list"),
                            ),
                            at,
                        )),
                        Err(_) => Err(non_integer(clause, at)),
                    }
                }
                ast::Value::Placeholder(_) => Ok(None),
                _ => Err(non_integer(clause, at)),
            },
            ast::Expr::UnaryOp { op: ast::UnaryOperator::Minus, expr } => match &**expr {
                ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, _), .. }) => {
                    let missing = || format!("{clause} position -{digits} is not in select list");
                    Err(match digits.parse::<u32>() {
                        Ok(_) => place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, missing()), at),
                        Err(_) => non_integer(clause, at),
                    })
                }
                _ => Ok(None),
            },
            _ => Ok(None),
        }
    }

    fn names_input_column(&self, name: &str) -> bool {
        self.levels.last().is_some_and(|l| {
            l.items.iter().any(|i| i.columns_visible && i.columns.iter().any(|c| c.name == name))
        })
    }

    /// An output column's expression, its type settled.
    pub(super) fn settled_target(&mut self, index: usize) -> Result<Expr> {
        let expr = self.level().query.targets[index].expr.clone();
        let expr = self.unknown_to_text(expr);
        self.level().query.targets[index].expr = expr.clone();
        Ok(expr)
    }

    pub(super) fn limit(&mut self, query: &ast::Query) -> Result<()> {
        let (mut limit, mut offset) = (None, None);
        match &query.limit_clause {
            Some(LimitClause::LimitOffset { limit: l, offset: o, .. }) => {
                limit = l.as_ref();
                offset = o.as_ref().map(|o| &o.value);
            }
            Some(LimitClause::OffsetCommaLimit { .. }) => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "LIMIT #,# syntax is not supported")
                    .with_hint("Use separate LIMIT and OFFSET clauses."));
            }
            None => {}
        }
        let one = ast::Expr::value(ast::Value::Number("1".into(), false));
        if let Some(fetch) = &query.fetch {
            if !fetch.quantity.as_ref().is_some_and(is_counted) {
                if limit.is_some() || fetch.percent {
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, "multiple LIMIT clauses not allowed"));
                }
                limit = Some(fetch.quantity.as_ref().unwrap_or(&one));
            }
            if fetch.with_ties && self.level().query.order_by.is_empty() {
                return Err(SqlError::new(
                    SqlState::SYNTAX_ERROR,
                    "WITH TIES cannot be specified without ORDER BY clause",
                ));
            }
            if fetch.with_ties && matches!(limit, Some(ast::Expr::Value(v)) if v.value == ast::Value::Null) {
                let message = "row count cannot be null in FETCH FIRST ... WITH TIES clause";
                return Err(SqlError::new(SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE, message));
            }
            self.level().query.with_ties = fetch.with_ties;
        }
        let limit = limit.map(|l| self.row_count(Clause::Limit, l)).transpose()?;
        let offset = offset.map(|o| self.row_count(Clause::Offset, o)).transpose()?;
        let level = self.level();
        level.query.limit = limit;
        level.query.offset = offset;
        Ok(())
    }

    fn row_count(&mut self, clause: Clause, tree: &ast::Expr) -> Result<Expr> {
        let bound = self.expr_in(clause, tree)?;
        let label = clause.label();
        if let Some(column) = own_column(&bound) {
            let message = format!("argument of {label} must not contain variables");
            return Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), column.at));
        }
        let from = bound.ty.oid;
        if !self.can_coerce(from, Oid::INT8, CastContext::Assignment) {
            let message =
                format!("argument of {label} must be type bigint, not type {}", self.type_label(from));
            return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), bound.at));
        }
        self.coerce(bound, Oid::INT8, CastContext::Assignment)
    }
}

fn non_integer(clause: &str, at: sql_catalog::ir::Offset) -> SqlError {
    place(SqlError::new(SqlState::SYNTAX_ERROR, format!("non-integer constant in {clause}")), at)
}
