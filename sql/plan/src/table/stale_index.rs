//! Indexes whose entries an older build has computed by other rules. Queries do not read them until they are rebuilt
//! (`start::indexes`).
//!
//! | `expression_version` | Expressions whose values differ from the version before |
//! |---|---|
//! | 1 | a linguistic collation in a regular expression, a function body or a domain; arrays of domains; `to_tsvector` |

use crate::Result;
use crate::bind::{bind_stored_expr, has_own_locale};
use crate::catalog::{CatalogSnapshot, IndexDescriptor, TableDescriptor};
use crate::ir::{Expr, ExprKind, rewrite};
use crate::registry::Registry;

pub fn is_stale(index: &IndexDescriptor, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<bool> {
    Ok(index.expression_version < IndexDescriptor::EXPRESSION_VERSION
        && depends_on_version(index, table, catalog)?)
}

/// Whether an older build may compute other entries for the index.
pub fn depends_on_version(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    if !index.has_entries() || table.partitioned.is_some() {
        return Ok(false);
    }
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
    for text in index.columns.iter().flat_map(|column| &column.expr).chain(&index.predicate) {
        if rewrite::any(&bind_stored_expr(catalog, text, Some(table), None)?, &differs) {
            return Ok(true);
        }
    }
    Ok(false)
}
