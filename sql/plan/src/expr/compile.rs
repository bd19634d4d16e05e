//! The binder's tree compiled for evaluation.

use sql_bind::bind::{call_collation, call_types};
use sql_catalog::ir::{
    ARRAY_STORE, ArrayElementCast, CastKind, ColumnRef, Expr, ExprKind, FromIndex, HSTORE_STORE, JSONB_STORE,
    RowCompareOp, SPREAD, Subscript,
};
use sql_types::registry::{Registry, Volatility};
use sql_types::types::scalar::is_oid_like;
use sql_types::types::{Coercion, Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

use super::assign::UserArrayCast;
use super::builtin::{self, Builtin};
use super::comparison::Comparison;
use super::eval::{Callee, Compiled, Node};
use super::json::JsonCall;
use super::sorted_list::SortedList;
use super::special::map_array;
use super::tableless::{Scope, TablelessSubquery};
use super::value_list::ValueList;

/// Says which slot of the row a column is; `None`: the column cannot be read here.
pub type Slots<'a> = &'a dyn Fn(ColumnRef) -> Option<usize>;

/// Compiles an expression. Fails with 0A000 on a function that has no kernel yet, and on nodes that
/// planning has to replace first (subqueries, aggregates, window calls, set-returning functions).
pub fn compile(expr: &Expr, slots: Slots<'_>) -> Result<Compiled> {
    Compiler { slots, scope: None }.expr(expr).map(Compiled)
}

/// Compiles an expression of a tableless query, with its subqueries.
pub(super) fn compile_in(expr: &Expr, scope: &Scope) -> Result<Compiled> {
    Compiler { slots: &|column| scope.slot(column), scope: Some(scope) }.expr(expr).map(Compiled)
}

/// `format(text, VARIADIC "any")`: to it no array is one without elements; the others return NULL.
const FORMAT: Oid = Oid(3539);

struct Compiler<'a> {
    slots: Slots<'a>,
    scope: Option<&'a Scope>,
}

impl Compiler<'_> {
    /// A flat match over the expression kinds: every kind appears once.
    fn expr(&self, expr: &Expr) -> Result<Node> {
        sql_types::stack::check()?;
        Ok(match &expr.kind {
            ExprKind::Const(value) => Node::Const(value.clone()),
            ExprKind::Column(column) => {
                Node::Slot((self.slots)(*column).ok_or_else(|| SqlError::internal("column out of reach"))?)
            }
            ExprKind::Param(n) => Node::Param(usize::from(*n) - 1),
            ExprKind::Call { function, args, .. } => self.call(*function, args, expr)?,
            ExprKind::Cast { kind, arg, explicit } => self.cast(*kind, arg, expr.ty, *explicit)?,
            ExprKind::And(items) => Node::And(self.all(items)?),
            ExprKind::Or(items) => Node::Or(self.all(items)?),
            ExprKind::Not(arg) => Node::Not(self.boxed(arg)?),
            ExprKind::IsNull { arg, negated } => Node::IsNull { arg: self.boxed(arg)?, negated: *negated },
            ExprKind::BoolTest { arg, test } => Node::BoolTest { arg: self.boxed(arg)?, test: *test },
            ExprKind::Distinct { function, left, right, negated } => Node::Distinct {
                callee: callee(*function, [&**left, &**right], Oid::BOOL)?,
                left: self.boxed(left)?,
                right: self.boxed(right)?,
                negated: *negated,
            },
            ExprKind::Case { operand, arms, otherwise } => Node::Case {
                operand: operand.as_deref().map(|e| self.boxed(e)).transpose()?,
                arms: arms.iter().map(|(c, v)| Ok((self.expr(c)?, self.expr(v)?))).collect::<Result<_>>()?,
                otherwise: otherwise.as_deref().map(|e| self.boxed(e)).transpose()?,
            },
            ExprKind::CaseOperand => Node::CaseOperand,
            ExprKind::Coalesce(items) => Node::Coalesce(self.all(items)?),
            ExprKind::NullIf { function, left, right } => Node::NullIf {
                callee: callee(*function, [&**left, &**right], Oid::BOOL)?,
                left: self.boxed(left)?,
                right: self.boxed(right)?,
            },
            ExprKind::MinMax { greatest, args, .. } => {
                Node::MinMax { greatest: *greatest, ty: expr.ty.oid, args: self.all(args)? }
            }
            ExprKind::Array { element, items, nested } => array(*element, self.all(items)?, *nested),
            ExprKind::Row(fields) => Node::Row {
                types: fields.iter().map(|f| f.ty.oid).collect(),
                fields: self.all(fields)?,
                names: sql_types::types::record::names(expr.ty.typmod),
            },
            ExprKind::RowCompare { op, functions, left, right } => Node::RowCompare {
                op: *op,
                callees: functions
                    .iter()
                    .zip(left.iter().zip(right))
                    .map(|(f, (l, r))| {
                        Ok((callee(*f, [l, r], Oid::BOOL)?, callee(swapped(*f)?, [r, l], Oid::BOOL)?))
                    })
                    .collect::<Result<_>>()?,
                left: self.all(left)?,
                right: self.all(right)?,
            },
            ExprKind::ArrayOp { function, operator, all, left, array, .. } => {
                let items = self.boxed(array)?;
                if let Some(list) = SortedList::of(*operator, *all, &items) {
                    return Ok(Node::Among { left: self.boxed(left)?, list: Box::new(list) });
                }
                if let Some(comparison) = ValueList::comparison(*function, *operator) {
                    let list = Box::new(ValueList::new(comparison, *operator, *all, *items));
                    return Ok(Node::Listed { left: self.boxed(left)?, list });
                }
                // The function gets elements.
                let element = Registry::get().array_element(array.ty.oid).map_or(array.ty, TypeRef::of);
                let callee = callee(*function, [&**left, &Expr::constant(Datum::Null, element)], Oid::BOOL)?;
                Node::ArrayOp { callee, all: *all, left: self.boxed(left)?, array: items }
            }
            ExprKind::Subscript { arg, subscripts } => self.subscript(arg, subscripts)?,
            ExprKind::Field { arg, field } => Node::Field {
                arg: self.boxed(arg)?,
                field: usize::try_from(*field - 1).map_err(|_| SqlError::internal("field number"))?,
            },
            ExprKind::Session(value) => Node::Session(*value),
            ExprKind::Collate { arg } => self.expr(arg)?,
            ExprKind::SetCall { .. } => return Err(not_here("a set-returning function", expr)),
            ExprKind::Subquery(subquery) => {
                let scope = self.scope.ok_or_else(|| not_here("a subquery", expr))?;
                Node::Subquery(TablelessSubquery::new(subquery, expr.ty.oid, scope)?.into())
            }
            ExprKind::Aggregate(_) | ExprKind::Grouping(_) => return Err(not_here("an aggregate", expr)),
            ExprKind::Window(_) => return Err(not_here("a window function", expr)),
            ExprKind::NamedArg { .. } => return Err(not_here("a named argument", expr)),
            ExprKind::Default => return Err(not_here("DEFAULT", expr)),
        })
    }

    fn all(&self, items: &[Expr]) -> Result<Vec<Node>> {
        items.iter().map(|e| self.expr(e)).collect()
    }

    fn boxed(&self, expr: &Expr) -> Result<Box<Node>> {
        self.expr(expr).map(Box::new)
    }

    fn call(&self, function: Oid, args: &[Expr], whole: &Expr) -> Result<Node> {
        if let Some((call, operands)) = JsonCall::of(whole)? {
            return Ok(Node::Json { call: call.into(), operands: self.all(operands)? });
        }
        if function.runs_statements() {
            let types = call_types(args).into();
            return Ok(Node::User { function, types, args: self.all(args)?, site: Box::default() });
        }
        let callee = callee(function, args, whole.ty.oid).map_err(|e| match whole.at {
            Some(at) => e.at(at),
            None => e,
        })?;
        let spread = args.last().is_some_and(|last| last.ty.oid == SPREAD);
        let mut args = self.all(args)?;
        if spread {
            return Ok(Node::Spread { callee, args, null_is_empty: function == FORMAT });
        }
        if callee.strict && args.len() == 2 {
            let right = Box::new(args.remove(1));
            let left = Box::new(args.remove(0));
            return Ok(match Comparison::of(whole) {
                Some(comparison) => Node::Compare { comparison, left, right },
                None => Node::Call2 { callee, left, right },
            });
        }
        Ok(Node::Call { callee, args })
    }

    fn cast(&self, kind: CastKind, arg: &Expr, to: TypeRef, explicit: bool) -> Result<Node> {
        let from = arg.ty.oid;
        let node = self.expr(arg)?;
        Ok(match kind {
            CastKind::Relabel => relabel(node, from, to.oid),
            CastKind::InOut => Node::InOut { from, to, arg: Box::new(node) },
            CastKind::Length => Node::Length { ty: to, coercion: coercion(explicit), arg: Box::new(node) },
            CastKind::Function(function) => cast_call(function, node, from, to, explicit)?,
            CastKind::Domain(domain) => Node::Domain { domain, arg: Box::new(node) },
            CastKind::ArrayElements(element) => self.array_cast(element, node, arg.ty, to, explicit)?,
        })
    }

    fn array_cast(
        &self,
        kind: ArrayElementCast,
        array: Node,
        from: TypeRef,
        to: TypeRef,
        explicit: bool,
    ) -> Result<Node> {
        // Rows are rows, whatever type has named them.
        if to.oid == Oid::RECORD_ARRAY && kind == ArrayElementCast::Relabel {
            return Ok(array);
        }
        if from.oid >= Oid::FIRST_USER || to.oid >= Oid::FIRST_USER {
            let item = match kind {
                ArrayElementCast::Function(function) => {
                    let row = Registry::get().proc(function);
                    let types = row.and_then(|row| Some((*row.args.first()?, TypeRef::of(row.ret))));
                    let (from, to) =
                        types.ok_or_else(|| SqlError::internal("a cast without its function"))?;
                    cast_call(function, Node::CaseOperand, from, to, explicit)?
                }
                _ => Node::CaseOperand,
            };
            let cast = UserArrayCast { kind, from: from.oid, to: to.oid, coercion: coercion(explicit) };
            return Ok(Node::UserArrayCast { cast, item: Box::new(item), arg: Box::new(array) });
        }
        let element_of = |ty: TypeRef| {
            let row = Registry::get().type_by_oid(ty.oid);
            row.map(|t| t.elem).ok_or_else(|| SqlError::internal("array cast between other types"))
        };
        let (from_element, to_element) = (element_of(from)?, element_of(to)?);
        let target = TypeRef::of(to_element).with_typmod(to.typmod);
        let item = match kind {
            ArrayElementCast::Relabel => relabel(Node::CaseOperand, from_element, to_element),
            ArrayElementCast::InOut => {
                Node::InOut { from: from_element, to: target, arg: Box::new(Node::CaseOperand) }
            }
            ArrayElementCast::Function(function) => {
                cast_call(function, Node::CaseOperand, from_element, target, explicit)?
            }
        };
        if let (Node::CaseOperand, Node::Const(list @ Datum::Array(_))) = (&item, &array) {
            return map_array(list, to_element, |value| Ok(value.clone())).map(Node::Const);
        }
        Ok(Node::ArrayCast { element: to_element, item: Box::new(item), arg: Box::new(array) })
    }

    fn subscript(&self, arg: &Expr, subscripts: &[Subscript]) -> Result<Node> {
        let arg = self.boxed(arg)?;
        if subscripts.iter().all(|s| matches!(s, Subscript::Index(_))) {
            let indexes = subscripts.iter().filter_map(|s| match s {
                Subscript::Index(e) => Some(self.expr(e)),
                Subscript::Slice { .. } => None,
            });
            return Ok(Node::Subscript { arg, indexes: indexes.collect::<Result<_>>()? });
        }
        let bounds = subscripts
            .iter()
            .map(|s| {
                Ok(match s {
                    // A plain index among slices means 1:index.
                    Subscript::Index(e) => (Some(Node::Const(Datum::Int4(1))), Some(self.expr(e)?)),
                    Subscript::Slice { lower, upper } => (
                        lower.as_ref().map(|e| self.expr(e)).transpose()?,
                        upper.as_ref().map(|e| self.expr(e)).transpose()?,
                    ),
                })
            })
            .collect::<Result<Vec<_>>>()?;
        Ok(Node::Slice { arg, bounds })
    }
}

/// An array of constants is built once.
fn array(element: Oid, items: Vec<Node>, nested: bool) -> Node {
    let constant = |item: &Node| if let Node::Const(value) = item { Some(value.clone()) } else { None };
    match items.iter().map(constant).collect::<Option<_>>().filter(|_| !nested) {
        Some(values) => Node::Const(Datum::array(element, values)),
        None => Node::Array { element, items, nested },
    }
}

/// A cast by function: functions of two or three arguments also get the modifier and whether the
/// cast is explicit.
fn cast_call(function: Oid, arg: Node, from: Oid, to: TypeRef, explicit: bool) -> Result<Node> {
    let arity = Registry::get().proc(function).map_or(1, |p| p.args.len());
    let mut args = vec![arg];
    if arity >= 2 {
        args.push(Node::Const(Datum::Int4(to.typmod)));
    }
    if arity >= 3 {
        args.push(Node::Const(Datum::Bool(explicit)));
    }
    let callee = Callee { args: Box::new([from]), ..callee(function, [], to.oid)? };
    let call = relabel(Node::Call { callee, args }, from, to.oid);
    if arity == 1 && to.typmod >= 0 {
        return Ok(Node::Length { ty: to, coercion: coercion(explicit), arg: Box::new(call) });
    }
    Ok(call)
}

/// Types of the same bits: an integer and an object's number are different values here.
fn relabel(node: Node, from: Oid, to: Oid) -> Node {
    if is_oid_like(from) == is_oid_like(to) {
        return node;
    }
    let callee = Callee {
        run: Builtin::Kernel(sql_functions::cast::relabel),
        strict: true,
        is_immutable: true,
        args: Box::new([from]),
        result: to,
        collation: None,
    };
    Node::Call { callee, args: vec![node] }
}

fn coercion(explicit: bool) -> Coercion {
    if explicit { Coercion::Explicit } else { Coercion::Assignment }
}

fn callee<'e>(
    function: Oid,
    args: impl IntoIterator<Item = &'e Expr> + Clone,
    result: Oid,
) -> Result<Callee> {
    let row = Registry::get().proc(function);
    let run = builtin::scalar(function).ok_or_else(|| {
        let name = row.map_or_else(|| function.to_string(), |p| p.name.to_string());
        SqlError::not_built(format!("function {name}"))
    })?;
    let collation = call_collation(args.clone());
    let args = args.into_iter().map(|e| e.ty.oid).collect();
    // A null array or element is a value to an assignment.
    let stores = matches!(function, ARRAY_STORE | JSONB_STORE | HSTORE_STORE);
    let is_immutable = row.is_none_or(|p| p.volatility == Volatility::Immutable);
    Ok(Callee { run, strict: row.is_none_or(|p| p.strict) && !stores, is_immutable, args, result, collation })
}

/// The function of the same operator with its operand types swapped: `date < timestamptz` for `timestamptz < date`.
fn swapped(function: Oid) -> Result<Oid> {
    let registry = Registry::get();
    if registry.proc(function).is_some_and(|row| row.args.first() == row.args.last()) {
        return Ok(function);
    }
    let found = registry.operators().iter().find(|o| o.function == function).and_then(|own| {
        registry.operators_named(own.name).iter().find(|o| (o.left, o.right) == (own.right, own.left))
    });
    found.map(|o| o.function).ok_or_else(|| SqlError::not_built("a row comparison of these types"))
}

fn not_here(what: &str, expr: &Expr) -> SqlError {
    let error = SqlError::not_built(format!("{what} in this place"));
    match expr.at {
        Some(at) => error.at(at),
        None => error,
    }
}

/// The comparison of all columns, over slots: left values, then the row's.
pub fn row_comparison(
    left: &[TypeRef],
    right: &[TypeRef],
    op: RowCompareOp,
    functions: &[Oid],
) -> Result<crate::expr::Compiled> {
    let slot = |at: usize, ty: TypeRef| {
        let column = ColumnRef { levels_up: 0, range: FromIndex(at as u32), column: 1 };
        Expr::new(ExprKind::Column(column), ty)
    };
    let lefts: Vec<Expr> = left.iter().enumerate().map(|(i, ty)| slot(i, *ty)).collect();
    let rights: Vec<Expr> = right.iter().enumerate().map(|(i, ty)| slot(left.len() + i, *ty)).collect();
    let kind = match functions {
        [only] => {
            let args = lefts.into_iter().chain(rights).collect();
            ExprKind::Call { function: *only, operator: Oid::NONE, args }
        }
        _ => ExprKind::RowCompare { op, functions: functions.to_vec(), left: lefts, right: rights },
    };
    compile(&Expr::new(kind, TypeRef::of(Oid::BOOL)), &|c| Some(c.range.0 as usize))
}
