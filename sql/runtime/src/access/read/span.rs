//! The keys and spans that an access path names, for the values of one execution.

use sql_plan::expr::EvalContext;
use sql_plan::plan::{Bound, Derivation, Edge, End as Side, Inclusive, KeyItems, KeyList, RangeBound};
use sql_plan::table::{IndexCodec, TableCodec, push_key};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use storage::engine::Span;
use storage::key::{ColumnOrder, KeyWriter, Nulls, prefix_end};
use txn::{Key, ReadView};

/// The key that equality on every key column names; `None`: no row can have it.
pub fn whole_key(codec: &TableCodec, bounds: &[Bound], eval: &EvalContext<'_>) -> Result<Option<Key>> {
    let mut key = codec.search_key();
    Ok(push_equal(&mut key, bounds, eval)?.then(|| key.finish().into()))
}

/// Whether the span of a range holds at most one entry, whose key is the span's start.
pub(super) fn is_one_entry(index: &IndexCodec, range: &RangeBound) -> bool {
    index.unique
        && !index.is_shared()
        && index.paths.is_none()
        && range.equal.len() == index.parts.len()
        && range.equal.iter().all(|bound| matches!(bound.derivation, Derivation::Value))
}

/// Appends equality values; `false`: no key can match (null, or out of the column's range).
fn push_equal(key: &mut KeyWriter, bounds: &[Bound], eval: &EvalContext<'_>) -> Result<bool> {
    for bound in bounds {
        if !push_value(key, bound, bound.order, eval)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The same for one value.
pub(in crate::access) fn push_value(
    key: &mut KeyWriter,
    bound: &Bound,
    order: ColumnOrder,
    eval: &EvalContext<'_>,
) -> Result<bool> {
    match fit(bound.value.eval(eval, &[])?, bound.ty) {
        Fit::Value(value) => push_key(key, &value, bound.ty, order)?,
        Fit::Null if matches!(bound.derivation, Derivation::Null) => key.push_null(order),
        Fit::Null | Fit::Below | Fit::Above => return Ok(false),
    }
    Ok(true)
}

/// The span of keys that a range bound names; `None`: empty.
pub(in crate::access) fn span_of(
    mut key: KeyWriter,
    range: &RangeBound,
    eval: &EvalContext<'_>,
) -> Result<Option<Span>> {
    if !push_equal(&mut key, &range.equal, eval)? {
        return Ok(None);
    }
    let base = key.finish();
    let mut span = Span { hi: prefix_end(&base), lo: base.clone() };
    // In a descending column the greater values come first, and nulls must stay outside of a range.
    let edges = |side| range.edges(side).map(move |edge| (edge, side == Side::Upper));
    for (edge, upper) in edges(Side::Lower).chain(edges(Side::Upper)) {
        let (at, inclusive) = match end_of(&base, edge, upper, eval)? {
            End::Nothing => return Ok(None),
            End::Open => continue,
            End::At(at, inclusive) => (at, inclusive),
        };
        let descending = edge.values[0].order.sort == storage::key::SortOrder::Descending;
        match (upper != descending, inclusive) {
            (true, Inclusive::Yes) => span.hi = span.hi.min(prefix_end(&at)),
            (true, Inclusive::No) => span.hi = span.hi.min(at),
            (false, Inclusive::Yes) => span.lo = span.lo.max(at),
            (false, Inclusive::No) => span.lo = span.lo.max(prefix_end(&at)),
        }
    }
    let edge = range.lower.as_ref().or(range.upper.as_ref());
    if let Some(order) = edge.map(|edge| edge.values[0].order).or(range.present) {
        // No comparison takes a null.
        let mut null = KeyWriter::after(base);
        match order.nulls {
            Nulls::NotNull => {}
            Nulls::First => {
                null.push_null(order);
                span.lo = span.lo.max(prefix_end(&null.finish()));
            }
            Nulls::Last => {
                null.push_null(order);
                span.hi = span.hi.min(null.finish());
            }
        }
    }
    Ok(Some(span))
}

/// The spans of the keys that begin with one of `prefixes`, and go on within a range.
pub(super) fn spans_below(
    prefixes: Vec<Vec<u8>>,
    range: Option<&RangeBound>,
    eval: &EvalContext<'_>,
) -> Result<Vec<Span>> {
    let all = RangeBound::default();
    let span = |prefix| span_of(KeyWriter::after(prefix), range.unwrap_or(&all), eval).transpose();
    prefixes.into_iter().filter_map(span).collect()
}

/// Every possible key in the `span` of a narrow range of the primary key, if the row cache has a sample of them. Such rows are
/// hot, and a scan would step over their old versions.
pub(super) fn cached_keys(
    codec: &TableCodec,
    (range, span): (&RangeBound, &Span),
    view: &ReadView,
    eval: &EvalContext<'_>,
) -> Result<Option<Vec<Key>>> {
    const SAMPLE: usize = 8;
    let (Some(integers), Some(lower)) = (range.few_integers(codec, eval.params), &range.lower) else {
        return Ok(None);
    };
    let (Bound { ty, order, .. }, mut base) = (&lower.values[0], codec.search_key());
    push_equal(&mut base, &range.equal, eval)?;
    let mut bytes = base.finish();
    let base = bytes.len();
    let mut key_of = |integer| -> Result<Option<Key>> {
        let Fit::Value(value) = fit(Datum::Int8(integer), *ty) else { return Ok(None) };
        bytes.truncate(base);
        let mut key = KeyWriter::after(std::mem::take(&mut bytes));
        push_key(&mut key, &value, *ty, *order)?;
        bytes = key.finish();
        Ok(span.contains(&bytes).then(|| Key::copy_from_slice(&bytes)))
    };
    for integer in integers.clone().step_by(integers.clone().count() / SAMPLE + 1) {
        if key_of(integer)?.is_some_and(|key| !view.is_cached(&key)) {
            return Ok(None);
        }
    }
    let mut keys = Vec::with_capacity(integers.clone().count());
    for integer in integers {
        keys.extend(key_of(integer)?);
    }
    Ok(Some(keys))
}

/// Where a range ends.
enum End {
    /// No row is in the range.
    Nothing,
    /// Every row is, as far as this end goes.
    Open,
    At(Vec<u8>, Inclusive),
}

/// The key at an end of a range behind `base`.
fn end_of(base: &[u8], edge: &Edge, upper: bool, eval: &EvalContext<'_>) -> Result<End> {
    let mut at = KeyWriter::after(base.to_vec());
    for (column, bound) in edge.values.iter().enumerate() {
        let Some(value) = bound.eval(eval)? else { return Ok(End::Open) };
        let passes = match (fit(value, bound.ty), upper) {
            (Fit::Value(value), _) => {
                push_key(&mut at, &value, bound.ty, bound.order)?;
                continue;
            }
            (Fit::Null, _) | (Fit::Below, true) | (Fit::Above, false) => false,
            (Fit::Below, false) | (Fit::Above, true) => true,
        };
        // So do, or do not, all rows that are equal as far as the columns before go.
        return Ok(match (column, passes) {
            (0, false) => End::Nothing,
            (0, true) => End::Open,
            (_, passes) => End::At(at.finish(), if passes { Inclusive::Yes } else { Inclusive::No }),
        });
    }
    Ok(End::At(at.finish(), edge.inclusive))
}

/// A comparison value on the scale of a key column's type.
enum Fit {
    Value(Datum),
    Null,
    /// Below, above everything that the column can hold.
    Below,
    Above,
}

/// A value as the other type's, for integers of different sizes; `None`: it does not fit there.
pub fn as_type(value: Datum, ty: Oid) -> Option<Datum> {
    match fit(value, ty) {
        Fit::Value(value) => Some(value),
        Fit::Null => Some(Datum::Null),
        Fit::Below | Fit::Above => None,
    }
}

fn fit(value: Datum, column: Oid) -> Fit {
    let integer = match (&value, column) {
        (Datum::Null, _) => return Fit::Null,
        (Datum::Int2(v), Oid::INT4 | Oid::INT8) => i64::from(*v),
        (Datum::Int4(v), Oid::INT2 | Oid::INT8) => i64::from(*v),
        (Datum::Int8(v), Oid::INT2 | Oid::INT4) => *v,
        _ => return Fit::Value(value),
    };
    let (min, max) = match column {
        Oid::INT2 => (i64::from(i16::MIN), i64::from(i16::MAX)),
        Oid::INT4 => (i64::from(i32::MIN), i64::from(i32::MAX)),
        _ => (i64::MIN, i64::MAX),
    };
    match integer {
        v if v < min => Fit::Below,
        v if v > max => Fit::Above,
        v => Fit::Value(match column {
            Oid::INT2 => Datum::Int2(v as i16),
            Oid::INT4 => Datum::Int4(v as i32),
            _ => Datum::Int8(v),
        }),
    }
}

/// The keys that a list names, or what they begin with: each once, in their order.
pub(super) fn listed(codec: &TableCodec, list: &KeyList, eval: &EvalContext<'_>) -> Result<Vec<Vec<u8>>> {
    let start = || list.index.map_or_else(|| codec.search_key(), |index| codec.indexes[index].search_key());
    let mut keys = vec![];
    match &list.items {
        KeyItems::Array { before, array } => {
            let mut base = start();
            let values = array.value.eval(eval, &[])?;
            if !values.is_null() && push_equal(&mut base, before, eval)? {
                keys = combined(&[base.finish()], array, items(&values))?;
            }
        }
        KeyItems::Tids(tids) => {
            let tids = tids.eval(eval, &[])?;
            let tids = match &tids {
                Datum::Array(tids) => &tids.items[..],
                tid => std::slice::from_ref(tid),
            };
            for tid in tids {
                sql_types::types::tid::check_findable(tid)?;
                keys.extend(codec.key_of_tid(tid));
            }
        }
        KeyItems::Each(items) => {
            for bounds in items {
                let mut key = start();
                if push_equal(&mut key, bounds, eval)? {
                    keys.push(key.finish());
                }
            }
        }
    }
    for array in &list.further {
        // An error is due only if a row reaches the filter.
        let Ok(values) = array.value.eval(eval, &[]) else { break };
        if keys.len() * items(&values).len() > KeyList::MAX_COMBINATIONS {
            break;
        }
        keys = combined(&keys, array, items(&values))?;
    }
    keys.sort_unstable();
    keys.dedup();
    Ok(keys)
}

fn items(array: &Datum) -> &[Datum] {
    if let Datum::Array(array) = array { &array.items } else { &[] }
}

/// Each prefix with each value that the next column can have.
fn combined(prefixes: &[Vec<u8>], column: &Bound, values: &[Datum]) -> Result<Vec<Vec<u8>>> {
    let mut keys = Vec::with_capacity(prefixes.len() * values.len());
    for value in values {
        let Fit::Value(value) = fit(value.clone(), column.ty) else { continue };
        for prefix in prefixes {
            let mut key = KeyWriter::after(prefix.clone());
            push_key(&mut key, &value, column.ty, column.order)?;
            keys.push(key.finish());
        }
    }
    Ok(keys)
}
