//! Scalar expressions: native where DataFusion means the same and nothing can fail, else `columnwise`, else the
//! expression library's own evaluation as a function over the columns it reads.

use super::{Lowerer, Scope};
use crate::column::{arrow_type, scalar};
use crate::key::key_expr;
use crate::scalar::{RowSource, row_function};
use crate::vector::{self, Failure};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::expr::Case;
use datafusion::logical_expr::{Expr as DfExpr, Operator, binary_expr, cast};
use sql_catalog::ir::{CastKind, ColumnRef, Expr, ExprKind, Properties, Rewrite, rewrite};
use sql_plan::plan::order::{KeyClass, group_class, key_class};
use sql_plan::plan::{has_volatile, ranges_read};
use sql_types::registry::{OperatorRow, Registry};
use sql_types::types::datetime::MICROS_PER_DAY;
use sql_types::types::{Datum, TypeRef, order};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// DataFusion takes time in the square of an expression's depth, so a longer AND or OR becomes a balanced tree.
const MAX_CHAINED_OPERANDS: usize = 32;
/// An AND or OR of more operands is kept from DataFusion's optimizer altogether.
const MAX_NATIVE_OPERANDS: usize = 2048;

impl Lowerer {
    /// An expression over the columns of `scope`.
    pub(super) fn expr(&self, e: &Expr, scope: &Scope) -> Result<DfExpr> {
        sql_types::stack::check()?;
        if let Some(over_paths) = scope.over_paths(e)? {
            return self.expr(&over_paths, scope);
        }
        if let Some(native) = self.native(e, scope)? {
            return Ok(native);
        }
        match self.columnwise(e, scope)? {
            Some(expr) => Ok(expr),
            None => self.function(e, scope),
        }
    }

    /// An operand of an operator over columns, if it fails no more than `allowed`.
    fn operand(&self, e: &Expr, scope: &Scope, allowed: Failure) -> Result<Option<DfExpr>> {
        match allowed {
            Failure::Never => self.native(e, scope),
            Failure::Possible => self.expr(e, scope).map(Some),
        }
    }

    /// Operators that mean the same in DataFusion, over whole columns; none of them can end in an error.
    pub(super) fn native(&self, e: &Expr, scope: &Scope) -> Result<Option<DfExpr>> {
        Ok(match &e.kind {
            ExprKind::Column(column) => Some(DfExpr::Column(scope.get(*column)?.column.clone())),
            ExprKind::Const(value) => Some(DfExpr::Literal(scalar(value, e.ty.oid)?, None)),
            ExprKind::And(items) | ExprKind::Or(items)
                if items.len() > MAX_NATIVE_OPERANDS || has_two_lists(items) =>
            {
                None
            }
            ExprKind::And(items) | ExprKind::Or(items) => {
                let mut all = vec![];
                for item in items {
                    let Some(item) = self.native(item, scope)? else { return Ok(None) };
                    all.push(item);
                }
                match e.kind {
                    ExprKind::And(_) => joined(all, DfExpr::and),
                    _ => joined(all, DfExpr::or),
                }
            }
            ExprKind::Case { operand: None, arms, otherwise } if !is_deep(e) => {
                self.case(e.ty, arms, otherwise.as_deref(), scope, Failure::Never)?
            }
            _ => self.operator(e, scope, Failure::Never)?,
        })
    }

    /// An operator or call that computes all its operands, column by column.
    pub(super) fn operator(&self, e: &Expr, scope: &Scope, allowed: Failure) -> Result<Option<DfExpr>> {
        let operand = |e: &Expr| self.operand(e, scope, allowed);
        Ok(match &e.kind {
            ExprKind::Collate { arg } => operand(arg)?,
            ExprKind::Cast { kind: CastKind::Relabel, arg, .. }
                if arrow_type(arg.ty.oid) == arrow_type(e.ty.oid) =>
            {
                operand(arg)?
            }
            // With a modifier, a cast is more than its function.
            ExprKind::Cast { kind: CastKind::Function(function), arg, .. } if e.ty.typmod < 0 => {
                self.vector_call(e, *function, std::slice::from_ref(&**arg), scope, allowed)?
            }
            ExprKind::Not(arg) => operand(arg)?.map(|arg| DfExpr::Not(Box::new(arg))),
            ExprKind::IsNull { arg, negated } if !maybe_row(arg.ty.oid) => {
                operand(arg)?.map(|arg| if *negated { arg.is_not_null() } else { arg.is_null() })
            }
            ExprKind::Call { operator, args, .. }
                if let [left, right] = &args[..]
                    && let Some(comparison) = self.comparison(*operator, left, right, scope, allowed)? =>
            {
                Some(comparison)
            }
            ExprKind::Call { function, args, .. } => self.vector_call(e, *function, args, scope, allowed)?,
            ExprKind::ArrayOp { operator, all: false, left, array, .. } => {
                self.in_list(Registry::get().operator(*operator), left, array, scope, allowed)?
            }
            _ => None,
        })
    }

    fn vector_call(
        &self,
        call: &Expr,
        function: Oid,
        args: &[Expr],
        scope: &Scope,
        allowed: Failure,
    ) -> Result<Option<DfExpr>> {
        let Some(vector) = vector::find(function) else { return Ok(None) };
        if args.iter().any(|arg| vector.depends_on(arg.ty.collation, &self.env.catalog)) {
            return Ok(None);
        }
        // A vectorized kernel has the settings that the statement began with.
        if !Properties::of_function(function, None).before(self.statement).allows(Rewrite::Move) {
            return Ok(None);
        }
        let fails = allowed == Failure::Never && vector.failure == Failure::Possible;
        if fails || !vector.fits(args.iter().map(|arg| arg.ty.oid), call.ty.oid) || is_deep(call) {
            return Ok(None);
        }
        let args = args.iter().map(|arg| self.operand(arg, scope, allowed));
        Ok(args.collect::<Result<Option<Vec<_>>>>()?.map(|args| vector.function(&self.env).call(args)))
    }

    /// A searched CASE of type `ty`.
    pub(super) fn case(
        &self,
        ty: TypeRef,
        arms: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
        scope: &Scope,
        allowed: Failure,
    ) -> Result<Option<DfExpr>> {
        let mut values = arms.iter().map(|(_, value)| value).chain(otherwise);
        if values.any(|value| arrow_type(value.ty.oid) != arrow_type(ty.oid)) {
            return Ok(None);
        }
        let operand = |e: &Expr| self.operand(e, scope, allowed).map(|e| e.map(Box::new));
        let mut when_then = vec![];
        for (condition, value) in arms {
            let Some(arm) = operand(condition)?.zip(operand(value)?) else { return Ok(None) };
            when_then.push(arm);
        }
        Ok(match otherwise.map(operand).transpose()? {
            Some(None) => None,
            otherwise => Some(DfExpr::Case(Case::new(None, when_then, otherwise.flatten()))),
        })
    }

    /// `left IN (constants)`, for types whose values are equal where Arrow's are.
    pub(super) fn in_list(
        &self,
        operator: Option<&OperatorRow>,
        left: &Expr,
        array: &Expr,
        scope: &Scope,
        allowed: Failure,
    ) -> Result<Option<DfExpr>> {
        let Some(row) = operator.filter(|row| row.name == "=") else { return Ok(None) };
        let ExprKind::Const(Datum::Array(list)) = &array.kind else { return Ok(None) };
        let widened = row.left != row.right && integer(row.left) && integer(row.right);
        let same = (row.left == row.right || widened)
            && (row.left == left.ty.oid || text_like(row.left, left.ty.oid));
        let width = padded_width(left);
        let native =
            width.is_some() || group_class(TypeRef::of(row.left), &self.env.catalog) == Ok(KeyClass::Native);
        if !same || !native || list.items.is_empty() {
            return Ok(None);
        }
        let Some(left) = self.operand(left, scope, allowed)? else { return Ok(None) };
        let (left, ty) = if widened { (cast(left, DataType::Int64), Oid::INT8) } else { (left, row.left) };
        let items = list.items.iter().map(|item| {
            let item = match width {
                Some(width) => padded(item, width),
                None if widened => order::integer(item).map_or(Datum::Null, Datum::Int8),
                None => item.clone(),
            };
            Ok(DfExpr::Literal(scalar(&item, ty)?, None))
        });
        Ok(Some(left.in_list(items.collect::<Result<_>>()?, false)))
    }

    /// `=` and `<>` of a `char(n)` with a constant or with a column of the same width.
    fn fixed_text(&self, op: Operator, left: &Expr, right: &Expr, scope: &Scope) -> Result<Option<DfExpr>> {
        let Some(width) = padded_width(left).or_else(|| padded_width(right)) else { return Ok(None) };
        let side = |e: &Expr| match &e.kind {
            ExprKind::Const(value) => {
                Ok(Some(DfExpr::Literal(scalar(&padded(value, width), Oid::BPCHAR)?, None)))
            }
            _ if padded_width(e) == Some(width) => self.native(e, scope),
            _ => Ok(None),
        };
        let sides = side(left)?.zip(side(right)?);
        Ok(sides.filter(|_| matches!(op, Operator::Eq | Operator::NotEq)).map(|(l, r)| binary_expr(l, op, r)))
    }

    /// A comparison of two values whose order Arrow knows, or that have keys.
    fn comparison(
        &self,
        operator: Oid,
        left: &Expr,
        right: &Expr,
        scope: &Scope,
        allowed: Failure,
    ) -> Result<Option<DfExpr>> {
        let Some(row) = Registry::get().operator(operator) else { return Ok(None) };
        let op = match row.name {
            "=" => Operator::Eq,
            "<>" => Operator::NotEq,
            "<" => Operator::Lt,
            "<=" => Operator::LtEq,
            ">" => Operator::Gt,
            ">=" => Operator::GtEq,
            _ => return Ok(None),
        };
        if row.left != left.ty.oid && !text_like(row.left, left.ty.oid)
            || row.right != right.ty.oid && !text_like(row.right, right.ty.oid)
        {
            return Ok(None);
        }
        let join = op == Operator::Eq && is_join(left, right);
        let operand = |e: &Expr| self.operand(e, scope, allowed);
        if integer(row.left) && integer(row.right) {
            let (Some(l), Some(r)) = (operand(left)?, operand(right)?) else {
                return Ok(None);
            };
            if row.left == row.right {
                return Ok(Some(binary_expr(l, op, r)));
            }
            if let Some(constant) = as_integer_of(right, row.left) {
                return Ok(Some(binary_expr(l, op, DfExpr::Literal(scalar(&constant, row.left)?, None))));
            }
            return Ok(Some(binary_expr(cast(l, DataType::Int64), op, cast(r, DataType::Int64))));
        }
        if row.left == Oid::DATE
            && let Some(day) = midnight(right)
        {
            let day = DfExpr::Literal(scalar(&day, Oid::DATE)?, None);
            return Ok(operand(left)?.map(|left| binary_expr(left, op, day)));
        }
        if row.left != row.right {
            let Some(at) = self.as_timestamp(right, row.left) else { return Ok(None) };
            let at = DfExpr::Literal(scalar(&at, row.left)?, None);
            return Ok(operand(left)?.map(|left| binary_expr(left, op, at)));
        }
        if row.left == Oid::BPCHAR
            && let Some(comparison) = self.fixed_text(op, left, right, scope)?
        {
            return Ok(Some(comparison));
        }
        let class = match op {
            Operator::Eq | Operator::NotEq => group_class(TypeRef::of(row.left), &self.env.catalog),
            _ => key_class(row.left, &self.env.catalog),
        };
        match class {
            Ok(KeyClass::Native) => {
                let (l, r) = match join {
                    // Either side may be any expression: the join hashes it.
                    true => (self.expr(left, scope)?, self.expr(right, scope)?),
                    false => match (operand(left)?, operand(right)?) {
                        (Some(l), Some(r)) => (l, r),
                        _ => return Ok(None),
                    },
                };
                Ok(Some(binary_expr(l, op, r)))
            }
            Ok(KeyClass::Encoded) if join => {
                let l = key_expr(self.expr(left, scope)?, row.left, &self.env)?;
                let r = key_expr(self.expr(right, scope)?, row.left, &self.env)?;
                Ok(Some(binary_expr(l, op, r)))
            }
            _ => Ok(None),
        }
    }

    /// The whole tree as one function of the columns it reads.
    pub(super) fn function(&self, e: &Expr, scope: &Scope) -> Result<DfExpr> {
        let columns = columns_of(e);
        let mut args = vec![];
        let mut types = vec![];
        for column in &columns {
            let found = scope.get(*column)?;
            args.push(DfExpr::Column(found.column.clone()));
            types.push(found.ty.oid);
        }
        let volatile = has_volatile(e);
        if volatile && !args.is_empty() {
            // DataFusion takes any function of constant columns for constant, but none without arguments.
            args.push(self.function(&Expr::constant(Datum::Bool(true), TypeRef::of(Oid::BOOL)), scope)?);
            types.push(Oid::BOOL);
        }
        let function =
            row_function(RowSource { expr: e.clone(), columns, args: types, volatile }, &self.env)?;
        Ok(Arc::new(function).call(args))
    }
}

/// The AND or OR of operands that cannot fail.
fn joined(mut operands: Vec<DfExpr>, join: fn(DfExpr, DfExpr) -> DfExpr) -> Option<DfExpr> {
    if operands.len() <= MAX_CHAINED_OPERANDS {
        return operands.into_iter().reduce(join);
    }
    let right = operands.split_off(operands.len() / 2);
    Some(join(joined(operands, join)?, joined(right, join)?))
}

/// The columns that an expression reads, each once.
pub(super) fn columns_of(e: &Expr) -> Vec<ColumnRef> {
    let mut columns = vec![];
    e.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind
            && !columns.contains(column)
        {
            columns.push(*column);
        }
    });
    columns
}

/// Whether an expression is too deep to be taken apart: DataFusion's passes recurse, some of them once more at each level.
pub(super) fn is_deep(e: &Expr) -> bool {
    const MAX_LEVELS: usize = 48;
    e.size().0 > MAX_LEVELS
}

/// The day that a constant timestamp begins: a date compares with it as with the timestamp.
fn midnight(e: &Expr) -> Option<Datum> {
    match e.kind {
        ExprKind::Const(Datum::Timestamp(at)) if e.ty.oid == Oid::TIMESTAMP && at % MICROS_PER_DAY == 0 => {
            i32::try_from(at / MICROS_PER_DAY).ok().map(Datum::Date)
        }
        _ => None,
    }
}

/// The width of a `char(n)` column: its values are all padded to it.
fn padded_width(e: &Expr) -> Option<usize> {
    let padded = matches!(e.kind, ExprKind::Column(_)) && e.ty.oid == Oid::BPCHAR;
    usize::try_from(e.ty.typmod - 4).ok().filter(|width| padded && *width > 0)
}

/// DataFusion's optimizer joins lists over one value, and forgets that it may be null.
fn has_two_lists(items: &[Expr]) -> bool {
    let listed = |e: &Expr| {
        let e = if let ExprKind::Not(inner) = &e.kind { &**inner } else { e };
        match &e.kind {
            ExprKind::ArrayOp { left, .. } => rewrite::fingerprint(left).ok(),
            _ => None,
        }
    };
    let all: Vec<String> = items.iter().filter_map(listed).collect();
    all.iter().collect::<rustc_hash::FxHashSet<_>>().len() < all.len()
}

/// A constant as such a column would hold it; one that is longer equals none of its values.
fn padded(value: &Datum, width: usize) -> Datum {
    match value {
        Datum::Text(text) => {
            let text = text.trim_end_matches(' ');
            Datum::text(text.to_owned() + &" ".repeat(width.saturating_sub(text.chars().count())))
        }
        other => other.clone(),
    }
}

/// Both sides read columns, of different ranges: what a join can use.
fn is_join(left: &Expr, right: &Expr) -> bool {
    let (left, right) = (ranges_read(left), ranges_read(right));
    !left.is_empty() && !right.is_empty() && left.iter().all(|r| !right.contains(r))
}

fn integer(ty: Oid) -> bool {
    matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8)
}

/// varchar values represent text without a cast.
fn text_like(declared: Oid, given: Oid) -> bool {
    declared == Oid::TEXT && matches!(given, Oid::VARCHAR | Oid::NAME)
}

fn maybe_row(ty: Oid) -> bool {
    ty == Oid::RECORD || ty >= Oid::FIRST_USER
}

/// A constant integer in the type of what it is compared with, if it fits: then no column has to be widened.
fn as_integer_of(constant: &Expr, ty: Oid) -> Option<Datum> {
    let ExprKind::Const(value) = &constant.kind else { return None };
    let value = order::integer(value)?;
    match ty {
        Oid::INT2 => value.try_into().ok().map(Datum::Int2),
        Oid::INT4 => value.try_into().ok().map(Datum::Int4),
        Oid::INT8 => Some(Datum::Int8(value)),
        _ => None,
    }
}
