//! The functions that maintain BRIN and GIN indexes. A write updates these indexes completely, so there is neither a pending
//! list nor a range without a summary. The functions check their arguments as PostgreSQL does, and report that no work was left.

use sql_bind::bind::names::builtin_index;
use sql_catalog::catalog::AccessMethod;
use sql_catalog::privilege::member::has_privileges_of;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

use super::{SystemContext, Table, oid, wrong};

pub(super) const TABLE: Table = &[
    ("brin_desummarize_range", |cx, args| {
        check_block(args, MAX_BLOCK)?;
        check_index(cx, args, AccessMethod::Brin).map(|()| Datum::text(""))
    }),
    ("brin_summarize_new_values", |cx, args| {
        check_index(cx, args, AccessMethod::Brin).map(|()| Datum::Int4(0))
    }),
    ("brin_summarize_range", |cx, args| {
        check_block(args, ALL_BLOCKS)?;
        check_index(cx, args, AccessMethod::Brin).map(|()| Datum::Int4(0))
    }),
    ("gin_clean_pending_list", |cx, args| check_index(cx, args, AccessMethod::Gin).map(|()| Datum::Int8(0))),
];

const MAX_BLOCK: i64 = 0xFFFF_FFFE;
const ALL_BLOCKS: i64 = 0xFFFF_FFFF;

fn check_block(args: &[Datum], max: i64) -> Result<()> {
    let Some(&Datum::Int8(block)) = args.get(1) else { return Err(wrong("bigint")) };
    if (0..=max).contains(&block) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("block number out of range: {block}")))
}

/// Fails unless the first argument is an index with this method, on a table that stores rows and that the role owns.
fn check_index(cx: &SystemContext<'_>, args: &[Datum], method: AccessMethod) -> Result<()> {
    let (relation, names) = (oid(args, 0)?, cx.names());
    let Some((_, name)) = names.relation(relation) else {
        return Err(SqlError::internal(format!("could not open relation with OID {relation}")));
    };
    let is_not = |what: &str| SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {what}"));
    let index = cx.catalog.index(relation);
    if index.is_none() && builtin_index(relation).is_none() {
        return Err(is_not("an index"));
    }
    let table = index.filter(|index| index.method == method).and_then(|index| cx.catalog.table(index.table));
    let Some(table) = table.filter(|table| table.partitioned.is_none()) else {
        return Err(is_not(&format!("a {} index", method.name().to_uppercase())));
    };
    if cx.session.superuser || has_privileges_of(cx.catalog, cx.session.role, table.owner) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("must be owner of index {name}")))
}
