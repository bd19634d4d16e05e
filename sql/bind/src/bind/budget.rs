//! The limit on the size of a bound statement.
//!
//! Binding expands views, policies, rules and default arguments, and copies the operand of BETWEEN or the output that ORDER BY
//! names. Nested in each other, these make a tree that is exponentially larger than its text. Each query is measured when it
//! is bound, and copies of an unbounded number are counted before they are made.
//!
//! A statement within the limit can still take long to bind, so the budget also reports its work to `interrupt`.

use super::Binder;
use sql_catalog::ir::{Expr, Query};
use sql_types::{Result, SqlError, SqlState, interrupt};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Any statement may have this many nodes.
const BASE_NODES: usize = 200_000;
/// It may have this many more for each byte of its longest text, so that a long list of values is never refused.
const NODES_PER_BYTE: usize = 2;
/// What it costs to bind an expression, in the steps of `interrupt`.
const EXPRESSION_COST: usize = 64;

/// Columns have numbers of 16 bits, and a query can have those of two lists, such as its outputs and its sort keys.
const MAX_LIST_ENTRIES: usize = 16_000;
/// As in PostgreSQL, for the outputs of a query or a table function. The batch executor plans in time that grows with their square.
const MAX_COLUMNS: usize = 1664;

/// Counts an expression, a window or an item of FROM that is about to be bound.
pub(super) fn checkpoint() {
    interrupt::checkpoint(EXPRESSION_COST);
}

/// Fails with 54011 if the entries of a list are too many to become columns.
pub(super) fn check_entries(lists: &str, entries: usize) -> Result<()> {
    check_length(lists, entries, MAX_LIST_ENTRIES)
}

fn check_length(lists: &str, entries: usize, max: usize) -> Result<()> {
    if entries > max {
        let message = format!("{lists} can have at most {max} entries");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    Ok(())
}

impl Binder<'_> {
    /// Fails with 54011 if a query has too many outputs or distinct keys. A stored definition was checked when it was created.
    pub(super) fn check_targets(&self, entries: usize) -> Result<()> {
        check_length("target lists", entries, if self.is_stored() { MAX_LIST_ENTRIES } else { MAX_COLUMNS })
    }
}

/// Fails with 54011 if a table function, or several side by side, have too many columns.
pub(super) fn check_function_columns(columns: usize) -> Result<()> {
    if columns > MAX_COLUMNS {
        let message = format!("functions in FROM can return at most {MAX_COLUMNS} columns");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    Ok(())
}

/// The binders of one statement share it. They run one at a time, but not all on the same thread.
#[derive(Clone)]
pub(super) struct Budget(Arc<Counts>);

#[derive(Default)]
struct Counts {
    nodes: AtomicUsize,
    longest_text: AtomicUsize,
}

impl Budget {
    pub(super) fn new(text: &str) -> Budget {
        Budget(Arc::new(Counts { longest_text: AtomicUsize::new(text.len()), ..Counts::default() }))
    }

    /// The same budget, for the binder of a stored text that the statement expands.
    pub(super) fn for_text(&self, text: &str) -> Budget {
        self.0.longest_text.fetch_max(text.len(), Relaxed);
        self.clone()
    }

    pub(super) fn spent(&self) -> usize {
        self.0.nodes.load(Relaxed)
    }

    /// Whether optional expansions have to leave the rest of the budget to the required ones.
    pub(super) fn is_low(&self) -> bool {
        self.spent() > self.limit() / 4
    }

    /// Counts copies of a value. Fails with 54001 past the limit.
    pub(super) fn add_copies(&self, value: &Expr, copies: usize) -> Result<()> {
        if copies == 0 { Ok(()) } else { self.reach(self.spent() + copies * (value.nodes() - 1)) }
    }

    /// Counts a query whose binding began when `before` was spent. Fails with 54001 past the limit.
    pub(super) fn add_query(&self, before: usize, query: &Query) -> Result<()> {
        self.reach(before + query.nodes())
    }

    fn limit(&self) -> usize {
        BASE_NODES + NODES_PER_BYTE * self.0.longest_text.load(Relaxed)
    }

    fn reach(&self, nodes: usize) -> Result<()> {
        if nodes > self.limit() {
            return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "statement is too complex")
                .with_hint("Compute repeated views and expressions once, in a WITH query."));
        }
        self.0.nodes.fetch_max(nodes, Relaxed);
        Ok(())
    }
}
