//! The transaction that wrote a row.

use crate::db::disk_read;
use crate::{ReadView, Result};

/// The transaction that wrote the version which a view shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// The view's own.
    Own,
    /// Another one, by its tag (`Transaction::set_tag`); its top bit is set when nobody chose it.
    Tagged(u64),
}

impl ReadView {
    /// The writer of the version of `key` that this view shows. Costs as much as reading the row.
    pub async fn writer(&self, key: &[u8]) -> Result<Writer> {
        if let Some(overlay) = &self.overlay {
            if overlay.get(key).is_some() {
                return Ok(Writer::Own);
            }
            if overlay.spilled(key) {
                let (db, overlay, key) = (self.db.clone(), overlay.clone(), key.to_vec());
                if disk_read(move || overlay.get_spilled(&db, &key)).await?.is_some() {
                    return Ok(Writer::Own);
                }
            }
        }
        Ok(Writer::Tagged(self.db.read(key, self.ts).await?.tag.0))
    }
}
