//! Runs plans in a transaction. The batch executor is the crate `sql-batch`. It can run every query, so a new feature of SELECT
//! goes there first.
//!
//! | Module | Contents |
//! |---|---|
//! | `write` | INSERT, UPDATE, DELETE and MERGE, with constraints and triggers; it finds its rows through `query` |
//! | `query` | runs a query in the cheaper of the two executors, or in both |
//! | `row` | the row executor, for one table and for joins by lookups |

pub mod query;
pub mod row;
pub mod write;
