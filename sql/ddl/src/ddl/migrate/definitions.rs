//! Gives stored expressions and queries the bindings that their release did not record (`catalog::bindings`). A name keeps the meaning
//! that it has at the time of the migration. A text that does not bind stays as it is.

use crate::ddl::respell::Edits;
use crate::ddl::stored::{for_each_text, named_by_oid, queries_of};
use sql_bind::bind::{Mentions, TextKind, mentions};
use sql_catalog::catalog::store::encode;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, StoredQuery};
use sql_state::info::SessionInfo;
use sql_syntax::lexer::{end_of, offset_of, tokens};
use sql_types::{Oid, SqlState};
use sqlparser::tokenizer::Token;

/// Up to format 2, this function took the `halfvec` form for an argument that fits several.
const NORM: &str = "l2_norm";

/// Returns the object with its texts converted, or `None` if they are current.
pub(super) fn converted(old: &Descriptor, catalog: &CatalogSnapshot) -> Option<Descriptor> {
    let is_closed = catalog.table(old.oid()).is_some_and(|table| catalog.reject_unmigrated(table).is_err());
    let has_texts = old.any_expression(|_| true) || !old.stored_queries().is_empty();
    if !has_texts || is_closed || super::is_temporary(old, catalog) {
        return None;
    }
    let (home, mut new) = (Home { catalog, schema: old.schema().unwrap_or(Oid::PUBLIC) }, old.clone());
    for_each_text(&mut new, catalog, &mut |text, kind| {
        if let Some(converted) = home.expression(text.clone(), kind) {
            *text = converted;
        }
    });
    for query in queries_of(&mut new) {
        if let Some(converted) = home.query(query.clone(), old.oid()) {
            *query = converted;
        }
    }
    (encode(old).ok()? != encode(&new).ok()?).then_some(new)
}

/// The schema of an object, from which the names in its texts are resolved.
struct Home<'c> {
    catalog: &'c CatalogSnapshot,
    schema: Oid,
}

impl Home<'_> {
    fn expression(&self, mut text: String, kind: TextKind<'_>) -> Option<String> {
        for _ in 0..calls_of_norm(&text) {
            let Some(cast) = cast_to_halfvec(&text, &self.mentions(&text, kind)) else { break };
            cast.apply(&mut text);
        }
        let found = Some(self.mentions(&text, kind)).filter(|found| found.is_whole)?;
        // Other expressions have always named their functions by OID.
        if let TextKind::Trigger(_) = kind {
            text = named_by_oid(text, found.functions);
        }
        found.bindings.attach_to(&mut text);
        Some(text)
    }

    fn query(&self, mut query: StoredQuery, object: Oid) -> Option<StoredQuery> {
        let bind = |query: &StoredQuery| {
            self.mentions(&query.text, TextKind::Query(query, self.catalog.function(object)))
        };
        for _ in 0..calls_of_norm(&query.text) {
            let Some(cast) = cast_to_halfvec(&query.text, &bind(&query)) else { break };
            cast.apply_to_query(&mut query);
        }
        let found = Some(bind(&query)).filter(|found| found.is_whole)?;
        Some(StoredQuery { types: found.bindings.objects, row_types: found.bindings.row_types, ..query })
    }

    /// The path begins with the schemas that the binder searches when the text is used (`bind::search`). In a default, a name that
    /// is in none of them most likely means the column's type.
    fn mentions(&self, text: &str, kind: TextKind<'_>) -> Mentions {
        let (relations, ty) = match kind {
            TextKind::Query(query, _) => (&query.relations[..], None),
            TextKind::Policy(_, relations) => (relations, None),
            TextKind::Value(_, ty) => (&[][..], ty),
            TextKind::Trigger(_) => (&[][..], None),
        };
        let mut path = vec![kind.table().map_or(self.schema, |table| table.schema)];
        path.extend(relations.iter().filter_map(|it| self.catalog.get(it.oid)?.schema()));
        path.extend([Oid::PUBLIC, self.schema]);
        path.extend(ty.and_then(|ty| self.catalog.type_by_oid(ty.oid)).map(|ty| ty.schema));
        let session = SessionInfo {
            search_path: path.into(),
            role: Oid::BOOTSTRAP_ROLE,
            superuser: true,
            ..SessionInfo::neutral()
        };
        mentions(self.catalog, &session, &session.search_path, text, kind)
    }
}

fn calls_of_norm(text: &str) -> usize {
    text.to_ascii_lowercase().matches(NORM).count()
}

/// Returns the edits that cast the argument, if the text fails to bind at an ambiguous call of `l2_norm`.
fn cast_to_halfvec(text: &str, found: &Mentions) -> Option<Edits> {
    let error = found.error.as_ref().filter(|it| it.code() == SqlState::AMBIGUOUS_FUNCTION)?;
    let call = error.fields().at.filter(|_| error.message().contains(NORM))?;
    let (mut depth, mut start) = (0, None);
    for token in tokens(text).ok()?.into_iter().filter(|token| offset_of(token.span) >= Some(call)) {
        match token.token {
            Token::LParen => (depth, start) = (depth + 1, start.or(end_of(token.span))),
            Token::RParen if depth == 1 => {
                let (start, end) = (start?, offset_of(token.span)?);
                let edits = [(start..start, "(".to_owned()), (end..end, ")::halfvec".to_owned())];
                return Some(Edits::new(edits.into_iter()));
            }
            Token::RParen => depth -= 1,
            _ => {}
        }
    }
    None
}
