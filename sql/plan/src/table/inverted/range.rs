//! The term of a range, multirange or network, and the terms that its operators request.
//!
//! A bound has a position among the 64-bit numbers, and a greater bound never has a smaller one. A missing bound is at the first
//! or the last position. Whether a bound is inclusive does not count, nor do the gaps of a multirange. A network is the range of its
//! addresses, and the position of an address is its number, or the upper 64 bits of it for IPv6.
//!
//! | value | bytes of its term |
//! |---|---|
//! | empty | none |
//! | all others | size class u8, lower position u64, upper position u64, big-endian |
//!
//! The size class is the number of base-4 digits of the distance between the positions. The ranges of one class that reach a
//! point begin within a known distance of it, so a search reads one span of terms in each class.

use sql_types::types::network::Inet;
use sql_types::types::{Bound, Datum, RangeValue};
use sql_types::{Result, SqlError};

use super::term::Term;
use super::{Operator, Search, Side};

const BITS_PER_CLASS: u32 = 2;
const MAX_CLASS: u32 = u64::BITS / BITS_PER_CLASS;
const SIGN: u64 = 1 << 63;

/// Ranges of a multirange operand that are searched singly. One with more is searched as a whole.
const MAX_RANGES: usize = 16;

/// The positions from `lower` to `upper`, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Extent {
    lower: u64,
    upper: u64,
}

/// The ranges whose bounds lie within these extents.
#[derive(Debug)]
pub struct RangeSearch {
    lower: Extent,
    upper: Extent,
}

impl Extent {
    fn contains(self, position: u64) -> bool {
        (self.lower..=self.upper).contains(&position)
    }

    fn up_to(upper: u64) -> Extent {
        Extent { lower: 0, upper }
    }

    fn from(lower: u64) -> Extent {
        Extent { lower, upper: u64::MAX }
    }

    fn at(position: u64) -> Extent {
        Extent { lower: position, upper: position }
    }
}

impl RangeSearch {
    /// The first and the last term of each span that may have such a range, ascending.
    pub fn spans(&self) -> impl Iterator<Item = (Term, Term)> {
        (0..=MAX_CLASS).filter_map(|class| {
            let shortest = class.checked_sub(1).map_or(0, |below| longest(below) + 1);
            let first = self.lower.lower.max(self.upper.lower.saturating_sub(longest(class)));
            let last = self.lower.upper.min(self.upper.upper.checked_sub(shortest)?);
            (first <= last).then(|| (term(class, first, 0), term(class, last, u64::MAX)))
        })
    }

    /// Whether a term is that of such a range.
    pub fn accepts(&self, term: &[u8]) -> bool {
        let Some((rest, upper)) = term.split_last_chunk() else { return false };
        self.upper.contains(u64::from_be_bytes(*upper))
            && rest.last_chunk().is_some_and(|lower| self.lower.contains(u64::from_be_bytes(*lower)))
    }
}

/// The greatest distance in a size class.
fn longest(class: u32) -> u64 {
    1_u64.checked_shl(class * BITS_PER_CLASS).map_or(u64::MAX, |next| next - 1)
}

fn term(class: u32, lower: u64, upper: u64) -> Term {
    [class as u8].into_iter().chain(lower.to_be_bytes()).chain(upper.to_be_bytes()).collect()
}

pub(super) fn term_of(value: &Datum) -> Result<Term> {
    let Some(Extent { lower, upper }) = hull(&extents(value)?) else { return Ok(Term::new()) };
    let bits = u64::BITS - (upper - lower).leading_zeros();
    Ok(term(bits.div_ceil(BITS_PER_CLASS), lower, upper))
}

/// What a function checks, by its internal name.
pub(super) fn operator(function: &str, side: Side) -> Option<Operator> {
    let verb =
        ["range_", "multirange_", "elem_", "network_"].iter().find_map(|left| function.strip_prefix(left))?;
    let verb = ["_range", "_multirange", "_elem"].iter().find_map(|it| verb.strip_suffix(it)).unwrap_or(verb);
    Some(match (verb, side) {
        // Adjacent ranges share the position of a bound.
        ("overlaps" | "overlap" | "adjacent", _) => Operator::Overlaps,
        ("contains" | "sup" | "supeq", Side::Left) | ("contained_by" | "sub" | "subeq", Side::Right) => {
            Operator::Contains
        }
        ("contained_by" | "sub" | "subeq", Side::Left) | ("contains" | "sup" | "supeq", Side::Right) => {
            Operator::IsWithin
        }
        ("eq", _) => Operator::Equals,
        _ => return None,
    })
}

/// The terms that a column has where an operator is true. The operand is a range, a multirange or an element.
pub(super) fn search(column: u8, operator: Operator, operand: &Datum) -> Result<Search> {
    let extents = extents(operand)?;
    let ranges = |lower, upper| Search::Ranges(column, RangeSearch { lower, upper });
    let overlapping = |it: Extent| ranges(Extent::up_to(it.upper), Extent::from(it.lower));
    let empty = || Search::Term(column, Term::new());
    Ok(match (operator, hull(&extents)) {
        (Operator::Overlaps, Some(all)) if extents.len() > MAX_RANGES => overlapping(all),
        (Operator::Overlaps, _) => Search::any(extents.into_iter().map(overlapping)),
        (Operator::Contains, None) => Search::Everything,
        (Operator::Contains, Some(all)) => ranges(Extent::up_to(all.lower), Extent::from(all.upper)),
        (Operator::IsWithin | Operator::Equals, None) => empty(),
        // No network is empty.
        (Operator::IsWithin, Some(all)) if matches!(operand, Datum::Bytes(_)) => ranges(all, all),
        (Operator::IsWithin, Some(all)) => Search::any([empty(), ranges(all, all)]),
        (Operator::Equals, Some(all)) => ranges(Extent::at(all.lower), Extent::at(all.upper)),
        _ => return Err(SqlError::internal("an operator of another class")),
    })
}

/// `None`: the value is empty.
fn hull(extents: &[Extent]) -> Option<Extent> {
    Some(Extent { lower: extents.first()?.lower, upper: extents.last()?.upper })
}

/// Those of the ranges in a value that are not empty, ascending.
fn extents(value: &Datum) -> Result<Vec<Extent>> {
    let values = match value {
        Datum::Array(multirange) => &multirange.items[..],
        one => std::slice::from_ref(one),
    };
    values.iter().filter_map(|value| extent(value).transpose()).collect()
}

fn extent(value: &Datum) -> Result<Option<Extent>> {
    if let Datum::Bytes(bytes) = value {
        let network = Inet::of(bytes);
        let (first, hosts) = (network.address & network.mask(), network.all() & !network.mask());
        let [lower, upper] = [first, first | hosts].map(|it| (if network.v6 { it >> 64 } else { it }) as u64);
        return Ok(Some(Extent { lower, upper }));
    }
    let Datum::Range(range) = value else { return Ok(Some(Extent::at(position(value)?))) };
    let RangeValue::Span { lower, upper } = &**range else { return Ok(None) };
    let end = |bound: &Bound, missing| bound.value.as_ref().map_or(Ok(missing), position);
    Ok(Some(Extent { lower: end(lower, 0)?, upper: end(upper, u64::MAX)? }))
}

/// For the subtypes of `is_indexable_range`.
fn position(element: &Datum) -> Result<u64> {
    let of_integer = |value: i64| value.cast_unsigned() ^ SIGN;
    Ok(match element {
        Datum::Int2(value) => of_integer(i64::from(*value)),
        Datum::Int4(value) | Datum::Date(value) => of_integer(i64::from(*value)),
        Datum::Int8(value) | Datum::Time(value) | Datum::Timestamp(value) => of_integer(*value),
        Datum::Float4(value) => of_float(f64::from(*value)),
        Datum::Float8(value) => of_float(*value),
        Datum::Numeric(value) => {
            of_float(value.to_f64().unwrap_or_else(|| f64::INFINITY * f64::from(value.signum())))
        }
        _ => return Err(SqlError::internal("a range bound without a position")),
    })
}

/// NaN is above all numbers, and -0 equals 0.
fn of_float(value: f64) -> u64 {
    match value {
        _ if value.is_nan() => u64::MAX,
        _ if value < 0.0 => !value.to_bits(),
        _ => value.to_bits() | SIGN,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    fn range(lower: Option<Datum>, upper: Option<Datum>) -> Datum {
        let [lower, upper] = [lower, upper].map(|value| Bound { value, inclusive: false });
        Datum::Range(Arc::new(RangeValue::Span { lower, upper }))
    }

    /// Entries that are on disk have these.
    #[test]
    fn terms_are_the_documented_picture() {
        let hex = |value| term_of(&value).unwrap().iter().map(|it| format!("{it:02x}")).collect::<String>();
        assert_eq!(hex(Datum::Range(Arc::new(RangeValue::Empty))), "");
        let integers = range(Some(Datum::Int4(-1)), Some(Datum::Int4(15)));
        assert_eq!(hex(integers), ["03", "7fffffffffffffff", "800000000000000f"].concat());
        let floats = range(Some(Datum::Float8(1.0)), None);
        assert_eq!(hex(floats), ["20", "bff0000000000000", "ffffffffffffffff"].concat());
    }

    #[test]
    fn a_search_names_exactly_the_ranges_whose_positions_pass() {
        let ends = [i64::MIN, -(1 << 62), -17, -1, 0, 1, 3, 4, 15, 16, 64, 1 << 40, i64::MAX - 1, i64::MAX];
        let pairs = ends.iter().flat_map(|a| ends.iter().map(move |b| (*a, *b))).filter(|(a, b)| a <= b);
        let value = |(lower, upper)| range(Some(Datum::Int8(lower)), Some(Datum::Int8(upper)));
        for (own, other) in pairs.clone().flat_map(|own| pairs.clone().map(move |other| (own, other))) {
            let term = term_of(&value(own)).unwrap();
            for (operator, passes) in [
                (Operator::Overlaps, own.0 <= other.1 && other.0 <= own.1),
                (Operator::Contains, own.0 <= other.0 && other.1 <= own.1),
                (Operator::IsWithin, other.0 <= own.0 && own.1 <= other.1),
                (Operator::Equals, own == other),
            ] {
                let search = search(0, operator, &value(other)).unwrap();
                assert_eq!(names(&search, &term), passes, "{own:?} {operator:?} {other:?}");
            }
        }
    }

    fn names(search: &Search, term: &Term) -> bool {
        match search {
            Search::AtMin(1, parts) => parts.iter().any(|part| names(part, term)),
            Search::Ranges(_, ranges) => {
                ranges.spans().any(|(first, last)| (&first..=&last).contains(&term)) && ranges.accepts(term)
            }
            _ => false,
        }
    }
}
