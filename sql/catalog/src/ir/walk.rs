//! Walks over the typed tree: an expression's operands, a query's expressions and queries.
//!
//! Each node is a checkpoint of `interrupt`, so a cancel stops a pass however often it walks the tree.

use sql_types::{Result, interrupt};

use super::{
    Bound, ConflictAction, CteBody, Distinct, Expr, ExprKind, FrameBound, FrameRange, FromItem, FromKind,
    InsertSource, MergeAction, Modify, ModifyKind, Query, SubqueryKind, Subscript,
};

/// What the visit of a node costs, in the steps of `interrupt`.
pub(super) const NODE_COST: usize = 8;

impl Expr {
    /// Calls `visit` on this expression and every expression below it, outside subqueries.
    pub fn walk<'e>(&'e self, visit: &mut dyn FnMut(&'e Expr)) {
        visit(self);
        self.for_each_child(&mut |child| child.walk(visit));
    }

    /// Visits every part of the expression, inside its subqueries too, with the number of queries around the part.
    pub fn walk_deep<'e>(&'e self, visit: &mut dyn FnMut(&'e Expr, u16)) {
        self.walk(&mut |e| {
            visit(e, 0);
            if let ExprKind::Subquery(subquery) = &e.kind {
                subquery.query.for_each_query(1, &mut |query, depth| {
                    query.for_each_expr(&mut |e| e.walk(&mut |e| visit(e, depth)));
                });
            }
        });
    }

    /// Levels and nodes of this expression, itself included, outside subqueries.
    pub fn size(&self) -> (usize, usize) {
        let (mut below, mut nodes) = (0, 1);
        self.for_each_child(&mut |child| {
            let (levels, more) = child.size();
            below = below.max(levels);
            nodes += more;
        });
        (below + 1, nodes)
    }

    /// The direct operands, in order. A flat match: every kind appears once.
    pub fn for_each_child<'e>(&'e self, visit: &mut dyn FnMut(&'e Expr)) {
        interrupt::checkpoint(NODE_COST);
        match &self.kind {
            ExprKind::Const(_)
            | ExprKind::Column(_)
            | ExprKind::Param(_)
            | ExprKind::CaseOperand
            | ExprKind::Session(_)
            | ExprKind::Default => {}
            ExprKind::Call { args, .. } | ExprKind::SetCall { args, .. } | ExprKind::MinMax { args, .. } => {
                args.iter().for_each(visit);
            }
            ExprKind::And(items)
            | ExprKind::Or(items)
            | ExprKind::Coalesce(items)
            | ExprKind::Grouping(items)
            | ExprKind::Row(items) => items.iter().for_each(visit),
            ExprKind::Array { items, .. } => items.iter().for_each(visit),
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
                visit(left);
                visit(right);
            }
            ExprKind::Case { operand, arms, otherwise } => {
                operand.iter().for_each(|e| visit(e));
                arms.iter().for_each(|(condition, value)| {
                    visit(condition);
                    visit(value);
                });
                otherwise.iter().for_each(|e| visit(e));
            }
            ExprKind::RowCompare { left, right, .. } => left.iter().chain(right).for_each(visit),
            ExprKind::Subscript { arg, subscripts } => {
                visit(arg);
                for subscript in subscripts {
                    match subscript {
                        Subscript::Index(e) => visit(e),
                        Subscript::Slice { lower, upper } => lower.iter().chain(upper).for_each(&mut *visit),
                    }
                }
            }
            ExprKind::Subquery(subquery) => {
                if let SubqueryKind::Quantified { left, .. } = &subquery.kind {
                    left.iter().for_each(visit);
                }
            }
            ExprKind::Aggregate(call) => {
                call.args.iter().chain(&call.filter).chain(&call.direct).for_each(&mut *visit);
                call.order_by.iter().for_each(|key| visit(&key.expr));
            }
            ExprKind::Window(call) => call.args.iter().chain(&call.filter).for_each(visit),
        }
    }
}

impl Query {
    /// Every expression that is directly in this query, not those of queries inside it.
    pub fn for_each_expr<'q>(&'q self, visit: &mut dyn FnMut(&'q Expr)) {
        for entry in &self.ranges {
            match &entry.kind {
                FromKind::Values(rows) => rows.iter().flatten().for_each(&mut *visit),
                FromKind::Functions { calls, .. } => calls.iter().for_each(|f| visit(&f.call)),
                FromKind::Join { merged } => merged.iter().for_each(&mut *visit),
                _ => {}
            }
        }
        self.from.iter().for_each(|item| conditions(item, visit));
        for window in &self.windows {
            window.partition_by.iter().for_each(&mut *visit);
            window.order_by.iter().for_each(|key| visit(&key.expr));
            for bound in [&window.frame.start, &window.frame.end] {
                if let FrameBound::Preceding(e) | FrameBound::Following(e) = bound {
                    visit(e);
                }
            }
            if let Some(range) = &window.frame.range {
                std::iter::once(&range.key).chain(&range.start).chain(&range.end).for_each(&mut *visit);
            }
        }
        self.samples.iter().for_each(|s| std::iter::once(&s.size).chain(&s.seed).for_each(&mut *visit));
        if let Distinct::On(keys) = &self.distinct {
            keys.iter().for_each(&mut *visit);
        }
        self.targets.iter().for_each(|t| visit(&t.expr));
        self.order_by.iter().for_each(|key| visit(&key.expr));
        let rest = self.filter.iter().chain(&self.having).chain(&self.limit).chain(&self.offset);
        self.group_by.iter().chain(rest).for_each(visit);
    }

    /// Whether it reads columns of a query around it.
    pub fn is_correlated(&self) -> bool {
        let mut reads = false;
        self.for_each_query(0, &mut |query, depth| {
            query.for_each_expr(&mut |e| {
                e.walk(&mut |e| reads |= matches!(e.kind, ExprKind::Column(c) if c.levels_up > depth))
            });
        });
        reads
    }

    /// The highest number of a parameter in it or in the queries inside it, or 0.
    pub fn last_param(&self) -> usize {
        let mut last = 0;
        self.for_each_query(0, &mut |query, _| {
            query.for_each_expr(&mut |e| e.walk(&mut |e| raise_to_param(&mut last, e)))
        });
        last
    }

    /// This query and every query inside it, with the number of queries around each.
    pub fn for_each_query<'q>(&'q self, depth: u16, visit: &mut dyn FnMut(&'q Query, u16)) {
        interrupt::checkpoint(NODE_COST + self.ranges.len());
        visit(self, depth);
        for cte in &self.ctes {
            match &cte.body {
                CteBody::Query(query) => query.for_each_query(depth + 1, visit),
                CteBody::Modify(modify) => modify.for_each_query(depth + 1, visit),
            }
        }
        for entry in &self.ranges {
            if let FromKind::Subquery { query, .. } = &entry.kind {
                query.for_each_query(depth + 1, visit);
            }
        }
        if let Some(set_op) = &self.set_op {
            set_op.left.for_each_query(depth + 1, visit);
            set_op.right.for_each_query(depth + 1, visit);
        }
        self.for_each_expr(&mut |e| subqueries(e, depth, visit));
    }

    /// Visits everything that is computed after grouping.
    pub fn for_each_output(&mut self, visit: &mut dyn FnMut(&mut Expr) -> Result<()>) -> Result<()> {
        let targets = self.targets.iter_mut().map(|t| &mut t.expr);
        let order = self.order_by.iter_mut().map(|k| &mut k.expr);
        let mut all: Vec<&mut Expr> = targets.chain(order).chain(&mut self.having).collect();
        if let Distinct::On(keys) = &mut self.distinct {
            all.extend(keys.iter_mut());
        }
        for window in &mut self.windows {
            all.extend(window.partition_by.iter_mut().chain(window.order_by.iter_mut().map(|k| &mut k.expr)));
            if let Some(FrameRange { key, start, end }) = window.frame.range.as_deref_mut() {
                all.extend(std::iter::once(key).chain(start).chain(end));
            }
        }
        all.into_iter().try_for_each(visit)
    }
}

impl Modify {
    /// Every expression of a modification besides those of its `query`.
    pub fn for_each_expr<'q>(&'q self, visit: &mut dyn FnMut(&'q Expr)) {
        self.returning.iter().for_each(|t| visit(&t.expr));
        self.row_checks.iter().for_each(|check| visit(&check.condition));
        match &self.kind {
            ModifyKind::Insert { source, on_conflict, .. } => {
                if let InsertSource::Values(rows) = source {
                    rows.iter().flatten().for_each(&mut *visit);
                }
                if let Some(ConflictAction::Update { set, filter }) = on_conflict.as_ref().map(|c| &c.action)
                {
                    set.iter().map(|(_, e)| e).chain(filter).for_each(visit);
                }
            }
            ModifyKind::Update { set } => set.iter().for_each(|(_, e)| visit(e)),
            ModifyKind::Delete => {}
            ModifyKind::Merge(clauses) => {
                for clause in clauses {
                    clause.condition.iter().for_each(&mut *visit);
                    match &clause.action {
                        MergeAction::Update { set } => set.iter().for_each(|(_, e)| visit(e)),
                        MergeAction::Insert { values, .. } => values.iter().for_each(&mut *visit),
                        MergeAction::Nothing | MergeAction::Delete => {}
                    }
                }
            }
        }
    }

    /// As `Query::last_param`.
    pub fn last_param(&self) -> usize {
        let mut last = 0;
        let mut visit = |e: &Expr| e.walk(&mut |e| raise_to_param(&mut last, e));
        self.for_each_expr(&mut visit);
        self.for_each_query(0, &mut |query, _| query.for_each_expr(&mut visit));
        last
    }

    /// The queries of a modification; its own is at `depth`.
    pub fn for_each_query<'q>(&'q self, depth: u16, visit: &mut dyn FnMut(&'q Query, u16)) {
        self.query.for_each_query(depth, visit);
        self.for_each_expr(&mut |e| subqueries(e, depth, visit));
        if let ModifyKind::Insert { source: InsertSource::Query(query), .. } = &self.kind {
            query.for_each_query(depth + 1, visit);
        }
    }
}

impl Bound {
    /// Whether the statement has an expression of some kind, however deep.
    pub fn any_expr(&self, is_one: &dyn Fn(&Expr) -> bool) -> bool {
        let mut found = false;
        let mut in_expr = |expr: &Expr| expr.walk(&mut |e| found |= is_one(e));
        let mut in_query = |query: &Query, _| query.for_each_expr(&mut in_expr);
        match self {
            Bound::Query(query) => query.for_each_query(0, &mut in_query),
            Bound::Modify(modify) => {
                modify.for_each_query(0, &mut in_query);
                modify.for_each_expr(&mut in_expr);
            }
            Bound::Rewritten(rewritten) => return rewritten.parts().any(|part| part.any_expr(is_one)),
        }
        found
    }
}

fn raise_to_param(last: &mut usize, e: &Expr) {
    if let ExprKind::Param(number) = e.kind {
        *last = usize::from(number).max(*last);
    }
}

fn conditions<'q>(item: &'q FromItem, visit: &mut dyn FnMut(&'q Expr)) {
    if let FromItem::Join { left, right, on, .. } = item {
        conditions(left, visit);
        conditions(right, visit);
        on.iter().for_each(visit);
    }
}

fn subqueries<'q>(e: &'q Expr, depth: u16, visit: &mut dyn FnMut(&'q Query, u16)) {
    e.walk(&mut |e| {
        if let ExprKind::Subquery(subquery) = &e.kind {
            subquery.query.for_each_query(depth + 1, visit);
        }
    });
}
