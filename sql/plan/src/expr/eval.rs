//! Evaluation of compiled expressions, a row at a time.

use super::assign::UserArrayCast;
use super::builtin::Builtin;
use super::call::CallContext;
use super::comparison::Comparison;
use super::json::JsonCall;
use super::sorted_list::SortedList;
use super::value_list::{ListValues, ValueList};
use super::{DomainRules, routine, special};
use smallvec::SmallVec;
use sql_catalog::ir::{BoolTest, RowCompareOp, SessionValue};
use sql_functions::KernelContext;
use sql_types::types::datum::FieldNames;
use sql_types::types::{self, Coercion, Datum, Record, TypeLookup, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// What an evaluation may use besides the row.
#[derive(Clone, Copy)]
pub struct EvalContext<'a> {
    pub call: CallContext<'a>,
    /// Values of `$1`, `$2`, …
    pub params: &'a [Datum],
}

/// A function ready to be called.
#[derive(Clone, Debug)]
pub(super) struct Callee {
    pub(super) run: Builtin<Datum>,
    pub(super) strict: bool,
    pub(super) is_immutable: bool,
    /// Actual argument and result types.
    pub(super) args: Box<[Oid]>,
    pub(super) result: Oid,
    pub(super) collation: Option<Oid>,
}

impl Callee {
    /// No other immutable function makes a `bigint` of one smaller integer.
    pub(super) fn is_integer_cast(&self) -> bool {
        self.is_immutable && self.result == Oid::INT8 && matches!(*self.args, [Oid::INT2 | Oid::INT4])
    }

    fn invoke(&self, cx: &EvalContext<'_>, args: &[Datum]) -> Result<Datum> {
        let run = |call: &CallContext<'_>| {
            let kernel = KernelContext { collation: self.collation, ..call.kernel(&self.args, self.result) };
            self.run.call(call, kernel, args)
        };
        if self.is_immutable { run(&cx.call) } else { cx.call.with_current(run) }
    }
}

/// A compiled expression. Immutable and shared between executions.
#[derive(Clone, Debug)]
pub struct Compiled(pub(super) Node);

#[derive(Clone, Debug)]
pub(super) enum Node {
    Const(Datum),
    Slot(usize),
    Param(usize),
    Call {
        callee: Callee,
        args: Vec<Node>,
    },
    /// A call whose last argument is an array that gives the rest of them.
    Spread {
        callee: Callee,
        args: Vec<Node>,
        null_is_empty: bool,
    },
    /// A form of SQL/JSON.
    Json {
        call: Arc<JsonCall>,
        operands: Vec<Node>,
    },
    /// A user-defined function.
    User {
        function: Oid,
        types: Box<[Oid]>,
        args: Vec<Node>,
        site: Box<routine::Site>,
    },
    /// Binary call on values that are not null: the common shape of operators.
    Call2 {
        callee: Callee,
        left: Box<Node>,
        right: Box<Node>,
    },
    Compare {
        comparison: Comparison,
        left: Box<Node>,
        right: Box<Node>,
    },
    InOut {
        from: Oid,
        to: TypeRef,
        arg: Box<Node>,
    },
    Domain {
        domain: Oid,
        arg: Box<Node>,
    },
    Length {
        ty: TypeRef,
        coercion: Coercion,
        arg: Box<Node>,
    },
    /// Element-wise cast of an array; `item` reads the element from `Node::CaseOperand`.
    ArrayCast {
        element: Oid,
        item: Box<Node>,
        arg: Box<Node>,
    },
    /// As `ArrayCast`, where only the catalog knows an element type.
    UserArrayCast {
        cast: UserArrayCast,
        item: Box<Node>,
        arg: Box<Node>,
    },
    And(Vec<Node>),
    Or(Vec<Node>),
    Not(Box<Node>),
    IsNull {
        arg: Box<Node>,
        negated: bool,
    },
    BoolTest {
        arg: Box<Node>,
        test: BoolTest,
    },
    Distinct {
        callee: Callee,
        left: Box<Node>,
        right: Box<Node>,
        negated: bool,
    },
    Case {
        operand: Option<Box<Node>>,
        arms: Vec<(Node, Node)>,
        otherwise: Option<Box<Node>>,
    },
    CaseOperand,
    Coalesce(Vec<Node>),
    NullIf {
        callee: Callee,
        left: Box<Node>,
        right: Box<Node>,
    },
    MinMax {
        greatest: bool,
        ty: Oid,
        args: Vec<Node>,
    },
    Array {
        element: Oid,
        items: Vec<Node>,
        nested: bool,
    },
    Row {
        types: Vec<Oid>,
        fields: Vec<Node>,
        names: Option<FieldNames>,
    },
    RowCompare {
        op: RowCompareOp,
        /// Each column's operator, and the same operator for swapped operand types.
        callees: Vec<(Callee, Callee)>,
        left: Vec<Node>,
        right: Vec<Node>,
    },
    ArrayOp {
        callee: Callee,
        all: bool,
        left: Box<Node>,
        array: Box<Node>,
    },
    Among {
        left: Box<Node>,
        list: Box<SortedList>,
    },
    Listed {
        left: Box<Node>,
        list: Box<ValueList>,
    },
    Subscript {
        arg: Box<Node>,
        indexes: Vec<Node>,
    },
    Slice {
        arg: Box<Node>,
        bounds: Vec<(Option<Node>, Option<Node>)>,
    },
    Field {
        arg: Box<Node>,
        field: usize,
    },
    Session(SessionValue),
    Subquery(Arc<super::tableless::TablelessSubquery>),
}

/// Arguments of a call, on the stack for the usual arities.
pub(super) type Args = SmallVec<Datum, 4>;

impl Compiled {
    /// The value over a row of slots.
    pub fn eval(&self, cx: &EvalContext<'_>, row: &[Datum]) -> Result<Datum> {
        Evaluation { cx, row }.value(&self.0, &Datum::Null)
    }

    /// Whether a filter lets the row pass: true, not null. Its conjuncts are evaluated up to the first that is not true.
    pub fn passes(&self, cx: &EvalContext<'_>, row: &[Datum]) -> Result<bool> {
        let conjuncts = match &self.0 {
            Node::And(items) => items.as_slice(),
            only => std::slice::from_ref(only),
        };
        let evaluation = Evaluation { cx, row };
        for conjunct in conjuncts {
            if evaluation.truth(conjunct, &Datum::Null)? != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The values of IN lists that a filter searches one by one, and that a custom plan would sort.
    pub fn listed_values(&self, params: &[Datum]) -> usize {
        fn of(node: &Node, params: &[Datum]) -> usize {
            match node {
                Node::Listed { list, .. } => list.sortable_values(params),
                Node::And(items) | Node::Or(items) => items.iter().map(|item| of(item, params)).sum(),
                Node::Not(arg) => of(arg, params),
                _ => 0,
            }
        }
        of(&self.0, params)
    }

    /// The constant that this expression is, if it is one.
    pub fn as_const(&self) -> Option<&Datum> {
        match &self.0 {
            Node::Const(value) => Some(value),
            _ => None,
        }
    }

    /// The constant or the parameter that it is, as it was given: a cast to `bigint` is left out.
    pub fn as_given<'v>(&'v self, params: &'v [Datum]) -> Option<&'v Datum> {
        let node = match &self.0 {
            Node::Call { callee, args } if callee.is_integer_cast() => args.first()?,
            node => node,
        };
        match node {
            Node::Const(value) => Some(value),
            Node::Param(at) => params.get(*at),
            _ => None,
        }
    }

    /// Whether it is a constant, a parameter or a slot, perhaps under casts or other built-in functions of one argument.
    pub fn is_converted_value(&self) -> bool {
        let mut node = &self.0;
        loop {
            node = match node {
                Node::Const(_) | Node::Param(_) | Node::Slot(_) => return true,
                Node::InOut { arg, .. } | Node::Length { arg, .. } => arg,
                Node::Call { args, .. } if args.len() == 1 => &args[0],
                _ => return false,
            };
        }
    }

    /// The slot that this expression reads, if it does nothing else.
    pub fn as_slot(&self) -> Option<usize> {
        match self.0 {
            Node::Slot(slot) => Some(slot),
            _ => None,
        }
    }
}

struct Evaluation<'e, 'a> {
    cx: &'e EvalContext<'a>,
    row: &'e [Datum],
}

impl Evaluation<'_, '_> {
    /// The value of a node that computes nothing.
    #[inline]
    fn in_place<'v>(&'v self, node: &'v Node) -> Option<&'v Datum> {
        match node {
            Node::Const(value) => Some(value),
            Node::Slot(slot) => self.row.get(*slot),
            Node::Param(at) => self.cx.params.get(*at),
            _ => None,
        }
    }

    /// As `node`, whose large stack frame costs more than a copy.
    #[inline]
    fn value(&self, node: &Node, operand: &Datum) -> Result<Datum> {
        match self.in_place(node) {
            Some(value) => Ok(value.clone()),
            None => self.node(node, operand),
        }
    }

    /// The value of a condition; `None` for null.
    fn truth(&self, node: &Node, operand: &Datum) -> Result<Option<bool>> {
        let Node::Compare { comparison, left, right } = node else {
            return Ok(if let Datum::Bool(value) = self.node(node, operand)? { Some(value) } else { None });
        };
        Ok(match (self.in_place(left), self.in_place(right)) {
            (Some(left), Some(right)) => comparison.test(left, right),
            _ => comparison.test(&self.value(left, operand)?, &self.value(right, operand)?),
        })
    }

    /// A flat match over the node kinds, longer than other functions because every kind appears once.
    fn node(&self, node: &Node, operand: &Datum) -> Result<Datum> {
        match node {
            Node::Const(value) => Ok(value.clone()),
            Node::Slot(slot) => Ok(self.row[*slot].clone()),
            Node::Param(i) => {
                let missing = || {
                    let message = format!("there is no parameter ${}", i + 1);
                    SqlError::new(SqlState::UNDEFINED_PARAMETER, message)
                };
                self.cx.params.get(*i).cloned().ok_or_else(missing)
            }
            Node::Compare { .. } => {
                self.truth(node, operand).map(|truth| truth.map_or(Datum::Null, Datum::Bool))
            }
            Node::Call2 { callee, left, right } => {
                let args = [self.value(left, operand)?, self.value(right, operand)?];
                if args[0].is_null() || args[1].is_null() {
                    return Ok(Datum::Null);
                }
                callee.invoke(self.cx, &args)
            }
            Node::Call { callee, args } => self.call(callee, &self.all(args, operand)?),
            Node::Json { call, operands } => {
                call.value(&self.cx.call, &|at| self.node(&operands[at], operand))
            }
            Node::User { function, types, args, site } => {
                routine::call(site, *function, types, &self.all(args, operand)?, &self.cx.call)
            }
            Node::Spread { callee, args, null_is_empty } => {
                self.spread(callee, self.all(args, operand)?, *null_is_empty)
            }
            Node::InOut { from, to, arg } => self.in_out(*from, *to, self.node(arg, operand)?),
            Node::Domain { domain, arg } => {
                let value = self.node(arg, operand)?;
                DomainRules::of(self.cx.call.catalog, *domain)?.check(self.cx, &value)?;
                Ok(value)
            }
            Node::Length { ty, coercion, arg } => match self.node(arg, operand)? {
                Datum::Null => Ok(Datum::Null),
                value => types::apply_typmod(*ty, value, *coercion),
            },
            Node::ArrayCast { element, item, arg } => match self.node(arg, operand)? {
                Datum::Null => Ok(Datum::Null),
                array => special::map_array(&array, *element, |value| self.node(item, value)),
            },
            Node::UserArrayCast { cast, item, arg } => {
                cast.apply(&self.cx.call, &self.node(arg, operand)?, &|value| self.node(item, value))
            }
            Node::And(items) => self.junction(items, operand, false),
            Node::Or(items) => self.junction(items, operand, true),
            Node::Not(arg) => Ok(match self.node(arg, operand)? {
                Datum::Bool(v) => Datum::Bool(!v),
                _ => Datum::Null,
            }),
            Node::IsNull { arg, negated } => {
                Ok(Datum::Bool(special::is_null(&self.node(arg, operand)?, *negated)))
            }
            Node::BoolTest { arg, test } => {
                Ok(Datum::Bool(special::bool_test(&self.node(arg, operand)?, *test)))
            }
            Node::Distinct { callee, left, right, negated } => {
                let (left, right) = (self.node(left, operand)?, self.node(right, operand)?);
                Ok(Datum::Bool(self.distinct(callee, left, right)? != *negated))
            }
            Node::Case { operand: subject, arms, otherwise } => {
                self.case(subject.as_deref(), arms, otherwise.as_deref(), operand)
            }
            Node::Subquery(subquery) => subquery.eval(self.cx, self.row),
            Node::CaseOperand => Ok(operand.clone()),
            Node::Coalesce(items) => self.coalesce(items, operand),
            Node::NullIf { callee, left, right } => {
                let (left, right) = (self.node(left, operand)?, self.node(right, operand)?);
                let equal =
                    !left.is_null() && !right.is_null() && self.is_true(callee, &[left.clone(), right])?;
                Ok(if equal { Datum::Null } else { left })
            }
            Node::MinMax { greatest, ty, args } => special::min_max(*greatest, *ty, self.all(args, operand)?),
            Node::Array { element, items, nested } => {
                special::build_array(*element, self.all(items, operand)?, *nested)
            }
            Node::Row { types, fields, names } => {
                let fields = self.all(fields, operand)?;
                sql_types::memory::check_row(&fields)?;
                let fields = types.iter().copied().zip(fields).collect();
                Ok(Datum::Record(Arc::new(Record { fields, names: names.clone() })))
            }
            Node::RowCompare { op, callees, left, right } => {
                self.row_compare(*op, callees, left, right, operand)
            }
            Node::ArrayOp { callee, all, left, array } => {
                let left = self.node(left, operand)?;
                self.array_op(callee, *all, left, self.node(array, operand)?)
            }
            Node::Among { left, list } => match self.in_place(left) {
                Some(value) => Ok(list.test(value)),
                None => Ok(list.test(&self.node(left, operand)?)),
            },
            Node::Listed { left, list } => self.listed(&self.value(left, operand)?, list, operand),
            Node::Subscript { arg, indexes } => {
                let array = self.node(arg, operand)?;
                special::subscript(&array, &self.all(indexes, operand)?)
            }
            Node::Slice { arg, bounds } => self.slice(arg, bounds, operand),
            Node::Field { arg, field } => match self.node(arg, operand)? {
                Datum::Record(fields) => {
                    Ok(fields.get(*field).map_or(Datum::Null, |(_, value)| value.clone()))
                }
                _ => Ok(Datum::Null),
            },
            Node::Session(value) => {
                Ok(self.cx.call.with_current(|call| special::session_value(*value, call)))
            }
        }
    }

    fn all(&self, nodes: &[Node], operand: &Datum) -> Result<Args> {
        let mut values = Args::with_capacity(nodes.len());
        for node in nodes {
            values.push(self.value(node, operand)?);
        }
        Ok(values)
    }

    fn call(&self, callee: &Callee, args: &[Datum]) -> Result<Datum> {
        if callee.strict && args.iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        callee.invoke(self.cx, args)
    }

    fn spread(&self, callee: &Callee, mut args: Args, null_is_empty: bool) -> Result<Datum> {
        let mut types = callee.args.to_vec();
        types.pop();
        match args.pop() {
            Some(Datum::Array(array)) => {
                types.resize(types.len() + array.items.len(), self.cx.call.io().base_of(array.element));
                args.extend(array.items.iter().cloned());
            }
            _ if null_is_empty => {}
            _ => return Ok(Datum::Null),
        }
        let callee = Callee { args: types.into(), ..callee.clone() };
        self.call(&callee, &args)
    }

    fn is_true(&self, callee: &Callee, args: &[Datum]) -> Result<bool> {
        Ok(matches!(self.call(callee, args)?, Datum::Bool(true)))
    }

    fn in_out(&self, from: Oid, to: TypeRef, value: Datum) -> Result<Datum> {
        if value.is_null() {
            return Ok(Datum::Null);
        }
        let _memory = sql_types::memory::reserve_output(&value)?;
        // The literal of an enum is read for each row.
        if let (Oid::UNKNOWN, Datum::Text(text)) = (from, &value)
            && let Some(label) = self.cx.call.enum_labels(to.oid).and_then(|labels| labels.named(text))
        {
            return Ok(label);
        }
        let mut text = Vec::with_capacity(32);
        self.cx.call.with_current(|call| {
            let io = call.io();
            io.output(from, &value, &mut text);
            let text = String::from_utf8(text)
                .map_err(|_| SqlError::internal("output function gave invalid text"))?;
            io.input(to, &text)
        })
    }

    /// AND (`stop` = false) and OR (`stop` = true) in three-valued logic, left to right.
    fn junction(&self, items: &[Node], operand: &Datum, stop: bool) -> Result<Datum> {
        let mut unknown = false;
        for item in items {
            match self.truth(item, operand)? {
                Some(v) if v == stop => return Ok(Datum::Bool(stop)),
                Some(_) => {}
                None => unknown = true,
            }
        }
        Ok(if unknown { Datum::Null } else { Datum::Bool(!stop) })
    }

    fn distinct(&self, equality: &Callee, left: Datum, right: Datum) -> Result<bool> {
        match (left.is_null(), right.is_null()) {
            (true, true) => Ok(false),
            (false, false) => Ok(!self.is_true(equality, &[left, right])?),
            _ => Ok(true),
        }
    }

    fn case(
        &self,
        subject: Option<&Node>,
        arms: &[(Node, Node)],
        otherwise: Option<&Node>,
        operand: &Datum,
    ) -> Result<Datum> {
        let subject = match subject {
            Some(node) => self.node(node, operand)?,
            None => operand.clone(),
        };
        for (condition, value) in arms {
            if self.truth(condition, &subject)? == Some(true) {
                return self.node(value, operand);
            }
        }
        otherwise.map_or(Ok(Datum::Null), |node| self.node(node, operand))
    }

    fn coalesce(&self, items: &[Node], operand: &Datum) -> Result<Datum> {
        for item in items {
            let value = self.node(item, operand)?;
            if !value.is_null() {
                return Ok(value);
            }
        }
        Ok(Datum::Null)
    }

    fn listed(&self, left: &Datum, list: &ValueList, operand: &Datum) -> Result<Datum> {
        match &list.values {
            ListValues::Each(items) => {
                let mut missing = None;
                let values = items.iter().map_while(|item| {
                    let value = self.in_place(item);
                    missing = value.is_none().then_some(item);
                    value
                });
                let verdict = list.test(left, values);
                // Evaluating a parameter that is missing raises the error.
                missing.map_or(Ok(verdict), |item| self.node(item, operand))
            }
            ListValues::Array(array) => Ok(match self.value(array, operand)? {
                Datum::Array(array) => list.test(left, array.items.iter()),
                _ => Datum::Null,
            }),
        }
    }

    /// `left op ANY/ALL (array)`: SQL's three-valued quantifiers.
    fn array_op(&self, callee: &Callee, all: bool, left: Datum, array: Datum) -> Result<Datum> {
        let Datum::Array(array) = array else { return Ok(Datum::Null) };
        if callee.strict && left.is_null() && !array.items.is_empty() {
            return Ok(Datum::Null);
        }
        let mut unknown = false;
        for item in &array.items {
            match self.call(callee, &[left.clone(), item.clone()])? {
                Datum::Bool(v) if v != all => return Ok(Datum::Bool(!all)),
                Datum::Bool(_) => {}
                _ => unknown = true,
            }
        }
        Ok(if unknown { Datum::Null } else { Datum::Bool(all) })
    }

    /// Row comparison, column by column: equality for `=`/`<>`; for the order operators the first
    /// column that differs decides, and the last one decides with the operator itself.
    fn row_compare(
        &self,
        op: RowCompareOp,
        callees: &[(Callee, Callee)],
        left: &[Node],
        right: &[Node],
        operand: &Datum,
    ) -> Result<Datum> {
        let mut unknown = false;
        for (((callee, swapped), left), right) in callees.iter().zip(left).zip(right) {
            let (left, right) = (self.node(left, operand)?, self.node(right, operand)?);
            let verdict = self.call(callee, &[left.clone(), right.clone()])?;
            match (op, verdict) {
                (RowCompareOp::Eq, Datum::Bool(false)) => return Ok(Datum::Bool(false)),
                (RowCompareOp::Ne, Datum::Bool(true)) => return Ok(Datum::Bool(true)),
                (RowCompareOp::Eq | RowCompareOp::Ne, Datum::Bool(_)) => {}
                (RowCompareOp::Eq | RowCompareOp::Ne, _) => unknown = true,
                (_, Datum::Null) => return Ok(Datum::Null),
                // `a < b` holds, or `b < a` holds: this column decides. Neither: look further.
                (_, verdict) => {
                    let reverse = self.call(swapped, &[right, left])?;
                    if special::bool_of(&verdict) != special::bool_of(&reverse) {
                        return Ok(verdict);
                    }
                }
            }
        }
        Ok(match op {
            _ if unknown => Datum::Null,
            RowCompareOp::Eq | RowCompareOp::Le | RowCompareOp::Ge => Datum::Bool(true),
            RowCompareOp::Ne | RowCompareOp::Lt | RowCompareOp::Gt => Datum::Bool(false),
        })
    }

    fn slice(&self, arg: &Node, bounds: &[(Option<Node>, Option<Node>)], operand: &Datum) -> Result<Datum> {
        let array = self.node(arg, operand)?;
        let bound = |node: &Option<Node>| node.as_ref().map(|n| self.node(n, operand)).transpose();
        let bounds =
            bounds.iter().map(|(lo, hi)| Ok((bound(lo)?, bound(hi)?))).collect::<Result<Vec<_>>>()?;
        special::slice(&array, &bounds)
    }
}
