//! Comparisons by collation.
//!
//! Texts are stored in byte order, which is the order of collation C. Under a linguistic collation, `a < b` becomes
//! `collation_key(a) < collation_key(b)`, and so do sort keys, GREATEST and max. So does `a = b` where different texts can be
//! equal (`equality`). `passing` hands a collation to function bodies and regular expressions.

mod equality;
mod passing;

pub use passing::{call_collation, call_types};

use super::Binder;
use super::aggregate::{AggregateShape, Callee};
use super::collation::Derived;
use super::resolve::Candidate;
use sql_catalog::ir::{COLLATION_KEY_TEXT, Expr, ExprKind, Offset};
use sql_functions::regexp::takes_pattern;
use sql_types::registry::{CastContext, OperatorRow, ProcRow, Registry};
use sql_types::types::locale::Collation;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Function;
use std::slice::from_ref;

/// `lower`, `upper`, `initcap`, and the functions of ILIKE and its negation, each with the one that takes a collation; max
/// and min of texts with those of collation keys.
const BY_COLLATION: [(Oid, Oid); 15] = [
    (Oid(870), Oid(15032)),
    (Oid(871), Oid(15033)),
    (Oid(872), Oid(15034)),
    (Oid(1633), Oid(15035)),
    (Oid(1634), Oid(15036)),
    (Oid(1635), Oid(15035)),
    (Oid(1636), Oid(15036)),
    (Oid(1660), Oid(15035)),
    (Oid(1661), Oid(15036)),
    (Oid(2129), Oid(15037)),
    (Oid(2244), Oid(15037)),
    (Oid(2145), Oid(15038)),
    (Oid(2245), Oid(15038)),
    (Oid(15220), Oid(15037)),
    (Oid(15219), Oid(15038)),
];

/// `collation_key_with_value(value, collations)`: a row that sorts as the value does, and has it as its second field.
const COLLATION_KEY_WITH_VALUE: Oid = Oid(15_139);
/// max and min of arrays and of rows, each with the aggregate over such rows.
const OVER_KEYED_VALUES: [(Oid, Oid); 4] =
    [(Oid(2050), Oid(6373)), (Oid(2051), Oid(6374)), (Oid(6373), Oid(6373)), (Oid(6374), Oid(6374))];
/// `width_bucket` over an array of thresholds.
const WIDTH_BUCKET: Oid = Oid(3218);

/// The function as it was called, for one that takes a collation besides.
pub fn without_collation(function: Oid) -> Oid {
    BY_COLLATION
        .iter()
        .find(|(_, by_collation)| *by_collation == function)
        .map_or(function, |(plain, _)| *plain)
}

/// Whether a collation has a locale that is neither C nor the database's. A user-defined one is taken to.
pub fn has_own_locale(collation: Oid) -> bool {
    if matches!(collation, Oid::NONE | Oid::DEFAULT_COLLATION | Oid::C_COLLATION) {
        return false;
    }
    collation >= Oid::FIRST_USER
        || Registry::get().collation(collation).is_some_and(|row| row.collation != Collation::C)
}

/// An operator with its operands, ready to be called.
pub(super) struct Compared {
    pub(super) function: Oid,
    pub(super) operator: Oid,
    pub(super) args: Vec<Expr>,
}

impl Binder<'_> {
    /// An operator's function and operands as the operands' collation has them.
    pub(super) fn compared(&self, row: &'static OperatorRow, args: Vec<Expr>) -> Result<Compared> {
        if let Some((function, collation)) = self.inexact_like(row.function, &args) {
            let args = args.into_iter().chain([constant(collation)]).collect();
            return Ok(Compared { function, operator: row.oid, args });
        }
        self.check_operator(row, &args)?;
        let plain = |mut args: Vec<Expr>| {
            if is_pattern_match(row) {
                self.pass_collation(&mut args);
            }
            Ok(Compared { function: row.function, operator: row.oid, args })
        };
        if let Some((_, function)) = BY_COLLATION.iter().find(|(function, _)| *function == row.function) {
            // Under the default collation the plain operator stays, which a trigram index serves.
            let collation = self.common_ctype(&args, "ILIKE")?.filter(|it| *it != Oid::DEFAULT_COLLATION);
            let Some(collation) = collation else { return plain(args) };
            let args = args.into_iter().chain([constant(collation)]).collect();
            return Ok(Compared { function: *function, operator: row.oid, args });
        }
        if matches!(row.name, "@>" | "<@" | "&&") && row.left == Oid::ANYARRAY && self.are_inexact(&args) {
            let collation = self.common_locale_collation(&args, "string comparison")?.unwrap_or_default();
            return plain(
                args.into_iter().map(|arg| self.element_keys(arg, collation)).collect::<Result<_>>()?,
            );
        }
        if !is_order(row) && !is_equality(row) {
            return plain(args);
        }
        let needs_keys = is_order(row) || self.are_inexact(&args);
        if needs_keys && args.iter().all(|arg| self.is_row(arg)) {
            return plain(self.row_keys(args)?);
        }
        let collation = self.common_locale_collation(&args, "string comparison")?;
        let Some(collation) = collation.filter(|_| needs_keys) else { return plain(args) };
        let args: Vec<Expr> = args.into_iter().map(|arg| self.key(arg, collation)).collect::<Result<_>>()?;
        let row = if args[0].ty.oid == Oid::RECORD_ARRAY { row } else { over_keys(row, args[0].ty.oid)? };
        Ok(Compared { function: row.function, operator: row.oid, args })
    }

    fn elements_need_keys(&self, row: &OperatorRow, operands: &[Expr]) -> bool {
        is_order(row) && !self.as_written || is_equality(row) && self.are_inexact(operands)
    }

    /// The operands of ANY or ALL over an array of rows, before the cast to `record` hides the collations of their fields.
    pub(super) fn collate_rows(&self, row: &OperatorRow, operands: [Expr; 2]) -> Result<[Expr; 2]> {
        let are_typed = operands.iter().all(|operand| operand.ty.oid != Oid::UNKNOWN);
        if row.left != Oid::RECORD || !are_typed || !self.elements_need_keys(row, &operands) {
            return Ok(operands);
        }
        let [value, array] = operands;
        self.row_and_element_keys(value, array)
    }

    /// The operator of ANY or ALL over an array and its operands, as their collation has them.
    pub(super) fn collate_elements(
        &self,
        row: &'static OperatorRow,
        mut operands: [Expr; 2],
    ) -> Result<(&'static OperatorRow, [Expr; 2])> {
        self.check_operator(row, &operands)?;
        if is_pattern_match(row) {
            self.pass_collation(&mut operands);
        }
        let needs_keys = row.left != Oid::RECORD && self.elements_need_keys(row, &operands);
        let collation =
            if needs_keys { self.common_locale_collation(&operands, "string comparison")? } else { None };
        let Some(collation) = collation else { return Ok((row, operands)) };
        let [value, array] = operands;
        let array = self.element_keys(array, collation)?;
        Ok((over_keys(row, Oid::BYTEA)?, [self.key(value, collation)?, array]))
    }

    fn check_operator(&self, row: &OperatorRow, operands: &[Expr]) -> Result<()> {
        let function = Registry::get().proc(row.function).filter(|_| !is_order(row) && !is_equality(row));
        function.map_or(Ok(()), |function| self.check_function(function, operands))
    }

    /// The common collation of the values, if it is linguistic. Fails with 42P22 if it is indeterminate.
    fn common_locale_collation(&self, values: &[Expr], what: &str) -> Result<Option<Oid>> {
        if values.iter().all(|value| value.ty.collation == Oid::NONE && !is_text(value.ty.oid)) {
            return Ok(values.iter().find_map(|value| self.locale_collation_in(value.ty)));
        }
        let collation = self.determinate(values, what)?;
        Ok(values.iter().find_map(|value| self.catalog.key_collation(TypeRef { collation, ..value.ty })))
    }

    /// The common collation of texts, if it has letters beyond ASCII.
    fn common_ctype(&self, texts: &[Expr], what: &str) -> Result<Option<Oid>> {
        Ok(self.catalog.ctype_collation(self.determinate(texts, what)?))
    }

    fn determinate(&self, values: &[Expr], what: &str) -> Result<Oid> {
        match Derived::common(values).reject_clash(self.catalog)? {
            Derived::Nowhere | Derived::Torn(..) => Err(indeterminate(what)),
            derived => Ok(derived.settled()),
        }
    }

    /// The sort key of a value.
    pub(super) fn sorted(&self, value: Expr) -> Result<Expr> {
        if self.is_row(&value) {
            return Ok(self.row_keys(vec![value])?.remove(0));
        }
        Derived::of(&value).reject_torn(self.catalog)?;
        match self.common_locale_collation(from_ref(&value), "string comparison")? {
            Some(collation) => self.key(value, collation),
            None => Ok(value),
        }
    }

    /// Texts and arrays of them have keys.
    pub(super) fn has_collation_key(&self, ty: TypeRef) -> bool {
        has_text_key(
            self.element_of(ty.oid).map_or(ty.oid, |element| self.base_type(TypeRef::of(element)).oid),
        )
    }

    fn key(&self, value: Expr, collation: Oid) -> Result<Expr> {
        if self.has_collation_key(value.ty) {
            return Ok(value.collation_key(collation));
        }
        self.nested_key(value)
    }

    /// The keys of values of which one is chosen, and the type under which `chosen` has its text again.
    pub(super) fn keys(&self, values: Vec<Expr>, ty: TypeRef) -> Result<(Vec<Expr>, Option<TypeRef>)> {
        match self.common_locale_collation(&values, "string comparison")? {
            None => Ok((values, None)),
            Some(_) if !has_text_key(ty.oid) => self.keys_with_values(values, ty),
            Some(collation) => {
                let lacks_text = !self.as_written
                    && (matches!(ty.oid, Oid::CITEXT | Oid::BPCHAR) || self.are_inexact(&values));
                let key = if lacks_text { equality::key_with_text } else { Expr::collation_key };
                let keys = values.into_iter().map(|value| key(value, collation)).collect();
                Ok((keys, Some(TypeRef { collation, ..ty })))
            }
        }
    }

    /// As `keys`, for arrays, rows and `jsonb`, which cannot be recovered from their keys.
    fn keys_with_values(&self, values: Vec<Expr>, ty: TypeRef) -> Result<(Vec<Expr>, Option<TypeRef>)> {
        let Some(collations) = self.collations_argument(&values)? else { return Ok((values, None)) };
        let ty = self.common_collation(&values, ty, true)?;
        let keyed = |value: Expr| {
            let (at, args) = (value.at, vec![value, collations.clone()]);
            let kind = ExprKind::Call { function: COLLATION_KEY_WITH_VALUE, operator: Oid::NONE, args };
            Expr::new(kind, TypeRef::of(Oid::RECORD)).with_at(at)
        };
        Ok((values.into_iter().map(keyed).collect(), Some(ty)))
    }

    /// The argument that tells a function how to compare these values or their elements. `None`: by their bytes.
    fn collations_argument(&self, values: &[Expr]) -> Result<Option<Expr>> {
        let collation =
            self.common_locale_collation(values, "string comparison")?.filter(|_| !self.as_written);
        let typed = values.iter().find(|value| !matches!(value.kind, ExprKind::Const(Datum::Null)));
        let Some((collation, typed)) = collation.zip(typed) else { return Ok(None) };
        let entry = if self.has_collation_key(typed.ty) {
            vec![collation]
        } else {
            self.field_collations(typed, typed.ty)?
        };
        let entry = Datum::array(Oid::REGCOLLATION, entry.into_iter().map(Datum::Oid).collect());
        Ok(Some(Expr::constant(entry, TypeRef::of(Oid::REGCOLLATION_ARRAY))))
    }

    /// The keys of values that are only compared with each other.
    pub(super) fn comparison_keys(&self, values: Vec<Expr>) -> Result<Vec<Expr>> {
        match self.common_locale_collation(&values, "string comparison")? {
            None => Ok(values),
            Some(_) if values.iter().all(|value| self.is_row(value)) => self.row_keys(values),
            Some(collation) => values.into_iter().map(|value| self.key(value, collation)).collect(),
        }
    }

    /// The value of a chosen key.
    pub(super) fn chosen(&mut self, key: Expr, ty: Option<TypeRef>) -> Result<Expr> {
        let Some(ty) = ty else { return Ok(key) };
        let at = key.at;
        if !has_text_key(ty.oid) {
            return Ok(Expr::new(ExprKind::Field { arg: Box::new(key), field: 2 }, ty).with_at(at));
        }
        let kind = ExprKind::Call { function: COLLATION_KEY_TEXT, operator: Oid::NONE, args: vec![key] };
        let text = TypeRef { collation: ty.collation, ..self.ty(Oid::TEXT) };
        self.cast(Expr::new(kind, text).with_at(at), ty)
    }

    /// min and max by collation, and every other aggregate as it is.
    pub(super) fn aggregate_by_collation(
        &mut self,
        found: Candidate<&'static ProcRow>,
        values: Vec<Expr>,
        shape: AggregateShape<'_>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let Some((_, of_keys)) =
            BY_COLLATION.iter().chain(&OVER_KEYED_VALUES).find(|(function, _)| *function == found.row.oid)
        else {
            if found.row.name == "mode" && self.are_nondeterministic(&values) {
                return Err(SqlError::not_built("mode() under a nondeterministic collation"));
            }
            return self.aggregate(found.of(Callee::own), values, shape, call, at);
        };
        let (ty, values) = if has_text_key(found.row.ret) {
            let ty = self.ty(found.row.ret);
            let text = |value| self.coerce(value, ty.oid, CastContext::Implicit);
            (ty, values.into_iter().map(text).collect::<Result<_>>()?)
        } else {
            (values[0].ty, values)
        };
        let (values, text) = self.keys(values, ty)?;
        if text.is_none() {
            return self.aggregate(found.of(Callee::own), values, shape, call, at);
        }
        let row = Registry::get().proc(*of_keys);
        let row = row.ok_or_else(|| SqlError::internal("no aggregate of collation keys"))?;
        let key = self.aggregate(
            Candidate { row, args: vec![row.ret], ..found }.of(Callee::own),
            values,
            shape,
            call,
            at,
        )?;
        self.chosen(key, text)
    }

    /// 0A000 for a function that would compare texts bytewise despite a linguistic collation.
    fn reject_bytes(&self, row: &ProcRow, args: &[Expr]) -> Result<()> {
        if !compares(row.oid) || self.common_locale_collation(args, "string comparison")?.is_none() {
            return Ok(());
        }
        Err(SqlError::not_built(format!("{}() by collation", row.name)))
    }

    /// `lower`, `upper` and `initcap` under the collation of their argument.
    pub(super) fn cased(&self, row: &ProcRow, args: &mut Vec<Expr>) -> Result<Oid> {
        self.check_function(row, args)?;
        let Some((_, by_collation)) = BY_COLLATION.iter().find(|(function, _)| *function == row.oid) else {
            self.reject_bytes(row, args)?;
            let is_citext = row.args.first() == Some(&Oid::CITEXT);
            // A COLLATE clause on one argument must hide the nondeterministic collation of another.
            let is_inexact = |arg: &Expr| self.catalog.is_nondeterministic(arg.ty.collation);
            let may_be_inexact = equality::is_substring_search(row) && args.iter().any(is_inexact);
            if takes_pattern(row)
                || is_citext
                || may_be_inexact
                || matches!(row.name, "array_sort" | "casefold")
            {
                self.pass_collation(args);
            }
            let searches =
                matches!(row.name, "array_position" | "array_positions" | "array_remove" | "array_replace");
            if row.oid == WIDTH_BUCKET || searches && self.are_inexact(args) {
                let compared = if row.name == "array_replace" { &args[..] } else { &args[..2] };
                let collations = self.collations_argument(compared)?;
                args.extend(collations);
            }
            return Ok(row.oid);
        };
        let Some(collation) = self.common_ctype(args, &format!("{}() function", row.name))? else {
            return Ok(row.oid);
        };
        args.push(constant(collation));
        Ok(*by_collation)
    }
}

/// 42P22: the values have conflicting collations and none is explicit.
pub(super) fn indeterminate(what: &str) -> SqlError {
    let message = format!("could not determine which collation to use for {what}");
    SqlError::new(SqlState::INDETERMINATE_COLLATION, message)
        .with_hint("Use the COLLATE clause to set the collation explicitly.")
}

/// The functions behind the order of texts, arrays and rows, called by their names: `text_lt`, `bttextcmp`,
/// `array_larger`, `record_lt`.
fn compares(function: Oid) -> bool {
    matches!(
        function.0,
        360 | 458 | 459 | 740..=743 | 1049..=1052 | 1063 | 1064 | 1078 // texts
            | 382 | 391..=393 | 396 | 515 | 516 // arrays
            | 2983..=2987 // rows
    )
}

fn constant(collation: Oid) -> Expr {
    Expr::constant(Datum::Oid(collation), TypeRef::of(Oid::REGCOLLATION))
}

fn is_pattern_match(row: &OperatorRow) -> bool {
    row.name.contains('~') && Registry::get().proc(row.function).is_some_and(takes_pattern)
}

fn is_order(row: &OperatorRow) -> bool {
    matches!(row.name, "<" | "<=" | ">" | ">=")
}

fn is_equality(row: &OperatorRow) -> bool {
    matches!(row.name, "=" | "<>")
}

/// The same comparison of keys of a type.
fn over_keys(row: &OperatorRow, ty: Oid) -> Result<&'static OperatorRow> {
    let found =
        Registry::get().operators_named(row.name).iter().find(|row| (row.left, row.right) == (ty, ty));
    found.copied().ok_or_else(|| SqlError::internal("collation keys cannot be compared"))
}

fn has_text_key(ty: Oid) -> bool {
    is_text(ty) || ty == Oid::CITEXT
}

/// Whether values of the type are texts that have collation keys.
pub fn is_text(ty: Oid) -> bool {
    matches!(ty, Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR | Oid::NAME)
}
