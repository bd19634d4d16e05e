//! Bodies that run statements: `DO`, functions, procedures and triggers.
//!
//! `syntax::plpgsql` makes a program of a body's text, and the machine of `expr::routine` runs it as far as it only computes.
//! Here is the driver that does the rest in the session's transaction.
//!
//! - `run`: from one stop of the machine to the next, with savepoints for handlers.
//! - `ending`: COMMIT and ROLLBACK in a body. `trigger`: what the function of a trigger finds.

mod ending;
mod run;
mod trigger;

pub(crate) use run::{Body, call};
pub(crate) use trigger::fire;
