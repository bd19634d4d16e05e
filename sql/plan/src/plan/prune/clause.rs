//! What a predicate says of single columns and expressions: comparisons with values that need no row, under AND and OR.

use crate::expr::{Compiled, EvalContext, compile};
use crate::plan::table_read::depends_on_rows;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    ArrayElementCast, BoolTest, CastKind, Expr, ExprKind, FromIndex, RowCompareOp, rewrite,
};
use sql_types::Oid;
use sql_types::registry::{Registry, Volatility};
use sql_types::types::{Datum, TypeRef};
use std::cmp::Ordering;

/// A predicate over one range, before its values are known.
#[derive(Debug)]
pub(super) struct Predicate {
    pub(super) range: FromIndex,
    /// What it compares; tests name them by their positions.
    pub(super) operands: Vec<Operand>,
    clause: Clause,
}

#[derive(Debug)]
pub(super) struct Operand {
    /// Without what leaves its value as it is.
    pub(super) expr: Expr,
    /// The type in whose order it is compared.
    pub(super) ty: Oid,
}

#[derive(Debug)]
enum Clause {
    All(Vec<Clause>),
    Any(Vec<Clause>),
    Compare {
        operand: usize,
        op: Op,
        value: Value,
    },
    /// With `all` or any of the elements of an array.
    Elements {
        operand: usize,
        op: Op,
        all: bool,
        array: Value,
    },
    Null {
        operand: usize,
        is_null: bool,
    },
    /// A truth that needs no row.
    Is {
        value: Value,
        wanted: bool,
    },
}

#[derive(Debug)]
struct Value {
    compiled: Compiled,
    ty: Oid,
    is_constant: bool,
}

/// It holds for every row that the predicate lets pass, and maybe for others.
#[derive(Clone, Debug)]
pub(super) enum Test {
    All(Vec<Test>),
    Any(Vec<Test>),
    /// `value`, of type `ty`, is not null.
    Compare {
        operand: usize,
        op: Op,
        value: Datum,
        ty: Oid,
    },
    Null {
        operand: usize,
        is_null: bool,
    },
}

pub(super) const ALWAYS: Test = Test::All(vec![]);
const NEVER: Test = Test::Any(vec![]);
const UNKNOWN: Clause = Clause::All(vec![]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Op {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

/// Which values of a predicate count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Values {
    All,
    Constant,
    /// Constants of a CHECK, which lets pass where it is null. So its comparisons hold for a null operand too.
    OfCheck,
}

impl Op {
    pub(super) fn of(operator: Oid, function: Oid) -> Option<Op> {
        Some(match Registry::get().comparison(operator).filter(|row| row.function == function)?.name {
            "=" => Op::Eq,
            "<>" => Op::Ne,
            "<" => Op::Lt,
            "<=" => Op::Le,
            ">" => Op::Gt,
            ">=" => Op::Ge,
            _ => return None,
        })
    }

    /// Whether it holds for an operand that has this ordering relative to the value.
    pub(super) fn takes(self, order: Ordering) -> bool {
        match order {
            Ordering::Less => matches!(self, Op::Ne | Op::Lt | Op::Le),
            Ordering::Equal => matches!(self, Op::Eq | Op::Le | Op::Ge),
            Ordering::Greater => matches!(self, Op::Ne | Op::Gt | Op::Ge),
        }
    }

    /// As the other side sees it.
    fn flipped(self) -> Op {
        match self {
            Op::Eq | Op::Ne => self,
            Op::Lt => Op::Gt,
            Op::Le => Op::Ge,
            Op::Gt => Op::Lt,
            Op::Ge => Op::Le,
        }
    }

    /// The one that is true where this one is `wanted`.
    fn giving(self, wanted: bool) -> Op {
        match self {
            _ if wanted => self,
            Op::Eq => Op::Ne,
            Op::Ne => Op::Eq,
            Op::Lt => Op::Ge,
            Op::Le => Op::Gt,
            Op::Gt => Op::Le,
            Op::Ge => Op::Lt,
        }
    }
}

impl Predicate {
    pub(super) fn new(catalog: &CatalogSnapshot, range: FromIndex, conjuncts: &[&Expr]) -> Predicate {
        let mut reader = ClauseBuilder { catalog, range, operands: vec![] };
        let clause = Clause::All(conjuncts.iter().map(|e| reader.clause(e, true)).collect());
        Predicate { range, operands: reader.operands, clause }
    }

    pub(super) fn test(&self, eval: &EvalContext<'_>, values: Values) -> Test {
        self.clause.test(eval, values)
    }
}

impl Clause {
    fn test(&self, eval: &EvalContext<'_>, values: Values) -> Test {
        let of_null = || if values == Values::OfCheck { ALWAYS } else { NEVER };
        let compared = |operand: &usize, op: &Op, value: Datum, ty: Oid| match value {
            Datum::Null => of_null(),
            value => Test::Compare { operand: *operand, op: *op, value, ty },
        };
        let each = |items: &[Clause]| items.iter().map(|item| item.test(eval, values)).collect();
        match self {
            Clause::All(items) => Test::All(each(items)),
            Clause::Any(items) => Test::Any(each(items)),
            Clause::Null { operand, is_null } => Test::Null { operand: *operand, is_null: *is_null },
            Clause::Compare { operand, op, value } => {
                value.get(eval, values).map_or(ALWAYS, |found| compared(operand, op, found, value.ty))
            }
            Clause::Elements { operand, op, all, array } => match array.get(eval, values) {
                Some(Datum::Array(array)) => {
                    let ty = eval.call.catalog.base_type(TypeRef::of(array.element)).oid;
                    let items = array.items.iter().map(|item| compared(operand, op, item.clone(), ty));
                    if *all { Test::All(items.collect()) } else { Test::Any(items.collect()) }
                }
                Some(Datum::Null) => of_null(),
                _ => ALWAYS,
            },
            Clause::Is { value, wanted } => match value.get(eval, values) {
                Some(Datum::Bool(found)) if found != *wanted => NEVER,
                Some(Datum::Null) => of_null(),
                _ => ALWAYS,
            },
        }
    }
}

impl Value {
    /// `None`: it is not known. An error is due only when a row requests the value.
    fn get(&self, eval: &EvalContext<'_>, values: Values) -> Option<Datum> {
        (self.is_constant || values == Values::All).then(|| self.compiled.eval(eval, &[]).ok())?
    }
}

/// Makes clauses of expressions.
struct ClauseBuilder<'c> {
    catalog: &'c CatalogSnapshot,
    range: FromIndex,
    operands: Vec<Operand>,
}

impl ClauseBuilder<'_> {
    /// What holds where a boolean is `wanted`.
    fn clause(&mut self, e: &Expr, wanted: bool) -> Clause {
        if let Some(value) = self.value(e) {
            return Clause::Is { value, wanted };
        }
        let found = match &e.kind {
            ExprKind::Not(arg) => Some(self.clause(arg, !wanted)),
            ExprKind::And(items) | ExprKind::Or(items) => {
                let items = items.iter().map(|item| self.clause(item, wanted)).collect();
                let needs_all = matches!(e.kind, ExprKind::And(_)) == wanted;
                Some(if needs_all { Clause::All(items) } else { Clause::Any(items) })
            }
            ExprKind::IsNull { arg, negated } => self.null(arg, *negated != wanted),
            ExprKind::BoolTest { arg, test } => self.bool_test(arg, *test, wanted),
            ExprKind::Call { function, operator, args } => match (Op::of(*operator, *function), &args[..]) {
                (Some(op), [left, right]) => self.comparison(left, op.giving(wanted), right),
                _ => None,
            },
            ExprKind::ArrayOp { function, operator, all, left, array } => Op::of(*operator, *function)
                .and_then(|op| {
                    let (array, operand) = (self.value(array)?, self.operand(left)?);
                    Some(Clause::Elements { operand, op: op.giving(wanted), all: *all == wanted, array })
                }),
            ExprKind::RowCompare { op, functions, left, right } if wanted => {
                self.first_fields(*op, functions, left, right)
            }
            _ => None,
        };
        found.or_else(|| self.truth(e, wanted)).unwrap_or(UNKNOWN)
    }

    fn comparison(&mut self, left: &Expr, op: Op, right: &Expr) -> Option<Clause> {
        let (operand, op, value) = match self.value(right) {
            Some(value) => (left, op, value),
            None => (right, op.flipped(), self.value(left)?),
        };
        Some(Clause::Compare { operand: self.operand(operand)?, op, value })
    }

    /// `(a, b) > (1, 2)` says `a >= 1`.
    fn first_fields(
        &mut self,
        op: RowCompareOp,
        functions: &[Oid],
        left: &[Expr],
        right: &[Expr],
    ) -> Option<Clause> {
        let op = match op {
            RowCompareOp::Lt | RowCompareOp::Le => Op::Le,
            RowCompareOp::Gt | RowCompareOp::Ge => Op::Ge,
            RowCompareOp::Eq | RowCompareOp::Ne => return None,
        };
        Registry::get().proc(*functions.first()?)?;
        self.comparison(left.first()?, op, right.first()?)
    }

    /// A composite value has a meaning of its own for IS NULL.
    fn null(&mut self, arg: &Expr, is_null: bool) -> Option<Clause> {
        let ty = self.catalog.base_type(arg.ty).oid;
        if ty == Oid::RECORD || self.catalog.row_shape(ty).is_some() {
            return None;
        }
        Some(Clause::Null { operand: self.operand(arg)?, is_null })
    }

    fn bool_test(&mut self, arg: &Expr, test: BoolTest, wanted: bool) -> Option<Clause> {
        let (truth, holds) = match test {
            BoolTest::True => (true, wanted),
            BoolTest::NotTrue => (true, !wanted),
            BoolTest::False => (false, wanted),
            BoolTest::NotFalse => (false, !wanted),
            BoolTest::Unknown => return self.null(arg, wanted),
            BoolTest::NotUnknown => return self.null(arg, !wanted),
        };
        match holds {
            true => self.truth(arg, truth),
            false => Some(Clause::Any(vec![self.truth(arg, !truth)?, self.null(arg, true)?])),
        }
    }

    /// A boolean as a whole, which may be a key.
    fn truth(&mut self, e: &Expr, wanted: bool) -> Option<Clause> {
        self.comparison(e, Op::Eq, &Expr::constant(Datum::Bool(wanted), e.ty))
    }

    fn value(&self, e: &Expr) -> Option<Value> {
        if depends_on_rows(e) {
            return None;
        }
        let (compiled, ty) = (compile(e, &|_| None).ok()?, self.catalog.base_type(e.ty).oid);
        Some(Value { compiled, ty, is_constant: !rewrite::any(e, &may_change) })
    }

    fn operand(&mut self, e: &Expr) -> Option<usize> {
        let is_foreign = |e: &Expr| match &e.kind {
            ExprKind::Column(c) => c.levels_up != 0 || c.range != self.range,
            ExprKind::Subquery(_) => true,
            _ => false,
        };
        if rewrite::any(e, &is_foreign) {
            return None;
        }
        self.operands.push(Operand { expr: bare(e).clone(), ty: self.catalog.base_type(e.ty).oid });
        Some(self.operands.len() - 1)
    }
}

/// An expression without what leaves its value as it is.
pub(super) fn bare(e: &Expr) -> &Expr {
    match &e.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } | ExprKind::Collate { arg } => bare(arg),
        _ => e,
    }
}

/// Whether a node may give another value in another statement.
fn may_change(e: &Expr) -> bool {
    match &e.kind {
        ExprKind::Const(_)
        | ExprKind::Array { .. }
        | ExprKind::Collate { .. }
        | ExprKind::Cast { kind: CastKind::Relabel | CastKind::Length, .. }
        | ExprKind::Cast { kind: CastKind::ArrayElements(ArrayElementCast::Relabel), .. } => false,
        ExprKind::Call { function, .. }
        | ExprKind::Cast { kind: CastKind::Function(function), .. }
        | ExprKind::Cast { kind: CastKind::ArrayElements(ArrayElementCast::Function(function)), .. } => {
            Registry::get().proc(*function).is_none_or(|row| row.volatility != Volatility::Immutable)
        }
        _ => true,
    }
}
