//! The executors, which run plans in a transaction. No other SQL crate uses DataFusion.
//!
//! | Module | Contents |
//! |---|---|
//! | `exec` | the row executor, the batch executor and writes |
//! | `analyze` | ANALYZE |
//! | `node` | what all statements of a node share |
//! | `remote` | work for the sessions of other nodes |
//! | `resources` | query memory and threads |

pub mod analyze;
pub mod exec;
pub mod node;
pub mod remote;
pub mod resources;

use sql_bind::{bind, info, log, pgcatalog, shared};
use sql_catalog::{cancel, catalog, ir, memo, privilege, settings, statistics, txn_error};
use sql_functions as functions;
use sql_plan::{expr, plan, table};
use sql_syntax::{self as syntax, words};
use sql_types::{Oid, Result, SqlError, SqlState, error, oid, quote, registry, types};
