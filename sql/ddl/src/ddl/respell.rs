//! Fixes the meaning of a new definition: its names get bindings, and its dates and times a spelling that is the same to
//! every session.

use sql_bind::bind::{
    Mentions, Names, TextKind, mentions, new_mentions, reject_role_literals, stored_mentions,
};
use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor, StoredQuery, schema_name};
use sql_runtime::access::ExecContext;
use sql_syntax::lexer::{end_of, offset_of, tokens};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::registry::Registry;
use sql_types::types::format::OutputFormat;
use sql_types::types::{Io, TypeRef};
use sql_types::{Oid, Result};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::collections::BTreeMap;
use std::ops::Range;

/// Byte ranges of a text, the last one first, and what takes their places.
#[derive(Default)]
pub(super) struct Edits(Vec<(Range<usize>, String)>);

impl Edits {
    pub(super) fn new(edits: impl Iterator<Item = (Range<usize>, String)>) -> Edits {
        let by_start = BTreeMap::from_iter(edits.map(|edit| (edit.0.start, edit)));
        Edits(by_start.into_values().rev().collect())
    }

    /// The literals for which `spell` has another text, unless they are read as several types that disagree on it.
    pub(super) fn of_literals(
        text: &str,
        found: &Mentions,
        spell: impl Fn(Oid, &str) -> Option<String>,
    ) -> Edits {
        let mut types: BTreeMap<usize, Vec<Oid>> = BTreeMap::new();
        found.literals.iter().for_each(|(at, ty)| types.entry(*at).or_default().push(*ty));
        let edit = |token: TokenWithSpan| {
            let Token::SingleQuotedString(old) = &token.token else { return None };
            let place = offset_of(token.span)?..end_of(token.span)?;
            let mut spellings = types.get(&place.start)?.iter().map(|ty| spell(*ty, old));
            let new = spellings.next()?.filter(|new| new != old)?;
            let quoted = quote_literal(&new);
            // The E of a string with escapes must not join a word before it.
            let quoted = if quoted.starts_with('E') { format!(" {quoted}") } else { quoted };
            spellings.all(|other| other.as_ref() == Some(&new)).then_some((place, quoted))
        };
        Edits::new(tokens(text).unwrap_or_default().into_iter().filter_map(edit))
    }

    pub(super) fn apply(&self, text: &mut String) {
        self.0.iter().for_each(|(place, new)| text.replace_range(place.clone(), new));
    }

    /// A query knows its functions by their places, which move.
    pub(super) fn apply_to_query(&self, query: &mut StoredQuery) {
        self.apply(&mut query.text);
        for (place, new) in &self.0 {
            let behind = query.functions.iter_mut().filter(|(at, _)| *at >= place.end);
            behind.for_each(|(at, _)| *at = *at - place.len() + new.len());
        }
    }
}

/// A new expression whose dates, times and names depend neither on a session's settings nor on the current time.
pub(super) fn with_fixed_meaning(
    cx: &ExecContext<'_>,
    mut text: String,
    kind: TextKind<'_>,
) -> Result<String> {
    let catalog = cx.txn.catalog().snapshot();
    let found = new_mentions(catalog, cx.info, &text, kind);
    // The caller binds the text as a stored one and reports the errors in its own words. But a stored text also finds names
    // outside the search path.
    if let Some(error) = found.error.as_ref().filter(|_| stored_mentions(catalog, &text, kind).is_whole) {
        return Err(error.clone().unplaced());
    }
    reject_role_literals(&found.bindings.objects)?;
    let types =
        found.types.iter().filter_map(|(place, ty)| Some((place.clone(), stored_name(catalog, *ty)?)));
    let edits = Edits::new(times_of(cx, &text, &found).0.into_iter().chain(types));
    edits.apply(&mut text);
    let found = if edits.0.is_empty() { found } else { new_mentions(catalog, cx.info, &text, kind) };
    found.bindings.attach_to(&mut text);
    Ok(text)
}

/// The same for the query of a view or a function, which knows its types by OID.
pub(super) fn fix_times(
    cx: &ExecContext<'_>,
    query: &mut StoredQuery,
    function: Option<&FunctionDescriptor>,
) {
    if query.text.contains(['\'', '$']) {
        let (catalog, kind) = (cx.txn.catalog().snapshot(), TextKind::Query(query, function));
        let found = mentions(catalog, cx.info, &cx.info.search_path, &query.text, kind);
        times_of(cx, &query.text, &found).apply_to_query(query);
    }
}

/// A type's name with its schema, for the builds in a cluster that read no bindings. A temporary schema has no name that
/// lasts.
fn stored_name(catalog: &CatalogSnapshot, ty: Oid) -> Option<String> {
    let found = catalog.type_descriptor(ty)?;
    let schema = found.schema().filter(|schema| !catalog.is_temporary(*schema))?;
    Some(format!("{}.{}", quote_identifier(&schema_name(catalog, schema)), quote_identifier(found.name())))
}

fn times_of(cx: &ExecContext<'_>, text: &str, found: &Mentions) -> Edits {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let reader = Io { fmt: &cx.info.format, lookup: &names, now: Some(cx.info.transaction_start) };
    // With the session's offset, the text keeps its day and hour if its column loses the time zone.
    let iso = OutputFormat { time_zone: cx.info.format.time_zone.clone(), ..OutputFormat::default() };
    Edits::of_literals(text, found, |ty, old| {
        let value = has_times(names.catalog, ty).then(|| reader.input(TypeRef::of(ty), old))?.ok()?;
        Io { fmt: &iso, lookup: &names, now: None }.to_text(ty, &value)
    })
}

fn has_times(catalog: &CatalogSnapshot, ty: Oid) -> bool {
    let (registry, ty) = (Registry::get(), catalog.base_type(TypeRef::of(ty)).oid);
    let element = registry.array_element(ty).or_else(|| catalog.user_array_element(ty));
    if let Some(element) = element.or_else(|| Some(registry.range(ty)?.element)) {
        return has_times(catalog, element);
    }
    matches!(ty, Oid::DATE | Oid::TIME | Oid::TIMETZ | Oid::TIMESTAMP | Oid::TIMESTAMPTZ | Oid::INTERVAL)
        || catalog.row_shape(ty).is_some_and(|row| row.fields.iter().any(|it| has_times(catalog, it.ty.oid)))
}
