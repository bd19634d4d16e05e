//! One suite for every engine: the contract of `storage::engine`.
//!
//! `subject` is an engine that can be crashed, and the model of what it must hold. `operations` runs both
//! side by side, `versions` reads and collects rows by timestamp, `files` loads staged files, and `disk` is
//! what only the LSM can do wrong. The B+tree has such tests in `../btree`.

mod disk;
mod files;
mod operations;
mod reclaim;
mod subject;
mod versions;

use storage::engine::RangeId;

const RANGES: [RangeId; 2] = [RangeId(1), RangeId(2)];
