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

use sql_bind::bind;
use sql_catalog::{cancel, catalog, ir, memo, privilege, settings, statistics};
use sql_functions as functions;
use sql_state::{info, log, shared};
use sql_syntax::{self as syntax, words};
use sql_system::{pgcatalog, system};
use sql_types::{Oid, Result, SqlError, SqlState, error, oid, quote, registry, types};
