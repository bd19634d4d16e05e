//! The distance operators of `vector` and `halfvec`, which read their operands in place.

use super::Line;
use super::input::Input;
use datafusion::arrow::array::{ArrayRef, ArrowPrimitiveType, AsArray};
use datafusion::arrow::datatypes::Float16Type;
use sql_functions::vector_distance::{cosine, inner_product, l1, l2};

type Half = <Float16Type as ArrowPrimitiveType>::Native;

/// The tag and the length that `opaque` puts before bytes.
const HEADER_BYTES: usize = 5;

pub(super) const FALLIBLE: &[Line] = &[
    ("l1_distance", |input| distances(input, l1::<f32>)),
    ("halfvec_l1_distance", |input| distances(input, l1::<Half>)),
    ("l2_distance", |input| distances(input, l2::<f32>)),
    ("halfvec_l2_distance", |input| distances(input, l2::<Half>)),
    ("cosine_distance", |input| distances(input, cosine::<f32>)),
    ("halfvec_cosine_distance", |input| distances(input, cosine::<Half>)),
    ("vector_negative_inner_product", |input| distances(input, |pair| -inner_product::<f32>(pair))),
    ("halfvec_negative_inner_product", |input| distances(input, |pair| -inner_product::<Half>(pair))),
];

fn distances(input: &Input<'_>, distance: fn([&[u8]; 2]) -> f64) -> Option<ArrayRef> {
    let [left, right] = input.args else { return None };
    let (lefts, rights) = (left.array.as_binary_view_opt()?, right.array.as_binary_view_opt()?);
    let values = input.each(0..input.rows, 0.0, |row| {
        let one = lefts.value(left.row(row)).get(HEADER_BYTES..)?;
        let other = rights.value(right.row(row)).get(HEADER_BYTES..)?;
        (one.len() == other.len()).then(|| distance([one, other]))
    })?;
    Some(input.numbers(values))
}
