//! A plan as EXPLAIN shows it: a tree of steps with their costs.

pub mod append;
pub mod scan;

use crate::ir::Query;
use crate::plan::Plan;
use crate::syntax::ExplainFormat;
use std::sync::Arc;
use std::time::Duration;

/// What PostgreSQL takes for reading a page, a row, evaluating an operator, passing a row to a gatherer.
pub(crate) const PAGE_COST: f64 = 1.0;

pub const ROW_COST: f64 = 0.01;

pub const OPERATOR_COST: f64 = 0.0025;

/// EXPLAIN with the plan that it explains.
#[derive(Debug)]
pub struct ExplainPlan {
    pub options: Options,
    pub plan: Arc<Plan>,
    /// The bound query behind a plan of the row executor, for its predicates.
    pub query: Option<Query>,
    /// The statement that makes a relation of the plan's rows.
    pub creation: Option<Arc<Plan>>,
    /// What binding and planning took.
    pub planning: Duration,
}

#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub analyze: bool,
    pub verbose: bool,
    pub costs: bool,
    pub timing: bool,
    pub summary: bool,
    pub format: ExplainFormat,
}

/// One step of a plan.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// `Hash Join`: the step's kind alone.
    pub kind: String,
    /// The first line of the text format, `Hash Left Join`; empty: the kind.
    pub title: String,
    /// What distinguishes the step from others of its kind, for the formats with names: `Strategy`, `Operation`.
    pub traits: Vec<(&'static str, String)>,
    /// `Inner`, `Left`, `Semi`.
    pub join: Option<&'static str>,
    /// Several threads share the step.
    pub parallel: bool,
    /// An index is read from its end.
    pub backward: bool,
    pub relation: Option<Relation>,
    pub index: Option<String>,
    /// Predicates, keys, statistics: what is below the first line.
    pub details: Vec<(String, Detail)>,
    pub estimate: Estimate,
    pub actual: Option<Actual>,
    pub children: Vec<Node>,
    /// How it belongs to the step above: `Outer`, `Inner`, `SubPlan`.
    pub role: &'static str,
    /// `SubPlan 1`, `CTE x`: a line of its own above the step.
    pub name: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Relation {
    pub schema: String,
    pub name: String,
    pub alias: String,
}

#[derive(Clone, Debug)]
pub enum Detail {
    Text(String),
    List(Vec<String>),
    Count(u64),
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Estimate {
    pub startup: f64,
    pub total: f64,
    pub rows: f64,
    pub width: usize,
}

/// What a step did, its inputs included; times in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Actual {
    pub startup: f64,
    pub total: f64,
    pub rows: u64,
    pub loops: u64,
}

impl Node {
    pub fn new(kind: &str) -> Node {
        Node { kind: kind.to_owned(), ..Node::default() }
    }

    pub fn detail(mut self, name: &str, text: impl Into<String>) -> Node {
        self.details.push((name.to_owned(), Detail::Text(text.into())));
        self
    }

    pub fn over(mut self, mut child: Node) -> Node {
        if child.role.is_empty() {
            child.role = if self.children.is_empty() { "Outer" } else { "Inner" };
        }
        self.children.push(child);
        self
    }
}
