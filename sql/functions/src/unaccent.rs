//! `unaccent`: removes accents and replaces symbols with ASCII equivalents.
//!
//! Each line of `unaccent.tsv` has a replacement, a tab, and the characters that it replaces.

use super::args::{invalid, oid, text};
use super::{KernelContext, Table};
use rustc_hash::FxHashMap;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::LazyLock;

/// The extension's dictionary in `pg_ts_dict`.
pub(super) const DICTIONARY: Oid = Oid(15_803);

static PLAIN: LazyLock<FxHashMap<char, &'static str>> = LazyLock::new(|| {
    let lines = include_str!("unaccent.tsv").lines().filter_map(|line| line.split_once('\t'));
    lines.flat_map(|(plain, accented)| accented.chars().map(move |c| (c, plain))).collect()
});

pub(super) fn without_accents(value: &str) -> String {
    let mut out = String::with_capacity(value.len());
    for c in value.chars() {
        match PLAIN.get(&c).filter(|_| !c.is_ascii()) {
            Some(plain) => out.push_str(plain),
            None => out.push(c),
        }
    }
    out
}

/// `unaccent(text)` and `unaccent(regdictionary, text)`.
fn unaccent(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    if let [dictionary, _] = args {
        let dictionary = oid(dictionary)?;
        if dictionary != DICTIONARY {
            return Err(SqlError::not_built("unaccent() with another dictionary than unaccent"));
        }
    }
    let value = args.last().ok_or_else(|| invalid("unaccent: no text"))?;
    Ok(Datum::text(without_accents(text(value)?)))
}

pub(crate) const TABLE: Table = &[("unaccent_dict", unaccent)];
