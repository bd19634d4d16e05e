//! What both executors run on.
//!
//! | Module | Contents |
//! |---|---|
//! | `capture` | the entries of the change log: writing and decoding them |
//! | `window` | window functions over a partition |
//! | `analyze` | ANALYZE |
//! | `access` | the transaction of a statement, and reading and locking rows |
//! | `remote` | work for the sessions of other nodes |
//! | `node` | what all statements of a node share |
//! | `vector_index` | the segments of vector indexes, and searches in them |
//! | `resources` | query memory and threads |

pub mod access;
pub mod analyze;
pub mod capture;
pub mod node;
pub mod remote;
pub mod resources;
pub mod vector_index;
pub mod window;
