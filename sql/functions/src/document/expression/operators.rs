//! The expression operators that evaluate all their operands. Arithmetic on doubles gives a double, and is exact otherwise.

use crate::args::invalid;
use crate::document::order::compare;
use crate::document::typed;
use jiff::civil::DateTime;
use sql_types::types::Numeric;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Value};
use sql_types::{Result, SqlError};
use std::cmp::Ordering;

/// A quotient gets this many digits behind the point before it is rounded to a double.
const QUOTIENT_SCALE: u16 = 40;

type Operand = Option<Json>;
type Kernel = fn(&[Operand]) -> Result<Operand>;

pub(in crate::document) struct Operator {
    pub(super) name: &'static str,
    /// The parser checks this number of operands. `None` allows any.
    pub(super) arity: Option<usize>,
    /// Whether a null or missing operand makes the result null.
    is_strict: bool,
    kernel: Kernel,
}

const fn strict(name: &'static str, arity: Option<usize>, kernel: Kernel) -> Operator {
    Operator { name, arity, is_strict: true, kernel }
}

const fn lenient(name: &'static str, arity: Option<usize>, kernel: Kernel) -> Operator {
    Operator { name, arity, is_strict: false, kernel }
}

pub(super) const OPERATORS: &[Operator] = &[
    lenient("$eq", Some(2), |all| compared(all, Ordering::is_eq)),
    lenient("$ne", Some(2), |all| compared(all, Ordering::is_ne)),
    lenient("$lt", Some(2), |all| compared(all, Ordering::is_lt)),
    lenient("$lte", Some(2), |all| compared(all, Ordering::is_le)),
    lenient("$gt", Some(2), |all| compared(all, Ordering::is_gt)),
    lenient("$gte", Some(2), |all| compared(all, Ordering::is_ge)),
    lenient("$not", Some(1), |all| Ok(Some(Json::Bool(!is_true(&all[0]))))),
    strict("$add", None, add),
    strict("$subtract", Some(2), subtract),
    strict("$multiply", None, |all| fold(&Numeric::from_i64(1), &numbers(all)?, Numeric::mul)),
    strict("$divide", Some(2), |all| quotient(number(&all[0])?, divisor(&all[1])?)),
    strict("$mod", Some(2), |all| fold(number(&all[0])?, &[divisor(&all[1])?], Numeric::rem)),
    strict("$abs", Some(1), |all| Ok(Some(Json::Number(number(&all[0])?.abs())))),
    lenient("$sum", None, sum),
    strict("$concat", None, |all| Ok(Some(Json::String(all.iter().map(string).collect::<Result<_>>()?)))),
    lenient("$toLower", Some(1), |all| Ok(Some(Json::String(string(&all[0])?.to_ascii_lowercase())))),
    lenient("$toUpper", Some(1), |all| Ok(Some(Json::String(string(&all[0])?.to_ascii_uppercase())))),
    lenient("$size", Some(1), |all| Ok(integer(array(&all[0])?.len() as i64))),
    lenient("$in", Some(2), contains),
    strict("$arrayElemAt", Some(2), element),
    strict("$first", Some(1), |all| Ok(array(&all[0])?.first().cloned())),
    strict("$last", Some(1), |all| Ok(array(&all[0])?.last().cloned())),
    strict("$year", Some(1), |all| Ok(integer(time(&all[0])?.year()))),
    strict("$month", Some(1), |all| Ok(integer(time(&all[0])?.month()))),
    strict("$dayOfMonth", Some(1), |all| Ok(integer(time(&all[0])?.day()))),
    strict("$hour", Some(1), |all| Ok(integer(time(&all[0])?.hour()))),
    strict("$dateToString", Some(2), |all| formatted(time(&all[0])?, string(&all[1])?)),
];

impl Operator {
    pub(super) fn apply(&self, operands: &[Operand]) -> Result<Operand> {
        if self.is_strict && operands.iter().any(|operand| matches!(operand, None | Some(Json::Null))) {
            return Ok(Some(Json::Null));
        }
        (self.kernel)(operands).map_err(|error| error.with_detail(format!("The operator is {}.", self.name)))
    }
}

pub(super) fn is_true(value: &Operand) -> bool {
    match value {
        None | Some(Json::Null | Json::Bool(false)) => false,
        Some(Json::Number(number)) => !number.is_zero(),
        _ => true,
    }
}

/// A missing value is less than null.
fn order(a: Option<&Json>, b: Option<&Json>) -> Result<Ordering> {
    Ok(match a.zip(b) {
        Some((a, b)) => compare(Value::of(&jsonb::encode(a)?), Value::of(&jsonb::encode(b)?)),
        None => a.is_some().cmp(&b.is_some()),
    })
}

fn compared(all: &[Operand], accepts: fn(Ordering) -> bool) -> Result<Operand> {
    Ok(Some(Json::Bool(accepts(order(all[0].as_ref(), all[1].as_ref())?))))
}

fn contains(all: &[Operand]) -> Result<Operand> {
    let wanted = all[0].as_ref().map(jsonb::encode).transpose()?;
    for item in array(&all[1])? {
        if let Some(wanted) = &wanted
            && compare(Value::of(wanted), Value::of(&jsonb::encode(item)?)).is_eq()
        {
            return Ok(Some(Json::Bool(true)));
        }
    }
    Ok(Some(Json::Bool(false)))
}

fn element(all: &[Operand]) -> Result<Operand> {
    let (items, position) = (array(&all[0])?, number(&all[1])?);
    let whole = position.to_i64().filter(|_| position.trunc(0).compare(position).is_eq());
    let position = whole.ok_or_else(|| expected("an integer"))?;
    let position = if position < 0 { position + items.len() as i64 } else { position };
    Ok(usize::try_from(position).ok().and_then(|position| items.get(position)).cloned())
}

fn fold(
    first: &Numeric,
    rest: &[&Numeric],
    step: fn(&Numeric, &Numeric) -> Result<Numeric>,
) -> Result<Operand> {
    let exact = rest.iter().try_fold(first.clone(), |result, next| step(&result, next))?;
    let are_doubles = typed::is_double(first) && rest.iter().copied().all(typed::is_double);
    Ok(Some(Json::Number(if are_doubles { typed::to_double(&exact)? } else { exact })))
}

fn quotient(dividend: &Numeric, divisor: &Numeric) -> Result<Operand> {
    let exact = dividend.add(&Numeric::zero(QUOTIENT_SCALE))?.div(divisor)?;
    let whole = exact.trunc(0);
    Ok(Some(Json::Number(if whole.compare(&exact).is_eq() { whole } else { typed::to_double(&exact)? })))
}

/// Adds the numbers among the operands, or among the elements of the only one.
fn sum(all: &[Operand]) -> Result<Operand> {
    let terms: Vec<&Json> = match all {
        [Some(Json::Array(items))] => items.iter().collect(),
        _ => all.iter().flatten().collect(),
    };
    let terms =
        terms.into_iter().filter_map(|term| if let Json::Number(term) = term { Some(term) } else { None });
    fold(&Numeric::zero(0), &terms.collect::<Vec<_>>(), Numeric::add)
}

/// One operand may be a date, to which the others add milliseconds.
fn add(all: &[Operand]) -> Result<Operand> {
    let Some((at, date)) = all.iter().enumerate().find_map(|(at, operand)| Some((at, micros(operand)?)))
    else {
        return fold(&Numeric::zero(0), &numbers(all)?, Numeric::add);
    };
    let mut others = all[..at].iter().chain(&all[at + 1..]);
    shifted(date, &others.try_fold(Numeric::zero(0), |sum, next| sum.add(number(next)?))?)
}

fn subtract(all: &[Operand]) -> Result<Operand> {
    match (micros(&all[0]), micros(&all[1])) {
        (Some(end), Some(start)) => quotient(&Numeric::from_i64(end - start), &Numeric::from_i64(1000)),
        (Some(date), None) => shifted(date, &number(&all[1])?.negate()),
        _ => fold(number(&all[0])?, &[number(&all[1])?], Numeric::sub),
    }
}

fn shifted(micros: i64, millis: &Numeric) -> Result<Operand> {
    let shift = millis.round(0).to_i64().unwrap_or(i64::MAX).saturating_mul(1000);
    typed::date(micros.saturating_add(shift)).map(Some)
}

fn formatted(time: DateTime, format: &str) -> Result<Operand> {
    let (mut text, mut letters) = (String::new(), format.chars());
    while let Some(letter) = letters.next() {
        if letter != '%' {
            text.push(letter);
            continue;
        }
        text += &match letters.next().ok_or_else(|| invalid("a date format cannot end with %"))? {
            'Y' => format!("{:04}", time.year()),
            'm' => format!("{:02}", time.month()),
            'd' => format!("{:02}", time.day()),
            'H' => format!("{:02}", time.hour()),
            'M' => format!("{:02}", time.minute()),
            'S' => format!("{:02}", time.second()),
            'L' => format!("{:03}", time.millisecond()),
            '%' => "%".to_owned(),
            other => return Err(SqlError::not_built(format!("%{other} in a date format"))),
        };
    }
    Ok(Some(Json::String(text)))
}

fn integer(value: impl Into<i64>) -> Operand {
    Some(Json::Number(Numeric::from_i64(value.into())))
}

fn expected(what: &str) -> SqlError {
    invalid(format!("an operand in an expression must be {what}"))
}

fn number(operand: &Operand) -> Result<&Numeric> {
    if let Some(Json::Number(number)) = operand { Ok(number) } else { Err(expected("a number")) }
}

fn numbers(all: &[Operand]) -> Result<Vec<&Numeric>> {
    all.iter().map(number).collect()
}

fn divisor(operand: &Operand) -> Result<&Numeric> {
    Some(number(operand)?)
        .filter(|number| !number.is_zero())
        .ok_or_else(|| expected("a divisor other than 0"))
}

fn string(operand: &Operand) -> Result<&str> {
    match operand {
        Some(Json::String(text)) => Ok(text),
        None | Some(Json::Null) => Ok(""),
        _ => Err(expected("a string")),
    }
}

fn array(operand: &Operand) -> Result<&[Json]> {
    if let Some(Json::Array(items)) = operand { Ok(items) } else { Err(expected("an array")) }
}

fn time(operand: &Operand) -> Result<DateTime> {
    operand.as_ref().and_then(typed::time_of).ok_or_else(|| expected("a date"))
}

fn micros(operand: &Operand) -> Option<i64> {
    operand.as_ref().and_then(typed::micros_of)
}
