//! Servers as processes of their own, as an operator sees them: signals, limits, files, clients that misbehave.
//!
//! `PHANTOM_BIN` names another binary, to see these tests fail with it.

mod access;
mod alter_system;
mod backups;
mod busy;
mod cancel;
mod clients;
mod cluster;
mod extensions;
mod files;
mod installed;
mod log;
mod lost_data;
mod memory;
mod metrics;
mod migration;
mod portable;
mod reload;
mod secure;
mod timeouts;
mod watching;

use launcher::harness;
