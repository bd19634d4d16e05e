//! PL/pgSQL: `DO`, functions and triggers.
//!
//! A body's tree comes from `parse::plpgsql`, its variables are `exec::access::Variables`.
//!
//! - `run`: the steps, one after the other. Every piece of SQL runs as a statement of the session's
//!   transaction, with the variables as parameters that the binder finds by name. `run/answer`: what a function gives back.
//! - `error`: the messages and codes of RAISE.
//! - `ending`: COMMIT and ROLLBACK in a body.

mod ending;
mod error;
mod run;

pub(crate) use run::{call, declared_type};
