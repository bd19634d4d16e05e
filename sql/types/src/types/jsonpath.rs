//! jsonpath: `$.a[*] ? (@ > 1)`. A value is the path's text as PostgreSQL prints it.
//!
//! Binary format: version byte 1, then the text. `parse` reads a path, and `mutability` says whether an index may use it.
//! Running one is `sql_functions::json::path`.

mod mutability;
mod parse;

use super::family::TypeFamily;
use super::{Datum, json};
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::JSONPATH],
    input: |_, _, text| Ok(Datum::text(Path::parse(text)?.to_string())),
    output: |_, _, value, out| out.extend_from_slice(shown(value).as_bytes()),
    recv: |io, ty, bytes| match bytes {
        [1, path @ ..] => io.input(super::TypeRef::of(ty), &io.received(path)?),
        [version, ..] => {
            let message = format!("unsupported jsonpath version number: {version}");
            Err(SqlError::new(SqlState::INTERNAL_ERROR, message))
        }
        [] => Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "no data left in message")),
    },
    send: |io, _, value, out| {
        out.push(1);
        io.fmt.client_encoding.put(shown(value), out);
    },
};

fn shown(value: &Datum) -> &str {
    match value {
        Datum::Text(path) => path,
        _ => "",
    }
}

/// A path: its mode and expression.
#[derive(Clone, Debug)]
pub struct Path {
    /// `lax` unwraps arrays and passes over what is missing; `strict` does not.
    pub lax: bool,
    pub root: Expr,
}

/// An expression or predicate.
#[derive(Clone, Debug)]
pub enum Expr {
    Null,
    Bool(bool),
    /// A number as written.
    Number(super::Numeric),
    Text(String),
    /// `$name`
    Variable(String),
    /// `$`
    Root,
    /// `@`
    Current,
    /// The last subscript of the array around it.
    Last,
    Binary(Operator, Box<Expr>, Box<Expr>),
    Plus(Box<Expr>),
    Minus(Box<Expr>),
    Not(Box<Expr>),
    IsUnknown(Box<Expr>),
    Exists(Box<Expr>),
    LikeRegex {
        value: Box<Expr>,
        pattern: String,
        flags: String,
    },
    /// Steps from a value on.
    Steps(Box<Expr>, Vec<Step>),
}

/// One accessor.
#[derive(Clone, Debug)]
pub enum Step {
    Key(String),
    AnyKey,
    AnyElement,
    /// Subscripts, each one place or a range.
    Elements(Vec<(Expr, Option<Expr>)>),
    /// `.**{first to last}`; `u32::MAX` is `last`.
    AnyLevel(u32, u32),
    Method(Method),
    /// `.datetime()`, with its template if it has one.
    DateTime(Option<String>),
    /// `.decimal()`, with its precision and scale if it has them.
    Decimal(Vec<super::Numeric>),
    /// `.date()`, `.time()` and the like, with the precision of the seconds.
    Temporal(TemporalType, Option<super::Numeric>),
    Filter(Expr),
}

/// The result of a method that converts a string to a date or time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TemporalType {
    Date,
    Time,
    TimeTz,
    Timestamp,
    TimestampTz,
}

impl TemporalType {
    pub fn method(self) -> &'static str {
        match self {
            TemporalType::Date => "date",
            TemporalType::Time => "time",
            TemporalType::TimeTz => "time_tz",
            TemporalType::Timestamp => "timestamp",
            TemporalType::TimestampTz => "timestamp_tz",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Type,
    Size,
    Abs,
    Floor,
    Ceiling,
    Double,
    KeyValue,
    Bigint,
    Boolean,
    Integer,
    Number,
    String,
}

impl Method {
    pub fn name(self) -> &'static str {
        match self {
            Method::Type => "type",
            Method::Size => "size",
            Method::Abs => "abs",
            Method::Floor => "floor",
            Method::Ceiling => "ceiling",
            Method::Double => "double",
            Method::KeyValue => "keyvalue",
            Method::Bigint => "bigint",
            Method::Boolean => "boolean",
            Method::Integer => "integer",
            Method::Number => "number",
            Method::String => "string",
        }
    }
}

/// Operators with two operands, from the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    Greater,
    LessOrEqual,
    GreaterOrEqual,
    StartsWith,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
}

impl Operator {
    pub fn symbol(self) -> &'static str {
        match self {
            Operator::Or => "||",
            Operator::And => "&&",
            Operator::Equal => "==",
            Operator::NotEqual => "!=",
            Operator::Less => "<",
            Operator::Greater => ">",
            Operator::LessOrEqual => "<=",
            Operator::GreaterOrEqual => ">=",
            Operator::StartsWith => "starts with",
            Operator::Add => "+",
            Operator::Subtract => "-",
            Operator::Multiply => "*",
            Operator::Divide => "/",
            Operator::Modulo => "%",
        }
    }

    fn is_comparison(self) -> bool {
        self.binding() == Operator::Equal.binding() && self != Operator::StartsWith
    }

    fn binding(self) -> u8 {
        match self {
            Operator::Or => 0,
            Operator::And => 1,
            Operator::Add | Operator::Subtract => 3,
            Operator::Multiply | Operator::Divide | Operator::Modulo => 4,
            _ => 2,
        }
    }
}

impl Path {
    /// Reads a path. Fails with 42601 as PostgreSQL's grammar does.
    pub fn parse(text: &str) -> Result<Path> {
        parse::parse(text)
    }
}

impl Expr {
    fn binding(&self) -> u8 {
        match self {
            Expr::Binary(operator, ..) => operator.binding(),
            Expr::Plus(_) | Expr::Minus(_) => 5,
            _ => 6,
        }
    }

    fn write(&self, brackets: bool, out: &mut Vec<u8>) {
        let put = |out: &mut Vec<u8>, text: &str| out.extend_from_slice(text.as_bytes());
        let open = |out: &mut Vec<u8>| {
            if brackets {
                out.push(b'(')
            }
        };
        let close = |out: &mut Vec<u8>| {
            if brackets {
                out.push(b')')
            }
        };
        // An operand is bracketed when it does not bind more tightly than the operator around it.
        let operand = |e: &Expr, out: &mut Vec<u8>| e.write(e.binding() <= self.binding(), out);
        match self {
            Expr::Null => put(out, "null"),
            Expr::Bool(value) => put(out, if *value { "true" } else { "false" }),
            Expr::Number(value) => put(out, &value.to_string()),
            Expr::Text(text) => json::quote(text, out),
            Expr::Variable(name) => {
                out.push(b'$');
                json::quote(name, out);
            }
            Expr::Root => out.push(b'$'),
            Expr::Current => out.push(b'@'),
            Expr::Last => put(out, "last"),
            Expr::Binary(operator, left, right) => {
                open(out);
                operand(left, out);
                put(out, &format!(" {} ", operator.symbol()));
                operand(right, out);
                close(out);
            }
            Expr::Plus(inner) | Expr::Minus(inner) => {
                open(out);
                out.push(if matches!(self, Expr::Plus(_)) { b'+' } else { b'-' });
                operand(inner, out);
                close(out);
            }
            Expr::Not(inner) => {
                put(out, "!(");
                inner.write(false, out);
                out.push(b')');
            }
            Expr::IsUnknown(inner) => {
                out.push(b'(');
                inner.write(false, out);
                put(out, ") is unknown");
            }
            Expr::Exists(inner) => {
                put(out, "exists (");
                inner.write(false, out);
                out.push(b')');
            }
            Expr::LikeRegex { value, pattern, flags } => {
                open(out);
                operand(value, out);
                put(out, " like_regex ");
                json::quote(pattern, out);
                if !flags.is_empty() {
                    put(out, &format!(" flag \"{flags}\""));
                }
                close(out);
            }
            Expr::Steps(head, steps) => {
                match &**head {
                    Expr::Number(value) => put(out, &format!("({value})")),
                    head => head.write(true, out),
                }
                steps.iter().for_each(|step| step.write(out));
            }
        }
    }
}

impl Step {
    fn write(&self, out: &mut Vec<u8>) {
        let put = |out: &mut Vec<u8>, text: &str| out.extend_from_slice(text.as_bytes());
        match self {
            Step::Key(key) => {
                out.push(b'.');
                json::quote(key, out);
            }
            Step::AnyKey => put(out, ".*"),
            Step::AnyElement => put(out, "[*]"),
            Step::Elements(items) => {
                out.push(b'[');
                for (at, (from, to)) in items.iter().enumerate() {
                    if at > 0 {
                        out.push(b',');
                    }
                    from.write(false, out);
                    if let Some(to) = to {
                        put(out, " to ");
                        to.write(false, out);
                    }
                }
                out.push(b']');
            }
            Step::AnyLevel(first, last) => put(out, &format!(".**{}", levels(*first, *last))),
            Step::Method(method) => put(out, &format!(".{}()", method.name())),
            Step::DateTime(template) => {
                put(out, ".datetime(");
                template.iter().for_each(|template| json::quote(template, out));
                out.push(b')');
            }
            Step::Decimal(modifiers) => {
                let modifiers: Vec<String> = modifiers.iter().map(ToString::to_string).collect();
                put(out, &format!(".decimal({})", modifiers.join(",")));
            }
            Step::Temporal(ty, precision) => {
                let precision = precision.as_ref().map(ToString::to_string).unwrap_or_default();
                put(out, &format!(".{}({precision})", ty.method()));
            }
            Step::Filter(filter) => {
                put(out, "?(");
                filter.write(false, out);
                out.push(b')');
            }
        }
    }
}

fn levels(first: u32, last: u32) -> String {
    let shown = |level: u32| if level == u32::MAX { "last".to_owned() } else { level.to_string() };
    match (first, last) {
        (0, u32::MAX) => String::new(),
        (first, last) if first == last => format!("{{{}}}", shown(first)),
        (first, last) => format!("{{{} to {}}}", shown(first), shown(last)),
    }
}

impl std::fmt::Display for Path {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = Vec::new();
        self.root.write(true, &mut out);
        f.write_str(if self.lax { "" } else { "strict " })?;
        f.write_str(&String::from_utf8_lossy(&out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_as_postgres() {
        for (text, shown) in [
            ("$.a.b[*]", "$.\"a\".\"b\"[*]"),
            ("strict $ . \"x y\"", "strict $.\"x y\""),
            ("lax $[1, 2 to last]", "$[1,2 to last]"),
            (
                "$.a ? (@.b > 1 && @.c == \"x\" || !exists(@.d))",
                "$.\"a\"?(@.\"b\" > 1 && @.\"c\" == \"x\" || !(exists (@.\"d\")))",
            ),
            ("$.a + 1 * 2", "($.\"a\" + 1 * 2)"),
            ("($.a + 1) * 2", "(($.\"a\" + 1) * 2)"),
            ("-$.a", "(-$.\"a\")"),
            ("$.**{2 to last}.a", "$.**{2 to last}.\"a\""),
            ("$.* ? (@ like_regex \"^a\" flag \"i\")", "$.*?(@ like_regex \"^a\" flag \"i\")"),
            ("($.a == 1) is unknown", "($.\"a\" == 1) is unknown"),
            ("$v.size()", "$\"v\".size()"),
            ("(1.5).type()", "(1.5).type()"),
        ] {
            let found = Path::parse(text).map_or_else(|e| e.message().to_owned(), |path| path.to_string());
            assert_eq!(found, shown, "{text}");
        }
        for bad in ["", "$.", "$ ? @", "last", "@", "$.a &&"] {
            assert!(Path::parse(bad).is_err(), "{bad}");
        }
        let long = "1+".repeat(1_000_000) + "1";
        assert!(Path::parse(&long).is_err(), "a chain that would fill the stack");
    }
}
