//! The system catalogs and the system functions.
//!
//! | Module | Contents |
//! |---|---|
//! | `system` | functions that need the session or the catalog |
//! | `pgcatalog` | the system catalogs as tables |

pub mod pgcatalog;
pub mod system;

use sql_bind::bind;
use sql_catalog::{catalog, ir, privilege, settings, statistics, txn_error};
use sql_functions as functions;
use sql_state::{info, shared};
use sql_syntax::{self as syntax, words};
use sql_types::{Oid, Result, SqlError, SqlState, oid, quote, registry, types};
