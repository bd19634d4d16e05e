//! The out-of-line values of changed rows. Those of `ModifyPlan::unread` are not fetched, and one that stays as it is keeps its
//! pointer and is not written again. The lock of a row covers its values.

use super::ModifyExecutor;
use bytes::Bytes;
use sql_catalog::txn_error;
use sql_plan::table::{LargeValue, UNFETCHED, is_out_of_line};
use sql_runtime::access::out_of_line::{ValueSource, lost_lock};
use sql_types::Result;
use sql_types::types::Datum;
use storage::row::{Pointer, pointers};
use txn::{Key, ReadView};

impl ModifyExecutor<'_, '_> {
    /// Decodes a row that has pointers. `view` has shown it; without one, it is locked and in its newest version.
    pub(super) async fn fetch(
        &mut self,
        view: Option<&ReadView>,
        key: &[u8],
        row: &[u8],
    ) -> Result<Vec<Datum>> {
        self.may_meet_pointers = true;
        let (codec, unread) = (&*self.modify.codec, &self.modify.unread);
        // The change log takes whole rows.
        let may_skip = !sql_runtime::capture::is_captured(codec, self.cx.txn);
        let is_skipped = |at: &usize| may_skip && unread.contains(at) && is_out_of_line(row, &[*at]);
        let (skipped, read): (Vec<usize>, Vec<usize>) =
            codec.live_columns().iter().copied().partition(is_skipped);
        let mut values = vec![Datum::Null; codec.width()];
        skipped.into_iter().for_each(|at| values[at] = UNFETCHED);
        let source = view.map_or(ValueSource::Locked(self.cx.txn.open(self.cx.node)), ValueSource::View);
        source.decode(codec, (key, row), &read, &mut values).await?;
        Ok(values)
    }

    /// Must be called for a row to change whose stored form was not seen: a query or a covering index has given its values.
    pub(super) fn note_values(&mut self, values: &[Datum]) {
        self.may_meet_pointers = self.may_meet_pointers || self.codec().may_have_pointers(values);
    }

    /// Completes the new values of a locked row, which gets another key or is shown in an error.
    pub(super) async fn fetch_rest(&mut self, key: &Key, values: &mut [Datum]) -> Result<()> {
        let (codec, unfetched) = (&*self.modify.codec, self.codec().unfetched(values));
        if unfetched.is_empty() {
            return Ok(());
        }
        let row = self.latest(key).await?.ok_or_else(|| lost_lock(key))?;
        ValueSource::Locked(self.cx.txn.open(self.cx.node))
            .decode(codec, (key, &row), &unfetched, values)
            .await
    }

    /// Deletes the values of a locked row, those of dropped columns too.
    pub(super) async fn delete_values(&mut self, key: &Key) -> Result<()> {
        for pointer in self.pointers_of(key).await? {
            let value_key = self.codec().value_key(key, &pointer);
            self.cx.txn.open(self.cx.node).delete(value_key.into());
        }
        Ok(())
    }

    /// Encodes the next version of a locked row, and writes or deletes the values that change with it.
    pub(super) async fn next_version(&mut self, key: &Key, values: &[Datum]) -> Result<Vec<u8>> {
        let (codec, mut row) = (&*self.modify.codec, vec![]);
        if !self.may_meet_pointers {
            codec.encode_row(values, &mut row)?;
            return if codec.is_long(&row) {
                Box::pin(self.replace_values(key, &row, &[])).await
            } else {
                Ok(row)
            };
        }
        let (unfetched, mut values) = (codec.unfetched(values), values.to_vec());
        unfetched.iter().for_each(|at| values[*at] = Datum::Bytes(Bytes::new()));
        codec.encode_row(&values, &mut row)?;
        Box::pin(self.replace_values(key, &row, &unfetched)).await
    }

    /// `row` is the next version with all values in line, except that the `unfetched` columns are empty.
    async fn replace_values(&mut self, key: &Key, row: &[u8], unfetched: &[usize]) -> Result<Vec<u8>> {
        let (codec, old) = (&*self.modify.codec, self.pointers_of(key).await?);
        let of_column = |all: &[Pointer], column: usize| all.iter().copied().find(|it| it.column() == column);
        let kept: Option<Vec<Pointer>> = unfetched.iter().map(|column| of_column(&old, *column)).collect();
        let mut new = kept.ok_or_else(|| lost_lock(key))?;
        for value in codec.large_values(row)? {
            self.write_value(key, &value, of_column(&old, value.pointer.column())).await?;
            new.push(value.pointer);
        }
        for gone in old.iter().filter(|old| of_column(&new, old.column()).is_none()) {
            self.cx.txn.open(self.cx.node).delete(codec.value_key(key, gone).into());
        }
        codec.with_pointers(row, new)
    }

    async fn write_value(
        &mut self,
        row_key: &Key,
        value: &LargeValue<'_>,
        old: Option<Pointer>,
    ) -> Result<()> {
        let key = Key::from(self.codec().value_key(row_key, &value.pointer));
        let txn = self.cx.txn.open(self.cx.node);
        // Equal checksums do not prove equal values.
        if old == Some(value.pointer)
            && let Some(stored) = txn.get_latest(&key).await.map_err(txn_error)?
            && value.pointer.unpack(&stored).is_some_and(|stored| *stored == *value.bytes)
        {
            return Ok(());
        }
        match old {
            // Only `put` reports the version that it covers to garbage collection.
            Some(_) => txn.put(key, value.packed().into()),
            None => txn.put_own(key, value.packed().into()),
        }
        Ok(())
    }

    async fn pointers_of(&mut self, key: &Key) -> Result<Vec<Pointer>> {
        let txn = self.cx.txn.open(self.cx.node);
        let row = match self.last_locked.take().filter(|locked| locked.0 == *key) {
            Some(locked) => txn.written(key).await.map(|own| own.map_or(Some(locked.1), |own| own.row)),
            None => txn.get_latest(key).await,
        };
        let row = row.map_err(txn_error)?.unwrap_or_default();
        Ok(pointers(&row)?.collect())
    }
}
