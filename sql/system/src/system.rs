//! Functions that need the session, the catalog or the node; all others are `functions`. As there, a function group's file ends
//! with its table of PostgreSQL's internal names, and a NULL argument of a strict function never gets here.
//!
//! - `context`: what such a function knows. `lookup`: from an OID to the function.
//! - `session`: settings, sequences, sleep, notifications. `transaction`: numbers and snapshots. `lock`: advisory locks.
//! - `definitions`: `pg_get_…def`, `pg_get_expr`. `visibility`: `pg_…_is_visible`, `to_reg…`.
//! - `privileges`: `has_…_privilege`, `pg_has_role`. `acl`: values of `aclitem`.
//! - `objects`, `identify`, `object_address`: objects by their OIDs and names. `properties`: what indexes can do. `standard`: those of
//!   `information_schema`.
//! - `server`: versions, encodings, comments. `size`: bytes on disk. `backend`: other sessions. `saga`: steps.
//! - `partition`: what bounds say about values. `history`: the past of all nodes.
//! - `sets`: those that return rows. `stats`: counters of statements and tables. `event_trigger`: what a command has done.
//! - `counters`, `backend_activity`: the columns of the statistics views. `index_maintenance`: `brin_…`, `gin_clean_pending_list`.

mod acl;
mod backend;
mod backend_activity;
mod context;
mod counters;
mod definitions;
mod event_trigger;
pub mod history;
mod identify;
mod index_maintenance;
mod input;
mod lock;
mod lookup;
mod object_address;
mod objects;
mod partition;
mod privileges;
mod properties;
mod saga;
mod server;
mod session;
mod sets;
mod size;
mod standard;
mod stats;
mod transaction;
mod visibility;

pub use context::SystemContext;
pub use lookup::{scalar, set_returning};

use context::{SetTable, SystemFn, SystemSetFn, Table, int4, is_true, null, oid, text, wrong};
