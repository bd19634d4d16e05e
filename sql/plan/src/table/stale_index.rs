//! Indexes whose entries an older build has computed by other rules. Queries do not read them until they are rebuilt
//! (`start::indexes`).
//!
//! | `expression_version` | Expressions whose values differ from the version before |
//! |---|---|
//! | 1 | a linguistic collation in a regular expression, a function body or a domain; arrays of domains; `to_tsvector` |
//! | 2 | a row with a field of inexact equality; rows that are compared by collation; an array of a domain with a collation; a user-defined function beside another collation than the default one, or beside a domain with a length or scale |

use super::collated::InexactKey;
use super::index::source_of;
use sql_bind::bind::body::bind_stored_calling;
use sql_bind::bind::has_own_locale;
use sql_catalog::catalog::feature::{Feature, INDEX_COLLATIONS, INDEX_EXPRESSIONS};
use sql_catalog::catalog::stored_text::FUNCTION_OID_PREFIX;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, FunctionDescriptor, IndexDescriptor, TableDescriptor,
};
use sql_catalog::ir::{CastKind, Expr, ExprKind, ROW_COLLATION_KEY, rewrite};
use sql_types::registry::Registry;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;

/// From this version on, entries follow the collations of fields, arguments and results.
pub(super) const DECLARED_COLLATIONS: u8 = 2;
/// From this version on, function bodies read their time literals under the settings of the writer. Older indexes stay valid.
pub(super) const WRITER_TIME_LITERALS: u8 = 2;

pub fn is_stale(index: &IndexDescriptor, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<bool> {
    Ok(index.expression_version < IndexDescriptor::EXPRESSION_VERSION
        && required_version(index, table, catalog)?
            .is_some_and(|(version, _)| index.expression_version < version))
}

/// The last version that has changed the index's entries, and the feature that keeps older builds away from them.
pub fn required_version(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<Option<(u8, &'static Feature)>> {
    if !index.has_entries() || table.partitioned.is_some() {
        return Ok(None);
    }
    if differs_in_second_version(index, table, catalog)? {
        return Ok(Some((DECLARED_COLLATIONS, &INDEX_COLLATIONS)));
    }
    Ok(differs_in_first_version(index, table, catalog)?.then_some((1, &INDEX_EXPRESSIONS)))
}

fn expressions(index: &IndexDescriptor) -> impl Iterator<Item = &String> {
    index.columns.iter().flat_map(|column| &column.expr).chain(&index.predicate)
}

fn differs_in_second_version(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    for column in index.columns.iter().filter(|_| catalog.may_have_inexact_equality()) {
        if InexactKey::is_declared_inside(source_of(column, index, table, catalog)?.1, catalog) {
            return Ok(true);
        }
    }
    for text in expressions(index) {
        if rewrite::any(&bind_stored_calling(catalog, text, table, None)?, &|e| {
            has_inner_collation(e, catalog)
        }) {
            return Ok(true);
        }
    }
    let differs = |e: &Expr| {
        let is_domain = matches!(e.kind, ExprKind::Cast { kind: CastKind::Domain(_), explicit: false, .. });
        catalog.other_collation(e.ty.collation).is_some()
            || is_domain && e.ty.typmod >= 0
            || matches!(e.kind, ExprKind::Call { function, .. } if calls_changed_function(function, catalog))
    };
    for text in expressions(index).filter(|text| text.contains(FUNCTION_OID_PREFIX)) {
        if rewrite::any(&bind_stored_calling(catalog, text, table, None)?, &differs) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a value is the key of a row, or an array of a domain whose collation can change a result.
fn has_inner_collation(e: &Expr, catalog: &CatalogSnapshot) -> bool {
    let ty = catalog.with_element_collation(e.ty);
    matches!(e.kind, ExprKind::Call { function: ROW_COLLATION_KEY, .. })
        || ty != e.ty
            && (catalog.key_collation(ty).is_some() || catalog.other_collation(ty.collation).is_some())
}

/// Whether the body of a function that is not inlined may reach one whose signature version 2 applies differently.
fn calls_changed_function(function: Oid, catalog: &CatalogSnapshot) -> bool {
    let has_changed = |function: &FunctionDescriptor| {
        let mut types = function.args.iter().map(|arg| arg.ty).chain([function.returns]);
        let returns_domain = catalog.domain(function.returns.oid).is_some();
        returns_domain && catalog.base_type(function.returns).typmod >= 0
            || types.any(|ty| catalog.other_collation(catalog.base_type(ty).collation).is_some())
    };
    let (mut callers, mut seen) = (Vec::from_iter(catalog.function(function)), BTreeSet::new());
    while let Some(caller) = callers.pop() {
        for callee in possible_callees(caller, catalog).into_iter().filter(|callee| seen.insert(callee.oid)) {
            if has_changed(callee) {
                return true;
            }
            callers.push(callee);
        }
    }
    false
}

/// A quoted body resolves its names only when it runs, so every function counts whose name is a word in it.
fn possible_callees<'c>(
    caller: &FunctionDescriptor,
    catalog: &'c CatalogSnapshot,
) -> Vec<&'c FunctionDescriptor> {
    let body = caller.body.to_ascii_lowercase();
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    let is_word = |(at, name): (usize, &str)| {
        !body[..at].ends_with(is_letter) && !body[at + name.len()..].starts_with(is_letter)
    };
    let named = catalog.objects().filter_map(|object| match &**object {
        Descriptor::Function(function)
            if body.match_indices(&function.name.to_ascii_lowercase()).any(is_word) =>
        {
            Some(function)
        }
        _ => None,
    });
    let bound = caller.stored_queries().iter().flat_map(|query| &query.functions);
    named.chain(bound.filter_map(|(_, oid)| catalog.function(*oid))).collect()
}

fn differs_in_first_version(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    let differs = |e: &Expr| match &e.kind {
        _ if catalog
            .user_array_element(e.ty.oid)
            .is_some_and(|element| catalog.domain(element).is_some()) =>
        {
            true
        }
        // The binder passes a collation to a function as a cast.
        ExprKind::Cast { .. } => has_own_locale(e.ty.collation),
        ExprKind::Call { function, .. } => {
            Registry::get().proc(*function).is_some_and(|row| row.name.ends_with("to_tsvector"))
        }
        _ => false,
    };
    for text in expressions(index) {
        if rewrite::any(&bind_stored_calling(catalog, text, table, None)?, &differs) {
            return Ok(true);
        }
    }
    Ok(false)
}
