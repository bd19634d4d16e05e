//! What the operator does next, as a pure function.
//!
//! The controller reads an [`Observation`] (`observation`), and [`next`] (`rules`) returns one [`Step`] (`step`). Nothing is
//! remembered between steps, so the operator may crash at any time. `restart` has the rules for stopping a server.
//!
//! A kubelet and the cluster's leader notice a change only after a delay. A step that is unsafe on old information
//! therefore passes through [`Confirmation`]. `tests/simulation` runs all of this against a model with such delays.

mod confirmation;
mod observation;
mod restart;
mod rules;
mod step;

pub use confirmation::{CONFIRMATION_DELAY, Confirmation};
pub use observation::*;
pub use rules::next;
pub use step::{Action, Obstacle, Step, Template};
