//! The state machine of sagas, which knows neither SQL nor storage.
//!
//! `machine` decides from a saga's log what comes next, and `drive` carries that out. `tests` run every saga of up to six
//! steps with a crash at every point.

pub mod drive;
pub mod machine;
#[cfg(test)]
mod tests;
