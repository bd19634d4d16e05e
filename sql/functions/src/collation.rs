//! Linguistic collations: binary-comparable sort keys, and case mapping.
//!
//! A key is the collator's sort key, a zero byte, and the text itself: texts that the collation considers equal are ordered by
//! their bytes, and the text can be recovered from its key. Under the other collations it is the text's bytes. A nondeterministic
//! collation leaves the text out, and `citext` is put in lower case first, so that equal values have equal keys. Indexes store
//! keys (`table::collated`), and another version of the collator or its data may make others. `nested` has the keys of values with texts inside,
//! and `search` finds parts of texts under a nondeterministic collation.

mod nested;
mod search;

pub(crate) use nested::{field_key, keyed as sort_key};
pub(crate) use search::Matcher;

use super::args::{array, bytes, oid, text};
use super::citext::compare_folded;
use super::locale::Language;
use super::pattern::like;
use super::{KernelContext, Table};
use icu_casemap::options::TitlecaseOptions;
use icu_casemap::{CaseMapper, TitlecaseMapper};
use memchr::memrchr;
use sql_types::types::locale::{Collation, Ctype, Locale};
use sql_types::types::{ArrayValue, Datum, order};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use unicode_segmentation::UnicodeSegmentation;

/// Only ICU folds case; under other providers this is `lower`.
fn casefold(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let collation = cx.collation.map_or_else(|| Ok(cx.default_collation()), |own| definition(cx, own))?;
    cased(
        &args[0],
        collation.ctype,
        |text, _| CaseMapper::new().fold_string(text).to_string(),
        Ctype::lowercase,
    )
    .map(Datum::text)
}

/// 42704 when there is no such collation.
fn definition<'c>(cx: &KernelContext<'c>, collation: Oid) -> Result<Collation<'c>> {
    cx.caller.collation(collation).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("collation with OID {collation} does not exist"))
    })
}

/// The locale for the letters of a call's arguments.
pub(super) fn call_ctype<'c>(cx: &KernelContext<'c>) -> Result<Locale<'c>> {
    Ok(definition(cx, cx.collation.unwrap_or(Oid::DEFAULT_COLLATION))?.ctype)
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
            key.extend_from_slice(bytes(&key_of(cx, cx.io().base_of(array.element), item, collation)?)?);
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
pub(super) fn key_of(cx: &KernelContext<'_>, ty: Oid, value: &Datum, collation: Oid) -> Result<Datum> {
    if let Datum::Array(array) = value {
        return array_key(cx, array, collation);
    }
    let folded;
    let value = match ty {
        Oid::BPCHAR => order::trim_blanks(text(value)?),
        Oid::CITEXT => {
            folded = lower(value, cx.default_collation().ctype)?;
            &folded
        }
        _ => text(value)?,
    };
    let collation = definition(cx, collation)?;
    let mut key = Vec::with_capacity(value.len() * 3 + 8);
    if let Some(language) = Language::of(collation.collate)? {
        let Ok(()) = language.collator.write_sort_key_to(value, &mut key);
        key.push(0);
    }
    if collation.deterministic {
        key.extend_from_slice(value.as_bytes());
    }
    Ok(Datum::Bytes(key.into()))
}

/// `collation_keys(array, collation)`.
fn element_keys(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (array, collation) = (array(&args[0])?, oid(&args[1])?);
    let key = |item: &Datum| {
        if item.is_null() {
            Ok(Datum::Null)
        } else {
            key_of(cx, cx.io().base_of(array.element), item, collation)
        }
    };
    let items = array.items.iter().map(key).collect::<Result<_>>()?;
    Ok(Datum::Array(Arc::new(ArrayValue { element: Oid::BYTEA, dims: array.dims.clone(), items })))
}

/// `collation_key_with_text(text, collation)`.
fn key_with_text(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bytes([bytes(&key(cx, args)?)?, &[0], text(&args[0])?.as_bytes()].concat().into()))
}

/// `collated_eq(a, b)` of texts or arrays of texts, or of rows whose fields have deterministic collations.
fn equal(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let ty = cx.arg_type(0);
    if nested::is_row(cx, cx.io().array_element(ty).unwrap_or(ty)) {
        return Ok(Datum::Bool(compare_folded(cx, ty, &args[0], &args[1])?.is_eq()));
    }
    let key =
        |at: usize| key_of(cx, cx.arg_type(at), &args[at], cx.collation.unwrap_or(Oid::DEFAULT_COLLATION));
    Ok(Datum::Bool(bytes(&key(0)?)? == bytes(&key(1)?)?))
}

/// `collation_key_text(key)`: the text that a key was made of.
fn text_of_key(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let key = bytes(&args[0])?;
    let value = memrchr(0, key).map_or(key, |end| &key[end + 1..]);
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

/// ICU maps whole texts (`by`), the C library single characters (`each`).
fn cased(
    value: &Datum,
    locale: Locale<'_>,
    by: fn(&str, &Language) -> String,
    each: fn(Ctype, &str) -> String,
) -> Result<String> {
    let value = text(value)?;
    let language = match locale {
        Locale::Icu(_) => Language::of(locale)?,
        Locale::UnicodeFast => Language::of(Locale::Icu("und"))?,
        _ => None,
    };
    Ok(language.map_or_else(|| each(locale.ctype(), value), |language| by(value, &language)))
}

pub(super) fn lower(value: &Datum, locale: Locale<'_>) -> Result<String> {
    cased(value, locale, lowercase, Ctype::lowercase)
}

pub(super) fn upper(value: &Datum, locale: Locale<'_>) -> Result<String> {
    cased(value, locale, uppercase, Ctype::uppercase)
}

/// The locale for letters of the collation that an argument names.
fn ctype<'c>(cx: &KernelContext<'c>, collation: &Datum) -> Result<Locale<'c>> {
    Ok(definition(cx, oid(collation)?)?.ctype)
}

/// `value ILIKE pattern`.
pub(super) fn matches(args: &[Datum], locale: Locale<'_>) -> Result<bool> {
    like(&lower(&args[0], locale)?, &lower(&args[1], locale)?)
}

pub(crate) const TABLE: Table = &[
    ("casefold", casefold),
    ("collation_key", key),
    ("row_collation_key", nested::row_key),
    ("collation_key_with_value", nested::key_with_value),
    ("collation_key_text", text_of_key),
    ("collation_keys", element_keys),
    ("collation_key_with_text", key_with_text),
    ("collated_eq", equal),
    ("collated_lower", |cx, args| lower(&args[0], ctype(cx, &args[1])?).map(Datum::text)),
    ("collated_upper", |cx, args| upper(&args[0], ctype(cx, &args[1])?).map(Datum::text)),
    ("collated_initcap", |cx, args| {
        cased(&args[0], ctype(cx, &args[1])?, titlecase, Ctype::initcap).map(Datum::text)
    }),
    ("collated_like", |cx, args| search::like(cx, args).map(Datum::Bool)),
    ("collated_nlike", |cx, args| Ok(Datum::Bool(!search::like(cx, args)?))),
    ("collated_iclike", |cx, args| Ok(Datum::Bool(matches(args, ctype(cx, &args[2])?)?))),
    ("collated_icnlike", |cx, args| Ok(Datum::Bool(!matches(args, ctype(cx, &args[2])?)?))),
];

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::registry::Registry;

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
            ("en_US", ["a b", "ab", "Ab", "a c"]),
            ("sv_SE.utf8", ["a", "z", "\u{e5}", "\u{e4}"]),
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
            assert!(Language::of(row.collation.collate).is_ok(), "{}", row.name);
        }
    }

    #[test]
    fn different_texts_have_different_keys() {
        // The composed and decomposed forms of a letter compare equal in the locale.
        let [composed, apart, empty] = &keys("und-x-icu", &["\u{e9}", "e\u{301}", ""])[..] else { panic!() };
        let by_collation = |key: &[u8]| key[..memrchr(0, key).unwrap()].to_vec();
        assert_eq!(by_collation(composed), by_collation(apart));
        assert!(composed != apart && empty < composed);
    }
}
