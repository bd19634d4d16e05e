//! Rules rewrite a modification into other statements, as PostgreSQL's rewriter does.
//!
//! A rule's texts are bound inside a query whose ranges are OLD and NEW (`definition`). When it fires, `rows` says what these stand
//! for in the statement, and `action` puts that in their places. `fire` does so for all rules of a relation, then for those of the
//! actions' targets and of the relations beneath a view.

mod action;
mod definition;
mod fire;
mod rows;

pub use definition::bind_rule;

use sql_catalog::ir::FromIndex;

const OLD: FromIndex = FromIndex(0);
const NEW: FromIndex = FromIndex(1);
