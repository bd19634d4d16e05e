//! The key of a saga's step.

use sql_state::info::running_step;
use sql_types::types::Datum;

use super::Table;

pub(super) const TABLE: Table = &[("saga_step_key", |cx, _| {
    running_step(cx.session, "saga_step_key").map(|step| Datum::text(&step.key))
})];
