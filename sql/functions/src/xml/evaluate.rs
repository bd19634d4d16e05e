//! Evaluates XPath 1.0 over a document, with the core function library.

use super::path::{Axis, Comparison, Expr, NodeTest, Operator, Step, XPath};
use super::tree::{Document, NodeId, NodeKind, ROOT, is_space};
use rustc_hash::FxHashMap;
use sql_types::{Result, SqlError, SqlState, interrupt, memory};
use std::cell::Cell;

/// The nodes that one call may visit. Nested predicates take exponential time.
const MAX_VISITS: usize = 200_000_000;
/// Copying or comparing this much text counts as one visit.
const BYTES_PER_VISIT: usize = 64;

#[derive(Clone)]
pub(super) enum Value {
    /// Distinct nodes in document order.
    Nodes(Vec<NodeId>),
    Boolean(bool),
    Number(f64),
    Text(String),
}

impl Value {
    fn is_true(&self) -> bool {
        match self {
            Value::Nodes(nodes) => !nodes.is_empty(),
            Value::Boolean(value) => *value,
            Value::Number(number) => *number != 0.0 && !number.is_nan(),
            Value::Text(text) => !text.is_empty(),
        }
    }

    fn into_nodes(self) -> Result<Vec<NodeId>> {
        if let Value::Nodes(nodes) = self { Ok(nodes) } else { Err(failure("Invalid type")) }
    }
}

/// PostgreSQL 15 has no better code for these.
fn failure(detail: &str) -> SqlError {
    SqlError::new(SqlState::INTERNAL_ERROR, "could not create XPath object").with_detail(detail)
}

#[derive(Clone, Copy)]
struct Context {
    node: NodeId,
    position: usize,
    size: usize,
}

pub(super) struct Evaluator<'t> {
    pub(super) document: Document<'t>,
    visits: Cell<usize>,
}

impl<'t> Evaluator<'t> {
    pub(super) fn new(document: Document<'t>) -> Evaluator<'t> {
        Evaluator { document, visits: Cell::new(0) }
    }

    pub(super) fn run(&self, path: &XPath, node: NodeId) -> Result<Value> {
        self.eval(&path.expr, Context { node, position: 1, size: 1 })
    }

    fn visit(&self, nodes: usize) -> Result<()> {
        self.visits.set(self.visits.get() + nodes);
        if self.visits.get() > MAX_VISITS {
            let message = format!("XPath expression visits more than {MAX_VISITS} nodes");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        interrupt::check(nodes)?;
        memory::check()
    }

    fn eval(&self, expr: &Expr, context: Context) -> Result<Value> {
        self.visit(1)?;
        match expr {
            Expr::Literal(text) => {
                self.visit(text.len() / BYTES_PER_VISIT).map(|()| Value::Text(text.clone()))
            }
            Expr::Number(number) => Ok(Value::Number(*number)),
            Expr::Root => Ok(Value::Nodes(vec![ROOT])),
            Expr::Context => Ok(Value::Nodes(vec![context.node])),
            Expr::Call(name, args) => {
                let args = args.iter().map(|arg| self.eval(arg, context)).collect::<Result<Vec<_>>>()?;
                self.call(name, &args, context)
            }
            Expr::Chain(first, rest) => {
                rest.iter().try_fold(self.eval(first, context)?, |left, (operator, right)| {
                    match (operator, left.is_true()) {
                        (Operator::Or, is @ true) | (Operator::And, is @ false) => Ok(Value::Boolean(is)),
                        _ => self.apply(left, *operator, self.eval(right, context)?),
                    }
                })
            }
            Expr::Filter(input, predicates) => {
                self.filtered(self.eval(input, context)?.into_nodes()?, predicates).map(Value::Nodes)
            }
            Expr::Path(start, steps) => {
                let start = self.eval(start, context)?.into_nodes()?;
                steps.iter().try_fold(start, |nodes, step| self.step(&nodes, step)).map(Value::Nodes)
            }
        }
    }

    fn step(&self, from: &[NodeId], step: &Step) -> Result<Vec<NodeId>> {
        // With a constant position, as in `following-sibling::a[1]`, the rest of the axis is not needed.
        let wanted =
            if let Some(Expr::Number(at)) = step.predicates.first() { *at as usize } else { usize::MAX };
        let mut found = vec![];
        for node in from {
            let mut visited = 0;
            let axis = self.axis(*node, step.axis).inspect(|_| visited += 1);
            let matching = axis.filter(|id| self.passes(*id, step)).take(wanted).collect();
            self.visit(1 + visited)?;
            found.append(&mut self.filtered(matching, &step.predicates)?);
            if found.len() > 2 * self.document.nodes.len() {
                found = in_order(found);
            }
        }
        Ok(in_order(found))
    }

    /// Returns the nodes of an axis, the nearest first.
    fn axis(&self, id: NodeId, axis: Axis) -> Box<dyn Iterator<Item = NodeId> + '_> {
        let (document, nodes) = (&self.document, &self.document.nodes);
        let (node, is_child) = (&nodes[id], move |at: &NodeId| nodes[*at].is_child());
        match (axis, node.parent.filter(|_| node.is_child())) {
            (Axis::Itself, _) => Box::new(id..=id),
            (Axis::Parent, _) => Box::new(node.parent.into_iter()),
            (Axis::Ancestor, _) => Box::new(document.lineage(id).skip(1)),
            (Axis::AncestorOrSelf, _) => Box::new(document.lineage(id)),
            (Axis::Attribute, _) => {
                Box::new(document.properties(id).filter(move |at| !nodes[*at].is_namespace()))
            }
            (Axis::Namespace, _) => {
                Box::new(document.properties(id).filter(move |at| nodes[*at].is_namespace()))
            }
            (Axis::Child, _) => Box::new(document.children(id)),
            (Axis::Descendant, _) => Box::new((id + 1..node.end).filter(is_child)),
            (Axis::DescendantOrSelf, _) => {
                Box::new((id..node.end).filter(move |at| *at == id || is_child(at)))
            }
            (Axis::Following, _) => Box::new((node.end..nodes.len()).filter(is_child)),
            (Axis::Preceding, _) => {
                Box::new((0..id).rev().filter(move |at| is_child(at) && nodes[*at].end <= id))
            }
            (Axis::FollowingSibling, Some(parent)) => {
                Box::new(document.siblings(node.end, nodes[parent].end))
            }
            (Axis::PrecedingSibling, Some(parent)) => {
                let previous =
                    move |at: &NodeId| document.lineage(at - 1).find(|it| nodes[*it].parent == Some(parent));
                Box::new(std::iter::successors(previous(&id), previous).take_while(is_child))
            }
            (Axis::FollowingSibling | Axis::PrecedingSibling, None) => Box::new(std::iter::empty()),
        }
    }

    fn passes(&self, id: NodeId, step: &Step) -> bool {
        let node = &self.document.nodes[id];
        let is = |wanted: &Option<String>, own: &str| wanted.as_ref().is_none_or(|wanted| wanted == own);
        match &step.test {
            NodeTest::Any => true,
            NodeTest::Text => node.is_text(),
            NodeTest::Comment => node.kind == NodeKind::Comment,
            NodeTest::Instruction(target) => node.kind == NodeKind::Instruction && is(target, node.name),
            NodeTest::Name { uri, local } => {
                (node.kind == NodeKind::Element || matches!(step.axis, Axis::Attribute | Axis::Namespace))
                    && is(local, node.local_name())
                    && is(uri, self.document.namespace_uri(id))
            }
        }
    }

    fn filtered(&self, mut nodes: Vec<NodeId>, predicates: &[Expr]) -> Result<Vec<NodeId>> {
        for predicate in predicates {
            let size = nodes.len();
            for (position, node) in (1..).zip(std::mem::take(&mut nodes)) {
                let holds = match self.eval(predicate, Context { node, position, size })? {
                    Value::Number(wanted) => wanted == position as f64,
                    other => other.is_true(),
                };
                nodes.extend(holds.then_some(node));
            }
        }
        Ok(nodes)
    }

    fn apply(&self, left: Value, operator: Operator, right: Value) -> Result<Value> {
        let compute = |of: fn(f64, f64) -> f64| Value::Number(of(self.number(&left), self.number(&right)));
        Ok(match operator {
            Operator::Or | Operator::And => Value::Boolean(right.is_true()),
            Operator::Add => compute(|a, b| a + b),
            Operator::Subtract => compute(|a, b| a - b),
            Operator::Multiply => compute(|a, b| a * b),
            Operator::Divide => compute(|a, b| a / b),
            Operator::Modulo => compute(|a, b| a % b),
            Operator::Union => Value::Nodes(in_order([left.into_nodes()?, right.into_nodes()?].concat())),
            Operator::Compare(comparison) => {
                let (left, right) = (self.comparands(&left, &right)?, self.comparands(&right, &left)?);
                Value::Boolean(self.holds_for_any(&left, comparison, &right)?)
            }
        })
    }

    /// A comparison of node-sets holds if it does for any of their strings.
    fn comparands(&self, value: &Value, other: &Value) -> Result<Vec<Value>> {
        match (value, other) {
            (Value::Nodes(_), Value::Boolean(_)) => Ok(vec![Value::Boolean(value.is_true())]),
            (Value::Nodes(nodes), _) => {
                memory::collect(nodes.iter().map(|id| Ok(Value::Text(self.text_of(*id)))))
            }
            _ => Ok(vec![value.clone()]),
        }
    }

    fn holds_for_any(&self, left: &[Value], comparison: Comparison, right: &[Value]) -> Result<bool> {
        let bytes = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
        for (a, b) in left.iter().flat_map(|a| right.iter().map(move |b| (a, b))) {
            self.visit(1 + (bytes(a) + bytes(b)) / BYTES_PER_VISIT)?;
            if self.holds(a, comparison, b) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn holds(&self, left: &Value, comparison: Comparison, right: &Value) -> bool {
        let is_equal = || match (left, right) {
            (Value::Boolean(_), _) | (_, Value::Boolean(_)) => left.is_true() == right.is_true(),
            (Value::Text(left), Value::Text(right)) => left == right,
            _ => self.number(left) == self.number(right),
        };
        match comparison {
            Comparison::Equal => is_equal(),
            Comparison::NotEqual => !is_equal(),
            Comparison::Less => self.number(left) < self.number(right),
            Comparison::LessOrEqual => self.number(left) <= self.number(right),
            Comparison::Greater => self.number(left) > self.number(right),
            Comparison::GreaterOrEqual => self.number(left) >= self.number(right),
        }
    }

    fn text_of(&self, id: NodeId) -> String {
        let text = self.document.string_value(id);
        self.visits.set(self.visits.get() + self.document.nodes[id].end - id + text.len() / BYTES_PER_VISIT);
        text
    }

    pub(super) fn text(&self, value: &Value) -> String {
        match value {
            Value::Nodes(nodes) => nodes.first().map(|id| self.text_of(*id)).unwrap_or_default(),
            Value::Boolean(value) => value.to_string(),
            Value::Number(number) => number_text(*number),
            Value::Text(text) => text.clone(),
        }
    }

    fn number(&self, value: &Value) -> f64 {
        match value {
            Value::Boolean(value) => f64::from(*value),
            Value::Number(number) => *number,
            Value::Nodes(_) | Value::Text(_) => parse_number(&self.text(value)),
        }
    }

    fn call(&self, name: &str, args: &[Value], context: Context) -> Result<Value> {
        let (document, number) = (&self.document, |value: &Value| self.number(value));
        let named = |nodes: &[NodeId], name: &dyn Fn(NodeId) -> String| {
            Value::Text(nodes.first().copied().map(name).unwrap_or_default())
        };
        Ok(match (name, args) {
            ("last", []) => Value::Number(context.size as f64),
            ("position", []) => Value::Number(context.position as f64),
            ("true" | "false", []) => Value::Boolean(name == "true"),
            (
                "name" | "local-name" | "namespace-uri" | "number" | "string" | "string-length"
                | "normalize-space",
                [],
            ) => self.call(name, &[Value::Nodes(vec![context.node])], context)?,
            ("count", [Value::Nodes(nodes)]) => Value::Number(nodes.len() as f64),
            ("sum", [Value::Nodes(nodes)]) => {
                Value::Number(nodes.iter().fold(0.0, |sum, id| sum + parse_number(&self.text_of(*id))))
            }
            ("name", [Value::Nodes(nodes)]) => named(nodes, &|id| document.nodes[id].name.to_owned()),
            ("local-name", [Value::Nodes(nodes)]) => {
                named(nodes, &|id| document.nodes[id].local_name().to_owned())
            }
            ("namespace-uri", [Value::Nodes(nodes)]) => {
                named(nodes, &|id| document.namespace_uri(id).to_owned())
            }
            ("boolean", [value]) => Value::Boolean(value.is_true()),
            ("not", [value]) => Value::Boolean(!value.is_true()),
            ("lang", [value]) => Value::Boolean(self.has_language(context.node, &self.text(value))),
            ("number", [value]) => Value::Number(number(value)),
            ("floor", [value]) => Value::Number(number(value).floor()),
            ("ceiling", [value]) => Value::Number(number(value).ceil()),
            ("round", [value]) => Value::Number(round(number(value))),
            ("substring", [text, start, length @ ..]) if length.len() <= 1 => {
                let (text, start) = (self.text(text), round(number(start)));
                let range =
                    start..length.first().map_or(f64::INFINITY, |length| start + round(number(length)));
                let inside = (1_u32..).zip(text.chars()).filter(|(at, _)| range.contains(&f64::from(*at)));
                Value::Text(inside.map(|(_, c)| c).collect())
            }
            ("id", [_]) => return Err(SqlError::not_built("the XPath function id()")),
            _ => string_function(name, &memory::collect(args.iter().map(|arg| Ok(self.text(arg))))?)?,
        })
    }

    fn has_language(&self, id: NodeId, wanted: &str) -> bool {
        let attributes = self.document.lineage(id).flat_map(|at| self.document.properties(at));
        let declared = attributes.map(|at| &self.document.nodes[at]).find(|it| it.name == "xml:lang");
        let [own, wanted] =
            [declared.map_or("", |it| &*it.value), wanted].map(|tag| tag.to_lowercase() + "-");
        declared.is_some() && own.starts_with(&wanted)
    }
}

fn string_function(name: &str, args: &[String]) -> Result<Value> {
    Ok(match (name, args) {
        ("string", [_]) | ("concat", [_, _, ..]) => {
            let _reservation = memory::reserve(args.iter().map(String::len).sum())?;
            Value::Text(args.concat())
        }
        ("string-length", [text]) => Value::Number(text.chars().count() as f64),
        ("starts-with", [text, part]) => Value::Boolean(text.starts_with(part.as_str())),
        ("contains", [text, part]) => Value::Boolean(text.contains(part.as_str())),
        ("substring-before", [text, part]) => {
            Value::Text(text.split_once(part.as_str()).unwrap_or_default().0.into())
        }
        ("substring-after", [text, part]) => {
            Value::Text(text.split_once(part.as_str()).unwrap_or_default().1.into())
        }
        ("normalize-space", [text]) => {
            let words = text.split(is_space).filter(|word| !word.is_empty());
            Value::Text(words.flat_map(|word| [" ", word]).skip(1).collect())
        }
        ("translate", [text, from, to]) => {
            let (mut replacements, mut to) = (FxHashMap::default(), to.chars());
            for c in from.chars() {
                replacements.entry(c).or_insert(to.next());
            }
            Value::Text(
                text.chars().filter_map(|c| replacements.get(&c).copied().unwrap_or(Some(c))).collect(),
            )
        }
        _ => return Err(failure(&format!("There is no function {name} with these arguments."))),
    })
}

fn in_order(mut nodes: Vec<NodeId>) -> Vec<NodeId> {
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}

/// Halves are rounded toward positive infinity.
fn round(number: f64) -> f64 {
    if number - number.floor() >= 0.5 { number.ceil() } else { number.floor() }
}

/// As libxml2, this accepts an exponent.
fn parse_number(text: &str) -> f64 {
    let text = text.trim_matches(is_space);
    let is_decimal =
        text.strip_prefix('-').unwrap_or(text).starts_with(|c: char| c.is_ascii_digit() || c == '.');
    text.parse().ok().filter(|_| is_decimal).unwrap_or(f64::NAN)
}

/// As libxml2, this prints about 15 digits, with an exponent for large and small numbers.
fn number_text(number: f64) -> String {
    let trimmed = |digits: &str| digits.trim_end_matches('0').trim_end_matches('.').to_owned();
    if !number.is_finite() {
        return number.to_string().replace("inf", "Infinity");
    }
    if f64::from(number as i32) == number {
        return (number as i32).to_string();
    }
    if (1e-5..=1e9).contains(&number.abs()) {
        let magnitude = number.abs().log10() as i32;
        let decimals = (15 - magnitude - i32::from(magnitude > 0)) as usize;
        return trimmed(&format!("{number:.decimals$}"));
    }
    let scientific = format!("{number:.14e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    format!("{}e{:+03}", trimmed(digits), exponent.parse::<i32>().unwrap_or_default())
}
