//! `ORDER BY distance LIMIT` through a vector index: which queries may use one, which index serves them, and what it costs.
//!
//! The index gives rows only roughly in order, since a wider search may find a row that is nearer than earlier ones. So the
//! query collects the rows of its limit and sorts them, and no clause may drop or merge rows after that.

use super::access::{Access, TableRead};
use super::cost::FETCH;
use super::nested::all_of;
use super::predicate::guards_first;
use super::select::wanted_columns;
use super::size::Contents;
use super::table_read::{depends_on_rows, slot_of};
use crate::expr::{Compiled, compile};
use crate::table::{IndexSource, TableCodec, VectorIndex};
use sql_ann::Metric;
use sql_catalog::ir::{CastKind, Distinct, Expr, ExprKind, FromIndex, Query, SortKey};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// The cost of one pass over the nearest lists of an index.
pub const SEARCH: f64 = 600.0;

const TABLE: FromIndex = FromIndex(0);
const OPERAND: FromIndex = FromIndex(1);

/// The search of one table's vector index.
#[derive(Debug)]
pub struct Nearest {
    pub index: Arc<VectorIndex>,
    /// The vector that is searched for. It reads no column of the table.
    pub operand: Compiled,
    /// It expects the value of `operand` behind the table's columns.
    pub distance: ColumnsExpr,
    /// All conjuncts, whichever of them the access path guarantees.
    pub filter: Option<ColumnsExpr>,
    /// The conjuncts that do not read the vector, and that the index does not imply.
    pub attribute_filter: Option<ColumnsExpr>,
    pub(super) key: Expr,
    /// The conjuncts that the index does not imply.
    conjuncts: Vec<Expr>,
}

/// An expression over a table's row, with the positions of the columns that it reads.
#[derive(Debug)]
pub struct ColumnsExpr {
    pub compiled: Compiled,
    pub columns: Vec<usize>,
}

/// The estimates for one search, in the unit of `cost`.
#[derive(Clone, Copy, Debug)]
pub struct NearestCosts {
    /// The rows of the table, and those that the access path reads.
    pub table_rows: f64,
    pub path_rows: f64,
    /// The share of the index's candidates that pass the filter.
    pub selectivity: f64,
    /// The cost of fetching and scoring one candidate.
    pub candidate: f64,
    /// The cost of scoring all rows of the access path, and of the table.
    pub exact: f64,
    pub table_scan: f64,
}

/// Returns the metric and the operands of `<->`, `<#>` or `<=>` of `vector` or `halfvec`.
pub(super) fn as_distance(e: &Expr) -> Option<(Metric, &[Expr])> {
    let ExprKind::Call { operator, args, .. } = &e.kind else { return None };
    let metric = match operator {
        Oid(16_147 | 16_161) => Metric::L2,
        Oid(16_148 | 16_162) => Metric::InnerProduct,
        Oid(16_149 | 16_163) => Metric::Cosine,
        _ => return None,
    };
    Some((metric, args))
}

/// Returns the distance that a query's rows ascend by, if its clauses can take them from a vector index. The subquery of row
/// security has no limit: it gets such an order only from a query that has one.
pub(super) fn distance_key(query: &Query) -> Option<&Expr> {
    let SortKey { expr, descending: false, nulls_first: false } = query.order_by.first()? else {
        return None;
    };
    as_distance(expr)?;
    let keeps_rows = !query.is_grouped()
        && matches!(query.distinct, Distinct::No)
        && query.windows.is_empty()
        && query.locking.is_empty();
    // `secured_table` needs the ranges, which the planner takes out of a query.
    let applies_policies = query.secured && query.view.is_none();
    (keeps_rows && (query.limit.is_some() || applies_policies)).then_some(expr)
}

/// Returns the index for a distance over range 0, and which argument is searched for. A partial index is preferred.
pub(super) fn index_for<'c>(
    codec: &'c TableCodec,
    key: &Expr,
    conjuncts: &[&Expr],
) -> Option<(&'c Arc<VectorIndex>, usize)> {
    let (metric, args) = as_distance(key)?;
    let operand = args.iter().position(|arg| !depends_on_rows(arg))?;
    let serves = |index: &&Arc<VectorIndex>| {
        index.is_valid
            && index.metric == metric
            && is_source(&args[1 - operand], &index.source, codec)
            && index.predicate.as_ref().is_none_or(|own| own.is_implied_by(conjuncts, TABLE))
    };
    let index = codec.vector_indexes.iter().filter(serves).min_by_key(|index| index.predicate.is_none())?;
    Some((index, operand))
}

fn is_source(e: &Expr, source: &IndexSource, codec: &TableCodec) -> bool {
    match (source, &e.kind) {
        (IndexSource::Expression(stored), _) => stored.is(e, TABLE),
        (IndexSource::Column(at), ExprKind::Column(column)) => {
            slot_of(*column, TABLE, codec.width()) == Some(*at)
        }
        (_, ExprKind::Cast { kind: CastKind::Relabel, arg, .. }) => is_source(arg, source, codec),
        _ => false,
    }
}

impl Nearest {
    /// `None`: no index has the order of `key` for the rows that pass `conjuncts`.
    pub(super) fn of(codec: &TableCodec, key: &Expr, conjuncts: &[&Expr]) -> Result<Option<Box<Nearest>>> {
        let Some((index, at)) = index_for(codec, key, conjuncts) else { return Ok(None) };
        let mut distance = key.clone();
        let ExprKind::Call { args, .. } = &mut distance.kind else { return Ok(None) };
        let evaluated = Expr::column(OPERAND, 1, args[at].ty);
        let operand = compile(&std::mem::replace(&mut args[at], evaluated), &|_| None)?;
        let distance =
            ColumnsExpr { compiled: compile_over(&distance, codec)?, columns: columns_of(key, codec)? };

        let mut conjuncts: Vec<Expr> = conjuncts.iter().copied().cloned().collect();
        guards_first(&mut conjuncts);
        let filter = ColumnsExpr::all_of(conjuncts.clone(), codec)?;
        conjuncts.retain(|e| index.predicate.as_ref().is_none_or(|own| !own.implies(e)));
        let is_of_attributes = |e: &&Expr| {
            columns_of(e, codec).is_ok_and(|own| !own.iter().any(|at| distance.columns.contains(at)))
        };
        let attribute_filter =
            ColumnsExpr::all_of(conjuncts.iter().filter(is_of_attributes).cloned().collect(), codec)?;
        let (index, key) = (index.clone(), key.clone());
        Ok(Some(Box::new(Nearest { index, operand, distance, filter, attribute_filter, key, conjuncts })))
    }

    /// `read` is the access path of the filter alone.
    pub fn costs(&self, read: &TableRead, contents: &Contents<'_>) -> NearestCosts {
        let path_rows = contents.named(&read.access).rows;
        // A search stays within a span of primary keys.
        let searched = if matches!(read.access, Access::Rows(_)) { path_rows } else { contents.rows };
        let passing = contents.rows * contents.share_passing(&Vec::from_iter(&self.conjuncts));
        NearestCosts {
            table_rows: contents.rows,
            path_rows,
            selectivity: (passing.max(1.0) / searched.max(1.0)).min(1.0),
            candidate: self.index.candidate_cost(),
            exact: self.index.exact_cost(&read.access, contents),
            table_scan: contents.rows * self.index.scoring_cost(),
        }
    }
}

impl ColumnsExpr {
    fn all_of(conjuncts: Vec<Expr>, codec: &TableCodec) -> Result<Option<ColumnsExpr>> {
        let Some(all) = all_of(conjuncts) else { return Ok(None) };
        Ok(Some(ColumnsExpr { compiled: compile_over(&all, codec)?, columns: columns_of(&all, codec)? }))
    }
}

fn compile_over(e: &Expr, codec: &TableCodec) -> Result<Compiled> {
    let width = codec.width();
    compile(e, &|column| if column.range == OPERAND { Some(width) } else { slot_of(column, TABLE, width) })
}

fn columns_of(e: &Expr, codec: &TableCodec) -> Result<Vec<usize>> {
    let columns = wanted_columns(std::iter::once(e), TABLE, codec.width());
    columns.ok_or_else(|| SqlError::internal("a vector search reads a system column"))
}

impl VectorIndex {
    /// What its vector adds to the cost of a scanned row.
    fn scoring_cost(&self) -> f64 {
        2.0 + self.dimensions as f64 / 64.0
    }

    /// Such a row seldom shares its block with another candidate.
    pub(super) fn candidate_cost(&self) -> f64 {
        2.0 * FETCH + 4.0 * self.scoring_cost()
    }

    /// The cost of scoring all rows of an access path.
    pub(super) fn exact_cost(&self, access: &Access, contents: &Contents<'_>) -> f64 {
        let each =
            if matches!(access, Access::Rows(_)) { self.scoring_cost() } else { self.candidate_cost() };
        contents.cost_of_lookup(access) + contents.named(access).rows * each
    }

    /// What the vectors add to the same in the batch executor, which scans columns on all cores.
    pub(super) fn batch_cost(&self, access: &Access, contents: &Contents<'_>) -> f64 {
        self.exact_cost(access, contents).min(contents.rows * self.scoring_cost() / 4.0)
    }
}
