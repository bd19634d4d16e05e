//! Fetches the out-of-line values of rows (`table::out_of_line`), and moves those of new rows out.
//!
//! A value has to be read in the same way as its row: through the same view, or in its newest version.

use super::ExecContext;
use bytes::Bytes;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::TableRead;
use sql_plan::table::{TableCodec, UNFETCHED, is_out_of_line};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::borrow::Cow;
use std::ops::Range;
use storage::row::has_pointers;
use txn::{Key, KvBlock, LatestSource, ReadView, Transaction};

/// A block ends when its rows have so many bytes with their values in line.
const BLOCK_BYTES: usize = 256 << 10;

/// A key and its stored row.
type Stored<'r> = (&'r [u8], &'r [u8]);

/// Where the values of a row are read, which is where it has come from.
#[derive(Clone, Copy)]
pub enum ValueSource<'s> {
    View(&'s ReadView),
    /// It is the newest version, and the transaction has written it or locked it against updates.
    Locked(&'s Transaction),
}

impl ValueSource<'_> {
    /// As `TableCodec::decode`, for columns that may be out of line.
    pub async fn decode(
        self,
        codec: &TableCodec,
        stored: Stored<'_>,
        columns: &[usize],
        out: &mut [Datum],
    ) -> Result<()> {
        codec.decode(stored.0, &self.inline(codec, stored, columns).await?, columns, out)
    }

    /// Returns a row with some columns in line.
    pub async fn inline<'r>(
        self,
        codec: &TableCodec,
        stored: Stored<'r>,
        columns: &[usize],
    ) -> Result<Cow<'r, [u8]>> {
        if !is_out_of_line(stored.1, columns) {
            return Ok(Cow::Borrowed(stored.1));
        }
        match Box::pin(self.fetch(codec, stored, columns)).await? {
            Some(row) => Ok(Cow::Owned(row)),
            None => Err(Box::pin(self.mismatch(codec, stored)).await?),
        }
    }

    /// Returns the error for a row whose values do not match its pointers. A lock can be lost with its node, and another
    /// transaction may then have changed them: that is a conflict, not corruption.
    async fn mismatch(self, codec: &TableCodec, stored: Stored<'_>) -> Result<SqlError> {
        let ValueSource::Locked(txn) = self else { return Ok(codec.missing_value()) };
        let latest = txn.latest(stored.0).await.map_err(txn_error)?;
        let mut has_changed = latest.row.as_deref() != Some(stored.1);
        // `latest` may be the version that came with the lock.
        let known = match latest.source {
            LatestSource::Committed(ts) => ts,
            LatestSource::Own => txn.statement_ts(),
        };
        for key in codec.value_keys(stored, codec.live_columns())? {
            let value = txn.latest(&key).await.map_err(txn_error)?;
            has_changed |= matches!(value.source, LatestSource::Committed(ts) if ts > known);
        }
        Ok(if has_changed { lost_lock(stored.0) } else { codec.missing_value() })
    }

    async fn fetch(
        self,
        codec: &TableCodec,
        stored: Stored<'_>,
        columns: &[usize],
    ) -> Result<Option<Vec<u8>>> {
        let mut values = vec![];
        for key in codec.value_keys(stored, columns)? {
            let value = match self {
                ValueSource::View(view) => view.get(&key).await,
                ValueSource::Locked(txn) => txn.get_latest(&key).await,
            };
            values.push(value.map_err(txn_error)?);
        }
        codec.inline(stored.1, columns, &values)
    }
}

/// The error for a row that has changed under its lock. The commit would fail in the same way.
pub fn lost_lock(row_key: &[u8]) -> SqlError {
    txn_error(txn::Error::WriteConflict { key: Key::copy_from_slice(row_key) })
}

/// Returns the newest version of a row with all columns in line. Others may update it meanwhile, as under KEY SHARE.
pub async fn latest_row(cx: &mut ExecContext<'_>, codec: &TableCodec, key: &[u8]) -> Result<Option<Bytes>> {
    let (txn, columns) = (&*cx.txn.open(cx.node), codec.live_columns());
    let since = txn.statement_ts();
    let latest = txn.latest(key).await.map_err(txn_error)?;
    let Some(row) = latest.row.as_ref().filter(|row| has_pointers(row)) else { return Ok(latest.row) };
    if let Some(row) = Box::pin(ValueSource::Locked(txn).fetch(codec, (key, row), columns)).await? {
        return Ok(Some(row.into()));
    }
    let LatestSource::Committed(ts) = latest.source else {
        return Err(Box::pin(ValueSource::Locked(txn).mismatch(codec, (key, row))).await?);
    };
    // The values are newer than the row. Asking again could return the same row, if it has come with its lock.
    let view = cx.node.db.view(ts.max(since));
    let row = ValueSource::View(&view).inline(codec, (key, row), columns).await?;
    Ok(Some(row.into_owned().into()))
}

/// Decodes a row of a read, and returns whether it passes the filter. If not, only the filter's columns are fetched.
pub async fn decode_if_passes(
    read: &TableRead,
    view: &ReadView,
    stored: Stored<'_>,
    eval: &EvalContext<'_>,
    values: &mut [Datum],
) -> Result<bool> {
    decode_without(read, &read.null_tested, view, stored, eval, values).await
}

/// The same. Those of the `skipped` columns that are out of line are left `UNFETCHED`.
pub async fn decode_without(
    read: &TableRead,
    skipped: &[usize],
    view: &ReadView,
    stored: Stored<'_>,
    eval: &EvalContext<'_>,
    values: &mut [Datum],
) -> Result<bool> {
    let is_skipped = |column: &usize| skipped.contains(column) && is_out_of_line(stored.1, &[*column]);
    skipped.iter().copied().filter(is_skipped).for_each(|column| values[column] = UNFETCHED);
    let source = ValueSource::View(view);
    let tested = Vec::from_iter(read.filter_columns().iter().copied().filter(|column| !is_skipped(column)));
    source.decode(&read.codec, stored, &tested, values).await?;
    if !read.filter.as_ref().map_or(Ok(true), |filter| filter.passes(eval, values))? {
        return Ok(false);
    }
    let others = read.wanted.iter().copied().filter(|column| !tested.contains(column) && !is_skipped(column));
    let others = Vec::from_iter(others);
    source.decode(&read.codec, stored, &others, values).await.map(|()| true)
}

/// Whether one of some columns is out of line in a row of a block.
pub fn any_out_of_line(block: &KvBlock, columns: &[usize]) -> bool {
    block.iter().any(|(_, row)| is_out_of_line(row, columns))
}

/// Takes the first of some `rows` of a block, as many as fill another block once `columns` are in line.
pub async fn inline_rows(
    view: &ReadView,
    codec: &TableCodec,
    columns: &[usize],
    block: &KvBlock,
    rows: &mut Range<usize>,
) -> Result<KvBlock> {
    let mut inlined = KvBlock::default();
    while inlined.bytes() < BLOCK_BYTES
        && let Some(at) = rows.next()
    {
        let row = ValueSource::View(view).inline(codec, (block.key(at), block.row(at)), columns).await?;
        inlined.push(block.key(at), &row);
    }
    Ok(inlined)
}

/// Gives each large value of a new row to `write`, after its key, and returns the row that points at them. `None`: the row
/// is stored as it is.
#[inline]
pub fn move_out(
    codec: &TableCodec,
    (key, row): Stored<'_>,
    mut write: impl FnMut(Vec<u8>, Vec<u8>),
) -> Result<Option<Vec<u8>>> {
    if !codec.is_long(row) {
        return Ok(None);
    }
    let mut pointers = vec![];
    for value in codec.large_values(row)? {
        write(codec.value_key(key, &value.pointer), value.packed());
        pointers.push(value.pointer);
    }
    (!pointers.is_empty()).then(|| codec.with_pointers(row, pointers)).transpose()
}
