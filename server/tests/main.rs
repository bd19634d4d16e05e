//! Tests with a running server, one program: it is linked once.

mod as_of;
mod automatic_analyze;
mod btree;
mod columnar;
mod copy;
mod costs;
mod databases;
mod deferred;
mod garbage;
mod identity;
mod inverted;
mod notify;
mod older;
mod parallel;
mod partition_reads;
mod plans;
mod priority;
mod process;
mod reference;
mod restore;
mod saga_calls;
mod sagas;
mod schema_change;
mod secure;
mod statistics;
mod support;
