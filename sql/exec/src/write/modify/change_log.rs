//! Logs changed rows for replication slots, and checks that publications allow the change.

use super::ModifyExecutor;
use crate::write::referential::is_identical;
use sql_plan::table::TableCodec;
use sql_runtime::capture::{is_captured, log_row};
use sql_syntax::words::{ReplicaIdentity, TriggerEvent};
use sql_types::Result;
use sql_types::types::Datum;
use txn::Key;

type KeyedRow<'r> = (&'r Key, &'r [Datum]);

impl ModifyExecutor<'_, '_> {
    /// Fails if the replica identity of a table is not enough for the statement, whether or not that finds a row.
    #[inline]
    pub(in crate::write) fn require_identity(&self, codec: &TableCodec) -> Result<()> {
        if codec.capture.allows_all() {
            return Ok(());
        }
        self.statement_events()
            .into_iter()
            .try_for_each(|event| codec.capture.allow(event, self.cx.info.behavior()))
    }

    /// Logs a row of the current table that has just been inserted, updated or deleted.
    #[inline]
    pub(super) fn log_change(&mut self, old: Option<KeyedRow<'_>>, new: Option<KeyedRow<'_>>) -> Result<()> {
        if is_captured(self.codec(), self.cx.txn) { self.log_captured(old, new) } else { Ok(()) }
    }

    #[inline(never)]
    fn log_captured(&mut self, old: Option<KeyedRow<'_>>, new: Option<KeyedRow<'_>>) -> Result<()> {
        let codec = &*self.modify.codec;
        let event = match (old, new) {
            (None, _) => TriggerEvent::Insert,
            (_, None) => TriggerEvent::Delete,
            _ => TriggerEvent::Update,
        };
        let old = old.zip(codec.capture.identity.as_deref()).filter(|((_, old), identity)| {
            codec.table.replica_identity == ReplicaIdentity::Full
                || new.is_none_or(|(_, new)| !is_identical(identity, old, new))
        });
        let (mut new_row, mut old_row, mut encoder) = (vec![], vec![], codec.encoder()?);
        if let Some((_, values)) = new {
            encoder.set_all(values);
            encoder.finish(&mut new_row)?;
        }
        if let Some(((_, values), identity)) = old {
            identity.iter().for_each(|column| encoder.set(*column, &values[*column]));
            encoder.finish(&mut old_row)?;
        }
        let rows =
            [new.map(|(key, _)| (&key[..], &new_row[..])), old.map(|((key, _), _)| (&key[..], &old_row[..]))];
        log_row(self.cx, codec, event, rows)
    }
}
