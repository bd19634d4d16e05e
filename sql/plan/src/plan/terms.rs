//! The predicates of a filter that an inverted index can find candidates for. It guarantees none of them when it is planned. Most
//! text searches turn out to be exact once their operands are known, and their candidates then need no recheck.

use sql_catalog::ir::{CastKind, Expr, ExprKind, FromIndex};
use sql_functions::trigram;
use sql_types::Result;
use sql_types::registry::Registry;
use sql_types::types::Datum;

use super::cost::{CALL, RECHECK};
use super::table_read::{comparable, depends_on_rows, slot_of};
use crate::expr::{Compiled, EvalContext, compile};
use crate::table::{Class, IndexSource, InvertedColumn, MAX_OF_ALL, Operator, Search, Side, TableCodec};

/// The items of `operator ANY (array)` up to which an index is searched: it follows all their terms side by side.
const MAX_OPERANDS: usize = 64;

/// Rows that may pass some predicates, by the terms that they have in an inverted index.
#[derive(Debug)]
pub struct TermSearch {
    /// Position among the table's indexes.
    pub index: usize,
    /// The rows have to come in key order.
    pub is_sorted: bool,
    /// The conjuncts that an exact search guarantees, by their positions.
    pub(super) guaranteed_if_exact: Vec<usize>,
    /// One for each conjunct that it goes by.
    predicates: Vec<Predicate>,
}

/// A `TermSearch` with the values of one execution.
pub struct BoundSearch {
    pub terms: Search,
    /// The terms hold only for rows that pass the conjuncts which `TableRead::if_exact` leaves out.
    pub is_exact: bool,
}

#[derive(Debug)]
enum Predicate {
    Operator(Box<TermTest>),
    All(Vec<Predicate>),
    Any(Vec<Predicate>),
}

/// An operator on a column of the index.
#[derive(Debug)]
pub(super) struct TermTest {
    pub(super) column: u8,
    /// Of the indexed column in the table, unless it is an expression.
    pub(super) position: Option<usize>,
    class: Class,
    pub(super) operator: Operator,
    /// It sees no row.
    pub(super) operand: Compiled,
    /// `operator ANY (operand)`.
    pub(super) is_any: bool,
}

impl TermTest {
    pub(super) fn search(&self, operand: &Datum, eval: &EvalContext<'_>) -> Result<Search> {
        self.search_with(operand, &|setting| trigram::threshold(&eval.call, setting))
    }

    fn search_with(&self, operand: &Datum, threshold: &dyn Fn(&str) -> f64) -> Result<Search> {
        let search = |operand| self.class.search(self.column, self.operator, operand, threshold);
        match operand {
            Datum::Array(list) if self.is_any && list.items.len() > MAX_OPERANDS => Ok(Search::Everything),
            Datum::Array(list) if self.is_any => {
                list.items.iter().map(search).collect::<Result<Vec<_>>>().map(Search::any)
            }
            _ => search(operand),
        }
    }
}

impl TermSearch {
    /// With the conjuncts over `range` that it goes by. `None`: the index is not inverted, or serves none. Whether it has
    /// all rows that are wanted is the caller's to know.
    pub(super) fn of(
        codec: &TableCodec,
        index: usize,
        range: FromIndex,
        conjuncts: &[&Expr],
    ) -> Result<Option<(TermSearch, Vec<usize>)>> {
        let Some(inverted) = &codec.indexes[index].inverted else { return Ok(None) };
        Matcher { columns: &inverted.columns, range, width: codec.width() }.search(index, conjuncts)
    }

    /// What evaluating its predicates on a row costs, beyond a comparison.
    pub(super) fn recheck_cost(&self) -> f64 {
        self.predicates.iter().map(Predicate::cost).sum()
    }

    pub fn bind(&self, eval: &EvalContext<'_>) -> Result<BoundSearch> {
        let mut is_exact = !self.guaranteed_if_exact.is_empty() && self.predicates.len() <= MAX_OF_ALL;
        let mut parts = vec![];
        for predicate in &self.predicates {
            match predicate.text_search().map(|test| (test, test.operand.eval(eval, &[]))) {
                Some((test, Ok(operand))) => {
                    is_exact &= Class::matches_exactly(&operand)?;
                    parts.push(test.search(&operand, eval)?);
                }
                // The filter decides whether its error is raised.
                Some((_, Err(_))) => is_exact = false,
                None => parts.push(predicate.terms(eval)?),
            }
        }
        Ok(BoundSearch { terms: Search::all(parts), is_exact })
    }

    /// The fraction of the rows that are candidates. `None`: `of_test` does not know that of some operator.
    pub(super) fn share(&self, of_test: Selectivity<'_>) -> Option<f64> {
        self.predicates.iter().map(|predicate| predicate.share(of_test)).product()
    }
}

type Selectivity<'s> = &'s dyn Fn(&TermTest) -> Option<f64>;

impl Predicate {
    /// The operator, if the predicate is nothing but `tsvector @@ tsquery`.
    fn text_search(&self) -> Option<&TermTest> {
        let Predicate::Operator(test) = self else { return None };
        (test.class == Class::Lexemes && !test.is_any).then_some(test)
    }

    fn cost(&self) -> f64 {
        match self {
            Predicate::Operator(test) => match (test.position, test.operator, test.class) {
                (None, ..) | (_, Operator::Alike(_), _) => CALL,
                (.., Class::Whole(_) | Class::Elements(_)) => 0.0,
                _ => RECHECK,
            },
            Predicate::All(parts) | Predicate::Any(parts) => parts.iter().map(Predicate::cost).sum(),
        }
    }

    fn share(&self, of_test: Selectivity<'_>) -> Option<f64> {
        match self {
            Predicate::Operator(test) => of_test(test),
            Predicate::All(parts) => parts.iter().map(|part| part.share(of_test)).product(),
            Predicate::Any(parts) => {
                parts.iter().map(|part| part.share(of_test)).sum::<Option<f64>>().map(|sum| sum.min(1.0))
            }
        }
    }

    fn terms(&self, eval: &EvalContext<'_>) -> Result<Search> {
        let each =
            |parts: &[Predicate]| parts.iter().map(|part| part.terms(eval)).collect::<Result<Vec<_>>>();
        match self {
            Predicate::Operator(test) => {
                // The filter decides whether its error is raised.
                let Ok(operand) = test.operand.eval(eval, &[]) else { return Ok(Search::Everything) };
                test.search(&operand, eval)
            }
            Predicate::All(parts) => each(parts).map(Search::all),
            Predicate::Any(parts) => each(parts).map(Search::any),
        }
    }
}

/// Matches expressions over `range` with some columns of an index.
pub(super) struct Matcher<'a> {
    pub(super) columns: &'a [InvertedColumn],
    pub(super) range: FromIndex,
    pub(super) width: usize,
}

impl Matcher<'_> {
    pub(super) fn search(
        &self,
        index: usize,
        conjuncts: &[&Expr],
    ) -> Result<Option<(TermSearch, Vec<usize>)>> {
        let (mut predicates, mut used, mut guaranteed_if_exact) = (vec![], vec![], vec![]);
        for (at, conjunct) in conjuncts.iter().enumerate() {
            if let Some(predicate) = self.predicate(conjunct)? {
                guaranteed_if_exact.extend(predicate.text_search().map(|_| at));
                predicates.push(predicate);
                used.push(at);
            }
        }
        let search = TermSearch { index, is_sorted: true, guaranteed_if_exact, predicates };
        Ok((!used.is_empty()).then_some((search, used)))
    }

    /// What holds wherever an expression is true.
    fn predicate(&self, expr: &Expr) -> Result<Option<Predicate>> {
        Ok(match &expr.kind {
            ExprKind::And(parts) => {
                let known = parts.iter().filter_map(|part| self.predicate(part).transpose());
                let known = known.collect::<Result<Vec<_>>>()?;
                (!known.is_empty()).then_some(Predicate::All(known))
            }
            ExprKind::Or(arms) => {
                let each = arms.iter().map(|arm| self.predicate(arm).transpose());
                each.collect::<Option<Result<Vec<_>>>>().transpose()?.map(Predicate::Any)
            }
            ExprKind::Call { args, .. } => match &args[..] {
                [left, right] if !depends_on_rows(right) => self.call(expr, (left, Side::Left), right)?,
                [left, right] if !depends_on_rows(left) => self.call(expr, (right, Side::Right), left)?,
                _ => None,
            },
            ExprKind::ArrayOp { all: false, left, array, .. } if !depends_on_rows(array) => {
                self.call(expr, (left, Side::Left), array)?
            }
            _ => None,
        })
    }

    fn call(&self, call: &Expr, (indexed, side): (&Expr, Side), operand: &Expr) -> Result<Option<Predicate>> {
        let (ExprKind::Call { function, operator, .. } | ExprKind::ArrayOp { function, operator, .. }) =
            &call.kind
        else {
            return Ok(None);
        };
        let is_any = matches!(call.kind, ExprKind::ArrayOp { .. });
        let registry = Registry::get();
        let Some(function) = registry.proc(*function) else { return Ok(None) };
        let is_equality = registry.operator(*operator).is_some_and(|row| row.name == "=");
        for column in self.columns.iter().filter(|column| self.is(indexed, column)) {
            let operator = match column.class {
                class
                    if is_any
                        && !matches!(
                            class,
                            Class::Trigrams(_) | Class::Lexemes | Class::Document | Class::Paths
                        ) =>
                {
                    None
                }
                Class::Whole(ty) => {
                    (is_equality && comparable(ty, operand.ty.oid)).then_some(Operator::Equals)
                }
                // As those of another type the same elements may be equal to others.
                Class::Elements(_) if operand.ty.oid != column.ty.oid => None,
                class => class.operator(function.src, side),
            };
            let Some(operator) = operator else { continue };
            let position = if let IndexSource::Column(at) = column.source { Some(at) } else { None };
            let (column, class, compiled) = (column.place, column.class, compile(operand, &|_| None)?);
            let test = TermTest { column, position, class, operator, operand: compiled, is_any };
            // What a constant leaves open is better left to a scan, which can be shared among threads.
            if let ExprKind::Const(value) = &operand.kind
                && matches!(test.search_with(value, &|_| 1.0)?, Search::Everything)
            {
                continue;
            }
            return Ok(Some(Predicate::Operator(Box::new(test))));
        }
        Ok(None)
    }

    /// Whether an expression of the query is what a column of the index holds, also behind a relabelling cast.
    pub(super) fn is(&self, expr: &Expr, column: &InvertedColumn) -> bool {
        match (&expr.kind, &column.source) {
            (_, IndexSource::Expression(stored)) if stored.is(expr, self.range) => true,
            (ExprKind::Column(named), IndexSource::Column(at)) => {
                slot_of(*named, self.range, self.width) == Some(*at)
            }
            (ExprKind::Cast { kind: CastKind::Relabel, arg, .. }, _) => self.is(arg, column),
            _ => false,
        }
    }
}
