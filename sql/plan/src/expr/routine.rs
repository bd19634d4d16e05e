//! User-defined functions in PL/pgSQL and SQL, as far as they only compute.
//!
//! A body is a `Program`, and a `machine` runs it until it is done or needs a statement. It has two drivers. `in_place` runs it
//! inside an expression, on the thread that evaluates this; what it cannot do there is restarted by the other one,
//! `crate::plpgsql`, which has the session's transaction. That is safe because nothing that happens in place has a side effect.
//!
//! - `signature`: what a function takes and gives. `store`: the routines of a catalog snapshot.
//! - `frame`: variables. `fragment`: SQL bound to their types. `convert`: values as those of other types.
//! - `regions`: loops and handlers. `rows`: what becomes of a statement's rows. `raise`, also the context of errors.
//! - `profile`: lines and variables for EXPLAIN.

mod convert;
mod fragment;
mod frame;
mod in_place;
mod machine;
mod profile;
mod raise;
mod regions;
mod rows;
mod signature;
mod store;

pub use fragment::BoundSql;
pub use fragment::within_fragment;
pub use frame::Typed;
pub use in_place::Calls;
pub(super) use in_place::call;
pub use machine::{Env, Machine, Stop};
pub use raise::{extra_check, shown_place};
pub use rows::Rows;
pub(super) use rows::check_fields;
pub use rows::shape_of;
pub(crate) use rows::shape_of_result;
pub use store::Routine;
pub(super) use store::Site;

/// A value with its type.
pub type Value = (sql_types::types::Datum, sql_types::types::TypeRef);
