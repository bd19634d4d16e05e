//! The binder, which resolves a parsed statement into the typed tree: names, types, views and row security.

pub mod bind;

use sql_catalog::{catalog, ir, privilege};
use sql_functions as functions;
use sql_state::info;
use sql_syntax::{self as syntax, words};
use sql_types::{Oid, Result, SqlError, SqlState, oid, quote, registry, types};
