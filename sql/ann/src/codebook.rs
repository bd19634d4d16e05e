//! What a segment shares with the rows that change after it was written.
//!
//! `sample` collects rows and trains on them. `space` turns a vector into a point, with `rotation`. `tree` finds the list of a point,
//! among centroids from `kmeans`. `calibration` measures how many lists a search must read. `trained` holds and stores the results.

mod calibration;
mod kmeans;
mod rotation;
mod sample;
mod space;
mod trained;
mod tree;

pub use sample::Sample;
pub use space::Metric;
pub use trained::Codebook;
