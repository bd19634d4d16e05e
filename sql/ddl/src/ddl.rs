//! Statements that change the catalog. Every one is transactional: descriptors are rows of the
//! store, written by the session's transaction, and seen by it through its own `TxnCatalog`.
//!
//! - `statement`: which function runs which statement. `binding`: its types and expressions.
//! - `change`: writing descriptors and their names; waiting for users of a table.
//! - one file per kind of object; `alter`, `column`, `retype` and `rename` for what happens to relations later.
//! - `partition`, `inherit`: child tables; `partition_tree`: what the two share. `check`: CHECK constraints.
//! - `function`, `trigger`, `event_trigger`, `rule`; `extension` makes those of an extension.
//! - `role`, `grant`, `owner`, `policy`: privileges and ownership; `setting`: session defaults.
//! - `builtin`, `language`: what can be changed about built-in objects; `absent`: DROP of kinds that users cannot create.
//! - `hint`: storage and replication options that change no result; `logged` is of that kind.
//! - `storage_parameter`: the values in `WITH (…)`.
//! - `method`: the store that a table lies in. `tablespace`: the nodes that store it.
//! - `dependency`: the dependency graph; `drop` follows it.
//! - `online` starts changes that continue as a job when the statement's transaction is over (see `jobs`).
//! - `rewrite` makes new storage and new indexes of existing rows, `fill` writes them in bulk, `row_value`: new
//!   values for them; `stored`:
//!   expressions stored as text, which `volatility` looks at; `respell`, `renamed_type` and `enum_literal` keep their meaning.
//! - `foreign_data`: foreign-data wrappers, servers and foreign tables.
//! - `subscription`: subscriptions, with their slots on the publisher.
//! - `catalog_write`: UPDATE and DELETE on system catalogs.
//! - `large_object`: what these statements do to large objects.
//! - `template`: copies of databases; `restore`: databases and tables from backups; `duplicate`: what the two share.
//! - `migrate`: converts the data of older releases. `repair`: rebuilds and validates after a recovery with data loss.
//! - `temporary`: the session's own schema. `saga`: names, owners and privileges of sagas.

mod absent;
mod aggregate;
mod alter;
mod binding;
mod builtin;
mod cast;
mod catalog_write;
mod change;
mod check;
mod cluster;
mod collation;
mod column;
mod comment;
mod composite;
mod constraint;
mod create_as;
mod database;
mod dependency;
mod drop;
mod duplicate;
mod enum_literal;
pub mod event_trigger;
mod exclusion;
mod extension;
mod fill;
mod foreign_data;
mod foreign_key;
mod function;
mod grant;
mod hint;
mod index;
mod inherit;
mod language;
mod large_object;
mod like;
mod logged;
mod method;
pub mod migrate;
mod names;
mod online;
mod operator;
mod operator_family;
mod owner;
mod partition;
mod partition_tree;
mod policy;
mod publication;
mod range;
mod rename;
mod renamed_type;
pub mod repair;
mod respell;
mod restore;
mod retype;
mod rewrite;
pub mod role;
mod routine;
mod row_value;
mod rule;
pub mod saga;
mod schema;
mod sequence;
mod setting;
mod statement;
mod statistics;
mod stemmers;
mod storage_parameter;
mod stored;
mod subscription;
mod table;
mod tablespace;
mod template;
mod temporary;
mod text_search;
mod trigger;
mod truncate;
mod typed;
mod types;
mod unique_key;
mod view;
mod volatility;

pub use catalog_write::write_catalog;
pub use database::is_builtin_template;
pub use index::described as described_index;
pub use language::require_usage as require_language;
pub use restore::database_scope;
pub use schema::create_own as create_own_schema;
pub use statement::run_plan;
pub use subscription::reject_in as reject_subscriptions;
pub use temporary::{at_commit, discard as discard_temporary};
pub use truncate::ignoring_references as truncate_ignoring_references;
