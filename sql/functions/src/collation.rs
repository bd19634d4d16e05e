//! Linguistic collations: binary-comparable sort keys, and case mapping.
//!
//! A key is the collator's sort key, a zero byte, and the text itself: texts that the collation considers equal are ordered by
//! their bytes, and the text can be recovered from its key. Under the other collations it is the text's bytes. Indexes store
//! keys (`table::collated`), and another version of the collator or its data may make others.

use super::args::{array, bytes, oid, record, text};
use super::locale::Language;
use super::pattern::like;
use super::text::initcap;
use super::{KernelContext, Table};
use icu_casemap::options::TitlecaseOptions;
use icu_casemap::{CaseMapper, TitlecaseMapper};
use memchr::memchr;
use sql_types::registry::Registry;
use sql_types::types::{ArrayValue, Datum, order};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use unicode_segmentation::UnicodeSegmentation;

/// The language of a collation; `None`: it goes by bytes. 42704 when there is no such collation.
fn language(cx: &KernelContext<'_>, collation: Oid) -> Result<Option<Arc<Language>>> {
    locale(cx, collation)?.map(Language::of).transpose()
}

pub(super) fn locale<'c>(cx: &KernelContext<'c>, collation: Oid) -> Result<Option<&'c str>> {
    let missing = || {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("collation with OID {collation} does not exist"))
    };
    Ok(match Registry::get().collation(collation) {
        Some(row) => row.locale,
        None => cx.caller.collation_locale(collation).ok_or_else(missing)?,
    })
}

/// `collation_key(text, collation)`.
fn key(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    key_of(cx, cx.arg_type(0), &args[0], oid(&args[1])?)
}

/// The key of an array of texts: the elements in order, nulls last, then the dimensions and their lower bounds.
fn array_key(cx: &KernelContext<'_>, array: &ArrayValue, collation: Oid) -> Result<Datum> {
    const END: u8 = 0;
    const TEXT: u8 = 1;
    const NULL: u8 = 2;
    let mut key = vec![];
    for item in &array.items {
        key.push(if item.is_null() { NULL } else { TEXT });
        if !item.is_null() {
            key.extend_from_slice(bytes(&key_of(cx, array.element, item, collation)?)?);
            key.push(END);
        }
    }
    key.extend([END, array.dims.len() as u8]);
    for number in array.dims.iter().map(|dim| dim.len).chain(array.dims.iter().map(|dim| dim.lower)) {
        key.extend((number ^ i32::MIN).to_be_bytes());
    }
    Ok(Datum::Bytes(key.into()))
}

/// The key of a text of type `ty`, or of an array of texts.
fn key_of(cx: &KernelContext<'_>, ty: Oid, value: &Datum, collation: Oid) -> Result<Datum> {
    if let Datum::Array(array) = value {
        return array_key(cx, array, collation);
    }
    let value = text(value)?;
    let value = if ty == Oid::BPCHAR { order::trim_blanks(value) } else { value };
    let mut key = Vec::with_capacity(value.len() * 3 + 8);
    if let Some(language) = language(cx, collation)? {
        let Ok(()) = language.collator.write_sort_key_to(value, &mut key);
        key.push(0);
    }
    key.extend_from_slice(value.as_bytes());
    Ok(Datum::Bytes(key.into()))
}

/// `row_collation_key(row, collations)`: the row with the keys of its texts, where `collations` has one for the field.
fn row_key(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (row, collations) = (record(&args[0])?, array(&args[1])?);
    let field = |((ty, value), collation): (&(Oid, Datum), &Datum)| match (value, oid(collation)?) {
        (value, Oid::NONE) => Ok((*ty, value.clone())),
        (Datum::Null, _) => Ok((Oid::BYTEA, Datum::Null)),
        (value, collation) => Ok((Oid::BYTEA, key_of(cx, *ty, value, collation)?)),
    };
    Ok(Datum::record(row.iter().zip(&collations.items).map(field).collect::<Result<_>>()?))
}

/// `collation_key_text(key)`: the text that a key was made of.
fn text_of_key(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let key = bytes(&args[0])?;
    let value = memchr(0, key).map_or(key, |end| &key[end + 1..]);
    match std::str::from_utf8(value) {
        Ok(value) => Ok(Datum::text(value)),
        Err(_) => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "not a collation key")),
    }
}

fn lowercase(value: &str, language: &Language) -> String {
    CaseMapper::new().lowercase_to_string(value, &language.id).into_owned()
}

fn uppercase(value: &str, language: &Language) -> String {
    CaseMapper::new().uppercase_to_string(value, &language.id).into_owned()
}

fn titlecase(value: &str, language: &Language) -> String {
    let mapper = TitlecaseMapper::new();
    let title = |word| mapper.titlecase_segment_to_string(word, &language.id, TitlecaseOptions::default());
    value.split_word_bounds().map(title).collect()
}

/// A text's other case by the language; `plain` under a collation without one.
fn cased(
    cx: &KernelContext<'_>,
    args: &[Datum],
    by: fn(&str, &Language) -> String,
    plain: fn(&str) -> Datum,
) -> Result<Datum> {
    let value = text(&args[0])?;
    Ok(match language(cx, oid(&args[1])?)? {
        Some(language) => Datum::text(by(value, &language)),
        None => plain(value),
    })
}

fn lower(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    cased(cx, args, lowercase, |value| Datum::text(value.to_ascii_lowercase()))
}

/// `value ILIKE pattern`.
pub(super) fn matches(cx: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
    let [value, pattern] = [0, 1].map(|at: usize| lower(cx, &[args[at].clone(), args[2].clone()]));
    like(text(&value?)?, text(&pattern?)?)
}

pub(crate) const TABLE: Table = &[
    ("collation_key", key),
    ("row_collation_key", row_key),
    ("collation_key_text", text_of_key),
    ("collated_lower", lower),
    ("collated_upper", |cx, args| {
        cased(cx, args, uppercase, |value| Datum::text(value.to_ascii_uppercase()))
    }),
    ("collated_initcap", |cx, args| cased(cx, args, titlecase, initcap)),
    ("collated_iclike", |cx, args| Ok(Datum::Bool(matches(cx, args)?))),
    ("collated_icnlike", |cx, args| Ok(Datum::Bool(!matches(cx, args)?))),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(collation: &str, values: &[&str]) -> Vec<Vec<u8>> {
        let collation = Registry::get().collation_named(collation).unwrap().oid;
        let cx = crate::tests::context(&[], Oid::UNKNOWN);
        let key = |value: &&str| key(&cx, &[Datum::text(*value), Datum::Oid(collation)]).unwrap();
        values.iter().map(|value| bytes(&key(value)).unwrap().to_vec()).collect()
    }

    #[test]
    fn keys_sort_as_their_language_does() {
        for (collation, sorted) in [
            ("C", ["B", "a", "b", "\u{e4}"]),
            ("und-x-icu", ["a", "\u{e4}", "b", "B"]),
            ("sv-x-icu", ["a", "z", "\u{e5}", "\u{e4}"]),
            ("de-AT-x-icu", ["\u{e4}", "\u{c4}", "z", "Z"]),
        ] {
            assert!(keys(collation, &sorted).is_sorted(), "{collation}");
        }
    }

    /// Entries that are on disk have these keys. Read `table::collated` before you change a value here.
    #[test]
    fn keys_are_those_that_indexes_have_stored() {
        let lock = include_str!("../../../Cargo.lock");
        for (name, version) in
            [("icu_collator", "2.4.1"), ("icu_collator_data", "2.4.0"), ("icu_normalizer_data", "2.4.0")]
        {
            assert!(lock.contains(&format!("name = \"{name}\"\nversion = \"{version}\"")), "{name}");
        }
        let hex = |key: &Vec<u8>| key.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        assert_eq!(hex(&keys("und-x-icu", &["\u{c5}s 1"])[0]), "2b4f04140145920701dc0800c385732031");
        assert_eq!(hex(&keys("sv-x-icu", &["\u{c5}s 1"])[0]), "5e7f024f0414010801c60700c385732031");
    }

    #[test]
    fn every_collation_has_its_data() {
        for row in Registry::get().collations() {
            assert!(row.locale.is_none_or(|locale| Language::of(locale).is_ok()), "{}", row.name);
        }
    }

    #[test]
    fn different_texts_have_different_keys() {
        // The composed and decomposed forms of a letter compare equal in the locale.
        let [composed, apart, empty] = &keys("und-x-icu", &["\u{e9}", "e\u{301}", ""])[..] else { panic!() };
        let by_collation = |key: &[u8]| key[..memchr(0, key).unwrap()].to_vec();
        assert_eq!(by_collation(composed), by_collation(apart));
        assert!(composed != apart && empty < composed);
    }
}
