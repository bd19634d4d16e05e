//! The grammar of XPath 1.0 (<https://www.w3.org/TR/xpath-10/>).

use super::tree::{XML_NAMESPACE, is_space};

/// The deepest nesting of parentheses, predicates and arguments. It bounds the recursion of the parser and the evaluator.
const MAX_DEPTH: usize = 32;

/// An error is a text in the words of libxml2.
type Parsed<T> = Result<T, &'static str>;
const INVALID: &str = "Invalid expression";

pub(super) struct XPath {
    pub(super) expr: Expr,
    pub(super) uses_namespace_axis: bool,
}

pub(super) enum Expr {
    Literal(String),
    Number(f64),
    Root,
    Context,
    Call(String, Vec<Expr>),
    /// Operators of one precedence, applied from the left.
    Chain(Box<Expr>, Vec<(Operator, Expr)>),
    Filter(Box<Expr>, Vec<Expr>),
    Path(Box<Expr>, Vec<Step>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    Or,
    And,
    Compare(Comparison),
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Union,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The operators by rising precedence. Unary minus binds less than the last level only.
const LEVELS: [&[(&str, Operator)]; 7] = [
    &[("or", Operator::Or)],
    &[("and", Operator::And)],
    &[("=", Operator::Compare(Comparison::Equal)), ("!=", Operator::Compare(Comparison::NotEqual))],
    &[
        ("<=", Operator::Compare(Comparison::LessOrEqual)),
        ("<", Operator::Compare(Comparison::Less)),
        (">=", Operator::Compare(Comparison::GreaterOrEqual)),
        (">", Operator::Compare(Comparison::Greater)),
    ],
    &[("+", Operator::Add), ("-", Operator::Subtract)],
    &[("*", Operator::Multiply), ("div", Operator::Divide), ("mod", Operator::Modulo)],
    &[("|", Operator::Union)],
];

pub(super) struct Step {
    pub(super) axis: Axis,
    pub(super) test: NodeTest,
    pub(super) predicates: Vec<Expr>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Axis {
    Ancestor,
    AncestorOrSelf,
    Attribute,
    Child,
    Descendant,
    DescendantOrSelf,
    Following,
    FollowingSibling,
    Namespace,
    Parent,
    Preceding,
    PrecedingSibling,
    Itself,
}

const AXES: [(&str, Axis); 13] = [
    ("ancestor", Axis::Ancestor),
    ("ancestor-or-self", Axis::AncestorOrSelf),
    ("attribute", Axis::Attribute),
    ("child", Axis::Child),
    ("descendant", Axis::Descendant),
    ("descendant-or-self", Axis::DescendantOrSelf),
    ("following", Axis::Following),
    ("following-sibling", Axis::FollowingSibling),
    ("namespace", Axis::Namespace),
    ("parent", Axis::Parent),
    ("preceding", Axis::Preceding),
    ("preceding-sibling", Axis::PrecedingSibling),
    ("self", Axis::Itself),
];

pub(super) enum NodeTest {
    Any,
    Text,
    Comment,
    Instruction(Option<String>),
    /// `None` is a wildcard, and the empty URI stands for no namespace.
    Name {
        uri: Option<String>,
        local: Option<String>,
    },
}

impl Step {
    fn any(axis: Axis) -> Step {
        Step { axis, test: NodeTest::Any, predicates: vec![] }
    }
}

impl XPath {
    /// `namespaces` are the prefixes that the expression may use, with their URIs.
    pub(super) fn parse(text: &str, namespaces: &[(&str, &str)]) -> Parsed<XPath> {
        let mut parser = Parser { rest: text, namespaces, depth: 0, uses_namespace_axis: false };
        let expr = parser.expr()?;
        let path = XPath { expr, uses_namespace_axis: parser.uses_namespace_axis };
        if parser.peek().is_empty() { Ok(path) } else { Err(INVALID) }
    }
}

#[derive(Clone, Copy)]
struct Parser<'p> {
    rest: &'p str,
    namespaces: &'p [(&'p str, &'p str)],
    depth: usize,
    uses_namespace_axis: bool,
}

fn starts_name(c: char) -> bool {
    c.is_ascii_alphabetic() || c == '_' || !c.is_ascii()
}

impl<'p> Parser<'p> {
    fn expr(&mut self) -> Parsed<Expr> {
        if self.depth == MAX_DEPTH {
            return Err("Recursion limit exceeded");
        }
        self.depth += 1;
        let expr = self.level(0);
        self.depth -= 1;
        expr
    }

    fn level(&mut self, level: usize) -> Parsed<Expr> {
        let Some(operators) = LEVELS.get(level) else { return self.path() };
        let mut negations = vec![];
        while level == LEVELS.len() - 1 && self.take("-") {
            negations.push((Operator::Multiply, Expr::Number(-1.0)));
        }
        let (first, mut rest) = (self.level(level + 1)?, vec![]);
        while let Some((_, operator)) = operators.iter().find(|(token, _)| self.take(token)) {
            rest.push((*operator, self.level(level + 1)?));
        }
        rest.append(&mut negations);
        Ok(if rest.is_empty() { first } else { Expr::Chain(Box::new(first), rest) })
    }

    fn path(&mut self) -> Parsed<Expr> {
        let (start, mut steps) = if let Some(rest) = self.peek().strip_prefix('/') {
            if !rest.trim_start_matches(is_space).starts_with(|c| starts_name(c) || "/.@*".contains(c)) {
                self.rest = rest;
                return Ok(Expr::Root);
            }
            (Expr::Root, vec![])
        } else if let Some(primary) = self.primary()? {
            let predicates = self.predicates()?;
            (
                if predicates.is_empty() { primary } else { Expr::Filter(Box::new(primary), predicates) },
                vec![],
            )
        } else {
            (Expr::Context, vec![self.step()?])
        };
        loop {
            if self.take("//") {
                steps.push(Step::any(Axis::DescendantOrSelf));
            } else if !self.take("/") {
                return Ok(if steps.is_empty() { start } else { Expr::Path(Box::new(start), steps) });
            }
            steps.push(self.step()?);
        }
    }

    fn primary(&mut self) -> Parsed<Option<Expr>> {
        if self.take("(") {
            let inner = self.expr()?;
            return self.expect(")").map(|()| Some(inner));
        }
        if let Some(text) = self.literal()? {
            return Ok(Some(Expr::Literal(text)));
        }
        if self.rest.strip_prefix('.').unwrap_or(self.rest).starts_with(|c: char| c.is_ascii_digit()) {
            let mut previous = ' ';
            let digits = self.take_while(|c| {
                let starts_exponent = matches!(std::mem::replace(&mut previous, c), 'e' | 'E');
                c.is_ascii_digit()
                    || matches!(c, '.' | 'e' | 'E')
                    || starts_exponent && matches!(c, '+' | '-')
            });
            return digits.parse().map(|number| Some(Expr::Number(number))).map_err(|_| INVALID);
        }
        let is_function =
            |name: &str| !matches!(name, "node" | "text" | "comment" | "processing-instruction");
        let Some(name) = self.name_before("(", is_function) else { return Ok(None) };
        let mut args = vec![];
        while !self.take(")") {
            if !args.is_empty() {
                self.expect(",")?;
            }
            args.push(self.expr()?);
        }
        Ok(Some(Expr::Call(name.to_owned(), args)))
    }

    fn step(&mut self) -> Parsed<Step> {
        if self.take("..") {
            return Ok(Step::any(Axis::Parent));
        }
        if self.take(".") {
            return Ok(Step::any(Axis::Itself));
        }
        let axis = match self.name_before("::", |_| true) {
            Some(name) => AXES.iter().find(|(known, _)| *known == name).ok_or(INVALID)?.1,
            None if self.take("@") => Axis::Attribute,
            None => Axis::Child,
        };
        self.uses_namespace_axis |= axis == Axis::Namespace;
        Ok(Step { axis, test: self.node_test()?, predicates: self.predicates()? })
    }

    fn node_test(&mut self) -> Parsed<NodeTest> {
        if self.take("*") {
            return Ok(NodeTest::Name { uri: None, local: None });
        }
        let name = self.name()?;
        if self.take("(") {
            let test = match name {
                "node" => NodeTest::Any,
                "text" => NodeTest::Text,
                "comment" => NodeTest::Comment,
                "processing-instruction" => NodeTest::Instruction(self.literal()?),
                _ => return Err(INVALID),
            };
            return self.expect(")").map(|()| test);
        }
        if !self.take(":") {
            return Ok(NodeTest::Name { uri: Some(String::new()), local: Some(name.to_owned()) });
        }
        let mut known = self.namespaces.iter().copied().chain([("xml", XML_NAMESPACE)]);
        let (_, uri) = known.rfind(|(prefix, _)| *prefix == name).ok_or("Undefined namespace prefix")?;
        let local = if self.take("*") { None } else { Some(self.name()?.to_owned()) };
        Ok(NodeTest::Name { uri: Some(uri.to_owned()), local })
    }

    fn predicates(&mut self) -> Parsed<Vec<Expr>> {
        let mut predicates = vec![];
        while self.take("[") {
            predicates.push(self.expr()?);
            self.expect("]").map_err(|_| "Invalid predicate")?;
        }
        Ok(predicates)
    }

    fn literal(&mut self) -> Parsed<Option<String>> {
        let Some(quote) = ["'", "\""].into_iter().find(|quote| self.take(quote)) else { return Ok(None) };
        let (text, rest) = self.rest.split_once(quote).ok_or("Unfinished literal")?;
        self.rest = rest;
        Ok(Some(text.to_owned()))
    }

    /// Takes an accepted name and the token behind it, or nothing.
    fn name_before(&mut self, token: &str, accepts: impl Fn(&str) -> bool) -> Option<&'p str> {
        let mut ahead = *self;
        let name = ahead.name().ok().filter(|name| accepts(name) && ahead.take(token))?;
        *self = ahead;
        Some(name)
    }

    fn name(&mut self) -> Parsed<&'p str> {
        if !self.peek().starts_with(starts_name) {
            return Err(INVALID);
        }
        Ok(self.take_while(|c| starts_name(c) || c.is_ascii_digit() || matches!(c, '-' | '.')))
    }

    fn take_while(&mut self, mut belongs: impl FnMut(char) -> bool) -> &'p str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|c| !belongs(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Skips white space, and returns the rest.
    fn peek(&mut self) -> &'p str {
        self.rest = self.rest.trim_start_matches(is_space);
        self.rest
    }

    fn take(&mut self, token: &str) -> bool {
        self.peek().strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, token: &str) -> Parsed<()> {
        if self.take(token) { Ok(()) } else { Err(INVALID) }
    }
}
