//! The basics that all SQL layers share: values, their types, and errors. Nothing here knows a statement or a session.
//!
//! - `types`: values with their text format, binary format and order.
//! - `registry`: the built-in types, functions, operators and casts, as rows of PostgreSQL's own catalogs.
//! - `version`: the PostgreSQL versions that a session can have.
//! - `memory`: the size of values, and the memory limit of the process. `interrupt`: how long work notices that it must stop.
//! - `stack`: the check that ends a deep recursion.
//! - `error` with `sqlstate`; `oid`; `quote`: names and literals as SQL writes them; `regex`: PostgreSQL's regular expressions.

pub mod error;
pub mod interrupt;
pub mod memory;
pub mod oid;
pub mod quote;
pub mod regex;
pub mod registry;
pub mod sqlstate;
pub mod stack;
pub mod types;
pub mod version;

pub use error::{Result, SqlError};
pub use oid::Oid;
pub use sqlstate::SqlState;
