//! User-defined aggregates: the part of a function descriptor that replaces the body.

use serde::{Deserialize, Serialize};
use sql_types::Oid;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UserAggregate {
    pub plain: AggregateMode,
    /// The moving-aggregate implementation. It must give the same results as `plain`, which is the one that runs.
    pub moving: Option<AggregateMode>,
    /// The inverse transition function of `moving`.
    pub inverse: Option<Oid>,
    /// The combine function, which merges two states.
    pub combine: Option<Oid>,
    pub sort_operator: Option<Oid>,
}

/// One implementation of the aggregate.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AggregateMode {
    /// The type of the state.
    pub state: Oid,
    /// The first state as text; `None`: null.
    pub initial: Option<String>,
    /// The function from a state and a row's arguments to the next state.
    pub transition: Oid,
    /// The function from the last state to the result.
    pub finish: Option<Oid>,
    /// `finish` also takes a null for each argument, to resolve their types.
    pub finish_extra: bool,
    /// PostgreSQL's code for what `finish` does to the state: r, s or w.
    pub finish_modify: char,
    /// Estimated bytes of a state; 0: not specified.
    pub space: i32,
}

impl UserAggregate {
    pub fn modes(&self) -> impl Iterator<Item = &AggregateMode> {
        [&self.plain].into_iter().chain(&self.moving)
    }

    /// Its support functions.
    pub fn functions(&self) -> impl Iterator<Item = Oid> {
        let of_modes = self.modes().flat_map(|mode| [Some(mode.transition), mode.finish]);
        of_modes.chain([self.inverse, self.combine]).flatten()
    }
}
