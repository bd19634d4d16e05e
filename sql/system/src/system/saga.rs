//! The key of a saga's step.

use super::Table;
use crate::info::running_step;
use crate::types::Datum;

pub(super) const TABLE: Table = &[("saga_step_key", |cx, _| {
    running_step(cx.session, "saga_step_key").map(|step| Datum::text(&step.key))
})];
