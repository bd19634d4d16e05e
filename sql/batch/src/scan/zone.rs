//! Zone maps: whether a predicate can be true for any row of a segment, by the bounds of its columns.
//!
//! Only DataFusion's own comparisons are looked at. They go by Arrow's order, as the bounds do; `lower` uses them only where
//! that is PostgreSQL's order too. Any other predicate is assumed to match.

use crate::columnar::stored::PLAIN;
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, DynamicFilterPhysicalExpr, InListExpr, IsNotNullExpr, IsNullExpr, Literal,
};
use datafusion::scalar::ScalarValue;
use std::cmp::Ordering;
use std::sync::Arc;
use storage::segment::{Chunk, Zone};

type Expr = Arc<dyn PhysicalExpr>;

/// Describes a predicate's column of that number.
type Chunks<'f, 'c> = &'f dyn Fn(usize) -> Option<&'c Chunk>;

pub(super) fn may_pass(predicate: &Expr, rows: usize, chunks: Chunks<'_, '_>) -> bool {
    let part = |part: &Expr| may_pass(part, rows, chunks);
    let compares = |column: &Expr, op: Operator, value: &Expr| {
        let (chunk, value) = (chunk_of(column, chunks)?, value.downcast_ref::<Literal>()?.value());
        Some(chunk.nulls < rows && may_compare(chunk, op, value))
    };
    if let Some(binary) = predicate.downcast_ref::<BinaryExpr>() {
        let (left, right) = (binary.left(), binary.right());
        return match *binary.op() {
            Operator::And => part(left) && part(right),
            Operator::Or => part(left) || part(right),
            op @ (Operator::Eq
            | Operator::NotEq
            | Operator::Lt
            | Operator::LtEq
            | Operator::Gt
            | Operator::GtEq) => {
                compares(left, op, right).or_else(|| compares(right, op.swap()?, left)).unwrap_or(true)
            }
            _ => true,
        };
    }
    if let Some(list) = predicate.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
        return list.list().iter().any(|item| compares(list.expr(), Operator::Eq, item).unwrap_or(true));
    }
    if let Some(test) = predicate.downcast_ref::<IsNullExpr>() {
        return chunk_of(test.arg(), chunks).is_none_or(|chunk| chunk.nulls > 0);
    }
    if let Some(test) = predicate.downcast_ref::<IsNotNullExpr>() {
        return chunk_of(test.arg(), chunks).is_none_or(|chunk| chunk.nulls < rows);
    }
    match current(predicate) {
        Some(now) => part(&now),
        None => truth(predicate) != Some(false),
    }
}

/// What the filter of an operator above wants now; `None`: it is no such filter.
pub(super) fn current(predicate: &Expr) -> Option<Expr> {
    predicate.downcast_ref::<DynamicFilterPhysicalExpr>()?.current().ok()
}

pub(super) fn truth(predicate: &Expr) -> Option<bool> {
    match predicate.downcast_ref::<Literal>()?.value() {
        ScalarValue::Boolean(truth) => *truth,
        _ => None,
    }
}

/// A column, also one of integers that is made wider.
fn chunk_of<'c>(expr: &Expr, chunks: Chunks<'_, 'c>) -> Option<&'c Chunk> {
    match expr.downcast_ref::<CastExpr>().filter(|cast| *cast.cast_type() == DataType::Int64) {
        Some(cast) => chunk_of(cast.expr(), chunks).filter(|chunk| matches!(chunk.zone, Zone::Integers(..))),
        None => chunks(expr.downcast_ref::<Column>()?.index()),
    }
}

fn may_compare(chunk: &Chunk, op: Operator, value: &ScalarValue) -> bool {
    let Some((min, max)) = beside(&chunk.zone, value).filter(|_| chunk.format == PLAIN) else { return true };
    match op {
        Operator::Eq => min.is_le() && max.is_ge(),
        Operator::NotEq => min.is_ne() || max.is_ne(),
        Operator::Lt => min.is_lt(),
        Operator::LtEq => min.is_le(),
        Operator::Gt => max.is_gt(),
        Operator::GtEq => max.is_ge(),
        _ => true,
    }
}

/// How the two bounds compare with a value.
fn beside(zone: &Zone, value: &ScalarValue) -> Option<(Ordering, Ordering)> {
    match zone {
        Zone::Integers(min, max) => {
            let value = match value {
                ScalarValue::Int16(value) => i64::from((*value)?),
                ScalarValue::Int32(value) => i64::from((*value)?),
                ScalarValue::UInt32(value) => i64::from((*value)?),
                ScalarValue::Int64(value) => (*value)?,
                _ => return None,
            };
            Some((min.cmp(&value), max.cmp(&value)))
        }
        Zone::Bytes(min, max) => {
            let value = match value {
                ScalarValue::Utf8View(text) => text.as_deref()?.as_bytes(),
                ScalarValue::BinaryView(bytes) | ScalarValue::FixedSizeBinary(_, bytes) => {
                    bytes.as_deref()?
                }
                _ => return None,
            };
            Some((min[..].cmp(value), max[..].cmp(value)))
        }
        Zone::Unknown => None,
    }
}
