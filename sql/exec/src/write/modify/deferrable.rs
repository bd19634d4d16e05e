//! Constraints that look at rows beside the one that changes: exclusion constraints, and whatever is deferrable.

use super::ModifyExecutor;
use crate::write::exclusion;
use sql_types::Result;
use sql_types::types::Datum;
use txn::Key;

impl ModifyExecutor<'_, '_> {
    /// An exclusion constraint looks at a row's new values.
    pub(super) async fn admit(&mut self, index: usize, key: &Key, values: &[Datum]) -> Result<()> {
        if self.modify.codec.indexes[index].exclusion.is_none() {
            return Ok(());
        }
        Box::pin(exclusion::admit(self.cx, &self.modify.codec, index, (key, values), &self.eval)).await
    }

    /// Whether a change touches what an exclusion constraint compares: its entries do not hold all of it.
    pub(super) fn changes_excluded(&self, index: usize, old: &[Datum], values: &[Datum]) -> Result<bool> {
        match &self.modify.codec.indexes[index].exclusion {
            None => Ok(false),
            Some(exclusion) => exclusion.differ(&self.eval, old, values),
        }
    }
}
