//! The binder, which resolves a parsed statement into the typed tree, with the session state and system catalogs that it reads.
//!
//! | Module | Contents |
//! |---|---|
//! | `system` | functions that need the session or the catalog |
//! | `pgcatalog` | the system catalogs as tables |
//! | `bind` | names, types, views and row security |
//! | `log` | log lines about sessions |
//! | `info` | the state of one session |
//! | `shared` | the state that a node's sessions share |

pub mod bind;
pub mod info;
pub mod log;
pub mod pgcatalog;
pub mod shared;
pub mod system;

use sql_catalog::{cancel, catalog, ir, privilege, settings, statistics, txn_error};
use sql_functions as functions;
use sql_syntax::{self as syntax, words};
use sql_types::{Oid, Result, SqlError, SqlState, error, oid, quote, registry, types};
