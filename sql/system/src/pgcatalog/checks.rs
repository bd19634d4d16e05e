//! `pg_checks`, which PostgreSQL does not have. The server runs the checks, and decides what a role sees of them.

use super::CatalogCx;
use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, named, optional};
use sql_state::shared::CheckRow;
use sql_types::Result;

pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let Some(node) = cx.session.node.as_ref() else { return Ok(vec![]) };
    let row = |check: CheckRow| {
        let known = [
            ("name", name(check.name)),
            ("topic", name(check.topic)),
            ("status", name(check.status)),
            ("permitted", flag(check.is_permitted)),
            ("datname", optional(check.database)),
            ("finding", optional(check.finding)),
            ("advice", optional(check.advice)),
        ];
        named(view, &known)
    };
    Ok(node.cluster.checks(cx.session.viewer(cx.catalog))?.into_iter().map(row).collect())
}
