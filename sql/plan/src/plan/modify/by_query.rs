//! Parts of a modification that need a query: rows to change found over other tables or subqueries,
//! and expressions of a changed row with subqueries inside.
//!
//! A column of another table that SET or RETURNING reads travels behind the target's own columns; in
//! their expressions it is a column of range 0 whose number is above the table's.

use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::expand::expand_ranges;
use sql_catalog::ir::{
    ColumnRef, Cte, CteBody, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, GivenSlot,
    JoinKind, Modify, ModifyKind, Query, ROW_KEY, TABLE_OID, Target, XMIN, rewrite,
};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

use super::RowCompiler;
use super::effects::{Effect, has_side_effects};
use super::steps::RowSteps;
use crate::expr::{Compiled, compile};
use crate::plan::QueryPlan;
use crate::plan::has_subquery;
use crate::plan::select::is_scalar;

pub(super) const TARGET: FromIndex = FromIndex(0);

/// Finds the rows of an UPDATE, DELETE or MERGE.
#[derive(Debug)]
pub struct TargetQuery {
    /// Its columns: the row's key, the table's live columns, then columns of elsewhere.
    pub rows: QueryPlan,
    /// The predicates on the target, over a found row: evaluated again for a row that changed after the snapshot.
    pub recheck: RowExprs,
    /// The target's system columns among those of elsewhere: position and number.
    pub system: Vec<(usize, i16)>,
    /// The columns of elsewhere that are computed from the target: positions, and values over a found row.
    pub computed: (Vec<usize>, RowExprs),
}

/// Expressions over a changed row.
#[derive(Debug)]
pub enum RowExprs {
    Compiled(Vec<Compiled>),
    Steps(Box<RowSteps>),
    /// RETURNING with subqueries, by one query over all changed rows. `columns`: their positions in the row.
    Query {
        plan: Box<QueryPlan>,
        columns: Vec<usize>,
    },
}

/// The WITH clauses around a modification: queries planned for it are inside them.
#[derive(Clone, Copy, Default)]
pub struct Around<'a>(pub(crate) Option<&'a [Cte]>);

impl Around<'_> {
    /// The query as one that the WITH clauses' names reach into.
    fn plan(self, query: Query) -> QueryPlan {
        QueryPlan::new(match self.0 {
            Some(ctes) => query.under(ctes.to_vec()),
            None => query,
        })
    }

    /// The source of an INSERT: it is one level inside the statement's own WITH clause.
    pub(super) fn source(self, own: &[Cte], query: &Query) -> Query {
        let query = match own.is_empty() && self.0.is_none() {
            true => return query.clone(),
            false => query.clone().under(own.to_vec()),
        };
        match self.0 {
            Some(ctes) => query.under(ctes.to_vec()),
            None => query,
        }
    }

    /// The values of `exprs` as one row.
    pub(super) fn values(self, own: &[Cte], exprs: Vec<Expr>) -> QueryPlan {
        let targets = exprs.into_iter().map(Target::of).collect();
        self.plan(Query { ctes: own.to_vec(), targets, ..Query::default() })
    }
}

/// A WITH query whose rows are handed over.
pub(crate) fn given(cte: &Cte, index: u32) -> Cte {
    let columns: Vec<FromColumn> = (1..)
        .zip(&cte.columns)
        .map(|(number, (name, ty))| FromColumn { name: name.clone(), ty: *ty, number })
        .collect();
    let query = Query {
        targets: columns.iter().map(|c| Target::of(target_column(c.number, c.ty))).collect(),
        ranges: vec![FromEntry {
            kind: FromKind::Given(GivenSlot::With(index)),
            alias: cte.name.clone(),
            columns,
        }],
        from: vec![FromItem::Range(TARGET)],
        ..Query::default()
    };
    Cte { body: CteBody::Query(Box::new(query)), recursive: false, materialized: Some(false), ..cte.clone() }
}

pub(super) fn target_column(number: i16, ty: TypeRef) -> Expr {
    Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range: TARGET, column: number }), ty)
}

/// A modification's expressions with the columns of elsewhere moved behind the target's.
pub(super) struct Elsewhere {
    /// The range that the moved columns join, and its own width.
    range: FromIndex,
    width: usize,
    /// What the moved columns represent, in terms of the modification's own query.
    pub(super) columns: Vec<Expr>,
}

impl Elsewhere {
    pub(super) fn new(width: usize) -> Elsewhere {
        Elsewhere { range: TARGET, width, columns: vec![] }
    }

    /// For moving all columns to a range that the query does not have.
    pub(super) fn of_range(range: FromIndex) -> Elsewhere {
        Elsewhere { range, ..Elsewhere::new(0) }
    }

    /// Adds an expression of the modification's query; gives the column that represents it.
    pub(super) fn add(&mut self, expr: Expr) -> Result<Expr> {
        let at = self.width + self.columns.len() + 1;
        let number = i16::try_from(at).map_err(|_| SqlError::internal("too many columns"))?;
        let column = ColumnRef { levels_up: 0, range: self.range, column: number };
        let column = Expr::new(ExprKind::Column(column), expr.ty).with_at(expr.at);
        self.columns.push(expr);
        Ok(column)
    }

    /// Moves every column of another range in `expr`, in its subqueries too.
    pub(super) fn take(&mut self, expr: &mut Expr) -> Result<()> {
        self.take_if(expr, |_| true)
    }

    /// Moves the whole rows of other ranges. Only their query can tell a row of nulls from one that a join did not find.
    pub(super) fn take_whole_rows(&mut self, exprs: &mut [Expr]) -> Result<()> {
        exprs.iter_mut().try_for_each(|expr| self.take_if(expr, |c| c.column == 0))
    }

    fn take_if(&mut self, expr: &mut Expr, is_wanted: fn(ColumnRef) -> bool) -> Result<()> {
        rewrite::expr(expr, 0, &mut |e, depth| {
            let ExprKind::Column(c) = &e.kind else { return Ok(()) };
            if c.levels_up != depth || (c.range == self.range && c.column >= 0) || !is_wanted(*c) {
                return Ok(());
            }
            let plain = ColumnRef { levels_up: 0, ..*c };
            let known = |e: &Expr| matches!(&e.kind, ExprKind::Column(c) if *c == plain);
            let at = match self.columns.iter().position(known) {
                Some(at) => at,
                None => {
                    self.add(Expr::new(ExprKind::Column(plain), e.ty))?;
                    self.columns.len() - 1
                }
            };
            let column = (self.width + at + 1) as i16;
            e.kind = ExprKind::Column(ColumnRef { levels_up: depth, range: self.range, column });
            Ok(())
        })
    }
}

/// Whether this is the target's system column of that number.
pub(super) fn is_system(column: &Expr, number: i16) -> bool {
    matches!(&column.kind, ExprKind::Column(c) if (c.range, c.column) == (TARGET, number))
}

/// An expression of an INSERT with the columns of whole rows written out.
pub(super) fn with_whole_rows(modify: &Modify, expr: &Expr) -> Result<Expr> {
    let (ranges, targets) = (modify.query.ranges.clone(), vec![Target::of(expr.clone())]);
    let mut query = Query { ranges, targets, ..Query::default() };
    expand_ranges(&mut query)?;
    Ok(query.targets.swap_remove(0).expr)
}

/// Expressions of a modification with whole rows and joins' columns written out.
pub(super) fn expanded(modify: &Modify, exprs: Vec<Expr>) -> Result<Vec<Expr>> {
    let needs_it = |e: &Expr| match e.kind {
        ExprKind::Column(column) => column.range != TARGET || column.column <= 0,
        _ => matches!(e.kind, ExprKind::Subquery(_)),
    };
    if !exprs.iter().any(|expr| rewrite::any(expr, &needs_it)) {
        return Ok(exprs);
    }
    let mut query = Query {
        from: modify.query.from.clone(),
        ranges: modify.query.ranges.clone(),
        targets: exprs.into_iter().map(Target::of).collect(),
        ..Query::default()
    };
    expand_ranges(&mut query)?;
    let mut exprs: Vec<Expr> = query.targets.into_iter().map(|t| t.expr).collect();
    if !super::partition_tree::reaches_below(modify) {
        let table = || Expr::constant(Datum::Oid(modify.table.oid()), TypeRef::of(Oid::OID));
        replace_system(&mut exprs, TABLE_OID, &table)?;
    }
    Ok(exprs)
}

/// As `expanded`, over the row as the modification leaves it: a new version is this transaction's.
pub(super) fn expanded_after(modify: &Modify, exprs: Vec<Expr>) -> Result<Vec<Expr>> {
    let mut exprs = expanded(modify, exprs)?;
    if !matches!(modify.kind, ModifyKind::Delete) {
        replace_system(&mut exprs, XMIN, &own_xid)?;
    }
    Ok(exprs)
}

fn replace_system(exprs: &mut [Expr], column: i16, value: &dyn Fn() -> Expr) -> Result<()> {
    let mut replace = |e: &mut Expr, levels_up| {
        if matches!(e.kind, ExprKind::Column(c) if c == ColumnRef { levels_up, range: TARGET, column }) {
            e.kind = value().kind;
        }
        Ok(())
    };
    exprs.iter_mut().try_for_each(|expr| rewrite::expr(expr, 0, &mut replace))
}

/// `own_xmin()`, which is `pg_current_xact_id()::xid` without the cost of storing the transaction's outcome.
fn own_xid() -> Expr {
    const OWN_XMIN: Oid = Oid(15_047);
    Expr::new(ExprKind::Call { function: OWN_XMIN, operator: Oid::NONE, args: vec![] }, TypeRef::of(Oid::XID))
}

/// The columns of its own query that an expression reads, in subqueries too, each once.
pub(super) fn columns_of(expr: &Expr) -> Vec<(ColumnRef, TypeRef)> {
    let mut found = vec![];
    let mut add = |e: &Expr, depth| match e.kind {
        ExprKind::Column(column) if column.levels_up == depth => {
            found.push((ColumnRef { levels_up: 0, ..column }, e.ty))
        }
        _ => {}
    };
    expr.walk(&mut |e| match &e.kind {
        ExprKind::Subquery(subquery) => subquery.query.for_each_query(1, &mut |query, depth| {
            query.for_each_expr(&mut |inner| inner.walk(&mut |e| add(e, depth)));
        }),
        _ => add(e, 0),
    });
    found.sort_by_key(|(column, _)| *column);
    found.dedup_by_key(|(column, _)| *column);
    found
}

fn reads_target(expr: &Expr) -> bool {
    columns_of(expr).iter().any(|(column, _)| column.range == TARGET)
}

/// Compiles an expression over the target's row and what came with it from elsewhere.
pub(super) fn over_row(expr: &Expr) -> Result<Compiled> {
    compile(expr, &|c| usize::try_from(c.column - 1).ok().filter(|_| c.range == TARGET))
}

/// The query of `exprs` over rows that are handed over, and the positions of its `columns` in a whole row.
pub(super) fn over_given(exprs: Vec<Expr>, columns: Vec<FromColumn>) -> (Query, Vec<usize>) {
    let positions = columns.iter().map(|c| c.number as usize - 1).collect();
    let query = Query {
        ranges: vec![FromEntry { kind: FromKind::Given(GivenSlot::Target), alias: String::new(), columns }],
        from: vec![FromItem::Range(TARGET)],
        targets: exprs.into_iter().map(Target::of).collect(),
        ..Query::default()
    };
    (query, positions)
}

impl RowCompiler<'_> {
    /// The query that finds the modification's rows, `elsewhere` with them, and what a recheck reads of other tables.
    pub(super) fn target_query(&self, mut elsewhere: Elsewhere) -> Result<Box<TargetQuery>> {
        let mut query = self.modify.query.clone();
        let on = match &query.from[..] {
            // Other joins keep a row of the target that has lost its match.
            [FromItem::Join { kind: JoinKind::Inner | JoinKind::Left, on, .. }] => on.as_ref(),
            _ => None,
        };
        let conjuncts = query.filter.iter().chain(on).flat_map(conjuncts_of).filter(|e| reads_target(e));
        let recheck = Expr::new(ExprKind::And(conjuncts.cloned().collect()), TypeRef::of(Oid::BOOL));
        let is_computed = |(_, e): &(usize, Expr)| !matches!(e.kind, ExprKind::Column(_)) && reads_target(e);
        let (positions, computed) = elsewhere.columns.iter().cloned().enumerate().filter(is_computed).unzip();
        let computed = (positions, self.over_found(computed, &mut elsewhere)?);
        let recheck = self.over_found(vec![recheck], &mut elsewhere)?;
        let system = elsewhere.columns.iter().enumerate().filter_map(|(at, e)| match e.kind {
            ExprKind::Column(c) if c.range == TARGET => Some((at, c.column)),
            _ => None,
        });
        let system = system.collect();
        let own = query.ranges[0].columns.iter().map(|c| target_column(c.number, c.ty));
        let key = match is_of_view(self.modify) {
            true => Expr::constant(Datum::Null, TypeRef::of(Oid::BYTEA)),
            false => target_column(ROW_KEY, TypeRef::of(Oid::BYTEA)),
        };
        query.targets = std::iter::once(key).chain(own).chain(elsewhere.columns).map(Target::of).collect();
        Ok(Box::new(TargetQuery { rows: self.around.plan(query), recheck, system, computed }))
    }

    /// Expressions of the modification's query as ones over a found row, which gets the columns that they read.
    pub(super) fn over_found(&self, exprs: Vec<Expr>, elsewhere: &mut Elsewhere) -> Result<RowExprs> {
        self.row_exprs(self.moved(exprs, elsewhere)?)
    }

    /// The same before they are compiled.
    pub(super) fn moved(&self, mut exprs: Vec<Expr>, elsewhere: &mut Elsewhere) -> Result<Vec<Expr>> {
        elsewhere.take_whole_rows(&mut exprs)?;
        let mut exprs = expanded(self.modify, exprs)?;
        exprs.iter_mut().try_for_each(|e| elsewhere.take(e))?;
        Ok(exprs)
    }

    /// Expressions over the target's row and what came with it from elsewhere.
    pub(super) fn row_exprs(&self, exprs: Vec<Expr>) -> Result<RowExprs> {
        RowExprs::new(exprs, &self.cx.catalog, &|query| self.plan_inside(query))
    }

    /// The same for RETURNING, whose subqueries wait for the last row unless it has side effects.
    pub(super) fn returning(&self, exprs: Vec<Expr>, elsewhere: &[Expr]) -> Result<RowExprs> {
        // A stable function may read a setting that the next row changes.
        let follows_effects = || {
            !exprs.iter().any(has_subquery)
                && Effect::of_modify(self.modify, &self.cx.catalog) >= Effect::Session
        };
        if exprs.iter().all(is_scalar)
            || follows_effects()
            || exprs.iter().any(|e| has_side_effects(e, &self.cx.catalog))
        {
            return self.row_exprs(exprs);
        }
        let mut columns = self.modify.query.ranges[0].columns.clone();
        for (i, expr) in elsewhere.iter().enumerate() {
            let number = (self.width + i + 1) as i16;
            columns.push(FromColumn { name: String::new(), ty: expr.ty, number });
        }
        let (query, columns) = over_given(exprs, columns);
        Ok(RowExprs::Query { plan: Box::new(self.plan_inside(query)), columns })
    }

    /// Plans a query at the level of the modification's own.
    pub(super) fn plan_inside(&self, query: Query) -> QueryPlan {
        self.around.plan(Query { ctes: self.modify.query.ctes.clone(), ..query })
    }
}

/// Whether the rows of a modification can be found without a query of their own.
pub(super) fn is_plain(modify: &Modify) -> bool {
    matches!(modify.query.from[..], [] | [FromItem::Range(TARGET)]) && !is_of_view(modify)
}

/// The rows of a view have no keys, and only its query finds them.
pub(super) fn is_of_view(modify: &Modify) -> bool {
    matches!(*modify.table, Descriptor::View(_))
}
