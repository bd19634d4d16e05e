//! Changes of rows that a query with LIMIT names, whichever way they are written: `WITH job AS (SELECT id … LIMIT 1 FOR UPDATE
//! SKIP LOCKED) DELETE FROM jobs USING job WHERE jobs.id = job.id` requests the same rows as `WHERE id IN (SELECT id …)`, which
//! needs no join.

use crate::bind::conjuncts_of;
use crate::ir::{
    ColumnRef, CteBody, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, Modify, ModifyKind, Query,
    RowCompareOp, Subquery, SubqueryId, SubqueryKind, Target, rewrite,
};
use crate::plan::nested::all_of;
use crate::plan::table_read::has_volatile;
use crate::registry::Registry;
use crate::types::TypeRef;
use crate::{Oid, Result};

const TARGET: FromIndex = FromIndex(0);
const NAMES: FromIndex = FromIndex(1);

/// Types of which equal values are the same value.
const PLAIN: [Oid; 7] = [Oid::INT2, Oid::INT4, Oid::INT8, Oid::OID, Oid::UUID, Oid::TEXT, Oid::VARCHAR];

/// The modification with a list in place of the join; `None`: it is not of that kind.
pub(super) fn as_list(modify: &Modify) -> Result<Option<Modify>> {
    let changes = matches!(modify.kind, ModifyKind::Update { .. } | ModifyKind::Delete);
    let [FromItem::Range(TARGET), FromItem::Range(NAMES)] = modify.query.from[..] else { return Ok(None) };
    let Some(names) = names_of(modify).filter(|_| changes && modify.current_of.is_none()) else {
        return Ok(None);
    };
    let mut conjuncts: Vec<Expr> = modify.query.filter.iter().flat_map(conjuncts_of).cloned().collect();
    let Some((at, join)) = conjuncts.iter().enumerate().find_map(|(at, e)| Some((at, join_of(e)?))) else {
        return Ok(None);
    };
    let Some(value) = names.targets.iter().filter(|t| !t.junk).nth(join.names as usize - 1) else {
        return Ok(None);
    };
    let mut query = names.clone();
    query.targets.retain(|target| target.junk);
    query.targets.insert(0, value.clone());
    conjuncts[at] = Expr::new(
        ExprKind::Subquery(Box::new(Subquery {
            id: SubqueryId::next(),
            kind: SubqueryKind::Quantified {
                all: false,
                left: vec![join.key.clone()],
                op: RowCompareOp::Eq,
                functions: vec![join.equality],
                negated: false,
            },
            query,
        })),
        TypeRef::of(Oid::BOOL),
    );
    replaced(modify, conjuncts, &join)
}

/// The query that names the rows, if nothing else reads it.
fn names_of(modify: &Modify) -> Option<&Query> {
    let [_, entry] = &modify.query.ranges[..] else { return None };
    let query: &Query = match (&entry.kind, &modify.query.ctes[..]) {
        (FromKind::Subquery { query, lateral: false }, []) => query,
        (FromKind::Cte { levels_up: 0, index: 0 }, [cte]) if !cte.recursive => match &cte.body {
            CteBody::Query(query) => query,
            CteBody::Modify(_) => return None,
        },
        _ => return None,
    };
    let mut readers = 0;
    modify.for_each_query(0, &mut |query, depth| {
        let reads = |kind: &FromKind| matches!(kind, FromKind::Cte { levels_up, .. } if *levels_up == depth);
        readers += query.ranges.iter().filter(|entry| reads(&entry.kind)).count();
    });
    // Without its other columns the query must have the same rows.
    let makes_rows =
        |e: &Expr| has_volatile(e) || rewrite::any(e, &|e| matches!(e.kind, ExprKind::SetCall { .. }));
    let plain = query.limit.is_some()
        && query.set_op.is_none()
        && matches!(query.distinct, Distinct::No)
        && !query.targets.iter().any(|target| makes_rows(&target.expr));
    (plain && readers <= 1).then_some(query)
}

/// `target.key = names.column`.
struct Join {
    key: Expr,
    /// Number of the column in the query that names the rows.
    names: i16,
    equality: Oid,
}

fn join_of(conjunct: &Expr) -> Option<Join> {
    let ExprKind::Call { function, operator, args } = &conjunct.kind else { return None };
    let [left, right] = &args[..] else { return None };
    let column = |e: &Expr, of| match e.kind {
        ExprKind::Column(ColumnRef { levels_up: 0, range, column }) if range == of && column > 0 => {
            Some(column)
        }
        _ => None,
    };
    let (key, names) = match (column(left, TARGET), column(right, NAMES)) {
        (Some(_), Some(names)) => (left, names),
        _ => (right, column(right, TARGET).and_then(|_| column(left, NAMES))?),
    };
    let is_equality = Registry::get().operator(*operator).is_some_and(|row| row.name == "=");
    let plain = left.ty.oid == right.ty.oid && PLAIN.contains(&key.ty.oid);
    (is_equality && plain).then(|| Join { key: key.clone(), names, equality: *function })
}

/// The modification of its target alone: the column that it is joined by represents the one it is equal to. `None`: it reads
/// others as well.
fn replaced(modify: &Modify, conjuncts: Vec<Expr>, join: &Join) -> Result<Option<Modify>> {
    let mut modify = modify.clone();
    let set = match &mut modify.kind {
        ModifyKind::Update { set } => std::mem::take(set),
        _ => vec![],
    };
    // RETURNING reads the row after its change, which may have another key by then.
    let reads_names =
        |e: &Expr| matches!(&e.kind, ExprKind::Column(c) if c.range == NAMES && c.levels_up == 0);
    let changes = matches!(modify.kind, ModifyKind::Update { .. });
    if changes && modify.returning.iter().any(|target| rewrite::any(&target.expr, &reads_names)) {
        return Ok(None);
    }
    let (numbers, values): (Vec<i16>, Vec<Expr>) = set.into_iter().unzip();
    let mut all = Query {
        filter: all_of(conjuncts),
        targets: values.into_iter().map(Target::of).chain(std::mem::take(&mut modify.returning)).collect(),
        ..Query::default()
    };
    let mut alone = true;
    rewrite::query(&mut all, 0, &mut |e, depth| {
        let ExprKind::Column(c) = &mut e.kind else { return Ok(()) };
        if c.levels_up == depth && c.range == NAMES {
            match &join.key.kind {
                ExprKind::Column(key) if c.column == join.names => {
                    *c = ColumnRef { levels_up: depth, ..*key };
                }
                _ => alone = false,
            }
        }
        Ok(())
    })?;
    modify.returning = all.targets.split_off(numbers.len());
    if let ModifyKind::Update { set } = &mut modify.kind {
        *set = numbers.into_iter().zip(all.targets.into_iter().map(|target| target.expr)).collect();
    }
    modify.query.filter = all.filter;
    modify.query.ctes.clear();
    modify.query.ranges.truncate(1);
    modify.query.from.truncate(1);
    Ok(alone.then_some(modify))
}
