//! Uncorrelated subqueries whose results can choose the keys that a table is read by. They run before their query. A modification
//! takes their results as parameters (`modify::first`), and the batch executor as constants.

use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::{Cte, CteBody, Expr, ExprKind, FromKind, Query, RowCompareOp, Subquery, SubqueryKind};
use sql_types::registry::{OperatorRow, Registry};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

use crate::expr::scalar_result;

/// A subquery that a conjunct of WHERE compares a key with.
#[derive(Debug)]
pub struct KeySubquery {
    pub query: Query,
    /// The conjunct is an IN, so the result is an array of all values.
    pub is_list: bool,
    /// The type of its values.
    ty: TypeRef,
    /// The position of the conjunct.
    conjunct: usize,
}

impl KeySubquery {
    /// Finds those of a query. `around` has the WITH clauses that the query is wrapped in.
    pub fn all_of(query: &Query, around: &[Vec<Cte>]) -> Vec<KeySubquery> {
        let of_conjunct =
            |(conjunct, e)| {
                let (column, subquery, is_list) = comparison(e)?;
                let ty = subquery.query.targets.iter().find(|target| !target.junk)?.expr.ty;
                (is_key(query, column, is_list) && is_standalone(subquery, query, around))
                    .then(|| KeySubquery { query: subquery.query.clone(), is_list, ty, conjunct })
            };
        query.filter.iter().flat_map(conjuncts_of).enumerate().filter_map(of_conjunct).collect()
    }

    /// The number of rows to read. A second row shows that a scalar subquery has too many.
    pub fn max_rows(&self) -> Option<u64> {
        (!self.is_list).then_some(2)
    }

    /// Makes its result of the values in its rows.
    pub fn result(&self, values: Vec<Datum>) -> Result<Datum> {
        if self.is_list { Ok(Datum::array(self.ty.oid, values)) } else { scalar_result(values) }
    }
}

/// Puts a parameter or a constant in place of each of these subqueries of the query.
pub fn put_results<'k>(
    query: &mut Query,
    results: impl IntoIterator<Item = (&'k KeySubquery, ExprKind)>,
) -> Result<()> {
    let mut conjuncts: Vec<Expr> = query.filter.iter().flat_map(conjuncts_of).cloned().collect();
    for (key, result) in results {
        let conjunct = &mut conjuncts[key.conjunct];
        match &mut conjunct.kind {
            ExprKind::Call { args, .. } => args[1] = Expr::new(result, key.ty),
            ExprKind::Subquery(it) if let SubqueryKind::Quantified { left, functions, .. } = &it.kind => {
                *conjunct =
                    in_list(&left[0], key.ty, functions, |array| Expr::new(result, TypeRef::of(array)))?
            }
            _ => return Err(SqlError::internal("a key subquery without its comparison")),
        }
    }
    query.filter = Some(Expr::new(ExprKind::And(conjuncts), TypeRef::of(Oid::BOOL)));
    Ok(())
}

/// `column = (SELECT …)` and `column IN (SELECT …)`; the last is true for IN, which `in_list` can then express.
pub(super) fn comparison(conjunct: &Expr) -> Option<(&Expr, &Subquery, bool)> {
    match &conjunct.kind {
        ExprKind::Call { operator, args, .. } => {
            let [column, value] = &args[..] else { return None };
            let is_equality = Registry::get().operator(*operator).is_some_and(|o| o.name == "=");
            match &value.kind {
                ExprKind::Subquery(subquery) if is_equality => match subquery.kind {
                    SubqueryKind::Scalar => Some((column, subquery, false)),
                    _ => None,
                },
                _ => None,
            }
        }
        ExprKind::Subquery(subquery) => match &subquery.kind {
            SubqueryKind::Quantified {
                all: false,
                negated: false,
                left,
                op: RowCompareOp::Eq,
                functions,
            } => {
                let [column] = &left[..] else { return None };
                let output = subquery.query.targets.iter().find(|target| !target.junk)?;
                list_comparison(output.expr.ty, functions).map(|_| (column, &**subquery, true))
            }
            _ => None,
        },
        _ => None,
    }
}

/// Whether rows of a table are found by this column: the whole key for a list of values, the beginning
/// of the key or a part of the partition key for one.
fn is_key(query: &Query, column: &Expr, list: bool) -> bool {
    let ExprKind::Column(c) = &column.kind else { return false };
    if c.levels_up != 0 {
        return false;
    }
    let Some(table) = query.ranges.get(c.range.0 as usize).and_then(|r| r.kind.table()) else {
        return false;
    };
    let Descriptor::Table(table) = &**table else { return false };
    match list {
        true => table.key_columns == [c.column],
        false => {
            let mut partition_key = table.partitioned.iter().flat_map(|key| &key.columns);
            table.key_columns.first() == Some(&c.column) || partition_key.any(|part| part.column == c.column)
        }
    }
}

/// Whether a subquery reads nothing that changes from row to row, and no WITH query that others read.
fn is_standalone(subquery: &Subquery, query: &Query, around: &[Vec<Cte>]) -> bool {
    let mut alone = !subquery.query.is_correlated();
    subquery.query.for_each_query(0, &mut |inner, depth| {
        for entry in &inner.ranges {
            if let FromKind::Cte { levels_up, index } = entry.kind
                && levels_up > depth
            {
                // Seen from the query that has the filter: 0 is that query's own WITH.
                let out = usize::from(levels_up - depth - 1);
                alone &= if out == 0 { readers(query, index) == 1 } else { out <= around.len() };
            }
            alone &= !matches!(entry.kind, FromKind::WorkTable { .. });
        }
    });
    alone && around.iter().flatten().all(|cte| is_given(&cte.body))
}

/// WITH queries of a statement with modifications: their rows are there already.
fn is_given(body: &CteBody) -> bool {
    match body {
        CteBody::Query(query) => matches!(query.ranges.first().map(|r| &r.kind), Some(FromKind::Given(_))),
        CteBody::Modify(_) => false,
    }
}

/// How many items of FROM name a WITH query of `query`.
pub fn readers(query: &Query, wanted: u32) -> usize {
    let mut count = 0;
    query.for_each_query(0, &mut |inner, depth| {
        count += inner
            .ranges
            .iter()
            .filter(|entry| {
                matches!(entry.kind, FromKind::Cte { levels_up, index } if levels_up == depth && index == wanted)
            })
            .count();
    });
    count
}

/// The operator and the array type of `= ANY` over values of type `ty`, if the comparison is an equality and both are built in.
fn list_comparison(ty: TypeRef, functions: &[Oid]) -> Option<(&'static OperatorRow, Oid)> {
    let [function] = functions else { return None };
    Registry::get().equality(*function).zip(Registry::get().array_of(ty.oid))
}

/// `column = ANY (array)`, given values of type `ty`; `values` makes the array of the given type.
pub fn in_list(
    column: &Expr,
    ty: TypeRef,
    functions: &[Oid],
    values: impl FnOnce(Oid) -> Expr,
) -> Result<Expr> {
    let missing = || SqlError::internal("an IN without its operator or array type");
    let (equals, array) = list_comparison(ty, functions).ok_or_else(missing)?;
    let kind = ExprKind::ArrayOp {
        function: equals.function,
        operator: equals.oid,
        all: false,
        left: Box::new(column.clone()),
        array: Box::new(values(array)),
    };
    Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)))
}
