//! Parts of a modification that need a query: rows to change found over other tables or subqueries,
//! and expressions of a changed row with subqueries inside.
//!
//! A column of another table that SET or RETURNING reads travels behind the target's own columns; in
//! their expressions it is a column of range 0 whose number is above the table's.

use crate::bind::system_column_type;
use crate::catalog::Descriptor;
use crate::expr::{Compiled, compile};
use crate::ir::expand::expand_ranges;
use crate::ir::{
    ColumnRef, Cte, CteBody, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, GivenSlot,
    JoinKind, Modify, ModifyKind, Query, ROW_KEY, TABLE_OID, Target, XMIN, rewrite,
};
use crate::plan::BatchPlan;
use crate::plan::select::is_scalar;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result, SqlError};

const TARGET: FromIndex = FromIndex(0);

/// Finds the rows of an UPDATE, DELETE or MERGE.
#[derive(Debug)]
pub struct TargetQuery {
    /// Its columns: the row's key, the table's live columns, then columns of elsewhere.
    pub rows: BatchPlan,
    /// The same over the target's row that is handed over, its key left out: asked again for a row that
    /// changed after the snapshot.
    pub recheck: BatchPlan,
    /// System columns that stand behind the live ones in the row that is handed over.
    pub system: Vec<i16>,
    /// How many columns of elsewhere there are.
    pub extras: usize,
}

/// Expressions over a changed row.
#[derive(Debug)]
pub enum RowExprs {
    Compiled(Vec<Compiled>),
    /// By a query over the rows handed over, for subqueries. `columns`: their positions in the row.
    Query {
        plan: Box<BatchPlan>,
        columns: Vec<usize>,
    },
}

/// The WITH clauses around a modification: queries planned for it stand inside of them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Around<'a>(pub(crate) Option<&'a [Cte]>);

impl Around<'_> {
    /// The query as one that the WITH clauses' names reach into.
    fn plan(self, query: Query) -> BatchPlan {
        BatchPlan::new(match self.0 {
            Some(ctes) => query.under(ctes.to_vec()),
            None => query,
        })
    }

    /// The source of an INSERT: it stands one level inside the statement's own WITH clause.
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
    pub(super) fn values(self, own: &[Cte], exprs: Vec<Expr>) -> BatchPlan {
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

fn target_column(number: i16, ty: TypeRef) -> Expr {
    Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range: TARGET, column: number }), ty)
}

/// A modification's expressions with the columns of elsewhere moved behind the target's.
#[derive(Clone)]
pub(super) struct Elsewhere {
    width: usize,
    /// What the moved columns stand for, in terms of the modification's own query.
    pub(super) columns: Vec<Expr>,
}

impl Elsewhere {
    pub(super) fn new(width: usize) -> Elsewhere {
        Elsewhere { width, columns: vec![] }
    }

    /// Adds an expression of the modification's query; gives the column that stands for it.
    pub(super) fn add(&mut self, expr: Expr) -> Result<Expr> {
        let at = self.width + self.columns.len() + 1;
        let number = i16::try_from(at).map_err(|_| SqlError::internal("too many columns"))?;
        let column = target_column(number, expr.ty).with_at(expr.at);
        self.columns.push(expr);
        Ok(column)
    }

    /// Moves every column of another range in `expr`, in its subqueries too.
    pub(super) fn take(&mut self, expr: &mut Expr) -> Result<()> {
        rewrite::expr(expr, 0, &mut |e, depth| {
            let ExprKind::Column(c) = &e.kind else { return Ok(()) };
            if c.levels_up != depth || (c.range == TARGET && c.column >= 0) {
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
            e.kind = ExprKind::Column(ColumnRef { levels_up: depth, range: TARGET, column });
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
    let mut query = Query {
        ranges: modify.query.ranges.clone(),
        targets: exprs.into_iter().map(Target::of).collect(),
        ..Query::default()
    };
    expand_ranges(&mut query)?;
    let table = modify.table.oid();
    rewrite::query(&mut query, 0, &mut |e, depth| {
        let ExprKind::Column(c) = &e.kind else { return Ok(()) };
        if (c.levels_up, c.range) != (depth, TARGET) {
            return Ok(());
        }
        match c.column {
            TABLE_OID if !super::family::reaches_below(modify) => e.kind = ExprKind::Const(Datum::Oid(table)),
            // A new version is this transaction's.
            XMIN if !matches!(modify.kind, ModifyKind::Delete) => *e = own_xid(),
            _ => {}
        }
        Ok(())
    })?;
    Ok(query.targets.into_iter().map(|t| t.expr).collect())
}

/// `pg_current_xact_id()::xid`.
fn own_xid() -> Expr {
    const CURRENT: Oid = Oid(5059);
    const AS_XID: Oid = Oid(5071);
    let call = |function, args, ty| {
        Expr::new(ExprKind::Call { function, operator: Oid::NONE, args }, TypeRef::of(ty))
    };
    call(AS_XID, vec![call(CURRENT, vec![], Oid::XID8)], Oid::XID)
}

/// The system columns of the target that a query reads.
fn system_columns(query: &mut Query) -> Vec<i16> {
    let mut found = vec![];
    // Nothing is changed, so nothing can fail.
    let _ = rewrite::query(query, 0, &mut |e, depth| {
        if let ExprKind::Column(c) = &e.kind
            && (c.levels_up, c.range) == (depth, TARGET)
            && system_column_type(c.column).is_some()
            && !found.contains(&c.column)
        {
            found.push(c.column);
        }
        Ok(())
    });
    found
}

/// The query that finds a modification's rows, `elsewhere` with them.
pub(super) fn target_query(modify: &Modify, elsewhere: Elsewhere, around: Around<'_>) -> TargetQuery {
    let mut query = modify.query.clone();
    let extras = elsewhere.columns.len();
    let own = query.ranges[0].columns.iter().map(|c| target_column(c.number, c.ty));
    let key = match is_of_view(modify) {
        true => Expr::constant(Datum::Null, TypeRef::of(Oid::BYTEA)),
        false => target_column(ROW_KEY, TypeRef::of(Oid::BYTEA)),
    };
    let columns = std::iter::once(key).chain(own).chain(elsewhere.columns);
    query.targets = columns.map(Target::of).collect();
    let mut recheck = query.clone();
    recheck.ranges[0].kind = FromKind::Given(GivenSlot::Target);
    recheck.targets[0].expr = Expr::constant(Datum::Null, TypeRef::of(Oid::BYTEA));
    let system = system_columns(&mut recheck);
    let given = system.iter().filter_map(|number| {
        let ty = system_column_type(*number)?;
        Some(FromColumn { name: String::new(), ty, number: *number })
    });
    recheck.ranges[0].columns.extend(given.collect::<Vec<_>>());
    // MERGE looks for a match of the row, not for rows without one.
    if let [FromItem::Join { kind, .. }] = &mut recheck.from[..] {
        *kind = JoinKind::Inner;
    }
    TargetQuery { rows: around.plan(query), recheck: around.plan(recheck), system, extras }
}

/// Expressions over the target's row and what came with it from elsewhere.
pub(super) fn row_exprs(
    exprs: Vec<Expr>,
    modify: &Modify,
    width: usize,
    elsewhere: &[Expr],
    around: Around<'_>,
) -> Result<RowExprs> {
    if exprs.iter().all(is_scalar) {
        let slot = |c: ColumnRef| usize::try_from(c.column - 1).ok().filter(|_| c.range == TARGET);
        return Ok(RowExprs::Compiled(exprs.iter().map(|e| compile(e, &slot)).collect::<Result<_>>()?));
    }
    let mut columns = modify.query.ranges[0].columns.clone();
    for (i, expr) in elsewhere.iter().enumerate() {
        let number = (width + i + 1) as i16;
        columns.push(FromColumn { name: String::new(), ty: expr.ty, number });
    }
    let positions = columns.iter().map(|c| c.number as usize - 1).collect();
    let query = Query {
        ctes: modify.query.ctes.clone(),
        ranges: vec![FromEntry {
            kind: FromKind::Given(GivenSlot::Target),
            alias: modify.query.ranges[0].alias.clone(),
            columns,
        }],
        from: vec![FromItem::Range(TARGET)],
        targets: exprs.into_iter().map(Target::of).collect(),
        ..Query::default()
    };
    Ok(RowExprs::Query { plan: Box::new(around.plan(query)), columns: positions })
}

/// Whether the rows of a modification can be found without a query of their own.
pub(super) fn is_plain(modify: &Modify) -> bool {
    matches!(modify.query.from[..], [] | [FromItem::Range(TARGET)]) && !is_of_view(modify)
}

/// The rows of a view have no keys, and only its query finds them.
fn is_of_view(modify: &Modify) -> bool {
    matches!(*modify.table, Descriptor::View(_))
}
