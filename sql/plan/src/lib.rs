//! The planner, which turns the typed tree into a plan for the row executor or the batch executor.
//!
//! | Module | Contents |
//! |---|---|
//! | `plan` | rewrites, access paths, partition pruning and the choice of the executor |
//! | `table` | rows and index entries as keys and values |
//! | `expr` | compiled expressions and function bodies |

pub mod expr;
pub mod plan;
pub mod table;
