//! The rows that refer to a key.
//!
//! A transaction that writes a new one locks the referenced row, so the holder of that row's lock, which is about to remove the
//! key, needs no other lock. Where an index can reveal new rows, the commit rechecks it, because locks are only in memory.

use super::key_side::{Leaf, Side, enter_referencing};
use super::period::Period;
use crate::row::select::decode_and_test;
use sql_catalog::catalog::{CatalogSnapshot, IndexState};
use sql_catalog::ir::{Expr, ExprKind, FromIndex, LockWait};
use sql_plan::expr::CallContext;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{self, ForeignKeyPlan, TableRead};
use sql_plan::table::{IndexCodec, IndexPart, InexactKey, is_out_of_line, push_key};
use sql_runtime::access::ExecContext;
use sql_runtime::access::lock::{Taken, policy, take};
use sql_runtime::access::out_of_line::decode_if_passes;
use sql_runtime::access::read::Cursor;
use sql_syntax::words::LockStrength;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::sync::{Arc, OnceLock};
use storage::engine::Span;
use storage::key::{ColumnOrder, KeyWriter, prefix_end};
use txn::{Key, ReadView};

/// Whether any row refers to a key without nulls. Waits for transactions that are deleting such a row.
pub(super) async fn has_children(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    has_children_during(reference, key, None, cx).await
}

/// With a period, the last column of a row has to overlap it, instead of being equal to the key's.
pub(super) async fn has_children_during(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    period: Option<&Period>,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    if reference.child.table.partitioned.is_none() {
        return has_children_in(Side::referencing(reference), key, period, cx).await;
    }
    for table in Box::pin(enter_referencing(reference, key, cx)).await? {
        let leaf = Leaf::new(cx.txn.catalog().snapshot(), Side::referencing(reference), table)?;
        if Box::pin(has_children_in(leaf.side(), key, period, cx)).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The same of one table that stores rows.
async fn has_children_in(
    side: Side<'_>,
    key: &[&Datum],
    period: Option<&Period>,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let last = side.columns[side.columns.len() - 1];
    let overlaps = |row: &[Datum]| period.is_none_or(|period| period.overlaps(&row[last]));
    let side = if period.is_some() { side.without_period() } else { side };
    let (child, key) = (side.codec, key.iter().copied().cloned().collect::<Vec<_>>());
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let Some(params) = side.values(&key) else { return Ok(false) };
    let read = referring(side, &params, &catalog)?;
    let view = keep_out_new(side, &key, cx).await?;
    let seen_at = view.ts();
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &params };
    let mut values = vec![Datum::Null; child.width()];
    let mut rows = Cursor::open(&read, view, &eval).await?;
    loop {
        while let Some(((row_key, row), view)) = rows.next_with_view() {
            let passes = match is_out_of_line(row, &read.wanted) {
                true => Box::pin(decode_if_passes(&read, view, (row_key, row), &eval, &mut values)).await?,
                false => decode_and_test(&read, &read.wanted, (row_key, row), &eval, &mut values)?,
            };
            if !passes || !overlaps(&values) {
                continue;
            }
            let row_key = Key::copy_from_slice(row_key);
            let wait = policy(LockWait::Block, &info);
            match take(cx, child, &row_key, seen_at, LockStrength::KeyShare, wait).await? {
                Taken::Same => return Ok(true),
                Taken::Gone => {}
                Taken::Changed(row_key, row) => {
                    child.decode(&row_key, &row, &read.wanted, &mut values)?;
                    if read.fits(&eval, &values)? && overlaps(&values) {
                        return Ok(true);
                    }
                }
            }
        }
        cx.cancel.check()?;
        if !rows.refill(child).await? {
            return Ok(false);
        }
    }
}

/// No row comes to refer to the key between the view that this returns and the commit.
pub(super) async fn keep_out_new(
    side: Side<'_>,
    key: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<ReadView> {
    let span = child_span(side, &key.iter().collect::<Vec<_>>(), cx.txn.catalog().snapshot())?;
    let Some(span) = span else { return cx.txn.fresh_view(cx.node).await };
    let view = cx.txn.fresh_view_of(cx.node, &span).await?;
    cx.txn.open(cx.node).require_no_new(span, view.ts());
    Ok(view)
}

/// The span of an index (or the primary key) of the child that begins with the foreign key's columns.
fn child_span(side: Side<'_>, key: &[&Datum], catalog: &CatalogSnapshot) -> Result<Option<Span>> {
    let Side { codec: child, columns: wanted, .. } = side;
    if (0..wanted.len()).any(|at| side.ignores_padding(at)) {
        return Ok(None);
    }
    // A column of the primary key has no part.
    let fill = |mut out: KeyWriter, parts: Vec<(usize, Option<&IndexPart>)>| -> Result<Option<Span>> {
        if parts.len() < wanted.len() || !parts[..wanted.len()].iter().all(|(c, _)| wanted.contains(c)) {
            return Ok(None);
        }
        for (column, part) in &parts[..wanted.len()] {
            let at = wanted.iter().position(|c| c == column).expect("checked above");
            let ty = child.column_type(*column).oid;
            let value = side
                .value(at, key[at], ty)
                .ok_or_else(|| SqlError::internal("a key that its column cannot hold"))?;
            match part {
                Some(part) => push_key(&mut out, &part.key_of(&value, catalog)?, part.ty.oid, part.order)?,
                None => push_key(&mut out, &value, ty, ColumnOrder::KEY)?,
            }
        }
        let lo = out.finish();
        Ok(Some(Span { hi: prefix_end(&lo), lo }))
    };
    let primary = child.key_columns().map(|c| (c, None)).collect();
    if let Some(span) = fill(child.search_key(), primary)? {
        return Ok(Some(span));
    }
    let is_whole = |index: &&IndexCodec| index.state == IndexState::Public && index.predicate.is_none();
    for index in child.indexes.iter().filter(is_whole) {
        let parts = index.parts.iter().map_while(|part| {
            let column = part.column()?;
            (part.inexact == InexactKey::of(child.column_type(column), catalog))
                .then_some((column, Some(part)))
        });
        if let Some(span) = fill(index.search_key(), parts.collect())? {
            return Ok(Some(span));
        }
    }
    Ok(None)
}

/// How to reach the rows that refer to a key. Its `Side::values` have to be the parameters of the read.
pub(super) fn referring(
    side: Side<'_>,
    values: &[Datum],
    catalog: &CatalogSnapshot,
) -> Result<Arc<TableRead>> {
    let (child, kept) = (side.codec, side.kept_read());
    if let Some(read) = kept.and_then(OnceLock::get) {
        return Ok(read.clone());
    }
    let mut conjuncts = vec![];
    for (at, (column, value)) in side.columns.iter().zip(values).enumerate() {
        let ty = child.column_type(*column);
        let value =
            if kept.is_some() { ExprKind::Param(at as u16 + 1) } else { ExprKind::Const(value.clone()) };
        let mut args = vec![Expr::column(FromIndex(0), *column as i16 + 1, ty), Expr::new(value, ty)];
        if side.ignores_padding(at) {
            args = args.into_iter().map(trimmed).collect();
        }
        conjuncts.push(equals(args, ty, catalog)?);
    }
    let filter = Expr::new(ExprKind::And(conjuncts), TypeRef::of(Oid::BOOL));
    let all: Vec<usize> = child.table.live_columns().map(|c| c.number as usize - 1).collect();
    let read = Arc::new(plan::choose(child, FromIndex(0), Some(&filter), &[], false, all)?);
    Ok(kept.map_or(&read, |kept| kept.get_or_init(|| read.clone())).clone())
}

/// Removes the trailing spaces of a text.
fn trimmed(text: Expr) -> Expr {
    const RTRIM: Oid = Oid(882);
    let ty = TypeRef { oid: Oid::TEXT, typmod: -1, ..text.ty };
    Expr::new(ExprKind::Call { function: RTRIM, operator: Oid::NONE, args: vec![text] }, ty)
}

/// Compares two values by the equality of the type's default order.
fn equals(mut args: Vec<Expr>, ty: TypeRef, catalog: &CatalogSnapshot) -> Result<Expr> {
    if let Some(key) = InexactKey::of(ty, catalog) {
        args = args.into_iter().map(|value| key.over(value)).collect();
    }
    let class = Registry::get().default_btree_opclass(catalog.class_type(args[0].ty.oid));
    let class = class.ok_or_else(|| SqlError::internal("foreign key over a type without order"))?;
    let kind = ExprKind::Call { function: class.eq_function, operator: class.eq, args };
    Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)))
}
