//! Statements that change the catalog.
//!
//! | Module | Contents |
//! |---|---|
//! | `ddl` | CREATE, ALTER, DROP, GRANT and the like |
//! | `jobs` | online schema changes, which run beside writers and survive a restart |

pub mod ddl;
pub mod jobs;

use sql_bind::bind;
use sql_catalog::{cancel, catalog, ir, privilege, settings, txn_error};
use sql_exec as exec;
use sql_functions as functions;
use sql_plan::{expr, plan, table};
use sql_runtime::{access, capture, node};
use sql_state::{info, log, shared};
use sql_syntax::{self as syntax, words};
use sql_system::pgcatalog;
use sql_types::{Oid, Result, SqlError, SqlState, oid, quote, registry, types};
