//! The commands that work through a SQL session.
//!
//! - `sql`: the shell. `import` and `export`: files, by the crate `transfer`. `migrate`: the import of a database.
//! - `manage`: sessions, jobs, sagas and slots. `top`: what runs now. `doctor`: what needs attention.
//! - `client`: their connection, and Ctrl-C. `print`: results as tables, CSV or JSON. `terminal`: keys and modes.

mod client;
mod doctor;
mod export;
mod import;
mod manage;
mod migrate;
mod print;
mod sql;
mod terminal;
mod top;

pub use client::{Client, Connect, Login, PASSWORD_MISSING};
pub use doctor::Doctor;
pub use export::Export;
pub use import::Import;
pub use manage::{JobAction, Manage, SagaAction, SessionAction, SlotAction};
pub use sql::Sql;
pub use top::Top;

/// These are the exit codes of psql.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Success = 0,
    Failure = 1,
    NoConnection = 2,
    ScriptStopped = 3,
}

/// The arguments of a command.
pub trait Command: clap::Args {
    fn run(&self, client: &mut Client<'_>) -> transfer::Result<Exit>;
}
