//! Walks over the typed tree that change it, with the depth of queries around each expression.

mod guarded;

pub use guarded::{GuardedSubquery, take_guarded, take_subquery};

use super::walk::NODE_COST;
use crate::ir::{
    CteBody, Distinct, Expr, ExprKind, FrameBound, FrameRange, FromItem, FromKind, Query, SubqueryId,
    SubqueryKind, Subscript,
};
use rustc_hash::FxHashMap;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, interrupt};

/// Called for every expression, operands first, with the number of queries between it and the start.
pub type Change<'f> = &'f mut dyn FnMut(&mut Expr, u16) -> Result<()>;

/// Changes an expression bottom-up, the queries of its subqueries included.
pub fn expr(e: &mut Expr, depth: u16, change: Change<'_>) -> Result<()> {
    sql_types::stack::check()?;
    sql_types::memory::check()?;
    if let ExprKind::Subquery(subquery) = &mut e.kind {
        query(&mut subquery.query, depth + 1, change)?;
    }
    children(e, &mut |child| expr(child, depth, change))?;
    change(e, depth)
}

/// Changes every expression of a query; `depth` is that of the query's own expressions.
pub fn query(q: &mut Query, depth: u16, change: Change<'_>) -> Result<()> {
    sql_types::stack::check()?;
    interrupt::checkpoint(NODE_COST + q.ranges.len());
    for cte in &mut q.ctes {
        match &mut cte.body {
            CteBody::Query(body) => query(body, depth + 1, change)?,
            CteBody::Modify(_) => return Err(SqlError::internal("a modification among the queries of WITH")),
        }
    }
    for entry in &mut q.ranges {
        match &mut entry.kind {
            FromKind::Subquery { query: inner, .. } => query(inner, depth + 1, change)?,
            FromKind::Values(rows) => all(rows.iter_mut().flatten(), depth, change)?,
            FromKind::Functions { calls, .. } => all(calls.iter_mut().map(|f| &mut f.call), depth, change)?,
            FromKind::Join { merged } => all(merged.iter_mut(), depth, change)?,
            FromKind::Table(_)
            | FromKind::PartitionTree(_)
            | FromKind::Given(_)
            | FromKind::Virtual(_)
            | FromKind::Cte { .. }
            | FromKind::WorkTable { .. } => {}
        }
    }
    for item in &mut q.from {
        from_item(item, depth, change)?;
    }
    if let Some(set_op) = &mut q.set_op {
        query(&mut set_op.left, depth + 1, change)?;
        query(&mut set_op.right, depth + 1, change)?;
    }
    for window in &mut q.windows {
        all(
            window.partition_by.iter_mut().chain(window.order_by.iter_mut().map(|k| &mut k.expr)),
            depth,
            change,
        )?;
        for bound in [&mut window.frame.start, &mut window.frame.end] {
            if let FrameBound::Preceding(e) | FrameBound::Following(e) = bound {
                expr(e, depth, change)?;
            }
        }
        if let Some(range) = &mut window.frame.range {
            let FrameRange { key, start, end } = &mut **range;
            all(std::iter::once(key).chain(start).chain(end), depth, change)?;
        }
    }
    for sample in &mut q.samples {
        all(std::iter::once(&mut sample.size).chain(&mut sample.seed), depth, change)?;
    }
    if let Distinct::On(keys) = &mut q.distinct {
        all(keys.iter_mut(), depth, change)?;
    }
    let targets = q.targets.iter_mut().map(|t| &mut t.expr);
    let order = q.order_by.iter_mut().map(|k| &mut k.expr);
    let rest = q.filter.iter_mut().chain(&mut q.having).chain(&mut q.limit).chain(&mut q.offset);
    all(targets.chain(order).chain(q.group_by.iter_mut()).chain(rest), depth, change)
}

/// Changes a query and all queries inside it, inner ones first.
pub fn queries(q: &mut Query, change: &mut dyn FnMut(&mut Query) -> Result<()>) -> Result<()> {
    query(q, 0, &mut |e, _| match &mut e.kind {
        ExprKind::Subquery(subquery) => with_sources(&mut subquery.query, change),
        _ => Ok(()),
    })?;
    with_sources(q, change)
}

/// As `queries`, without the subqueries in expressions.
fn with_sources(q: &mut Query, change: &mut dyn FnMut(&mut Query) -> Result<()>) -> Result<()> {
    for cte in &mut q.ctes {
        if let CteBody::Query(body) = &mut cte.body {
            with_sources(body, change)?;
        }
    }
    for entry in &mut q.ranges {
        if let FromKind::Subquery { query: inner, .. } = &mut entry.kind {
            with_sources(inner, change)?;
        }
    }
    if let Some(set_op) = &mut q.set_op {
        with_sources(&mut set_op.left, change)?;
        with_sources(&mut set_op.right, change)?;
    }
    change(q)
}

/// Moves the references of `q` to WITH queries outside it one level further out; `depth` is the number of queries between `q`
/// and the place that moves.
pub fn shift_ctes(q: &mut Query, depth: u16) -> Result<()> {
    move_ctes(q, depth, 1)
}

/// As `shift_ctes`, by any number of levels.
pub fn move_ctes(q: &mut Query, depth: u16, by: i16) -> Result<()> {
    for entry in &mut q.ranges {
        match &mut entry.kind {
            FromKind::Cte { levels_up, .. } | FromKind::WorkTable { levels_up, .. }
                if *levels_up >= depth =>
            {
                *levels_up = levels_up.saturating_add_signed(by);
            }
            FromKind::Subquery { query, .. } => move_ctes(query, depth + 1, by)?,
            _ => {}
        }
    }
    for cte in &mut q.ctes {
        if let CteBody::Query(body) = &mut cte.body {
            move_ctes(body, depth + 1, by)?;
        }
    }
    if let Some(set_op) = &mut q.set_op {
        move_ctes(&mut set_op.left, depth + 1, by)?;
        move_ctes(&mut set_op.right, depth + 1, by)?;
    }
    query(q, 0, &mut |e, at| match &mut e.kind {
        ExprKind::Subquery(subquery) if at == 0 => move_ctes(&mut subquery.query, depth + 1, by),
        _ => Ok(()),
    })
}

/// Puts an expression `by` queries further in: what it reads of the queries around stays the same.
pub fn sink(e: &mut Expr, by: u16) -> Result<()> {
    if by == 0 {
        return Ok(());
    }
    expr(e, 0, &mut |e, at| {
        match &mut e.kind {
            ExprKind::Column(column) if column.levels_up >= at => column.levels_up += by,
            ExprKind::Subquery(subquery) if at == 0 => move_ctes(&mut subquery.query, 1, by as i16)?,
            _ => {}
        }
        Ok(())
    })
}

/// Gives new ids to the subqueries in a copy of a query, because they are evaluated for other rows than the original's.
/// Subqueries that shared an id inside the query still do.
pub fn renew_subqueries(copy: &mut Query) -> Result<()> {
    let mut ids: FxHashMap<SubqueryId, SubqueryId> = FxHashMap::default();
    query(copy, 0, &mut |e, _| {
        if let ExprKind::Subquery(subquery) = &mut e.kind {
            subquery.id = *ids.entry(subquery.id).or_insert_with(SubqueryId::next);
        }
        Ok(())
    })
}

fn from_item(item: &mut FromItem, depth: u16, change: Change<'_>) -> Result<()> {
    sql_types::stack::check()?;
    if let FromItem::Join { left, right, on, .. } = item {
        from_item(left, depth, change)?;
        from_item(right, depth, change)?;
        if let Some(on) = on {
            expr(on, depth, change)?;
        }
    }
    Ok(())
}

fn all<'e>(exprs: impl Iterator<Item = &'e mut Expr>, depth: u16, change: Change<'_>) -> Result<()> {
    for e in exprs {
        expr(e, depth, change)?;
    }
    Ok(())
}

/// The direct operands, changeable. A flat match: every kind appears once.
pub fn children(e: &mut Expr, visit: &mut dyn FnMut(&mut Expr) -> Result<()>) -> Result<()> {
    interrupt::checkpoint(NODE_COST);
    match &mut e.kind {
        ExprKind::Const(_)
        | ExprKind::Column(_)
        | ExprKind::Param(_)
        | ExprKind::CaseOperand
        | ExprKind::Session(_)
        | ExprKind::Default => Ok(()),
        ExprKind::Call { args, .. } | ExprKind::SetCall { args, .. } | ExprKind::MinMax { args, .. } => {
            args.iter_mut().try_for_each(visit)
        }
        ExprKind::And(items)
        | ExprKind::Or(items)
        | ExprKind::Coalesce(items)
        | ExprKind::Grouping(items)
        | ExprKind::Row(items) => items.iter_mut().try_for_each(visit),
        ExprKind::Array { items, .. } => items.iter_mut().try_for_each(visit),
        ExprKind::Cast { arg, .. }
        | ExprKind::Not(arg)
        | ExprKind::IsNull { arg, .. }
        | ExprKind::BoolTest { arg, .. }
        | ExprKind::Field { arg, .. }
        | ExprKind::NamedArg { arg, .. }
        | ExprKind::Collate { arg } => visit(arg),
        ExprKind::Distinct { left, right, .. }
        | ExprKind::NullIf { left, right, .. }
        | ExprKind::ArrayOp { left, array: right, .. } => {
            visit(left)?;
            visit(right)
        }
        ExprKind::Case { operand, arms, otherwise } => {
            operand.iter_mut().try_for_each(|e| visit(e))?;
            for (condition, value) in arms {
                visit(condition)?;
                visit(value)?;
            }
            otherwise.iter_mut().try_for_each(|e| visit(e))
        }
        ExprKind::RowCompare { left, right, .. } => left.iter_mut().chain(right).try_for_each(visit),
        ExprKind::Subscript { arg, subscripts } => {
            visit(arg)?;
            for subscript in subscripts {
                match subscript {
                    Subscript::Index(e) => visit(e)?,
                    Subscript::Slice { lower, upper } => {
                        lower.iter_mut().chain(upper).try_for_each(&mut *visit)?;
                    }
                }
            }
            Ok(())
        }
        ExprKind::Subquery(subquery) => match &mut subquery.kind {
            SubqueryKind::Quantified { left, .. } => left.iter_mut().try_for_each(visit),
            SubqueryKind::Scalar | SubqueryKind::Exists | SubqueryKind::Array => Ok(()),
        },
        ExprKind::Aggregate(call) => {
            call.args.iter_mut().chain(&mut call.filter).chain(&mut call.direct).try_for_each(&mut *visit)?;
            call.order_by.iter_mut().try_for_each(|key| visit(&mut key.expr))
        }
        ExprKind::Window(call) => call.args.iter_mut().chain(&mut call.filter).try_for_each(visit),
    }
}

/// Replaces top-down: where `replace` returns a node, that node is used and not visited. Queries of subqueries are not entered.
pub fn replace(e: &mut Expr, with: &mut dyn FnMut(&Expr) -> Result<Option<Expr>>) -> Result<()> {
    if let Some(new) = with(e)? {
        *e = new;
        return Ok(());
    }
    children(e, &mut |child| replace(child, with))
}

/// A text that is the same for the same expression, wherever in the statement it appears.
pub fn fingerprint(e: &Expr) -> Result<String> {
    let mut plain = e.clone();
    expr(&mut plain, 0, &mut |e, _| {
        e.at = None;
        Ok(())
    })?;
    Ok(format!("{plain:?}"))
}

/// Whether `test` holds for the expression or one below it, outside subqueries' queries.
pub fn any(e: &Expr, test: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    e.walk(&mut |e| found |= test(e));
    found
}

/// Puts the operand of a simple CASE into one of its conditions. It takes the collation that the condition has given it.
pub fn set_case_operand(e: &mut Expr, operand: &Expr) -> Result<()> {
    match &mut e.kind {
        ExprKind::CaseOperand => {
            *e = Expr { ty: e.ty, ..operand.clone() };
            Ok(())
        }
        ExprKind::Case { operand: Some(inner), .. } => set_case_operand(inner, operand),
        _ => children(e, &mut |child| set_case_operand(child, operand)),
    }
}

/// EXISTS does not evaluate what cannot change whether there is a row. As in PostgreSQL, that includes volatile calls.
pub fn simplify_exists(e: &mut Expr) {
    let ExprKind::Subquery(subquery) = &mut e.kind else { return };
    let query = &mut subquery.query;
    let is_simple = matches!(subquery.kind, SubqueryKind::Exists)
        && !query.is_grouped()
        && query.set_op.is_none()
        && query.windows.is_empty()
        && query.offset.is_none()
        && query.locking.is_empty()
        && !query.targets.iter().any(|target| target.expr.returns_set())
        && !query.order_by.iter().any(|key| key.expr.returns_set());
    if is_simple {
        query.targets.iter_mut().for_each(|target| target.expr.kind = ExprKind::Const(Datum::Null));
        (query.order_by, query.distinct, query.with_ties) = (vec![], Distinct::No, false);
    }
}
