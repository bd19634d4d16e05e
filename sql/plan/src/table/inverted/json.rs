//! Terms of `jsonb`.
//!
//! Each scalar is a term, together with the keys of the members that lead to it; arrays on the way do not count. With
//! `jsonb_ops` so is each text that `?` finds. A number is its sign, weight and digits, so that 1.0 is 1.

use sql_types::types::json::Json;
use sql_types::types::{Numeric, NumericSign};

use super::term::{Hashed, Tag, Term, of_key};

/// The scalars of a document. One that contains it has them all.
pub(super) fn scalars(value: &Json, found: &mut dyn FnMut(Term)) {
    below(value, Hashed::EMPTY, found);
}

fn below(value: &Json, path: Hashed, found: &mut dyn FnMut(Term)) {
    match value {
        Json::Array(items) => items.iter().for_each(|item| below(item, path, found)),
        Json::Object(members) => {
            members
                .iter()
                .for_each(|(key, value)| below(value, path.and(Tag::Member, key.as_bytes()), found));
        }
        scalar => scalar_term(scalar, path).into_iter().for_each(found),
    }
}

/// `path`: the hash of the members that lead to it.
pub(super) fn scalar_term(value: &Json, path: Hashed) -> Option<Term> {
    let hashed = match value {
        Json::Null => path.and(Tag::Null, &[]),
        Json::Bool(value) => path.and(Tag::Bool, &[u8::from(*value)]),
        Json::Number(number) => path.and(Tag::Number, &bytes_of(number)),
        Json::String(text) => path.and(Tag::Text, text.as_bytes()),
        Json::Array(_) | Json::Object(_) => return None,
    };
    Some(hashed.term())
}

fn bytes_of(number: &Numeric) -> Vec<u8> {
    if number.digits.is_empty() {
        return vec![];
    }
    let head =
        std::iter::once(u8::from(number.sign == NumericSign::Negative)).chain(number.weight.to_be_bytes());
    head.chain(number.digits.iter().flat_map(|digit| digit.to_be_bytes())).collect()
}

/// What `?` finds in a document.
pub(super) fn keys(value: &Json, found: &mut dyn FnMut(Term)) {
    let mut if_text = |value: &Json| {
        if let Json::String(text) = value {
            found(of_key(text));
        }
    };
    match value {
        Json::Object(members) => members.iter().for_each(|(key, _)| found(of_key(key))),
        Json::Array(items) => items.iter().for_each(if_text),
        scalar => if_text(scalar),
    }
}
