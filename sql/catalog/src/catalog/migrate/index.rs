//! How a descriptor records which entries its index has.
//!
//! Each release gave entries to more access methods, and added a flag to tell its indexes from the earlier ones. The flags are still
//! written, because a1e1434e reads them during a rolling upgrade. An index that lacks some is correct, and writers maintain the
//! entries that it has. An index that `is_stale` may have wrong entries, because of its version or because a recovery has lost data.
//!
//! | `expression_version` | Written by | Entries |
//! |---|---|---|
//! | 0, 1 | d27c04f, 0b71ab0; 6a8c1f2f | Expressions, and rows or arrays under a nondeterministic collation, were computed by other rules. |
//! | 2 | a1e1434e | They are right, but a GiST index may lack the terms of a column whose type was changed. |
//! | 3 | this release | They are right. The migration has nothing to do. |

use crate::catalog::keys::has_gist_terms;
use crate::catalog::{AccessMethod, CatalogSnapshot, IndexDescriptor, IndexKind};
use serde::{Deserialize, Serialize};
use sql_types::{Oid, SqlError, SqlState};

const VERSION: u8 = 3;
/// From this version on, expressions and collations give the entries that they give today.
const SAME_EXPRESSIONS: u8 = 2;

/// The entries that an index was built with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexFormat {
    #[serde(default)]
    inverted: bool,
    /// A BRIN index is sorted, and a GiST or SP-GiST index has terms for other types than ranges.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    version_2_entries: bool,
    #[serde(default)]
    expression_version: u8,
    #[serde(default)]
    collation_keys: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stores_included: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_segments: bool,
    /// A recovery has lost commits of its entries or of its table's rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_damaged: bool,
}

impl Default for IndexFormat {
    /// Returns the format of a new B-tree index on plain columns.
    fn default() -> IndexFormat {
        IndexFormat::new(AccessMethod::Btree, IndexKind::Sorted, false)
    }
}

impl IndexFormat {
    /// The stored descriptor of every index with segments contains this text.
    pub const SEGMENTS_MARKER: &str = "\"has_segments\":true";

    pub(in crate::catalog) fn new(
        method: AccessMethod,
        kind: IndexKind,
        stores_included: bool,
    ) -> IndexFormat {
        IndexFormat {
            inverted: kind == IndexKind::Inverted,
            version_2_entries: kind != IndexKind::Unsearchable
                && matches!(method, AccessMethod::Gist | AccessMethod::SpGist | AccessMethod::Brin),
            expression_version: VERSION,
            collation_keys: false,
            stores_included,
            has_segments: kind == IndexKind::Segments,
            is_damaged: false,
        }
    }

    pub(in crate::catalog) fn kind(self, method: AccessMethod) -> IndexKind {
        match method {
            _ if self.inverted => IndexKind::Inverted,
            _ if self.has_segments => IndexKind::Segments,
            AccessMethod::Btree | AccessMethod::Hash => IndexKind::Sorted,
            AccessMethod::Brin if self.version_2_entries => IndexKind::Sorted,
            _ => IndexKind::Unsearchable,
        }
    }

    /// Whether each row has a second entry, in the order of the columns' linguistic collations (`table::collated`).
    pub fn is_collated(self) -> bool {
        self.collation_keys
    }

    /// Returns the format with those second entries, or without them.
    pub fn collated(self, collation_keys: bool) -> IndexFormat {
        IndexFormat { collation_keys, ..self }
    }

    /// Whether the entries hold the INCLUDE columns (`table::covering`).
    pub fn is_covering(self) -> bool {
        self.stores_included
    }

    /// Whether a recovery with data loss may have left its entries at odds with the rows. Any rebuild gives it a new format.
    pub fn is_damaged(self) -> bool {
        self.is_damaged
    }

    /// Returns the format with that mark.
    pub fn damaged(self) -> IndexFormat {
        IndexFormat { is_damaged: true, ..self }
    }
}

impl IndexDescriptor {
    /// Whether the migration has yet to rebuild the index, or to record that it needs no rebuild.
    pub fn is_unmigrated(&self) -> bool {
        self.format.expression_version < VERSION && !self.holds_rows()
    }

    /// Returns the same index, with the record that its entries are right.
    pub fn migrated(self) -> IndexDescriptor {
        let format = IndexFormat::new(self.method, self.kind(), self.format.is_covering());
        let format = IndexFormat { is_damaged: self.format.is_damaged, ..format };
        IndexDescriptor { format: format.collated(self.format.is_collated()), ..self }
    }
}

impl CatalogSnapshot {
    /// Whether an index may have other entries than its rows would get now. Queries do not read such an index.
    pub fn is_stale(&self, index: &IndexDescriptor) -> bool {
        index.format.is_damaged || self.has_older_entries(index)
    }

    /// Whether an index is stale, or its part in any partition is.
    pub fn has_stale_part(&self, index: &IndexDescriptor) -> bool {
        self.is_stale(index) || self.index_parts(index).any(|part| self.has_stale_part(part))
    }

    fn has_older_entries(&self, index: &IndexDescriptor) -> bool {
        if !index.is_unmigrated() || !index.has_entries() {
            return false;
        }
        let Some(table) = self.table(index.table).filter(|it| it.partitioned.is_none()) else { return false };
        let (format, is_computed) = (index.format, index.expressions().next().is_some());
        index.columns.iter().any(|column| {
            let ty = column.type_in(table).map_or(Oid::NONE, |ty| self.base_type(ty).oid);
            let has_inner_collation = ty >= Oid::FIRST_USER
                && self.may_have_inexact_equality()
                && (self.is_row_type(ty) || self.user_array_element(ty).is_some());
            let lacks_terms = format.inverted
                && index.method != AccessMethod::Gin
                && !format.version_2_entries
                && has_gist_terms(column.class, ty);
            lacks_terms
                || format.expression_version < SAME_EXPRESSIONS && (is_computed || has_inner_collation)
        })
    }

    /// Returns the error for new entries in a stale index that enforces a constraint, because it could miss a conflict.
    pub fn stale_constraint(&self, index: &IndexDescriptor) -> Option<SqlError> {
        ((index.unique || !index.exclusion.is_empty()) && self.is_stale(index)).then(|| {
            let message = format!("index \"{}\" is invalid until it is rebuilt", index.name);
            let (detail, hint) = match index.format.is_damaged {
                true => (
                    "The cluster was recovered with data loss, so it could miss a conflicting row.",
                    "The server rebuilds it by itself. If its log shows that this has failed, remove the cause and run REINDEX.",
                ),
                false => (
                    "An older version of the server has built it, and it could miss a conflicting row.",
                    "The server log shows what the migration has met. Remove that, then run REINDEX.",
                ),
            };
            SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_detail(detail).with_hint(hint)
        })
    }
}
