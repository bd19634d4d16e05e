//! Runs a path over a value.
//!
//! What a path finds goes to a sink one by one, which may say that it has enough: `exists` stops at the first find, so
//! that an error behind it does not count, as in PostgreSQL. In the lax mode arrays are unwrapped where a step wants
//! their elements, and what is missing is nothing; the strict mode reports both.

use super::place;
use sql_types::types::json::Json;
use sql_types::types::jsonpath::{Expr, Method, Operator, Path, Step};
use sql_types::types::{Numeric, float};
use sql_types::{SqlError, SqlState};

/// Why a path ends early.
pub(super) enum Failure {
    /// The value is not as the path expects it: a predicate becomes unknown, and a caller may ignore it.
    Soft(SqlError),
    /// Anything else.
    Hard(SqlError),
}

type Found<T> = Result<T, Failure>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    More,
    Enough,
}

type Sink<'s> = &'s mut dyn FnMut(&Json) -> Found<Flow>;

fn soft(code: SqlState, message: impl Into<String>) -> Failure {
    Failure::Soft(SqlError::new(code, message))
}

/// One run: the path, the value that `$` is, and the variables.
pub(super) struct Run<'a> {
    pub(super) path: &'a Path,
    pub(super) root: &'a Json,
    pub(super) vars: &'a Json,
}

/// What an expression sees around it.
#[derive(Clone, Copy)]
struct Scope<'a> {
    /// `@`
    current: &'a Json,
    /// The length of the array whose subscripts are being computed.
    length: Option<usize>,
    /// Missing members and wrong kinds are nothing.
    lenient: bool,
}

/// True, false or unknown.
type Truth = Option<bool>;

impl Run<'_> {
    /// Puts everything that is found into a list.
    pub(super) fn collect(&self, found: &mut Vec<Json>) -> Found<()> {
        let scope = Scope { current: self.root, length: None, lenient: self.path.lax };
        self.walk(&self.path.root, scope, &mut |item| {
            found.push(item.clone());
            Ok(Flow::More)
        })?;
        Ok(())
    }

    /// Whether anything is found. The strict mode looks at everything, for errors.
    pub(super) fn exists(&self) -> Found<bool> {
        let scope = Scope { current: self.root, length: None, lenient: self.path.lax };
        self.finds(&self.path.root, scope)
    }

    fn finds(&self, expr: &Expr, scope: Scope<'_>) -> Found<bool> {
        // Where only the existence of a signed number matters, what is none is passed over.
        if let (true, Expr::Plus(inner) | Expr::Minus(inner)) = (self.path.lax, expr) {
            return Ok(self.unwrapped(inner, scope)?.iter().any(|item| matches!(item, Json::Number(_))));
        }
        let mut any = false;
        self.walk(expr, scope, &mut |_| {
            any = true;
            Ok(if self.path.lax { Flow::Enough } else { Flow::More })
        })?;
        Ok(any)
    }

    fn walk(&self, expr: &Expr, scope: Scope<'_>, sink: Sink<'_>) -> Found<Flow> {
        match expr {
            Expr::Null => sink(&Json::Null),
            Expr::Bool(value) => sink(&Json::Bool(*value)),
            Expr::Number(value) => sink(&Json::Number(value.clone())),
            Expr::Text(text) => sink(&Json::String(text.clone())),
            Expr::Variable(name) => sink(self.variable(name)?),
            Expr::Root => sink(self.root),
            Expr::Current => sink(scope.current),
            Expr::Last => match scope.length {
                Some(length) => sink(&Json::Number(Numeric::from_i64(length as i64 - 1))),
                None => Err(Failure::Hard(SqlError::internal("LAST outside of an array subscript"))),
            },
            Expr::Steps(head, steps) => {
                self.walk(head, scope, &mut |item| self.steps(steps, item, scope, self.path.lax, sink))
            }
            Expr::Binary(operator, left, right) if is_arithmetic(*operator) => {
                sink(&Json::Number(self.arithmetic(*operator, left, right, scope)?))
            }
            Expr::Plus(inner) | Expr::Minus(inner) => {
                let minus = matches!(expr, Expr::Minus(_));
                for item in self.unwrapped(inner, scope)? {
                    let Json::Number(number) = item else {
                        let sign = if minus { "-" } else { "+" };
                        return Err(soft(
                            SqlState::SQL_JSON_NUMBER_NOT_FOUND,
                            format!("operand of unary jsonpath operator {sign} is not a numeric value"),
                        ));
                    };
                    let number = if minus { number.negate() } else { number };
                    if sink(&Json::Number(number))? == Flow::Enough {
                        return Ok(Flow::Enough);
                    }
                }
                Ok(Flow::More)
            }
            predicate => sink(&self.truth(predicate, scope)?.map_or(Json::Null, Json::Bool)),
        }
    }

    fn variable(&self, name: &str) -> Found<&Json> {
        let members = if let Json::Object(members) = self.vars { &members[..] } else { &[] };
        members.iter().find(|(own, _)| own == name).map(|(_, value)| value).ok_or_else(|| {
            let message = format!("could not find jsonpath variable \"{name}\"");
            Failure::Hard(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        })
    }

    /// The items of an expression, arrays replaced by their elements in the lax mode.
    fn unwrapped(&self, expr: &Expr, scope: Scope<'_>) -> Found<Vec<Json>> {
        let mut found = Vec::new();
        self.walk(expr, scope, &mut |item| {
            match item {
                Json::Array(items) if self.path.lax => found.extend(items.iter().cloned()),
                item => found.push(item.clone()),
            }
            Ok(Flow::More)
        })?;
        Ok(found)
    }

    fn arithmetic(&self, operator: Operator, left: &Expr, right: &Expr, scope: Scope<'_>) -> Found<Numeric> {
        let operand = |side: &str, expr: &Expr| match &self.unwrapped(expr, scope)?[..] {
            [Json::Number(number)] => Ok(number.clone()),
            _ => Err(soft(
                SqlState::SINGLETON_SQL_JSON_ITEM_REQUIRED,
                format!(
                    "{side} operand of jsonpath operator {} is not a single numeric value",
                    operator.symbol()
                ),
            )),
        };
        let (left, right) = (operand("left", left)?, operand("right", right)?);
        let result = match operator {
            Operator::Add => left.add(&right),
            Operator::Subtract => left.sub(&right),
            Operator::Multiply => left.mul(&right),
            Operator::Divide => left.div(&right),
            _ => left.rem(&right),
        };
        result.map_err(Failure::Soft)
    }

    /// Takes the steps from an item on. `unwrap`: an array stands for its elements where a step wants no array.
    fn steps(
        &self,
        steps: &[Step],
        item: &Json,
        scope: Scope<'_>,
        unwrap: bool,
        sink: Sink<'_>,
    ) -> Found<Flow> {
        let Some((step, rest)) = steps.split_first() else { return sink(item) };
        let lax = self.path.lax;
        let wants_elements = !matches!(
            step,
            Step::AnyElement
                | Step::Elements(_)
                | Step::AnyLevel(..)
                | Step::Method(Method::Type | Method::Size)
        );
        if let (true, true, Json::Array(items)) = (unwrap, wants_elements, item) {
            return each(items, &mut |item| self.steps(steps, item, scope, false, sink));
        }
        let mut next = |item: &Json| self.steps(rest, item, scope, lax, sink);
        match (step, item) {
            (Step::Key(key), Json::Object(members)) => match members.iter().find(|(own, _)| own == key) {
                Some((_, value)) => next(value),
                None => missing(scope, SqlState::SQL_JSON_MEMBER_NOT_FOUND, || {
                    format!("JSON object does not contain key \"{key}\"")
                }),
            },
            (Step::Key(_), _) => missing(scope, SqlState::SQL_JSON_MEMBER_NOT_FOUND, || {
                "jsonpath member accessor can only be applied to an object".to_owned()
            }),
            (Step::AnyKey, Json::Object(members)) => each(members.iter().map(|(_, value)| value), &mut next),
            (Step::AnyKey, _) => missing(scope, SqlState::SQL_JSON_OBJECT_NOT_FOUND, || {
                "jsonpath wildcard member accessor can only be applied to an object".to_owned()
            }),
            (Step::AnyElement, Json::Array(items)) => each(items, &mut next),
            (Step::AnyElement, item) if lax => next(item),
            (Step::AnyElement, _) => missing(scope, SqlState::SQL_JSON_ARRAY_NOT_FOUND, || {
                "jsonpath wildcard array accessor can only be applied to an array".to_owned()
            }),
            (Step::Elements(subscripts), item) => match item {
                Json::Array(items) => self.elements(subscripts, items, scope, &mut next),
                item if lax => self.elements(subscripts, std::slice::from_ref(item), scope, &mut next),
                _ => missing(scope, SqlState::SQL_JSON_ARRAY_NOT_FOUND, || {
                    "jsonpath array accessor can only be applied to an array".to_owned()
                }),
            },
            (Step::AnyLevel(first, last), item) => {
                let scope = Scope { lenient: true, ..scope };
                let mut next = |item: &Json| self.steps(rest, item, scope, lax, sink);
                if *first == 0 && next(item)? == Flow::Enough {
                    return Ok(Flow::Enough);
                }
                if *last == 0 { Ok(Flow::More) } else { levels(item, 1, (*first, *last), &mut next) }
            }
            (Step::Filter(filter), item) => {
                let inner = Scope { current: item, ..scope };
                match self.truth(filter, inner)? {
                    Some(true) => next(item),
                    _ => Ok(Flow::More),
                }
            }
            (Step::Method(Method::KeyValue), Json::Object(members)) => {
                let id = Json::Number(Numeric::from_i64(place::of(self.root, item)));
                each(members, &mut |(key, value)| {
                    next(&Json::Object(vec![
                        ("id".to_owned(), id.clone()),
                        ("key".to_owned(), Json::String(key.clone())),
                        ("value".to_owned(), value.clone()),
                    ]))
                })
            }
            (Step::Method(method), item) => match self.method(*method, item, scope)? {
                Some(value) => next(&value),
                None => Ok(Flow::More),
            },
        }
    }

    fn elements(
        &self,
        subscripts: &[(Expr, Option<Expr>)],
        items: &[Json],
        scope: Scope<'_>,
        next: Sink<'_>,
    ) -> Found<Flow> {
        let inner = Scope { length: Some(items.len()), ..scope };
        for (from, to) in subscripts {
            let from = self.subscript(from, inner)?;
            let to = to.as_ref().map_or(Ok(from), |to| self.subscript(to, inner))?;
            let last = items.len() as i64 - 1;
            if !scope.lenient && (from < 0 || from > to || to > last) {
                return Err(soft(
                    SqlState::INVALID_SQL_JSON_SUBSCRIPT,
                    "jsonpath array subscript is out of bounds",
                ));
            }
            for at in from.max(0)..=to.min(last) {
                if next(&items[at as usize])? == Flow::Enough {
                    return Ok(Flow::Enough);
                }
            }
        }
        Ok(Flow::More)
    }

    fn subscript(&self, expr: &Expr, scope: Scope<'_>) -> Found<i64> {
        let mut found = Vec::new();
        self.walk(expr, scope, &mut |item| {
            found.push(item.clone());
            Ok(Flow::More)
        })?;
        let [Json::Number(number)] = &found[..] else {
            let message = "jsonpath array subscript is not a single numeric value";
            return Err(soft(SqlState::INVALID_SQL_JSON_SUBSCRIPT, message));
        };
        let whole = number.trunc(0).to_i64().filter(|at| i32::try_from(*at).is_ok());
        whole.ok_or_else(|| {
            soft(SqlState::INVALID_SQL_JSON_SUBSCRIPT, "jsonpath array subscript is out of integer range")
        })
    }

    fn method(&self, method: Method, item: &Json, scope: Scope<'_>) -> Found<Option<Json>> {
        let wrong = |code, of: &str| {
            soft(code, format!("jsonpath item method .{}() can only be applied to {of}", method.name()))
        };
        Ok(Some(match (method, item) {
            (Method::Type, item) => Json::String(crate::json::access::type_name(item).to_owned()),
            (Method::Size, Json::Array(items)) => Json::Number(Numeric::from_i64(items.len() as i64)),
            (Method::Size, _) if self.path.lax => Json::Number(Numeric::from_i64(1)),
            (Method::Size, _) if scope.lenient => return Ok(None),
            (Method::Size, _) => return Err(wrong(SqlState::SQL_JSON_ARRAY_NOT_FOUND, "an array")),
            (Method::Abs, Json::Number(number)) => Json::Number(number.abs()),
            (Method::Floor, Json::Number(number)) => Json::Number(number.floor().map_err(Failure::Soft)?),
            (Method::Ceiling, Json::Number(number)) => Json::Number(number.ceil().map_err(Failure::Soft)?),
            (Method::Double, Json::Number(_) | Json::String(_)) => double(item)?,
            (Method::Double, _) => {
                return Err(wrong(SqlState::NON_NUMERIC_SQL_JSON_ITEM, "a string or numeric value"));
            }
            (Method::KeyValue, _) => return Err(wrong(SqlState::SQL_JSON_OBJECT_NOT_FOUND, "an object")),
            (Method::DateTime, _) => {
                return Err(Failure::Hard(SqlError::not_built("the jsonpath method datetime()")));
            }
            _ => return Err(wrong(SqlState::NON_NUMERIC_SQL_JSON_ITEM, "a numeric value")),
        }))
    }

    /// A predicate; a soft error in it makes it unknown.
    fn truth(&self, expr: &Expr, scope: Scope<'_>) -> Found<Truth> {
        let known = |result: Found<bool>| match result {
            Ok(value) => Ok(Some(value)),
            Err(Failure::Soft(_)) => Ok(None),
            Err(hard) => Err(hard),
        };
        match expr {
            Expr::Binary(Operator::And, left, right) => match self.truth(left, scope)? {
                Some(false) => Ok(Some(false)),
                left => Ok(match self.truth(right, scope)? {
                    Some(true) => left,
                    right => right,
                }),
            },
            Expr::Binary(Operator::Or, left, right) => match self.truth(left, scope)? {
                Some(true) => Ok(Some(true)),
                left => Ok(match self.truth(right, scope)? {
                    Some(false) => left,
                    right => right,
                }),
            },
            Expr::Not(inner) => Ok(self.truth(inner, scope)?.map(|value| !value)),
            Expr::IsUnknown(inner) => Ok(Some(self.truth(inner, scope)?.is_none())),
            Expr::Exists(inner) => known(self.finds(inner, scope)),
            Expr::LikeRegex { value, pattern, flags } => {
                self.any_pair(value, None, scope, &|value, _| match value {
                    Json::String(text) => sql_types::regex::like_regex(pattern, flags, text).ok(),
                    _ => None,
                })
            }
            Expr::Binary(Operator::StartsWith, left, right) => {
                self.any_pair(left, Some(right), scope, &|left, right| match (left, right) {
                    (Json::String(text), Json::String(start)) => Some(text.starts_with(start.as_str())),
                    _ => None,
                })
            }
            Expr::Binary(operator, left, right) => {
                self.any_pair(left, Some(right), scope, &|left, right| compare(*operator, left, right))
            }
            _ => Err(Failure::Hard(SqlError::internal("a jsonpath value where a predicate stands"))),
        }
    }

    /// Whether a test holds for any pair of items from the two sides. The strict mode looks at all of them: one that
    /// cannot be compared makes the answer unknown.
    fn any_pair(
        &self,
        left: &Expr,
        right: Option<&Expr>,
        scope: Scope<'_>,
        test: &dyn Fn(&Json, &Json) -> Truth,
    ) -> Found<Truth> {
        let items = |expr: &Expr| match self.unwrapped(expr, scope) {
            Ok(items) => Ok(Some(items)),
            Err(Failure::Soft(_)) => Ok(None),
            Err(hard) => Err(hard),
        };
        let Some(lefts) = items(left)? else { return Ok(None) };
        let Some(rights) = right.map_or(Ok(Some(vec![Json::Null])), items)? else { return Ok(None) };
        let (mut any, mut unknown) = (false, false);
        for pair in lefts.iter().flat_map(|left| rights.iter().map(move |right| (left, right))) {
            match test(pair.0, pair.1) {
                Some(true) if self.path.lax => return Ok(Some(true)),
                Some(true) => any = true,
                Some(false) => {}
                None if !self.path.lax => return Ok(None),
                None => unknown = true,
            }
        }
        Ok(if any { Some(true) } else { (!unknown).then_some(false) })
    }
}

fn is_arithmetic(operator: Operator) -> bool {
    matches!(
        operator,
        Operator::Add | Operator::Subtract | Operator::Multiply | Operator::Divide | Operator::Modulo
    )
}

/// Nothing in a lenient place, else an error.
fn missing(scope: Scope<'_>, code: SqlState, message: impl Fn() -> String) -> Found<Flow> {
    if scope.lenient { Ok(Flow::More) } else { Err(soft(code, message())) }
}

fn each<T>(items: impl IntoIterator<Item = T>, next: &mut dyn FnMut(T) -> Found<Flow>) -> Found<Flow> {
    for item in items {
        if next(item)? == Flow::Enough {
            return Ok(Flow::Enough);
        }
    }
    Ok(Flow::More)
}

/// The values inside a container, between two depths; `last` alone means those that contain nothing.
fn levels(item: &Json, level: u32, (first, last): (u32, u32), next: Sink<'_>) -> Found<Flow> {
    let children: Vec<&Json> = match item {
        Json::Array(items) => items.iter().collect(),
        Json::Object(members) => members.iter().map(|(_, value)| value).collect(),
        _ => return Ok(Flow::More),
    };
    for child in children {
        let container = matches!(child, Json::Array(_) | Json::Object(_));
        let leaf = first == u32::MAX && last == u32::MAX && !container;
        if (level >= first || leaf) && next(child)? == Flow::Enough {
            return Ok(Flow::Enough);
        }
        if level < last && container && levels(child, level + 1, (first, last), next)? == Flow::Enough {
            return Ok(Flow::Enough);
        }
    }
    Ok(Flow::More)
}

fn double(item: &Json) -> Found<Json> {
    let message = match item {
        Json::Number(_) => {
            "numeric argument of jsonpath item method .double() is out of range for type double precision"
        }
        _ => {
            "string argument of jsonpath item method .double() is not a valid representation of a double precision number"
        }
    };
    let wrong = || soft(SqlState::NON_NUMERIC_SQL_JSON_ITEM, message);
    let value = match item {
        Json::Number(number) => float::float8_in(&number.to_string()),
        Json::String(text) => float::float8_in(text),
        _ => return Err(wrong()),
    };
    let value = value.ok().filter(|value| value.is_finite()).ok_or_else(wrong)?;
    Numeric::from_f64(value).map(Json::Number).map_err(Failure::Soft)
}

/// Scalars of one kind compare; null with anything else is only unequal; the rest is unknown.
fn compare(operator: Operator, left: &Json, right: &Json) -> Truth {
    let order = match (left, right) {
        (Json::Null, Json::Null) => std::cmp::Ordering::Equal,
        (Json::Null, _) | (_, Json::Null) => return Some(operator == Operator::NotEqual),
        (Json::Bool(a), Json::Bool(b)) => a.cmp(b),
        (Json::Number(a), Json::Number(b)) => a.compare(b),
        (Json::String(a), Json::String(b)) => a.encode_utf16().cmp(b.encode_utf16()),
        _ => return None,
    };
    Some(match operator {
        Operator::Equal => order.is_eq(),
        Operator::NotEqual => order.is_ne(),
        Operator::Less => order.is_lt(),
        Operator::Greater => order.is_gt(),
        Operator::LessOrEqual => order.is_le(),
        _ => order.is_ge(),
    })
}
