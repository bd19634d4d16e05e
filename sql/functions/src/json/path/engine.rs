//! Runs a path over a value.
//!
//! Matches go one by one to a sink, which can stop the evaluation: `exists` stops at the first match, so that a later error is
//! not raised, as in PostgreSQL. In the lax mode arrays are unwrapped where a step wants their elements, and missing items are
//! skipped; the strict mode reports both.

use super::temporal::{self, Zone};
use super::{convert, place};
use crate::KernelContext;
use crate::format::{DateTimeValue, Template};
use sql_types::interrupt;
use sql_types::types::json::Json;
use sql_types::types::jsonpath::{Expr, Method, Operator, Path, Step};
use sql_types::types::{Numeric, float};
use sql_types::{SqlError, SqlState};

/// Why a path ends early.
pub(in crate::json) enum Failure {
    /// The value is not as the path expects it: a predicate becomes unknown, and a caller may ignore it.
    Soft(SqlError),
    /// Anything else.
    Hard(SqlError),
}

pub(in crate::json) type Found<T> = Result<T, Failure>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    More,
    Enough,
}

/// What a path finds. A date or time has its text for a value.
#[derive(Clone, Copy)]
struct Item<'j> {
    value: &'j Json,
    temporal: Option<DateTimeValue>,
}

impl<'j> Item<'j> {
    /// The value, unless it is a date or time.
    fn untimed(self) -> Option<&'j Json> {
        self.temporal.is_none().then_some(self.value)
    }
}

fn plain(value: &Json) -> Item<'_> {
    Item { value, temporal: None }
}

/// An owned item.
pub(in crate::json) type OwnedItem = (Json, Option<DateTimeValue>);

type Sink<'s> = &'s mut dyn FnMut(Item<'_>) -> Found<Flow>;

/// A sink for the values inside a container.
type Values<'s> = &'s mut dyn FnMut(&Json) -> Found<Flow>;

fn soft(code: SqlState, message: impl Into<String>) -> Failure {
    Failure::Soft(SqlError::new(code, message))
}

/// One run: the path, the value that `$` is, and the variables.
pub(in crate::json) struct Run<'a> {
    pub(in crate::json) cx: &'a KernelContext<'a>,
    pub(in crate::json) zone: Zone,
    pub(in crate::json) path: &'a Path,
    pub(in crate::json) root: &'a Json,
    pub(in crate::json) vars: &'a Json,
    /// For each member of `vars`, the date or time that it is. May be empty.
    pub(in crate::json) times: &'a [Option<DateTimeValue>],
}

/// What an expression sees around it.
#[derive(Clone, Copy)]
struct Scope<'a> {
    /// `@`
    current: Item<'a>,
    /// The length of the array whose subscripts are being computed.
    length: Option<usize>,
    /// Missing members and type mismatches yield no items.
    lenient: bool,
}

/// True, false or unknown.
type Truth = Option<bool>;

impl Run<'_> {
    /// Puts everything that is found into a list.
    pub(in crate::json) fn collect(&self, found: &mut Vec<Json>) -> Found<()> {
        self.for_each(&mut |item| found.push(item.value.clone()))
    }

    /// Everything that is found, dates and times with their meaning.
    pub(in crate::json) fn items(&self) -> Found<Vec<OwnedItem>> {
        let mut found = Vec::new();
        self.for_each(&mut |item| found.push((item.value.clone(), item.temporal)))?;
        Ok(found)
    }

    fn for_each(&self, visit: &mut dyn FnMut(Item<'_>)) -> Found<()> {
        let scope = Scope { current: plain(self.root), length: None, lenient: self.path.lax };
        self.walk(&self.path.root, scope, &mut |item| {
            sql_types::memory::check().map_err(Failure::Hard)?;
            visit(item);
            Ok(Flow::More)
        })?;
        Ok(())
    }

    /// Whether anything is found. The strict mode looks at everything, for errors.
    pub(in crate::json) fn exists(&self) -> Found<bool> {
        let scope = Scope { current: plain(self.root), length: None, lenient: self.path.lax };
        self.finds(&self.path.root, scope)
    }

    fn finds(&self, expr: &Expr, scope: Scope<'_>) -> Found<bool> {
        // Where only the existence of a signed number matters, what is none is passed over.
        if let (true, Expr::Plus(inner) | Expr::Minus(inner)) = (self.path.lax, expr) {
            return Ok(self.unwrapped(inner, scope)?.iter().any(|item| matches!(item.0, Json::Number(_))));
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
            Expr::Null => sink(plain(&Json::Null)),
            Expr::Bool(value) => sink(plain(&Json::Bool(*value))),
            Expr::Number(value) => sink(plain(&Json::Number(value.clone()))),
            Expr::Text(text) => sink(plain(&Json::String(text.clone()))),
            Expr::Variable(name) => sink(self.variable(name)?),
            Expr::Root => sink(plain(self.root)),
            Expr::Current => sink(scope.current),
            Expr::Last => match scope.length {
                Some(length) => sink(plain(&Json::Number(Numeric::from_i64(length as i64 - 1)))),
                None => Err(Failure::Hard(SqlError::internal("LAST outside of an array subscript"))),
            },
            Expr::Steps(head, steps) => {
                self.walk(head, scope, &mut |item| self.steps(steps, item, scope, self.path.lax, sink))
            }
            Expr::Binary(operator, left, right) if is_arithmetic(*operator) => {
                sink(plain(&Json::Number(self.arithmetic(*operator, left, right, scope)?)))
            }
            Expr::Plus(inner) | Expr::Minus(inner) => {
                let minus = matches!(expr, Expr::Minus(_));
                for (item, _) in self.unwrapped(inner, scope)? {
                    let Json::Number(number) = item else {
                        let sign = if minus { "-" } else { "+" };
                        return Err(soft(
                            SqlState::SQL_JSON_NUMBER_NOT_FOUND,
                            format!("operand of unary jsonpath operator {sign} is not a numeric value"),
                        ));
                    };
                    let number = if minus { number.negate() } else { number };
                    if sink(plain(&Json::Number(number)))? == Flow::Enough {
                        return Ok(Flow::Enough);
                    }
                }
                Ok(Flow::More)
            }
            predicate => sink(plain(&self.truth(predicate, scope)?.map_or(Json::Null, Json::Bool))),
        }
    }

    fn variable(&self, name: &str) -> Found<Item<'_>> {
        let members = if let Json::Object(members) = self.vars { &members[..] } else { &[] };
        let item =
            |at: usize| Item { value: &members[at].1, temporal: self.times.get(at).copied().flatten() };
        members.iter().position(|(own, _)| own == name).map(item).ok_or_else(|| {
            let message = format!("could not find jsonpath variable \"{name}\"");
            Failure::Hard(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        })
    }

    /// The items of an expression, arrays replaced by their elements in the lax mode.
    fn unwrapped(&self, expr: &Expr, scope: Scope<'_>) -> Found<Vec<OwnedItem>> {
        let mut found = Vec::new();
        self.walk(expr, scope, &mut |item| {
            sql_types::memory::check().map_err(Failure::Hard)?;
            match item.value {
                Json::Array(items) if self.path.lax => {
                    found.extend(items.iter().map(|item| (item.clone(), None)))
                }
                value => found.push((value.clone(), item.temporal)),
            }
            Ok(Flow::More)
        })?;
        Ok(found)
    }

    fn arithmetic(&self, operator: Operator, left: &Expr, right: &Expr, scope: Scope<'_>) -> Found<Numeric> {
        let operand = |side: &str, expr: &Expr| match &self.unwrapped(expr, scope)?[..] {
            [(Json::Number(number), _)] => Ok(number.clone()),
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
        found: Item<'_>,
        scope: Scope<'_>,
        unwrap: bool,
        sink: Sink<'_>,
    ) -> Found<Flow> {
        sql_types::stack::check().and_then(|()| interrupt::check(1)).map_err(Failure::Hard)?;
        let Some((step, rest)) = steps.split_first() else { return sink(found) };
        let (item, lax) = (found.value, self.path.lax);
        let wants_elements = !matches!(
            step,
            Step::AnyElement
                | Step::Elements(_)
                | Step::AnyLevel(..)
                | Step::Method(Method::Type | Method::Size)
        );
        if let (true, true, Json::Array(items)) = (unwrap, wants_elements, item) {
            return each(items, &mut |item| self.steps(steps, plain(item), scope, false, sink));
        }
        // Steps that hand on the item itself hand on its meaning too.
        let same = |value: &Json| found.temporal.filter(|_| std::ptr::eq(value, item));
        let mut next =
            |value: &Json| self.steps(rest, Item { value, temporal: same(value) }, scope, lax, sink);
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
                let mut next =
                    |value: &Json| self.steps(rest, Item { value, temporal: same(value) }, scope, lax, sink);
                if *first == 0 && next(item)? == Flow::Enough {
                    return Ok(Flow::Enough);
                }
                if *last == 0 { Ok(Flow::More) } else { levels(item, 1, (*first, *last), &mut next) }
            }
            (Step::Filter(filter), item) => {
                let inner = Scope { current: found, ..scope };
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
            (Step::DateTime(template), _) => {
                self.steps_from_time(rest, datetime(found, template.as_deref())?, scope, sink)
            }
            (Step::Temporal(ty, precision), _) => {
                let text = text_for(found, ty.method())?;
                let temporal = temporal::converted(self.cx, self.zone, text, *ty, precision.as_ref())?;
                self.steps_from_time(rest, temporal, scope, sink)
            }
            (Step::Decimal(modifiers), _) => next(&convert::number("decimal", found.untimed(), modifiers)?),
            (Step::Method(method), _) => match self.method(*method, found, scope)? {
                Some(value) => next(&value),
                None => Ok(Flow::More),
            },
        }
    }

    fn steps_from_time(
        &self,
        steps: &[Step],
        temporal: DateTimeValue,
        scope: Scope<'_>,
        sink: Sink<'_>,
    ) -> Found<Flow> {
        let value = &Json::String(temporal::shown(self.cx, temporal));
        self.steps(steps, Item { value, temporal: Some(temporal) }, scope, self.path.lax, sink)
    }

    fn elements(
        &self,
        subscripts: &[(Expr, Option<Expr>)],
        items: &[Json],
        scope: Scope<'_>,
        next: Values<'_>,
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
            found.push(item.value.clone());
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

    fn method(&self, method: Method, found: Item<'_>, scope: Scope<'_>) -> Found<Option<Json>> {
        let wrong = |code, of: &str| {
            soft(code, format!("jsonpath item method .{}() can only be applied to {of}", method.name()))
        };
        let item = found.value;
        Ok(Some(match (method, item) {
            (Method::Type, _) if let Some(temporal) = found.temporal => {
                Json::String(temporal::type_name(temporal).to_owned())
            }
            (Method::Type, item) => Json::String(crate::json::access::type_name(item).to_owned()),
            (Method::Size, Json::Array(items)) => Json::Number(Numeric::from_i64(items.len() as i64)),
            (Method::Size, _) if self.path.lax => Json::Number(Numeric::from_i64(1)),
            (Method::Size, _) if scope.lenient => return Ok(None),
            (Method::Size, _) => return Err(wrong(SqlState::SQL_JSON_ARRAY_NOT_FOUND, "an array")),
            (Method::Abs, Json::Number(number)) => Json::Number(number.abs()),
            (Method::Floor, Json::Number(number)) => Json::Number(number.floor().map_err(Failure::Soft)?),
            (Method::Ceiling, Json::Number(number)) => Json::Number(number.ceil().map_err(Failure::Soft)?),
            (Method::Double, Json::Number(_) | Json::String(_)) if found.temporal.is_none() => double(item)?,
            (Method::Double, _) => {
                return Err(wrong(SqlState::NON_NUMERIC_SQL_JSON_ITEM, "a string or numeric value"));
            }
            (Method::Bigint | Method::Integer, _) => convert::integer(self.cx, method, found.untimed())?,
            (Method::Boolean, _) => convert::boolean(self.cx, found.untimed())?,
            (Method::Number, _) => convert::number(method.name(), found.untimed(), &[])?,
            (Method::String, _) => convert::string(item)?,
            (Method::KeyValue, _) => return Err(wrong(SqlState::SQL_JSON_OBJECT_NOT_FOUND, "an object")),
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
                let alphabet = sql_types::regex::Alphabet::of(self.cx.default_collation().ctype);
                self.any_pair(value, None, scope, &|value, _| match value {
                    (Json::String(text), None) => {
                        sql_types::regex::like_regex(alphabet, pattern, flags, text)
                            .map(Some)
                            .map_err(Failure::Hard)
                    }
                    _ => Ok(None),
                })
            }
            Expr::Binary(Operator::StartsWith, left, right) => {
                self.any_pair(left, Some(right), scope, &|left, right| match (left, right) {
                    ((Json::String(text), None), (Json::String(start), None)) => {
                        Ok(Some(text.starts_with(start.as_str())))
                    }
                    _ => Ok(None),
                })
            }
            Expr::Binary(operator, left, right) => {
                self.any_pair(left, Some(right), scope, &|left, right| self.compare(*operator, left, right))
            }
            _ => Err(Failure::Hard(SqlError::internal("a jsonpath value where a predicate is expected"))),
        }
    }

    /// Scalars of one kind compare; null with anything else is only unequal; the rest is unknown.
    fn compare(&self, operator: Operator, left: &OwnedItem, right: &OwnedItem) -> Found<Truth> {
        let order = match (left, right) {
            ((Json::Null, _), (Json::Null, _)) => Some(std::cmp::Ordering::Equal),
            ((Json::Null, _), _) | (_, (Json::Null, _)) => return Ok(Some(operator == Operator::NotEqual)),
            ((_, Some(a)), (_, Some(b))) => {
                temporal::compare(self.cx, self.zone, *a, *b).map_err(Failure::Hard)?
            }
            ((Json::Bool(a), _), (Json::Bool(b), _)) => Some(a.cmp(b)),
            ((Json::Number(a), _), (Json::Number(b), _)) => Some(a.compare(b)),
            ((Json::String(a), None), (Json::String(b), None)) => {
                Some(a.encode_utf16().cmp(b.encode_utf16()))
            }
            _ => None,
        };
        Ok(order.map(|order| match operator {
            Operator::Equal => order.is_eq(),
            Operator::NotEqual => order.is_ne(),
            Operator::Less => order.is_lt(),
            Operator::Greater => order.is_gt(),
            Operator::LessOrEqual => order.is_le(),
            _ => order.is_ge(),
        }))
    }

    /// Whether a test holds for any pair of items from the two sides. The strict mode looks at all of them: one that cannot be
    /// compared makes the result unknown.
    fn any_pair(
        &self,
        left: &Expr,
        right: Option<&Expr>,
        scope: Scope<'_>,
        test: &dyn Fn(&OwnedItem, &OwnedItem) -> Found<Truth>,
    ) -> Found<Truth> {
        let items = |expr: &Expr| match self.unwrapped(expr, scope) {
            Ok(items) => Ok(Some(items)),
            Err(Failure::Soft(_)) => Ok(None),
            Err(hard) => Err(hard),
        };
        let Some(lefts) = items(left)? else { return Ok(None) };
        let Some(rights) = right.map_or(Ok(Some(vec![(Json::Null, None)])), items)? else { return Ok(None) };
        let (mut any, mut unknown) = (false, false);
        for pair in lefts.iter().flat_map(|left| rights.iter().map(move |right| (left, right))) {
            interrupt::check(1).map_err(Failure::Hard)?;
            match test(pair.0, pair.1)? {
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

/// Yields no items in a lenient context, and an error otherwise.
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
fn levels(item: &Json, level: u32, (first, last): (u32, u32), next: Values<'_>) -> Found<Flow> {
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

/// The string that a method reads a date or time from.
fn text_for<'j>(item: Item<'j>, method: &str) -> Found<&'j str> {
    let Some(Json::String(text)) = item.untimed() else {
        let message = format!("jsonpath item method .{method}() can only be applied to a string");
        return Err(soft(SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME_FUNCTION, message));
    };
    Ok(text)
}

/// `.datetime()`. A template that is wrong is no fault of the value.
fn datetime(item: Item<'_>, template: Option<&str>) -> Found<DateTimeValue> {
    let text = text_for(item, "datetime")?;
    match template {
        Some(template) => Template::new(template).map_err(Failure::Hard)?.read(text).map_err(Failure::Soft),
        None => temporal::recognized(text).map_err(Failure::Soft),
    }
}
