//! The state of sessions, which the binder, the system catalogs and the executors read.
//!
//! | Module | Contents |
//! |---|---|
//! | `log` | log lines about sessions |
//! | `info` | the state of one session |
//! | `shared` | the state that a node's sessions share |

pub mod info;
pub mod log;
pub mod shared;

use sql_catalog::{cancel, catalog, ir, privilege, settings, statistics, txn_error};
use sql_functions as functions;
use sql_syntax::{self as syntax, words};
use sql_types::{Oid, Result, SqlError, SqlState, error, types};
