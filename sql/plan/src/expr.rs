//! The expression library: one way to evaluate a typed expression, whatever path runs it.
//!
//! `compile` turns the binder's tree into `Compiled`: columns become slots of a row of values,
//! functions become kernel pointers, so that evaluation looks nothing up. The row executor and DML
//! call `Compiled::eval` a row at a time; the batch executor lifts the same tree over arrays.
//! Subqueries, aggregates and window calls of a statement never reach it: planning replaces them with columns.
//!
//! `call`: what functions know of their statement; `builtin`: how they are found. `set_function`: those that return rows.
//! `json`: the forms of SQL/JSON. `assign`: modifiers and domains of types that are known only at run time.
//! `sorted_list` and `value_list`: IN lists. `domain`: the checks of domains. `routine`: the bodies of user-defined functions.
//! `tableless`: the queries of bodies that run without a session. `sort_key`: the order of rows.
//! `stored_calls`: privileges on what checks of domains and partition keys call. `comparison`: operators that need no call.
//! `fold`: constant folding. `steps`: expressions that have to wait, cut into steps.

mod assign;
mod builtin;
mod call;
mod comparison;
mod compile;
mod domain;
mod eval;
mod fold;
mod json;
pub mod routine;
pub mod set_function;
mod sort_key;
mod sorted_list;
mod special;
mod steps;
mod stored_calls;
mod tableless;
mod value_list;

pub use assign::constrain;
pub use builtin::is_built;
pub use call::{CallContext, UserFunctions};
pub use compile::row_comparison;
pub use compile::{Slots, compile};
pub(crate) use domain::domain_predicate;
pub use domain::{DomainCheck, DomainRules, bind_domain_check};
pub use eval::{Compiled, EvalContext};
pub(crate) use fold::fold;
pub use fold::{FoldScope, fold_value};
pub use set_function::{SetFunction, side_by_side, table_function};
pub use sort_key::{CallOrder, compare_keys};
pub use special::scalar_result;
pub use steps::{Step, StepBuilder};
pub(crate) use stored_calls::StoredCalls;
