//! SQL tests as scripts: a runner for sqllogictest files and the suites under `sqllogic/suites`.
//!
//! A suite is a client on the wire and nothing more, so the same file runs against PhantomDB on one node, later against a
//! cluster, and against a real PostgreSQL 15, which is the reference: every record in the suites was written from its result
//! (`sqllogic --override`).
//!
//! The path of a record: [`suite`] finds the files and gives each a schema of its own, [`runner`] turns a record into a
//! statement and its result into text, [`launcher::wire`] is a small blocking frontend of PostgreSQL's protocol that shows what
//! drivers hide (type OIDs, command tags, every field of an error). [`sessions`] runs scripts of several sessions concurrently.

pub mod kernels;
pub mod runner;
pub mod sessions;
pub mod share;
pub mod suite;
