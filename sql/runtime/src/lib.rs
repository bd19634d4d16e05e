//! What both executors run on.
//!
//! | Module | Contents |
//! |---|---|
//! | `capture` | the entries of the change log: writing and decoding them |
//! | `window` | window functions over a partition |
//! | `analyze` | ANALYZE |
//! | `access` | the transaction of a statement, and reading and locking rows |
//! | `remote` | work for the sessions of other nodes |
//! | `node` | what all statements of a node share |
//! | `vector_index` | the segments of vector indexes, and searches in them |
//! | `resources` | query memory and threads |

pub mod access;
pub mod analyze;
pub mod capture;
pub mod node;
pub mod remote;
pub mod resources;
pub mod vector_index;
pub mod window;

use sql_bind::bind;
use sql_catalog::{cancel, catalog, ir, memo, privilege, settings, statistics, txn_error};
use sql_functions as functions;
use sql_plan::{expr, plan, table};
use sql_state::{info, log, shared};
use sql_syntax::{self as syntax, words};
use sql_system::pgcatalog;
use sql_types::{Oid, Result, SqlError, SqlState, error, quote, registry, types};
