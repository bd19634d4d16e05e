//! Whether a table's columnar copy gives the rows that its row store gives, whatever happens to the table.
//!
//! - `types` are the column types with their values and expressions (`tests/columnar/types.txt`). A `table` has some
//!   of them; `changes` and `queries` make statements for it.
//! - A `session` sends them and writes them to a script. `check` runs a query in one snapshot in three ways.
//! - `incarnation` is what happens between two starts of the server: changes, DDL, open transactions, old snapshots, queries.
//! - [`run`] separates the incarnations by shutdowns, kill -9 and damaged segments; `src/commands/columnar_diff.rs` calls it.

mod changes;
mod check;
mod incarnation;
mod queries;
pub mod run;
mod session;
mod table;
mod types;
