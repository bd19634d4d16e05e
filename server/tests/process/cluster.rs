//! Several nodes as processes: what their clients and their operator see. The protocols themselves are the simulator's.

mod access;
mod alter_system;
mod backups;
mod cut_off;
mod data;
mod distributed;
mod failovers;
mod gateways;
mod history;
mod log;
mod members;
mod nodes;
mod outages;
mod placement;
mod prepared;
mod remote_rows;
mod residency;
mod restore;
mod sessions;
mod spread;
mod strangers;
