//! The binder, which resolves a parsed statement into the typed tree, with the system catalogs that it reads.
//!
//! | Module | Contents |
//! |---|---|
//! | `system` | functions that need the session or the catalog |
//! | `pgcatalog` | the system catalogs as tables |
//! | `bind` | names, types, views and row security |

pub mod bind;
pub mod pgcatalog;
pub mod system;

use sql_catalog::{catalog, ir, privilege, settings, statistics, txn_error};
use sql_functions as functions;
use sql_state::{info, shared};
use sql_syntax::{self as syntax, words};
use sql_types::{Oid, Result, SqlError, SqlState, oid, quote, registry, types};
