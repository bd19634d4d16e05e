//! Memory and threads that all statements of a node share.
//!
//! - `engine`: DataFusion's runtime, on `threads`; `error` carries SQLSTATEs through it; `push_down` fixes one of its rules.
//! - `cancellable`: how a cancel stops its optimizers.
//! - `slots`: the queue of large queries.
//! - `memory`: the one pool; `columns`: what scans keep in it, with a `patch` for each changed segment; `held`: rows
//!   that statements keep for later; `row_store`: those that go to a file when they are many.
//! - `key_groups`: what the filters of vector searches keep in that pool.
//! - `temp_files`: the limits on what queries spill; `page_file`: a file that is read in any order.
//! - `encrypted_spill`: the encryption of spill files.
//! - `blocking_task`: where work runs that may compute for long.

pub mod blocking_task;
pub mod cancellable;
pub mod columns;
mod dependencies;
mod encrypted_spill;
pub mod engine;
pub mod error;
mod held;
pub mod key_groups;
pub mod memory;
mod page_file;
pub mod patch;
mod push_down;
mod row_store;
mod slots;
mod temp_files;
pub mod threads;

pub use blocking_task::BlockingTask;
pub use encrypted_spill::encrypt_spills;
pub use engine::Engine;
pub use held::{HeldBytes, HeldRows};
pub use memory::NodeMemory;
pub use page_file::{Extent, PageFile};
pub use row_store::{RowStore, StoreReader};
pub use sql_types::memory::bytes_of;
