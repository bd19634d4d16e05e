//! Built-in functions and operators. Each has one scalar implementation, its kernel.
//!
//! A function group's file holds its functions and a table of (PostgreSQL's internal name `prosrc`, kernel); the registry joins
//! the names to `pg_proc`'s OIDs, so that one line serves every signature PostgreSQL implements with the same function.
//! `lookup` does that, and holds the few that PostgreSQL writes in SQL. A function that is in no table is not implemented:
//! `scalar` returns `None`. A kernel knows its statement through `context` alone; what needs more is in the module `system` of
//! the crate `sql-system`.
//!
//! - Numbers: `integer`, `float`, `trigonometry`, `numeric`, `money`; `size` for bytes.
//! - Texts: `text`, `pattern` (LIKE), `regexp`, `format` (`to_char`, `to_date`), `textsearch`,
//!   `collation` (order and case by collation) over `locale`.
//! - `datetime`, `array`, `range`, `json`, `xml`, `bit` (and bytes), `network`, `geometric`, `enums`,
//!   `random`, `lsn`, `uuid`, `crypto`.
//! - Of extensions: `citext`, `cube`, `document`, `fuzzy`, `hstore`, `intarray`, `isn`, `ltree`, `tablefunc`, `trigram`, `unaccent`, `vector`.
//! - Of every type: `any`, `compare`, `distance`, `cast`, `hash`.
//! - `set`: functions that return rows. `aggregate`: states of the aggregates. `recent`: arguments that are parsed once.

pub mod aggregate;
pub mod any;
pub mod args;
pub mod array;
mod bit;
pub mod cast;
mod citext;
mod collation;
pub mod compare;
mod context;
mod crc;
mod crypto;
mod cube;
pub mod datetime;
mod distance;
pub mod document;
mod enums;
pub mod float;
mod format;
mod fuzzy;
mod geometric;
mod hash;
mod hstore;
mod intarray;
pub mod integer;
mod isn;
pub mod json;
mod locale;
pub mod lookup;
mod lsn;
mod ltree;
mod money;
mod network;
pub mod numeric;
pub mod pattern;
pub mod random;
mod range;
mod recent;
pub mod regexp;
pub mod set;
mod size;
mod tablefunc;
pub mod text;
mod textsearch;
mod trigonometry;
pub mod trigram;
mod unaccent;
mod uuid;
mod vector;
mod xml;

pub use aggregate::{AggregateKernel, AggregateState, Hypothetical, aggregate, hypothetical};
pub use citext::fold_citext;
pub use context::{Caller, KernelContext, ScalarFn};
pub use hash::{PARTITION_SEED, combine_hashes, is_hashable, partition_hash, typed_hash};
pub use locale::check_locale;
pub use lookup::{by_oid, scalar, set_returning};
pub use textsearch::rewrite::rewrite_by_rules;
pub use vector::distance as vector_distance;
pub use xml::rows_to_xml;

use context::Table;

#[cfg(test)]
mod tests;
