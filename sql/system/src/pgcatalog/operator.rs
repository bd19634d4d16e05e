//! `pg_operator`.

use sql_catalog::catalog::builtin::value::{flag, letter, name, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{Descriptor, OperatorDescriptor};
use sql_types::{Oid, Result};

use super::CatalogCx;

pub(crate) const PG_OPERATOR: Oid = Oid(2617);

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let shipped =
        builtin::rows("pg_operator").iter().cloned().chain(builtin::brought("pg_operator", cx.catalog));
    let own = cx.all(|d| if let Descriptor::Operator(operator) = d { Some(row(operator)) } else { None });
    Ok(shipped.chain(own).collect())
}

fn row(it: &OperatorDescriptor) -> Row {
    let kind = letter(if it.left == Oid::NONE { 'l' } else { 'b' });
    let mut row = vec![
        oid(it.oid),
        name(&it.name),
        oid(it.schema),
        oid(it.owner),
        kind,
        flag(it.merges),
        flag(it.hashes),
    ];
    row.extend(
        [it.left, it.right, it.result, it.commutator, it.negator, it.function, it.restrict, it.join].map(oid),
    );
    row
}
