//! Comparisons of a filter with the first columns of a key.

use sql_bind::bind::{conjuncts_of, truth_test};
use sql_catalog::ir::{CastKind, Expr, ExprKind, Rewrite, RowCompareOp};
use sql_functions::document;
use sql_types::registry::{Registry, TypeKind};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

use super::{Chooser, Part, comparable, depends_on_rows};
use crate::expr::compile;
use crate::plan::access::{Edge, Inclusive, RangeBound};
use crate::plan::operand::{Bound, Derivation, End};
use crate::plan::predicate::guards_first;
use crate::plan::prefix::PatternSyntax;

/// A conjunct `operand op value` with a value that needs no row.
#[derive(Clone)]
pub(super) struct Comparison<'e> {
    pub(super) conjunct: usize,
    operand: &'e Expr,
    op: Op,
    value: &'e Expr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Op {
    Eq,
    Lt,
    Le,
    Gt,
    Ge,
}

/// A conjunct `(operand, …) op (value, …)` with values that need no row.
struct RowComparison<'e> {
    operands: &'e [Expr],
    op: Op,
    values: &'e [Expr],
}

impl Op {
    /// As the other side sees it.
    fn flipped(self) -> Op {
        match self {
            Op::Eq => Op::Eq,
            Op::Lt => Op::Gt,
            Op::Le => Op::Ge,
            Op::Gt => Op::Lt,
            Op::Ge => Op::Le,
        }
    }

    /// The end of a range that it sets.
    fn end(self) -> End {
        if matches!(self, Op::Gt | Op::Ge) { End::Lower } else { End::Upper }
    }

    fn inclusive(self) -> Inclusive {
        if matches!(self, Op::Le | Op::Ge) { Inclusive::Yes } else { Inclusive::No }
    }
}

/// Ends of one range beyond the first two. Others are left to the filter.
const MAX_FURTHER: usize = 6;

impl RangeBound {
    /// `false`: it has enough of them.
    fn add(&mut self, end: End, edge: Edge) -> bool {
        match if end == End::Lower { &mut self.lower } else { &mut self.upper } {
            first @ None => *first = Some(edge),
            Some(_) if self.further.len() < MAX_FURTHER => self.further.push((end, edge)),
            Some(_) => return false,
        }
        true
    }
}

impl Chooser<'_> {
    pub(super) fn comparisons(&self) -> Vec<Comparison<'_>> {
        let mut all = vec![];
        for (conjunct, expr) in self.conjuncts.iter().enumerate() {
            all.extend(self.comparison(conjunct, expr));
            let denied = denied_arms(expr).iter().filter_map(|arm| sides_if(arm, false));
            all.extend(denied.filter_map(|sides| self.comparison_of(conjunct, sides)));
        }
        all
    }

    /// Ends of the range that predicates imply without being comparisons of the key's type. Those that are
    /// lossy stay in the filter.
    fn implied_edges(&self, part: &Part<'_>, range: &mut RangeBound, used: &mut Vec<usize>) -> Result<()> {
        for (conjunct, expr) in self.conjuncts.iter().enumerate() {
            for end in [End::Lower, End::Upper] {
                if let Some(widest) = self.widest_end(expr, part, end) {
                    range.add(
                        end,
                        Edge { values: vec![self.bound(&widest, part)?], inclusive: Inclusive::Yes },
                    );
                }
                let Some((value, derivation, inclusive)) = self.implied(expr, part, end)? else { continue };
                let values = vec![Bound { derivation, ..self.bound(value, part)? }];
                if range.add(end, Edge { values, inclusive }) {
                    used.push(conjunct);
                }
            }
        }
        Ok(())
    }

    /// The end that all arms of an OR stay within, as in keyset pagination: `a > $1 OR (a = $2 AND id > $3)`.
    fn widest_end(&self, expr: &Expr, part: &Part<'_>, end: End) -> Option<Expr> {
        let ExprKind::Or(arms) = &expr.kind else { return None };
        // Other shapes may leave wide gaps between their arms, and are better read as a union.
        let of_arm = |arm| {
            let conjuncts = conjuncts_of(arm);
            let mut own =
                conjuncts.iter().filter_map(|e| self.comparison(0, e)).filter(|it| self.is(it.operand, part));
            let only = own.next().filter(|_| own.next().is_none())?;
            let fits = if only.op == Op::Eq { conjuncts.len() > 1 } else { only.op.end() == end };
            (fits && only.value.properties(None).allows(Rewrite::Unguard)).then_some(only)
        };
        let found: Vec<Comparison<'_>> = arms.iter().map(of_arm).collect::<Option<_>>()?;
        // Equalities alone are a list of keys.
        let ty = found.iter().find(|it| it.op != Op::Eq)?.value.ty;
        let args = found.iter().map(|it| (it.value.ty.oid == ty.oid).then(|| it.value.clone()));
        let (greatest, function) = (end == End::Upper, Oid::NONE);
        Some(Expr::new(ExprKind::MinMax { greatest, function, args: args.collect::<Option<_>>()? }, ty))
    }

    fn implied<'e>(
        &self,
        expr: &'e Expr,
        part: &Part<'_>,
        end: End,
    ) -> Result<Option<(&'e Expr, Derivation, Inclusive)>> {
        let is_text = comparable(part.ty, Oid::TEXT) || part.ty == Oid::BPCHAR;
        if is_text && let Some((operand, syntax, pattern)) = pattern_match(expr) {
            let is_open = matches!(&pattern.kind, ExprKind::Const(Datum::Text(text)) if syntax.prefix_end(text, part.ty, end).is_none());
            let fits = self.is(operand, part) && !is_open;
            return Ok(fits.then_some((pattern, Derivation::Prefix(syntax, end), Inclusive::Yes)));
        }
        let is_time = |ty| matches!(ty, Oid::DATE | Oid::TIMESTAMP | Oid::TIMESTAMPTZ);
        let Some((operand, op, value)) = is_time(part.ty).then(|| sides(expr)).flatten() else {
            return Ok(None);
        };
        let limits = op == Op::Eq || op.end() == end;
        if !(limits && is_time(value.ty.oid) && value.ty.oid != part.ty && self.is(operand, part)) {
            return Ok(None);
        }
        let cast = Registry::get().cast(value.ty.oid, part.ty);
        let cast = cast.ok_or_else(|| SqlError::internal("no cast between types of time"))?;
        let arg = Box::new(Expr::column(self.range, 1, value.ty));
        let cast = ExprKind::Cast { kind: CastKind::Function(cast.function), arg, explicit: true };
        let cast = Box::new(compile(&Expr::new(cast, TypeRef::of(part.ty)), &|_| Some(0))?);
        Ok(Some(match self.widens_time((operand, op, value)) {
            true => (value, Derivation::WidenedTime(cast), op.inclusive()),
            false => (
                value,
                Derivation::Time { cast, has_zone: value.ty.oid == Oid::TIMESTAMPTZ, end },
                Inclusive::Yes,
            ),
        }))
    }

    /// Whether an inequality converts its value to its operand's type of time. The converted value is then an exact end.
    fn widens_time(&self, (operand, op, value): (&Expr, Op, &Expr)) -> bool {
        let types = (value.ty.oid, self.type_of(operand));
        op != Op::Eq
            && matches!(types, (Oid::DATE, Oid::TIMESTAMP) | (Oid::DATE | Oid::TIMESTAMP, Oid::TIMESTAMPTZ))
    }

    pub(super) fn comparison<'e>(&self, conjunct: usize, expr: &'e Expr) -> Option<Comparison<'e>> {
        self.comparison_of(conjunct, sides(expr).or_else(|| self.boolean_column(expr))?)
    }

    /// `column` and `NOT column` as equalities.
    fn boolean_column<'e>(&self, expr: &'e Expr) -> Option<(&'e Expr, Op, &'e Expr)> {
        const fn constant(value: bool) -> Expr {
            Expr { kind: ExprKind::Const(Datum::Bool(value)), ty: TypeRef::of(Oid::BOOL), at: None }
        }
        static VALUES: [Expr; 2] = [constant(false), constant(true)];
        let (operand, value) = truth_test(expr);
        self.column(operand).map(|_| (operand, Op::Eq, &VALUES[usize::from(value)]))
    }

    fn comparison_of<'e>(
        &self,
        conjunct: usize,
        (operand, op, value): (&'e Expr, Op, &'e Expr),
    ) -> Option<Comparison<'e>> {
        let fits = comparable(self.type_of(operand), value.ty.oid);
        fits.then_some(Comparison { conjunct, operand, op, value })
    }

    /// The values of the longest equality prefix, and a conjunct for each.
    pub(super) fn prefix(
        &self,
        parts: &[Part<'_>],
        comparisons: &[Comparison<'_>],
    ) -> Result<(Vec<Bound>, Vec<usize>)> {
        let (mut equal, mut consumed) = (vec![], vec![]);
        for part in parts {
            let Some((value, conjunct)) = self.equal_value(part, comparisons)? else { break };
            equal.push(value);
            consumed.push(conjunct);
        }
        Ok((equal, consumed))
    }

    /// The one value that a conjunct leaves a column, and that conjunct.
    fn equal_value(&self, part: &Part<'_>, comparisons: &[Comparison<'_>]) -> Result<Option<(Bound, usize)>> {
        if let Some(eq) = comparisons.iter().find(|c| c.op == Op::Eq && self.is(c.operand, part)) {
            return Ok(Some((self.bound(eq.value, part)?, eq.conjunct)));
        }
        let mut equalities = comparisons.iter().filter(|c| c.op == Op::Eq && !part.is_inexact);
        if let Some((eq, collation)) = equalities.find_map(|c| Some((c, self.collation_of(c.operand, part)?)))
        {
            return Ok(Some((self.bound(&eq.value.clone().collation_key(collation), part)?, eq.conjunct)));
        }
        let Some(conjunct) = self.conjuncts.iter().position(|e| self.tests_null(e, part, false)) else {
            return Ok(None);
        };
        let null = Expr::constant(Datum::Null, TypeRef::of(part.ty));
        Ok(Some((Bound { derivation: Derivation::Null, ..bound(&null, part)? }, conjunct)))
    }

    /// The `prefix`, then a range on the columns behind it; and the conjuncts that this goes by, those of the prefix first.
    pub(super) fn range(
        &self,
        parts: &[Part<'_>],
        comparisons: &[Comparison<'_>],
    ) -> Result<(RangeBound, Vec<usize>)> {
        let (equal, mut consumed) = self.prefix(parts, comparisons)?;
        let (behind, mut range) = (&parts[equal.len()..], RangeBound { equal, ..RangeBound::default() });
        let Some(part) = behind.first().filter(|part| part.is_in_order()) else {
            return Ok((range, consumed));
        };
        self.row_edges(behind, &mut range, &mut consumed)?;
        for c in comparisons.iter().filter(|c| c.op != Op::Eq && self.is(c.operand, part)) {
            if range.add(
                c.op.end(),
                Edge { values: vec![self.bound(c.value, part)?], inclusive: c.op.inclusive() },
            ) {
                consumed.push(c.conjunct);
            }
        }
        self.implied_edges(part, &mut range, &mut consumed)?;
        for (conjunct, _) in self.conjuncts.iter().enumerate().filter(|(_, e)| self.tests_null(e, part, true))
        {
            range.present = Some(part.order);
            consumed.push(conjunct);
        }
        Ok((range, consumed))
    }

    /// A value that may fail is computed only if the conjuncts that read no row hold, as in `$1 <> '' AND day > $1::date`.
    /// Otherwise it is null, which no row matches.
    pub(super) fn bound(&self, value: &Expr, part: &Part<'_>) -> Result<Bound> {
        if matches!(value.kind, ExprKind::Const(_) | ExprKind::Param(_)) || !value.properties(None).may_fail {
            return bound(value, part);
        }
        let mut guards =
            Vec::from_iter(self.conjuncts.iter().copied().filter(|e| !depends_on_rows(e)).cloned());
        if guards.is_empty() {
            return bound(value, part);
        }
        guards_first(&mut guards);
        let guarded = guards.into_iter().rfold(value.clone(), |value, guard| {
            let ty = value.ty;
            Expr::new(ExprKind::Case { operand: None, arms: vec![(guard, value)], otherwise: None }, ty)
        });
        bound(&guarded, part)
    }

    /// Whether a conjunct is `column IS [NOT] NULL`; a composite value has a meaning of its own for that.
    fn tests_null(&self, conjunct: &Expr, part: &Part<'_>, is_negated: bool) -> bool {
        if let ExprKind::Not(test) = &conjunct.kind {
            return self.tests_null(test, part, !is_negated);
        }
        let ExprKind::IsNull { arg, negated } = &conjunct.kind else { return false };
        let plain = Registry::get().type_by_oid(part.ty).is_some_and(|row| row.kind == TypeKind::Base);
        *negated == is_negated && plain && !part.never_null && self.is(arg, part)
    }

    /// Whether an access path that goes by a conjunct may still give rows that fail it.
    pub(super) fn is_lossy(&self, conjunct: &Expr) -> bool {
        let is_converted = |(operand, op, value): (&Expr, Op, &Expr)| {
            !comparable(self.type_of(operand), value.ty.oid) && !self.widens_time((operand, op, value))
        };
        let is_document_filter = super::documents::implied(conjunct)
            .any(|part| matches!(part.kind, ExprKind::Call { function: document::MATCH, .. }));
        is_document_filter
            || !denied_arms(conjunct).is_empty()
            || pattern_match(conjunct).is_some()
            || sides(conjunct).is_some_and(is_converted)
    }

    /// Ends of the range that comparisons of rows set: `(a, b) > (1, 2)` over columns that follow each other.
    fn row_edges(&self, parts: &[Part<'_>], range: &mut RangeBound, consumed: &mut Vec<usize>) -> Result<()> {
        for (conjunct, expr) in self.conjuncts.iter().enumerate() {
            let Some(RowComparison { operands, op, values }) = row_comparison(expr) else { continue };
            let fits = |((operand, value), part): &((&Expr, &Expr), &Part<'_>)| {
                self.is(operand, part)
                    && comparable(self.type_of(operand), value.ty.oid)
                    && part.is_in_order()
                    && part.order.sort == parts[0].order.sort
            };
            let fitting = operands.iter().zip(values).zip(parts).take_while(fits);
            let found =
                fitting.map(|((_, value), part)| self.bound(value, part)).collect::<Result<Vec<_>>>()?;
            if found.is_empty() {
                continue;
            }
            // Rows that are equal as far as the columns go may pass. Nulls behind the first column lie in the range,
            // and do not pass.
            let whole = found.len() == operands.len();
            let is_exact = whole && parts[1..found.len()].iter().all(|part| part.never_null);
            let inclusive = if whole { op.inclusive() } else { Inclusive::Yes };
            if range.add(op.end(), Edge { values: found, inclusive }) && is_exact {
                consumed.push(conjunct);
            }
        }
        Ok(())
    }
}

/// `operand op value`, with a value that needs no row. Also `NOT (operand op value)`, since keys have a total order.
fn sides(expr: &Expr) -> Option<(&Expr, Op, &Expr)> {
    let (operand, holds) = truth_test(expr);
    sides_if(expr, true).or_else(|| sides_if(operand, holds))
}

/// Returns the arms of `NOT (a OR b)`, each of which is false where that is true.
fn denied_arms(expr: &Expr) -> &[Expr] {
    match &expr.kind {
        ExprKind::Not(arg) if let ExprKind::Or(arms) = &arg.kind => arms,
        _ => &[],
    }
}

/// As `sides`, for the rows where a comparison has the value `holds`.
fn sides_if(expr: &Expr, holds: bool) -> Option<(&Expr, Op, &Expr)> {
    let ExprKind::Call { operator, args, .. } = &expr.kind else { return None };
    let [left, right] = &args[..] else { return None };
    let op = match (Registry::get().operator(*operator)?.name, holds) {
        ("=", true) | ("<>", false) => Op::Eq,
        ("<", true) | (">=", false) => Op::Lt,
        ("<=", true) | (">", false) => Op::Le,
        (">", true) | ("<=", false) => Op::Gt,
        (">=", true) | ("<", false) => Op::Ge,
        _ => return None,
    };
    match (depends_on_rows(left), depends_on_rows(right)) {
        (true, false) => Some((left, op, right)),
        (false, true) => Some((right, op.flipped(), left)),
        _ => None,
    }
}

/// `operand LIKE pattern` and its kin, with a pattern that needs no row.
fn pattern_match(expr: &Expr) -> Option<(&Expr, PatternSyntax, &Expr)> {
    let ExprKind::Call { function, args, .. } = &expr.kind else { return None };
    let [operand, pattern] = &args[..] else { return None };
    let syntax = PatternSyntax::of_function(Registry::get().proc(*function)?.src)?;
    (!depends_on_rows(pattern)).then_some((operand, syntax, pattern))
}

fn row_comparison(expr: &Expr) -> Option<RowComparison<'_>> {
    let ExprKind::RowCompare { op, left, right, .. } = &expr.kind else { return None };
    let op = match op {
        RowCompareOp::Lt => Op::Lt,
        RowCompareOp::Le => Op::Le,
        RowCompareOp::Gt => Op::Gt,
        RowCompareOp::Ge => Op::Ge,
        RowCompareOp::Eq | RowCompareOp::Ne => return None,
    };
    match (left.iter().any(depends_on_rows), right.iter().any(depends_on_rows)) {
        (_, false) => Some(RowComparison { operands: left, op, values: right }),
        (false, true) => Some(RowComparison { operands: right, op: op.flipped(), values: left }),
        (true, true) => None,
    }
}

pub(super) fn bound(value: &Expr, part: &Part<'_>) -> Result<Bound> {
    Ok(Bound {
        value: compile(value, &|_| None)?,
        ty: part.ty,
        order: part.order,
        derivation: Derivation::Value,
    })
}
