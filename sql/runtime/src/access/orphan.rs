//! Index entries that have outlived their rows.
//!
//! A writer finds the old entries of a row by computing them again. If an indexed function has got another body, or depends on a
//! setting, it computes other entries, and the stored ones stay behind as orphans. Readers skip them, a writer that needs the
//! unique key of one removes it, and REINDEX removes all.
//!
//! An entry that its row no longer yields still counts while the row lacks its new entries. As in PostgreSQL, an unchanged row
//! thus stays in the index under its old value.

use super::ExecContext;
use super::out_of_line::ValueSource;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::table::{IndexCodec, TableCodec};
use sql_types::types::Datum;
use sql_types::{Result, SqlState};
use txn::{Key, ReadView};

/// Recognizes the orphans of a sorted index.
pub struct Orphans<'a> {
    pub codec: &'a TableCodec,
    pub index: &'a IndexCodec,
    pub eval: EvalContext<'a>,
}

impl Orphans<'_> {
    /// Whether the entry with this key and value is an orphan.
    pub async fn contains(&self, view: &ReadView, entry: &[u8], value: &[u8]) -> Result<bool> {
        let key = Key::from(self.codec.key_from_suffix(self.index.row_suffix(entry, value)?));
        match view.get(&key).await.map_err(txn_error)? {
            Some(row) => self.is_superseded(view, entry, &key, &row).await,
            None => Ok(true),
        }
    }

    /// Whether the row that an entry points at has other entries in its place.
    pub(super) async fn is_superseded(
        &self,
        view: &ReadView,
        entry: &[u8],
        key: &[u8],
        row: &[u8],
    ) -> Result<bool> {
        let mut values = vec![Datum::Null; self.codec.width()];
        let columns = self.index.columns_read();
        let columns = columns.as_deref().unwrap_or(self.codec.live_columns());
        ValueSource::View(view).decode(self.codec, (key, row), columns, &mut values).await?;
        let current = match self.index.entries(&values, self.codec.key_suffix(key), &self.eval) {
            Ok(current) => current,
            Err(error) if error.code() == SqlState::QUERY_CANCELED => return Err(error),
            // The row cannot have been written under a definition that fails for it.
            Err(_) => return Ok(false),
        };
        if current.iter().any(|own| own.key == entry) {
            return Ok(false);
        }
        for own in current {
            let stored = view.get(&Key::from(own.key)).await.map_err(txn_error)?;
            if stored.is_none_or(|value| own.exclusive && value != own.value) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Frees a unique key if an orphan has it, and returns whether it did. `writer` is the key suffix of a row that is getting
    /// this entry now: an entry that points at it already is left over.
    pub async fn reclaim(
        &self,
        cx: &mut ExecContext<'_>,
        entry: &Key,
        writer: Option<&[u8]>,
    ) -> Result<bool> {
        // The key of a live row is not locked, because its writers lock the row first.
        if !self.holds(cx, entry, writer).await? {
            return Ok(false);
        }
        let timeout = cx.info.lock_timeout();
        cx.txn.open(cx.node).lock_unique(entry, timeout).await.map_err(txn_error)?;
        let is_orphan = self.holds(cx, entry, writer).await?;
        if is_orphan {
            cx.txn.open(cx.node).delete_own(entry.clone());
        }
        Ok(is_orphan)
    }

    async fn holds(&self, cx: &mut ExecContext<'_>, entry: &Key, writer: Option<&[u8]>) -> Result<bool> {
        let Some(value) = cx.txn.open(cx.node).get_latest(entry).await.map_err(txn_error)? else {
            return Ok(false);
        };
        if writer == Some(&value[..]) {
            return Ok(true);
        }
        let view = cx.txn.fresh_view(cx.node).await?;
        self.contains(&view, entry, &value).await
    }
}
