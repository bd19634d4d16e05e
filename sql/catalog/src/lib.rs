//! What the other SQL crates share: descriptors of schema objects, the typed tree of a statement, privileges and settings.
//!
//! | Module | Contents |
//! |---|---|
//! | `statistics` | what ANALYZE has found |
//! | `settings` | the parameters of SET and SHOW |
//! | `privilege` | roles, ACLs and the privileges that a statement requires |
//! | `ir` | the typed tree that the binder builds and the planner rewrites |
//! | `catalog` | descriptors, their storage and their snapshots |
//! | `cancel`, `memo`, `txn_error` | query cancellation, a cache, and SQLSTATEs for the errors of `txn` |

pub mod cancel;
pub mod catalog;
pub mod ir;
pub mod memo;
pub mod privilege;
pub mod settings;
pub mod statistics;
pub mod txn_error;

pub use txn_error::txn_error;
