//! The health checks (`docs/reference/checks.md`). `pg_checks` shows them to `phantomdb doctor` and to the console, and `/metrics`
//! to the alerts. No threshold of a check is written anywhere else.
//!
//! The `checker` of a node gathers `facts`, each through a `probe` that bounds the wait for it and shares the work among callers.
//! `trends` remembers the counters of the last hours. The `list` names each check, and its pure function in `rules` turns the facts
//! into findings. Every node runs the checks of its own machine, and the meta leader also runs those of the cluster.
//! `fallback` remembers how long the old server of an import has been behind.
//! For SQL, `report` merges the answers of all nodes, and leaves out what the role may not see.

mod checker;
mod facts;
mod fallback;
mod list;
mod probe;
mod report;
mod rules;
mod trends;

pub(crate) use checker::Checker;
pub use list::{Audience, CHECKS, Check, Level, Scope};
pub(crate) use probe::Demand;
pub(crate) use report::rows;
