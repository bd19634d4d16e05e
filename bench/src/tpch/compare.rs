//! Whether two engines gave the same result.

use super::peer::Rows;

/// How far apart numbers of libraries that compute averages in floating point may lie.
const TOLERANCE: f64 = 1e-6;

/// How exactly results have to agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exactness {
    /// The same text: between servers that both guarantee PostgreSQL's results.
    Text,
    /// The same values: libraries print and round numbers and pad texts in their own ways.
    Value,
}

/// What differs first; `None`: nothing.
pub fn difference(expected: &Rows, found: &Rows, exactness: Exactness) -> Option<String> {
    if expected.len() != found.len() {
        return Some(format!("{} rows instead of {}", found.len(), expected.len()));
    }
    for (at, (a, b)) in expected.iter().zip(found).enumerate() {
        let same = a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b, exactness));
        if !same {
            return Some(format!("row {}: {b:?} instead of {a:?}", at + 1));
        }
    }
    None
}

fn same(a: &Option<String>, b: &Option<String>, exactness: Exactness) -> bool {
    let (Some(a), Some(b)) = (a, b) else { return a == b };
    if a == b || exactness == Exactness::Text {
        return a == b;
    }
    if let (Ok(a), Ok(b)) = (a.parse::<i128>(), b.parse::<i128>()) {
        return a == b;
    }
    match (a.trim().parse::<f64>(), b.trim().parse::<f64>()) {
        (Ok(a), Ok(b)) => (a - b).abs() <= TOLERANCE * a.abs().max(1.0),
        _ => a.trim_end() == b.trim_end(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(values: &[&str]) -> Rows {
        vec![values.iter().map(|v| Some((*v).to_owned())).collect()]
    }

    #[test]
    fn servers_agree_to_the_letter_and_libraries_in_value() {
        let (a, b) = (row(&["1.50", "x  "]), row(&["1.5", "x"]));
        assert_eq!(difference(&a, &b, Exactness::Value), None);
        assert!(difference(&a, &b, Exactness::Text).is_some_and(|d| d.starts_with("row 1")));
        assert!(difference(&a, &row(&["1.6", "x"]), Exactness::Value).is_some());
        assert!(difference(&row(&["10000000"]), &row(&["10000001"]), Exactness::Value).is_some());
        assert!(difference(&a, &vec![], Exactness::Value).is_some());
    }
}
