//! Foreign keys: looking up the row that a key refers to. `children`: the rows that refer to a key.
//!
//! A referenced row is locked KEY SHARE, and that lock's validation at commit is what makes the check hold. A key whose row is
//! not there yet is a `Missing`: it is rechecked when the statement has changed all its rows, or, for a deferred constraint,
//! when the transaction ends.

use super::children::has_children;
use super::key_side::{Leaf, Side, enter_referenced, referenced_leaf};
use super::{Hold, References, period};
use crate::row::select::row_text;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{CatalogSnapshot, ReferentialAction, TableDescriptor, schema_name};
use sql_catalog::privilege::disclosure::Source;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::ForeignKeyPlan;
use sql_plan::table::{TableCodec, push_key};
use sql_runtime::access::ExecContext;
use sql_runtime::access::deferred::keys::{Cause, Missing};
use sql_runtime::access::lock::follow;
use sql_runtime::access::read::{lookup, table_cursor};
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use storage::engine::Span;
use storage::key::ColumnOrder;
use txn::{Key, LatestSource, LockMode, ReadView, WaitPolicy};

/// The key that has to be checked for a new or changed row of a referencing table.
pub(super) fn new_reference(
    reference: &Arc<ForeignKeyPlan>,
    eval: &EvalContext<'_>,
    cx: &mut ExecContext<'_>,
    old: Option<&[Datum]>,
    new: &[Datum],
) -> Result<Option<Missing>> {
    let unchanged = old.is_some_and(|old| same(&reference.child, &reference.child_columns, old, new));
    if !unchanged {
        cx.txn.constraints.follow(reference);
    }
    let key = || reference.child_columns.iter().map(|c| &new[*c]);
    let nulls = key().filter(|v| v.is_null()).count();
    if reference.key.match_full && nulls > 0 && nulls < key().len() {
        return Err(missing_parent(reference, eval, &key().collect::<Vec<_>>()));
    }
    let missing =
        || Missing { reference: reference.clone(), key: key().cloned().collect(), cause: Cause::Referencing };
    Ok((nulls == 0 && !unchanged).then(missing))
}

/// As `parent_exists`.
pub(super) async fn referenced_row_exists(missing: &Missing, cx: &mut ExecContext<'_>) -> Result<bool> {
    let key: Vec<&Datum> = missing.key.iter().collect();
    parent_exists(&missing.reference, &key, cx).await
}

/// Rechecks a key: 23503 when rows refer to it and its own row is still not there.
pub(super) async fn settle(
    missing: &Missing,
    eval: &EvalContext<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let reference = &missing.reference;
    let key: Vec<&Datum> = missing.key.iter().collect();
    let is_violated = match missing.cause {
        Cause::Referenced if reference.key.has_period => {
            Box::pin(period::has_orphans(reference, &key, cx)).await?
        }
        _ => !parent_exists(reference, &key, cx).await? && has_children(reference, &key, cx).await?,
    };
    if !is_violated {
        return Ok(());
    }
    Err(match missing.cause {
        Cause::Referencing => missing_parent(reference, eval, &key),
        Cause::Referenced => still_referenced(reference, ReferentialAction::NoAction, eval, &key),
    })
}

/// Whether two rows have the same values in some columns; a null is never the same.
fn same(codec: &TableCodec, columns: &[usize], old: &[Datum], new: &[Datum]) -> bool {
    columns.iter().all(|c| match (&old[*c], &new[*c]) {
        (Datum::Null, Datum::Null) => true,
        (Datum::Null, _) | (_, Datum::Null) => false,
        (a, b) => types::compare(codec.column_type(*c).oid, a, b).is_eq(),
    })
}

/// Looks the referenced key up and locks its row. Above READ COMMITTED the transaction's snapshot has to have the key too.
pub(super) async fn parent_exists(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    if reference.key.has_period {
        return Box::pin(period::is_covered(reference, key, cx)).await;
    }
    if !reference.is_routed() {
        return lock_referenced(
            reference,
            Side::referenced(reference),
            reference.key.referenced_index,
            key,
            cx,
        )
        .await;
    }
    let Some(leaf) = Box::pin(enter_referenced(reference, key, cx)).await? else { return Ok(false) };
    let index = index_in(&leaf, reference, cx.txn.catalog().snapshot())?;
    Box::pin(lock_referenced(reference, leaf.side(), index, key, cx)).await
}

/// A partition's part of the unique index that a key relies on.
fn index_in(leaf: &Leaf<'_>, reference: &ForeignKeyPlan, catalog: &CatalogSnapshot) -> Result<Oid> {
    let index = catalog.index_within(reference.key.referenced_index, leaf.codec.table.oid);
    index.map(|index| index.oid).ok_or_else(|| SqlError::internal("foreign key without its unique index"))
}

/// Whether a view shows the referenced row in a partition. Nothing is locked.
pub(super) async fn is_in_partition(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    catalog: &CatalogSnapshot,
    view: &ReadView,
) -> Result<bool> {
    let Some(leaf) = referenced_leaf(catalog, reference, key)? else { return Ok(false) };
    if reference.key.has_period {
        return Box::pin(period::is_covered_in(leaf.side(), key, catalog, view)).await;
    }
    let index = index_in(&leaf, reference, catalog)?;
    let Some(found_by) = lookup_key(leaf.side(), index, key, catalog)? else { return Ok(false) };
    Ok(lookup(view, &found_by.into()).await?.is_some())
}

/// Locks the row that has a key, by the primary key or through a unique index; whether there is one.
async fn lock_referenced(
    reference: &ForeignKeyPlan,
    side: Side<'_>,
    index: Oid,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let Some(found_by) = lookup_key(side, index, key, cx.txn.catalog().snapshot())?.map(Key::from) else {
        return Ok(false);
    };
    let (parent, wait) = (side.codec, WaitPolicy::Wait { timeout: cx.info.lock_timeout() });
    let is_entry = index != parent.table.primary_key;
    // A row that is not committed yet is no parent, and is not waited for.
    let mut found = cx.txn.open(cx.node).latest(&found_by).await.map_err(txn_error)?;
    while let Some(value) = &found.row {
        let row_key = if is_entry { parent.key_from_suffix(value).into() } else { found_by.clone() };
        let txn = cx.txn.open(cx.node);
        txn.lock_row(&row_key, LockMode::KeyShare, wait).await.map_err(txn_error)?;
        if matches!(found.source, LatestSource::Own) {
            return Ok(true);
        }
        let now = txn.latest(&found_by).await.map_err(txn_error)?;
        let LatestSource::Committed(changed) = now.source else { return Ok(now.row.is_some()) };
        if now.row.is_some() && (!is_entry || now.row == found.row) {
            let snapshot = txn.statement_ts();
            if is_entry {
                txn.require(found_by.clone(), changed);
            }
            // As in PostgreSQL, the newest rows of a partitioned table count at every level.
            if !txn.is_after_snapshot(&found_by, changed)
                || reference.is_routed()
                || !txn.isolation().keeps_snapshot()
            {
                return Ok(true);
            }
            if Box::pin(lookup(&cx.node.db.view(snapshot), &found_by)).await?.is_some() {
                return Ok(true);
            }
            // An index that was built after the snapshot cannot tell whether the snapshot has the key.
            let catalog = cx.txn.catalog().snapshot();
            if is_entry && catalog.index(index).is_some_and(|it| !catalog.is_index_readable(it)) {
                let detail = "The referenced index was built after the transaction's snapshot.";
                return Err(SqlError::schema_changed().with_detail(detail));
            }
            return Ok(false);
        }
        if let (Some(_), LatestSource::Committed(seen)) = (&parent.table.partition, found.source) {
            // Fails with 40001 if the row has moved to another partition.
            let since = seen.max(txn.statement_ts());
            Box::pin(follow(cx, &parent.table.name, row_key, since, LockMode::KeyShare, wait)).await?;
        }
        found = now;
    }
    Ok(false)
}

/// The key that determines whether the referenced row is there: its own, or that of its entry in the unique index, whose value
/// leads to the row. `None`: no row can be there, the referenced column's type does not hold the value.
pub(super) fn lookup_key(
    side: Side<'_>,
    index: Oid,
    key: &[&Datum],
    catalog: &CatalogSnapshot,
) -> Result<Option<Vec<u8>>> {
    let parent = side.codec;
    let typed = side.columns.iter().zip(key);
    let typed: Option<Vec<Datum>> =
        typed.enumerate().map(|(at, (c, value))| side.value(at, value, parent.column_type(*c).oid)).collect();
    let Some(key) = typed else { return Ok(None) };
    let value_of = |column: usize| {
        let at = side.columns.iter().position(|c| *c == column);
        at.map(|i| &key[i]).ok_or_else(|| SqlError::internal("foreign key without key column"))
    };
    if index == parent.table.primary_key {
        let mut out = parent.search_key();
        for column in parent.key_columns() {
            push_key(&mut out, value_of(column)?, parent.column_type(column).oid, ColumnOrder::KEY)?;
        }
        return Ok(Some(out.finish()));
    }
    let index = parent.indexes.iter().find(|i| i.oid == index);
    let index = index.ok_or_else(|| SqlError::internal("foreign key without its unique index"))?;
    index.reject_stale_constraint()?;
    let mut out = index.search_key();
    for part in &index.parts {
        let Some(column) = part.column() else {
            return Err(SqlError::internal("foreign key at an index on expressions"));
        };
        push_key(&mut out, &part.key_of(value_of(column)?, catalog)?, part.ty.oid, part.order)?;
    }
    Ok(Some(out.finish()))
}

pub(crate) fn missing_parent(reference: &ForeignKeyPlan, eval: &EvalContext<'_>, key: &[&Datum]) -> SqlError {
    let (child, parent) = (&reference.child, &reference.parent);
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
        child.table.name, reference.key.name
    );
    let detail = if key.iter().any(|v| v.is_null()) {
        "MATCH FULL does not allow mixing of null and nonnull key values.".to_owned()
    } else if !may_know_key(child, &reference.child_columns, eval) {
        format!("Key is not present in table \"{}\".", parent.table.name)
    } else {
        format!(
            "Key {}={} is not present in table \"{}\".",
            names(child, &reference.child_columns),
            texts(child, &reference.child_columns, key, eval),
            parent.table.name
        )
    };
    fk_error(SqlState::FOREIGN_KEY_VIOLATION, message, detail, child, reference.key.name.clone(), eval)
}

/// Reports 23503 for a key that rows still refer to; `key` holds its values in the constraint's order.
pub(super) fn still_referenced(
    reference: &ForeignKeyPlan,
    action: ReferentialAction,
    eval: &EvalContext<'_>,
    key: &[&Datum],
) -> SqlError {
    let (child, parent) = (&reference.child, &reference.parent);
    let name = eval.call.catalog.name_of_key_at((&child.table, &reference.key), &parent.table);
    let (code, setting, still) =
        match action == ReferentialAction::Restrict && eval.call.session.behavior().has_restrict_violation {
            true => (SqlState::RESTRICT_VIOLATION, "RESTRICT setting of ", ""),
            false => (SqlState::FOREIGN_KEY_VIOLATION, "", "still "),
        };
    let message = format!(
        "update or delete on table \"{}\" violates {setting}foreign key constraint \"{name}\" on table \"{}\"",
        parent.table.name, child.table.name
    );
    let key = match may_know_key(parent, &reference.parent_columns, eval) {
        true => {
            let columns = &reference.parent_columns;
            format!("Key {}={}", names(parent, columns), texts(parent, columns, key, eval))
        }
        false => "Key".to_owned(),
    };
    let detail = format!("{key} is {still}referenced from table \"{}\".", child.table.name);
    fk_error(code, message, detail, child, name, eval)
}

fn fk_error(
    code: SqlState,
    message: String,
    detail: String,
    child: &TableCodec,
    constraint: String,
    eval: &EvalContext<'_>,
) -> SqlError {
    SqlError::new(code, message)
        .with_detail(detail)
        .with_table(schema_name(eval.call.catalog, child.table.schema), child.table.name.clone())
        .with_constraint(constraint)
}

/// Whether the statement's role may read the columns of a key.
fn may_know_key(codec: &TableCodec, columns: &[usize], eval: &EvalContext<'_>) -> bool {
    let numbers = columns.iter().map(|at| *at as i16 + 1);
    eval.call
        .session
        .viewer(eval.call.catalog)
        .may_see(Source::Columns(&codec.table, &Vec::from_iter(numbers)))
}

fn names(codec: &TableCodec, columns: &[usize]) -> String {
    let names: Vec<&str> = columns.iter().map(|c| &*codec.table.columns[*c].name).collect();
    format!("({})", names.join(", "))
}

fn texts(codec: &TableCodec, columns: &[usize], key: &[&Datum], eval: &EvalContext<'_>) -> String {
    row_text(columns.iter().zip(key).map(|(c, v)| (codec.column_type(*c).oid, (*v).clone())), eval)
}

/// Where the keys are that a foreign key may refer to.
fn referenced_spans(reference: &ForeignKeyPlan, catalog: &CatalogSnapshot) -> Result<Vec<Span>> {
    let span = |table: Oid| {
        let (codec, index) =
            (TableCodec::of(catalog, table)?, catalog.index_within(reference.key.referenced_index, table));
        let index = codec.indexes.iter().find(|own| index.is_some_and(|index| index.oid == own.oid));
        Ok(index.map_or_else(|| codec.span(), |index| index.span()))
    };
    leaves_of(catalog, &reference.parent).into_iter().map(span).collect()
}

/// The tables that store the rows of one that a key names.
fn leaves_of(catalog: &CatalogSnapshot, codec: &TableCodec) -> Vec<Oid> {
    if codec.table.partitioned.is_none() {
        return vec![codec.table.oid];
    }
    let partition_tree = catalog.partition_tree(codec.table.oid).into_iter();
    partition_tree.filter(|child_table| child_table.partitioned.is_none()).map(|leaf| leaf.oid).collect()
}

/// Fails with 23503 when a row refers to one in a partition that is to leave the referenced table. The referencing table has no
/// writer.
pub async fn reject_leaving(
    reference: &ForeignKeyPlan,
    partition: Oid,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let codec = TableCodec::of(&catalog, partition)?;
    let leaving = &codec.table;
    let within: FxHashSet<Oid> = leaves_of(&catalog, &codec).into_iter().collect();
    let view = cx.txn.fresh_view(cx.node).await?.pinned();
    for table in leaves_of(&catalog, &reference.child) {
        let leaf = Leaf::new(&catalog, Side::referencing(reference), table)?;
        let Side { codec, columns, .. } = leaf.side();
        let mut rows = table_cursor(view.clone(), codec.span(), columns);
        let mut values = vec![Datum::Null; codec.width()];
        while rows.refill(codec).await? {
            cx.cancel.check()?;
            while let Some((key, row)) = rows.next_in_block() {
                codec.decode(key, row, columns, &mut values)?;
                let key: Vec<&Datum> = columns.iter().map(|at| &values[*at]).collect();
                if !key.iter().any(|value| value.is_null())
                    && referenced_leaf(&catalog, reference, &key)?
                        .is_some_and(|it| within.contains(&it.codec.table.oid))
                    && is_in_partition(reference, &key, &catalog, &view).await?
                {
                    return Err(cannot_leave(reference, leaving, &key, cx));
                }
            }
        }
    }
    Ok(())
}

fn cannot_leave(
    reference: &ForeignKeyPlan,
    partition: &TableDescriptor,
    key: &[&Datum],
    cx: &ExecContext<'_>,
) -> SqlError {
    let (eval, child) = (EvalContext { call: cx.call(), params: &[] }, &reference.child);
    let name = eval.call.catalog.name_of_key_at((&child.table, &reference.key), partition);
    let message =
        format!("removing partition \"{}\" violates foreign key constraint \"{name}\"", partition.name);
    let detail = if may_know_key(child, &reference.child_columns, &eval) {
        format!(
            "Key {}={} is still referenced from table \"{}\".",
            names(child, &reference.child_columns),
            texts(child, &reference.child_columns, key, &eval),
            child.table.name
        )
    } else {
        format!("Key is still referenced from table \"{}\".", child.table.name)
    };
    fk_error(SqlState::FOREIGN_KEY_VIOLATION, message, detail, child, name, &eval)
}

/// Looks up the key of every row of the referencing table. With `Hold::Table`, which is for a caller that has locked the
/// referenced table, nothing may change there until commit.
pub async fn check_all_references(
    reference: &Arc<ForeignKeyPlan>,
    hold: Hold,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let only = std::slice::from_ref(reference);
    let child = &reference.child;
    let view = cx.txn.fresh_view(cx.node).await?.pinned();
    if hold == Hold::Table {
        for span in referenced_spans(reference, cx.txn.catalog().snapshot())? {
            cx.txn.open(cx.node).require_span(span, view.ts());
        }
    }
    let mut references = References::new(&cx.node.db, only, hold);
    if hold == Hold::EnforcedByWriters {
        references.look_in(view.clone());
    }
    let mut rows = table_cursor(view, child.span(), &reference.child_columns).with_read_ahead();
    let (mut values, mut count) = (vec![Datum::Null; child.width()], 0);
    while rows.refill(child).await? {
        cx.cancel.check()?;
        while let Some((key, row)) = rows.next_in_block() {
            child.decode(key, row, &reference.child_columns, &mut values)?;
            count += 1;
            references.note(only, &values, count, cx.txn.catalog().snapshot())?;
        }
        references.check_if_many(only, cx).await?;
    }
    references.finish(only, cx).await
}
