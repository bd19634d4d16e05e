//! `ts_rewrite`: replaces the occurrences of a target in a tsquery.
//!
//! Chains of `&` and of `|` are flattened and sorted, so that a target matches any subset of their operands. The result shows
//! that order, so it is PostgreSQL's: operators before words, and words by a checksum.

use crate::args::invalid;
use sql_types::types::Datum;
use sql_types::types::textsearch::Query;
use sql_types::types::textsearch::query::{MAX_JOINED, datum, of, too_deep};
use sql_types::{Oid, Result};
use std::cmp::{Ordering, Reverse};

/// The most words and operators that substitutions may add to a query.
const MAX_GROWTH: usize = MAX_JOINED;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Operator {
    Phrase(Reverse<u16>),
    Or,
    And,
    Not,
}

#[derive(Clone)]
enum Term {
    /// The right operand comes first.
    Operation(Operator, Vec<Term>),
    Word {
        key: (Reverse<i32>, String),
        word: Query,
    },
}

/// `ts_rewrite(query, select)`, with the rows of that statement.
pub fn rewrite_by_rules(query: &Datum, rows: &[Datum]) -> Result<Datum> {
    let mut rules = vec![];
    for row in rows {
        let fields = if let Datum::Record(row) = row { &row.fields[..] } else { &[] };
        let [(Oid::TSQUERY, target), (Oid::TSQUERY, substitute)] = fields else {
            return Err(invalid("ts_rewrite query must return two tsquery columns"));
        };
        rules.extend((!target.is_null() && !substitute.is_null()).then_some([target, substitute]));
    }
    apply(query, &rules, Term::normalized)
}

pub(super) fn rewrite(query: &Datum, rule: [&Datum; 2]) -> Result<Datum> {
    if of(rule[0])?.is_none() { Ok(query.clone()) } else { apply(query, &[rule], |term| term) }
}

/// Applies each pair of a target and its substitute, followed by `after_each`.
fn apply(query: &Datum, rules: &[[&Datum; 2]], after_each: fn(Term) -> Term) -> Result<Datum> {
    let (mut term, mut growth) = (of(query)?.map(Term::of).map(Term::normalized), 0);
    for [target, substitute] in rules {
        let (Some(target), substitute) = (of(target)?, of(substitute)?) else { continue };
        let size = substitute.as_ref().map_or(0, Query::nodes);
        let rule = Rule { target: Term::of(target).normalized(), substitute: substitute.map(Term::of), size };
        term = term.map(|term| rule.apply(term, &mut growth)).transpose()?.flatten().map(after_each);
    }
    let result = datum(&term.and_then(Term::into_query));
    // The result must be within the limits of its type.
    of(&result).map(|_| result)
}

struct Rule {
    target: Term,
    substitute: Option<Term>,
    /// The number of nodes in the substitute.
    size: usize,
}

impl Rule {
    /// Returns `None` if nothing is left of the term.
    fn apply(&self, term: Term, growth: &mut usize) -> Result<Option<Term>> {
        if term.compare(&self.target).is_eq() {
            return self.substitute(growth);
        }
        let Term::Operation(operator, mut operands) = term else { return Ok(Some(term)) };
        let mut inserted = None;
        if let Some(others) = self.without_target(operator, &operands) {
            operands = others;
            if let Some(substitute) = self.substitute(growth)?.map(Term::sorted) {
                let at = operands.partition_point(|it| it.compare(&substitute).is_le());
                operands.insert(at, substitute);
                inserted = Some(at);
            }
        }
        let mut kept = vec![];
        for (at, operand) in operands.into_iter().enumerate() {
            kept.extend(if inserted == Some(at) { Some(operand) } else { self.apply(operand, growth)? });
        }
        let needed = if operator == Operator::Not { 1 } else { 2 };
        Ok(if kept.len() < needed { kept.pop() } else { Some(Term::Operation(operator, kept)) })
    }

    /// Returns the other operands, if those of the target are among them. Both lists are sorted.
    fn without_target(&self, operator: Operator, operands: &[Term]) -> Option<Vec<Term>> {
        let Term::Operation(own, wanted) = &self.target else { return None };
        let mut wanted = wanted.iter().peekable();
        let is_other = |operand: &&Term| wanted.next_if(|it| it.compare(operand).is_eq()).is_none();
        let others: Vec<&Term> = operands.iter().filter(is_other).collect();
        (*own == operator && wanted.peek().is_none()).then(|| others.into_iter().cloned().collect())
    }

    fn substitute(&self, growth: &mut usize) -> Result<Option<Term>> {
        *growth += self.size;
        if *growth > MAX_GROWTH { Err(too_deep()) } else { Ok(self.substitute.clone()) }
    }
}

impl Term {
    fn of(query: Query) -> Term {
        let (operator, left, right) = match query {
            Query::Word { ref word, .. } => {
                return Term::Word { key: (Reverse(checksum(word)), word.clone()), word: query };
            }
            Query::Not(inner) => return Term::Operation(Operator::Not, vec![Term::of(*inner)]),
            Query::And(left, right) => (Operator::And, left, right),
            Query::Or(left, right) => (Operator::Or, left, right),
            Query::Phrase(left, right, distance) => (Operator::Phrase(Reverse(distance)), left, right),
        };
        Term::Operation(operator, vec![Term::of(*right), Term::of(*left)])
    }

    fn normalized(self) -> Term {
        self.flattened().sorted()
    }

    fn flattened(self) -> Term {
        let Term::Operation(operator, operands) = self else { return self };
        let mut flat = vec![];
        for operand in operands {
            match operand.flattened() {
                Term::Operation(inner @ (Operator::And | Operator::Or), more) if inner == operator => {
                    flat.extend(more)
                }
                other => flat.push(other),
            }
        }
        Term::Operation(operator, flat)
    }

    fn sorted(self) -> Term {
        let Term::Operation(operator, operands) = self else { return self };
        let mut sorted = Vec::with_capacity(operands.len());
        for operand in operands {
            sorted.push(operand.sorted());
        }
        if !matches!(operator, Operator::Phrase(_)) {
            sorted.sort_by(Term::compare);
        }
        Term::Operation(operator, sorted)
    }

    /// Weights and prefix marks do not count.
    fn compare(&self, other: &Term) -> Ordering {
        match (self, other) {
            (Term::Word { key, .. }, Term::Word { key: other, .. }) => key.cmp(other),
            (Term::Word { .. }, Term::Operation(..)) => Ordering::Greater,
            (Term::Operation(..), Term::Word { .. }) => Ordering::Less,
            (Term::Operation(own, operands), Term::Operation(other, others)) => {
                // The distances of phrases count last.
                let are_phrases = matches!((own, other), (Operator::Phrase(_), Operator::Phrase(_)));
                let by_kind = if are_phrases { Ordering::Equal } else { own.cmp(other) };
                let mut order = by_kind.then(others.len().cmp(&operands.len()));
                for (one, other) in operands.iter().zip(others) {
                    order = order.then_with(|| one.compare(other));
                }
                order.then(own.cmp(other))
            }
        }
    }

    fn into_query(self) -> Option<Query> {
        let (operator, operands) = match self {
            Term::Word { word, .. } => return Some(word),
            Term::Operation(operator, operands) => (operator, operands),
        };
        let mut operands = operands.into_iter();
        let mut query = operands.next()?.into_query()?;
        // PostgreSQL joins the first two operands, and then the others from the end.
        for operand in operands.next().into_iter().chain(operands.rev()) {
            let (left, right) = (Box::new(operand.into_query()?), Box::new(query));
            query = match operator {
                Operator::Phrase(Reverse(distance)) => Query::Phrase(left, right, distance),
                Operator::Or => Query::Or(left, right),
                Operator::And | Operator::Not => Query::And(left, right),
            };
        }
        Some(if operator == Operator::Not { Query::Not(Box::new(query)) } else { query })
    }
}

/// PostgreSQL's legacy CRC-32, which shifts left but uses the table of the reflected algorithm.
fn checksum(word: &str) -> i32 {
    let remainder = |index: u32| (0..8).fold(index, |crc, _| (crc >> 1) ^ ((crc & 1) * 0xEDB8_8320));
    !word.bytes().fold(u32::MAX, |crc, byte| remainder((crc >> 24) ^ u32::from(byte)) ^ (crc << 8)) as i32
}
