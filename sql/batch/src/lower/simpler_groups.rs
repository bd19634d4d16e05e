//! Work that moves from each row to each group, with the same values and errors.
//!
//! - A grouping key that is a constant, or a function of other keys, makes no further groups. Nor does a column beside its table's
//!   primary key.
//! - `avg(x)` of exact numbers is `sum(x) / count(x)`, which other calls share.
//! - `sum(x + 1), sum(x + 2)` are `sum(x)` and so many times `count(x)`.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{Aggregate, ColumnRef, Expr, ExprKind, FromKind, Query};
use sql_plan::plan::order::{KeyClass, group_class};
use sql_plan::plan::{has_subquery, has_volatile};
use sql_types::registry::{ProcRow, Registry};
use sql_types::types::datetime::unit::Unit;
use sql_types::types::{Datum, TypeRef, order};
use sql_types::{Oid, Result, SqlError};

use super::expr::columns_of;

pub(super) fn simplify(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    drop_dependent_keys(query, catalog)?;
    share_shifted_sums(query)?;
    query.for_each_output(&mut |e| rewrite::replace(e, &mut split_mean))
}

/// Whether equal values of a numeric expression have equal bytes, so that it needs no key to be grouped by.
pub(super) fn has_one_scale(e: &Expr) -> bool {
    let ExprKind::Call { function, args, .. } = &e.kind else { return false };
    let Some(ExprKind::Const(Datum::Text(unit))) = args.first().map(|arg| &arg.kind) else { return false };
    name_of(*function) == "extract" && Unit::named(unit) != Some(Unit::Julian)
}

fn name_of(function: Oid) -> &'static str {
    Registry::get().proc(function).map_or("", |row| row.name)
}

/// Whether computing it twice, or not at all, shows in nothing but errors.
fn is_plain(e: &Expr) -> bool {
    !has_volatile(e) && !has_subquery(e)
}

fn drop_dependent_keys(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    let mut needs_sets = query.grouping_sets.is_some();
    query.for_each_expr(&mut |e| needs_sets |= rewrite::any(e, &|e| matches!(e.kind, ExprKind::Grouping(_))));
    // Values that are equal without being the same, as 1.0 and 1.00, may give different results.
    let identical = |key: &Expr| match key.kind {
        ExprKind::Column(column) if group_class(key.ty, catalog) == Ok(KeyClass::Native) => Some(column),
        _ => None,
    };
    let columns: Vec<ColumnRef> = query.group_by.iter().filter_map(identical).collect();
    if needs_sets || columns.is_empty() {
        return Ok(());
    }
    // A key's error is still due if every group computes it for the select list.
    let shown = query.targets.iter().filter(|target| !target.junk && query.having.is_none());
    let shown = shown.map(|target| fingerprint(&target.expr)).collect::<Result<Vec<_>>>()?;
    let mut remaining = vec![];
    for key in std::mem::take(&mut query.group_by) {
        let follows = match key.kind {
            ExprKind::Column(column) => follows_primary_key(column, &columns, query, catalog),
            ExprKind::Const(_) => true,
            _ => {
                is_plain(&key)
                    && columns_of(&key).iter().all(|column| columns.contains(column))
                    && shown.contains(&fingerprint(&key)?)
            }
        };
        if !follows {
            remaining.push(key);
        }
    }
    query.group_by = remaining;
    Ok(())
}

/// Whether a column is not in the primary key of its table, and `keys` have all that are.
fn follows_primary_key(
    column: ColumnRef,
    keys: &[ColumnRef],
    query: &Query,
    catalog: &CatalogSnapshot,
) -> bool {
    let entry =
        query.ranges.get(column.range.0 as usize).filter(|_| column.levels_up == 0 && column.column > 0);
    let Some(FromKind::Table(table)) = entry.map(|entry| &entry.kind) else { return false };
    catalog.table(table.oid()).map(|table| &table.key_columns).is_some_and(|key| {
        !key.is_empty()
            && !key.contains(&column.column)
            && key.iter().all(|number| keys.contains(&ColumnRef { column: *number, ..column }))
    })
}

/// Whether it is an average that becomes a division, which cannot fail.
pub(super) fn is_split_mean(e: &Expr) -> bool {
    let ExprKind::Aggregate(call) = &e.kind else { return false };
    let [value] = &call.args[..] else { return false };
    name_of(call.function) == "avg"
        && matches!(value.ty.oid, Oid::INT2 | Oid::INT4 | Oid::INT8 | Oid::NUMERIC)
        && !call.distinct
        && call.order_by.is_empty()
        && is_plain(e)
}

fn split_mean(e: &Expr) -> Result<Option<Expr>> {
    let (ExprKind::Aggregate(mean), true) = (&e.kind, is_split_mean(e)) else { return Ok(None) };
    let exact = |name| {
        let part = aggregate(name, &mean.args[0], mean)?;
        if part.ty.oid == Oid::NUMERIC { Ok(part) } else { call("numeric", vec![part]) }
    };
    // Without values the sum is null, and nothing is divided.
    call("numeric_div", vec![exact("sum")?, exact("count")?]).map(Some)
}

/// `sum(value + shift)` of integers.
struct ShiftedSum<'e> {
    call: &'e Aggregate,
    value: &'e Expr,
    shift: i64,
}

impl ShiftedSum<'_> {
    fn of(e: &Expr) -> Option<ShiftedSum<'_>> {
        let ExprKind::Aggregate(call) = &e.kind else { return None };
        let [Expr { kind: ExprKind::Call { function, args, .. }, .. }] = &call.args[..] else { return None };
        let [value, Expr { kind: ExprKind::Const(constant), .. }] = &args[..] else { return None };
        let shift = match name_of(*function) {
            "int4pl" | "int24pl" => order::integer(constant)?,
            "int4mi" | "int24mi" => -order::integer(constant)?,
            _ => return None,
        };
        let is_sum = name_of(call.function) == "sum" && !call.distinct && call.order_by.is_empty();
        (is_sum && is_plain(e)).then_some(ShiftedSum { call, value, shift })
    }

    fn shared(&self) -> Result<Expr> {
        let shift = Expr::constant(Datum::Int8(self.shift), TypeRef::of(Oid::INT8));
        let of_value = |name| aggregate(name, self.value, self.call);
        let sum = call("int8pl", vec![of_value("sum")?, call("int8mul", vec![of_value("count")?, shift])?])?;
        if self.value.ty.oid == Oid::INT2 && self.shift.abs() <= i64::from(i32::MAX) + i64::from(i16::MIN) {
            return Ok(sum);
        }
        // If any row's addition overflows, that of the outermost value does.
        let mut outermost = self.call.args[0].clone();
        if let ExprKind::Call { args, .. } = &mut outermost.kind {
            args[0] = of_value(if self.shift < 0 { "min" } else { "max" })?;
        }
        let fits = ExprKind::IsNull { arg: Box::new(outermost), negated: true };
        let arms = vec![(Expr::new(fits, TypeRef::of(Oid::BOOL)), sum)];
        Ok(Expr::new(ExprKind::Case { operand: None, arms, otherwise: None }, TypeRef::of(Oid::INT8)))
    }
}

/// Only where there is one group, and it computes its select list: no overflow stays unseen.
fn share_shifted_sums(query: &mut Query) -> Result<()> {
    /// Sums from which on the sum, count and extreme of their value are less work.
    const WORTH: usize = 3;
    if !query.group_by.is_empty() || query.having.is_some() {
        return Ok(());
    }
    let value = |e: &Expr| ShiftedSum::of(e).map(|sum| fingerprint(sum.value)).transpose();
    let values = query.targets.iter().map(|target| value(&target.expr)).collect::<Result<Vec<_>>>()?;
    for (target, value) in query.targets.iter_mut().zip(&values) {
        if let Some(sum) = ShiftedSum::of(&target.expr)
            && values.iter().filter(|other| *other == value).count() >= WORTH
        {
            target.expr = sum.shared()?;
        }
    }
    Ok(())
}

fn built_in(name: &str, args: &[Oid]) -> Result<&'static ProcRow> {
    let takes = |row: &&ProcRow| *row.args == *args || *row.args == [Oid::ANY];
    let found = Registry::get().procs_named(name).iter().copied().find(takes);
    found.ok_or_else(|| SqlError::internal(format!("no built-in function {name} of {args:?}")))
}

fn call(name: &str, args: Vec<Expr>) -> Result<Expr> {
    let row = built_in(name, &args.iter().map(|arg| arg.ty.oid).collect::<Vec<_>>())?;
    Ok(Expr::new(ExprKind::Call { function: row.oid, operator: Oid::NONE, args }, TypeRef::of(row.ret)))
}

/// An aggregate of `value` over the rows that `like` takes.
fn aggregate(name: &str, value: &Expr, like: &Aggregate) -> Result<Expr> {
    let row = built_in(name, &[value.ty.oid])?;
    let call = Aggregate { function: row.oid, args: vec![value.clone()], ..like.clone() };
    Ok(Expr::new(ExprKind::Aggregate(Box::new(call)), TypeRef::of(row.ret)))
}
