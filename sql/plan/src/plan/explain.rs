//! A plan as EXPLAIN shows it: a tree of steps with their costs. `prepare` plans an EXPLAIN, and `follow` its option FOLLOW.

pub mod append;
mod follow;
mod prepare;
pub mod scan;

pub use follow::{FollowStep, MAX_FOLLOWED};
pub(super) use prepare::prepare;
pub use sql_syntax::ExplainOptions as Options;

use crate::plan::Plan;
use sql_bind::bind::ParamTypes;
use sql_catalog::ir::Query;
use sql_catalog::privilege::disclosure::REDACTED;
use sql_syntax::Explain;
use std::sync::Arc;
use std::time::Duration;

/// What PostgreSQL takes for reading a page, a row, evaluating an operator, passing a row to a gatherer.
pub(crate) const PAGE_COST: f64 = 1.0;

pub const ROW_COST: f64 = 0.01;

pub const OPERATOR_COST: f64 = 0.0025;

/// EXPLAIN with the plan that it explains.
#[derive(Clone, Debug)]
pub struct ExplainPlan {
    pub options: Options,
    pub plan: Arc<Plan>,
    /// Whether the role may see the statement's intermediate results (`disclosure::Source::Steps`).
    pub shows_steps: bool,
    /// The bound query behind a plan of the row executor, for its predicates.
    pub query: Option<Query>,
    /// The same for the rows of an INSERT.
    pub source: Option<Query>,
    /// The same for each statement that rules have made.
    pub steps: Vec<ExplainPlan>,
    pub follow: Vec<FollowStep>,
    /// What it was planned from, to plan it again with hypothetical indexes.
    pub origin: Option<Arc<(Explain, ParamTypes)>>,
    /// The statement that makes a relation of the plan's rows.
    pub creation: Option<Arc<Plan>>,
    /// What binding and planning took.
    pub planning: Duration,
    /// The bytes that they allocated.
    pub planning_bytes: usize,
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
    /// Nothing counts what it does. Otherwise a step without `actual` has not run.
    pub is_unmeasured: bool,
    pub sample: Option<Sample>,
    pub children: Vec<Node>,
    /// How it belongs to the step above: `Outer`, `Inner`, `SubPlan`.
    pub role: &'static str,
    /// `SubPlan 1`, `CTE x`: a line of its own above the step.
    pub name: Option<String>,
}

/// The first rows that have left a step, as text.
#[derive(Clone, Debug)]
pub struct Sample {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Option<String>>>,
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

/// The average, rounded as PostgreSQL prints it.
pub fn per_loop(count: u64, loops: u64) -> u64 {
    (count as f64 / loops.max(1) as f64).round_ties_even() as u64
}

impl Node {
    pub fn new(kind: &str) -> Node {
        Node { kind: kind.to_owned(), ..Node::default() }
    }

    pub fn detail(mut self, name: &str, text: impl Into<String>) -> Node {
        self.details.push((name.to_owned(), Detail::Text(text.into())));
        self
    }

    /// Replaces every text in the details of this step and those below it, unless it is known to hold no expression.
    pub fn redact(&mut self) {
        for (name, detail) in &mut self.details {
            match detail {
                _ if matches!(&name[..], "Nodes" | "Disk Usage") => {}
                Detail::Text(text) => *text = REDACTED.to_owned(),
                Detail::List(texts) => *texts = vec![REDACTED.to_owned()],
                Detail::Count(_) => {}
            }
        }
        self.children.iter_mut().for_each(Node::redact);
    }

    pub fn over(mut self, mut child: Node) -> Node {
        if child.role.is_empty() {
            child.role = if self.children.is_empty() { "Outer" } else { "Inner" };
        }
        self.children.push(child);
        self
    }
}
