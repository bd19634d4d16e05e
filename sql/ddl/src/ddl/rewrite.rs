//! Filling new storage: index entries for existing rows, and rows under a new key or layout.

use super::change;
use super::fill::Filler;
use super::row_value::RowValue;
use sql_catalog::catalog::{Descriptor, TableDescriptor};
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::{TableCodec, contains_nulls};
use sql_runtime::access::out_of_line::move_out;
use sql_runtime::access::{ExecContext, TableReader};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::collections::HashMap;
use std::sync::Arc;

/// The codec of a table as this transaction sees it.
pub(super) fn codec(cx: &ExecContext<'_>, table: Oid) -> Result<Arc<TableCodec>> {
    let catalog = cx.txn.catalog().snapshot();
    let table = catalog.table(table).ok_or_else(|| SqlError::internal("table vanished during DDL"))?;
    TableCodec::of(catalog, table.oid)
}

/// Writes the entries of one index for every row that exists, own writes included. Its expressions are computed for the
/// table's owner.
pub(super) async fn fill_index(cx: &mut ExecContext<'_>, table: &TableDescriptor, index: Oid) -> Result<()> {
    let codec = codec(cx, table.oid)?;
    let filled: Vec<_> = codec.indexes.iter().filter(|it| it.oid == index).collect();
    if filled.is_empty() {
        return Err(SqlError::internal("new index missing from its table"));
    }
    let mut filler = Filler::new(cx, vec![index; filled.len()]);
    let (inputs, mut values) = (codec.inputs_of(filled.iter().copied()), vec![Datum::Null; codec.width()]);
    let mut rows = TableReader::all(&codec, cx).await?.of_columns(&inputs).with_read_ahead();
    let catalog = cx.txn.catalog().shared().clone();
    let owner = cx.info.of_owner(&catalog, table.owner);
    let eval = EvalContext { call: CallContext::new(&owner, &catalog), params: &[] };
    while rows.refill(&codec).await? {
        for (key, row) in rows.block().iter() {
            codec.decode(key, row, &inputs, &mut values)?;
            for (at, index) in filled.iter().enumerate() {
                for entry in index.entries(&values, codec.key_suffix(key), &eval)? {
                    filler.push(at, &entry.key, &entry.value, entry.exclusive);
                }
            }
        }
        filler.write_if_full(cx).await?;
    }
    cx.info.end_security_context(&owner);
    filler.finish(cx).await
}

/// Moves every row into fresh storage, as the table's new descriptor says: another key, other columns.
/// `set` gives new values for columns by position, over the old row. Indexes are filled again.
pub(super) async fn rewrite_rows(
    cx: &mut ExecContext<'_>,
    old: &Arc<TableCodec>,
    mut new: TableDescriptor,
    set: &[(usize, RowValue)],
) -> Result<()> {
    let mut computed = computed_ahead(cx, old, new.columns.len(), set).await?;
    new.storage_id = super::table::fresh_storage(cx, &new).await?;
    change::replace(cx, Descriptor::Table(new.clone())).await?;
    let codec = codec(cx, new.oid)?;
    let mut filler = Filler::new(cx, filled_indexes(&codec));
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    let owner = info.of_owner(&catalog, new.owner);
    let of_owner = EvalContext { call: CallContext::new(&owner, &catalog), params: &[] };
    // Columns that no key and no expression needs are copied as they are stored.
    let inputs = codec.key_inputs();
    let is_copied = |column: &usize| {
        set.is_empty()
            && !inputs.contains(column)
            && *column < old.width()
            && old.column_type(*column) == codec.column_type(*column)
    };
    let (copied, encoded): (Vec<usize>, Vec<usize>) =
        codec.live_columns().iter().partition(|column| is_copied(column));
    let decoded =
        Vec::from_iter(old.live_columns().iter().copied().filter(|column| !copied.contains(column)));
    let (mut values, mut encoder) = (vec![Datum::Null; codec.width()], codec.encoder()?);
    let (mut rows, mut new_row) = (TableReader::all(old, cx).await?.with_read_ahead(), vec![]);
    while rows.refill(old).await? {
        for (key, row) in rows.block().iter() {
            old.decode(key, row, &decoded, &mut values)?;
            if !set.is_empty() {
                values[old.width()..].fill(Datum::Null);
                let changed = match &mut computed {
                    Some(computed) => computed.remove(key).ok_or_else(|| written_meanwhile(&new))?,
                    None => values_of(cx, &eval, set, &values).await?,
                };
                for ((column, _), value) in set.iter().zip(changed) {
                    values[*column] =
                        if new.columns[*column].is_computed_on_read { Datum::Null } else { value };
                }
                // These indexes have no entries, but their expressions must not fail for any row.
                for index in &codec.vector_indexes {
                    index.value(&values, &of_owner)?;
                }
            }
            for &column in &encoded {
                if new.columns[column].not_null
                    && !new.columns[column].is_computed_on_read
                    && values[column].is_null()
                {
                    return Err(contains_nulls(&new, column));
                }
                encoder.set(column, &values[column]);
            }
            encoder.copy(old, (key, row), &copied)?;
            new_row.clear();
            encoder.finish(&mut new_row)?;
            write_row(cx, &mut filler, &codec, (&values, &new_row), &of_owner).await?;
        }
        filler.write_if_full(cx).await?;
    }
    info.end_security_context(&owner);
    filler.finish(cx).await?;
    let span = old.storage_span();
    super::truncate::drop_storage(cx, span).await
}

/// The new values by row key, if statements compute them: those may read the table, which looks empty during the rewrite.
async fn computed_ahead(
    cx: &mut ExecContext<'_>,
    old: &Arc<TableCodec>,
    width: usize,
    set: &[(usize, RowValue)],
) -> Result<Option<HashMap<Vec<u8>, Vec<Datum>>>> {
    if !set.iter().any(|(_, value)| matches!(value, RowValue::Statement(_))) {
        return Ok(None);
    }
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    let (mut rows, mut computed) = (TableReader::all(old, cx).await?, HashMap::new());
    while rows.refill(old).await? {
        while let Some((key, mut values)) = rows.next_row(old)? {
            values.resize(width, Datum::Null);
            computed.insert(key.to_vec(), values_of(cx, &eval, set, &values).await?);
        }
    }
    Ok(Some(computed))
}

async fn values_of(
    cx: &mut ExecContext<'_>,
    eval: &EvalContext<'_>,
    set: &[(usize, RowValue)],
    row: &[Datum],
) -> Result<Vec<Datum>> {
    let mut values = Vec::with_capacity(set.len());
    for (_, source) in set {
        values.push(source.of(cx, eval, row).await?);
    }
    Ok(values)
}

fn written_meanwhile(table: &TableDescriptor) -> SqlError {
    SqlError::not_built(format!("a function that adds rows to \"{}\" while it is rewritten", table.name))
}

/// What `write_row` fills, by its numbers: the rows, each index, and the out-of-line values.
pub(super) fn filled_indexes(codec: &TableCodec) -> Vec<Oid> {
    let indexes = codec.indexes.iter().map(|index| index.oid);
    std::iter::once(codec.table.primary_key).chain(indexes).chain([Oid::NONE]).collect()
}

/// `values` has the `key_inputs` of the encoded `row`. `eval`: for the expressions of indexes. Returns the row's key.
pub(super) async fn write_row(
    cx: &ExecContext<'_>,
    filler: &mut Filler,
    codec: &TableCodec,
    (values, row): (&[Datum], &[u8]),
    eval: &EvalContext<'_>,
) -> Result<Vec<u8>> {
    let row_id = if codec.has_row_id() { cx.node.next_row_id().await? } else { 0 };
    let key = codec.row_key(values, row_id)?;
    let shortened = move_out(codec, (&key, row), |key, value| {
        filler.push(1 + codec.indexes.len(), &key, &value, false);
    })?;
    filler.push(0, &key, shortened.as_deref().unwrap_or(row), !codec.has_row_id());
    for (at, index) in codec.indexes.iter().enumerate() {
        for entry in index.entries(values, codec.key_suffix(&key), eval)? {
            filler.push(1 + at, &entry.key, &entry.value, entry.exclusive);
        }
    }
    Ok(key)
}

/// Checks a predicate on every row; `error` builds the error.
pub(super) async fn check_rows(
    cx: &mut ExecContext<'_>,
    table: Oid,
    predicate: &RowValue,
    error: impl Fn() -> SqlError,
) -> Result<()> {
    let codec = codec(cx, table)?;
    let mut rows = TableReader::all(&codec, cx).await?;
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    while rows.refill(&codec).await? {
        cx.cancel.check()?;
        while let Some((_, values)) = rows.next_row(&codec)? {
            let verdict = predicate.of(cx, &eval, &values).await?;
            if matches!(verdict, Datum::Bool(false)) {
                return Err(error());
            }
        }
    }
    Ok(())
}

/// Whether a table has no row, own writes included.
pub(super) async fn is_empty(cx: &mut ExecContext<'_>, codec: &Arc<TableCodec>) -> Result<bool> {
    let mut rows = TableReader::all(codec, cx).await?.of_columns(&[]);
    Ok(!rows.refill(codec).await?)
}

/// Fails with 23502 when a column of an existing row is null.
pub(super) async fn reject_nulls(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    column: usize,
) -> Result<()> {
    if table.columns[column].is_computed_on_read {
        let predicate = super::column::virtuals::is_not_null(cx, table, column)?;
        return check_rows(cx, table.oid, &predicate, || contains_nulls(table, column)).await;
    }
    let codec = codec(cx, table.oid)?;
    let mut rows = TableReader::all(&codec, cx).await?;
    while rows.refill(&codec).await? {
        cx.cancel.check()?;
        while let Some((_, values)) = rows.next_row(&codec)? {
            if values[column].is_null() {
                return Err(contains_nulls(table, column));
            }
        }
    }
    Ok(())
}
