//! Approximate nearest-neighbour search: inverted lists (IVF) of RaBitQ codes. The crate knows no table, file or transaction.
//!
//! 1. A [`Sample`] of the rows trains a [`Codebook`] (`codebook`): a rotation, the centroid of each list, and how many lists a search reads.
//! 2. A row goes to the [`List`] (`list`) of its nearest centroid. Its difference from that centroid becomes a 1-bit and a 4-bit code (`code`).
//! 3. [`Lists`] (`lists`) holds rows in memory, and writes them as a [`Segment`] (`segment`), which is read list by list.
//! 4. A [`Search`] (`search`) over any number of both scans the 1-bit codes of the nearest lists, and refines the best by their 4-bit codes.
//!    It returns keys, and the caller sorts their rows by the true distance.
//!
//! `kernels` has the inner loops for each processor, `workers` the threads of a build, `random` its random numbers, `rank` the order
//! of scores, and `format` what the byte formats share.

mod code;
mod codebook;
mod error;
mod format;
mod kernels;
mod list;
mod lists;
mod random;
mod rank;
mod search;
mod segment;
mod workers;

pub use codebook::{Codebook, Metric, Sample};
pub use error::{Error, Result};
pub use list::List;
pub use lists::{Lists, Row};
pub use search::{Candidate, Effort, Search, Stats};
pub use segment::{Segment, Source};
pub use workers::Workers;

use std::sync::Arc;

/// Some rows of an index, encoded with one codebook. A caller wraps a [`Segment`] or [`Lists`] to add a cache, a mask or a filter.
pub trait Part {
    fn codebook(&self) -> &Arc<Codebook>;

    /// The number of rows, with those that [`Part::accepts`] rejects.
    fn rows(&self) -> u64;

    /// `None` if the list is empty. A search asks for hundreds of lists, and ends with the first error.
    fn list(&self, list: u32) -> Result<Option<Arc<List>>>;

    /// Whether a row counts. A search asks only about rows that may be among the nearest.
    fn accepts(&self, _key: &[u8], _tag: u64) -> bool {
        true
    }
}
