//! How a table's rows and index entries lie in the store: descriptors compiled to codecs.
//!
//! - A row: key `table prefix (index number 0) · key columns` (or the hidden row id), value `row1`.
//!   Key columns whose key encoding gives the value back are not repeated in the value.
//! - A large value of a row: see `out_of_line`.
//! - An index entry: key `index prefix · index columns [· row key]`. The row key is part of the key
//!   unless the index is unique and no column is null; then it is the entry's value.
//! - An entry of a deferrable unique key: the index columns are followed by 0 where the row key is the value, by 1
//!   and the row key otherwise. So a transaction can have a key twice until it is checked.
//! - The entries of a GIN index, several for a row, and of a GiST index over ranges: see `inverted`.
//! - INCLUDE columns: see `covering`.
//! - The second entries of an index under a linguistic collation: see `collated`.
//! - The entries of an index over paths of documents, one for each array element: see `path_index`.
//! - A vector index has no entries: see `vector_index`.
//!
//! `value` maps types to physical kinds, `nested` has the keys of values with others inside, `codec` is the table, `index` its
//! indexes, `index_expr` their expressions, `system` the system columns; `exclusion`: those of exclusion constraints; `current`: what ALTER TYPE leaves as it
//! was in the rows; `shadow_table`: the table as an ALTER TABLE that is in progress will leave it; `violation`: errors for rows
//! that break a constraint; `stats`: what is counted of its reads and writes; `partitions`: which partition takes a row;
//! `columnar`: what it wants of its columnar copy; `path_column`: parts of jsonb values as columns.
//!
//! `capture` has what logical replication asks of writers.

mod capture;
mod codec;
mod collated;
mod columnar;
mod covering;
mod current;
mod exclusion;
mod index;
mod index_expr;
mod inverted;
mod nested;
mod out_of_line;
mod partitions;
mod path_column;
mod path_index;
mod shadow_table;
mod stats;
mod system;
mod value;
mod vector_index;
mod violation;

pub use capture::TableCapture;
pub use codec::TableCodec;
pub use codec::{RowEncoder, layout_columns};
pub use collated::{InexactKey, is_collated};
pub use columnar::{Columnar, ColumnarFormat};
pub use exclusion::Exclusion;
pub use index::{Entries, Entry, IndexCodec, IndexPart, IndexSource, for_build};
pub(crate) use index_expr::IndexExpr;
pub use inverted::{
    BoxSearch, DistanceSearch, Inverted, InvertedColumn, NearestCell, Operator, RangeSearch, Search, Side,
    is_searchable,
};
pub(crate) use inverted::{Class, DistanceFunction, MAX_OF_ALL};
pub(crate) use nested::push_item;
pub use nested::push_value;
pub use out_of_line::{LargeValue, UNFETCHED, is_out_of_line};
pub use partitions::{Bounds, KeyPart, KeyRange, KeyValues, PartitionConstraint, Partitions};
pub use path_column::{PathColumn, PathForm};
pub use path_index::PathIndex;
pub use shadow_table::ShadowTable;
pub use stats::Through;
pub use system::system_value;
pub use value::{push_key, storable};
pub use vector_index::VectorIndex;
pub use violation::{
    check_violated, contains_nulls, could_not_create, duplicate_key, unfolded_key, with_unfolded_key,
};
