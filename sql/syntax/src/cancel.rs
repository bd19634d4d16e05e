//! The parser's checkpoints. A parse inside `sql_types::interrupt::abortable` ends at one of them when its statement must stop.

use sql_types::interrupt;

/// What a token or an expression costs, in the steps of `interrupt`.
const STEP_COST: usize = 4;
/// Searching or moving this many tokens costs one step.
const TOKENS_PER_STEP: usize = 1024;

/// Counts that many tokens or expressions.
#[inline]
pub(super) fn steps(count: usize) {
    interrupt::checkpoint(count * STEP_COST);
}

/// Counts a step of a pass that may search or move all of these tokens at each of them.
#[inline]
pub(super) fn pass_step(tokens: usize) {
    interrupt::checkpoint(tokens / TOKENS_PER_STEP);
}
