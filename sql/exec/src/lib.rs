//! Runs plans in a transaction. The batch executor is the crate `sql-batch`. It can run every query, so a new feature of SELECT
//! goes there first.
//!
//! | Module | Contents |
//! |---|---|
//! | `write` | INSERT, UPDATE, DELETE and MERGE, with constraints and triggers; it finds its rows through `query` |
//! | `query` | runs a query in the cheaper of the two executors, or in both |
//! | `row` | the row executor, for one table and for joins by lookups |

pub mod query;
pub mod row;
pub mod write;

use sql_batch as batch;
use sql_bind::bind;
use sql_catalog::{cancel, catalog, ir, privilege, statistics, txn_error};
use sql_functions as functions;
use sql_plan::{expr, plan, table};
use sql_runtime::{access, capture, resources};
use sql_state::{info, shared};
use sql_syntax::{self as syntax, words};
use sql_system::pgcatalog;
use sql_types::{Oid, Result, SqlError, SqlState, oid, quote, registry, types};
