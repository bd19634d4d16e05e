//! The term of an `ltree`: each label and a point after it, cut off at 256 bytes. So an ancestor's term is a prefix of it.

use super::term::Term;
use super::{Operator, Search, Side};

const MAX_BYTES: usize = 256;

pub(super) fn term_of(path: &str) -> Term {
    of_labels(path.split_terminator('.'))
}

fn of_labels<'p>(labels: impl Iterator<Item = &'p str>) -> Term {
    labels.flat_map(|label| label.bytes().chain(*b".")).take(MAX_BYTES).collect()
}

/// What a function checks, by its internal name.
pub(super) fn operator(function: &str, side: Side) -> Option<Operator> {
    Some(match (function, side) {
        ("ltree_isparent", Side::Left) | ("ltree_risparent", Side::Right) => Operator::Contains,
        ("ltree_isparent", Side::Right) | ("ltree_risparent", Side::Left) => Operator::IsWithin,
        ("ltq_regex", Side::Left) | ("ltq_rregex", Side::Right) => Operator::Matches,
        ("ltree_eq", _) => Operator::Equals,
        _ => return None,
    })
}

/// The operand is an `lquery` for `Operator::Matches`, and otherwise a path.
pub(super) fn search(column: u8, operator: Operator, operand: &str) -> Search {
    let below =
        |start: Term| if start.is_empty() { Search::Everything } else { Search::Prefix(column, start) };
    let is_literal = |item: &&str| !item.contains(['*', '@', '%', '|', '!', '{']);
    let term = term_of(operand);
    match operator {
        Operator::Equals => Search::Term(column, term),
        Operator::Contains => {
            let ends =
                (0..=term.len()).filter(|end| *end == 0 || *end == term.len() || term[end - 1] == b'.');
            Search::any(ends.map(|end| Search::Term(column, Term::from(&term[..end]))))
        }
        Operator::Matches => below(of_labels(operand.split_terminator('.').take_while(is_literal))),
        _ => below(term),
    }
}
