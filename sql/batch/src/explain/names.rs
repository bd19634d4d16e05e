//! What the columns of a plan represent.

use crate::aggregate::Call;
use crate::column::ColumnReader;
use crate::env::QueryEnv;
use crate::guarded::{Chain, Guarded};
use crate::scalar::{RowSource, source_of};
use crate::scan::ScanExec;
use crate::unary::{UnaryExec, Work};
use crate::vector::{oid_of, operator_of};
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal, NotExpr,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::projection::ProjectionExec;
use rustc_hash::FxHashMap;
use sql_catalog::ir::{ExprKind, Query, rewrite};
use sql_system::pgcatalog::query_expression;
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::{Datum, output};
use std::sync::Arc;

pub(super) struct Names {
    env: Arc<QueryEnv>,
    known: FxHashMap<String, String>,
    types: FxHashMap<String, Oid>,
    /// Whether columns follow the name of their table.
    qualified: bool,
    /// The same for the columns of other items.
    has_several_items: bool,
}

impl Names {
    /// Columns are distinguished by their tables when there are several, or when it is requested.
    pub(super) fn new(plan: &Arc<dyn ExecutionPlan>, env: &Arc<QueryEnv>, verbose: bool) -> Names {
        let mut names = Names {
            qualified: verbose || tables(plan) > 1,
            has_several_items: verbose || leaves(plan) > 1,
            env: env.clone(),
            known: FxHashMap::default(),
            types: FxHashMap::default(),
        };
        names.learn(plan);
        names
    }

    /// Reads a plan bottom-up.
    fn learn(&mut self, plan: &Arc<dyn ExecutionPlan>) {
        plan.children().into_iter().for_each(|child| self.learn(child));
        if let Some(scan) = plan.downcast_ref::<ScanExec>() {
            let plan = scan.plan();
            for (column, at) in plan.columns.iter().zip(&plan.positions) {
                // Beyond the table's own columns are the row's key and the table's number.
                let path = plan.read.codec.path_column(*at);
                let Some(own) = plan.read.codec.table.columns.get(path.map_or(*at, |path| path.column))
                else {
                    continue;
                };
                let name = &own.name;
                let shown = match self.qualified {
                    true => format!("{}.{name}", plan.shown.alias),
                    false => name.clone(),
                };
                self.known.insert(column.name.clone(), path.map_or(shown.clone(), |path| path.shown(&shown)));
                self.types.insert(column.name.clone(), column.ty.oid);
            }
        } else if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            for item in projection.expr() {
                self.call(&item.alias, self.expr(&item.expr));
                if let Some(column) = item.expr.downcast_ref::<Column>()
                    && let Some(ty) = self.types.get(column.name()).copied()
                {
                    self.types.insert(item.alias.clone(), ty);
                }
            }
        } else if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
            for (expr, name) in aggregate.group_expr().expr() {
                self.call(name, self.expr(expr));
            }
            for call in aggregate.aggr_expr() {
                let args: Vec<String> = call.expressions().iter().map(|e| self.expr(e)).collect();
                let function =
                    call.fun().name().trim_start_matches("numeric_").trim_start_matches("float_").to_owned();
                if let Some(own) = Call::of(call.fun()) {
                    let (name, distinct) =
                        (self.function(own.function), if own.distinct { "DISTINCT " } else { "" });
                    let text = format!("{name}({distinct}{})", args[..own.args.len()].join(", "));
                    self.call(call.name(), text);
                    continue;
                }
                let text = match &function[..] {
                    "first" => args.join(", "),
                    "count" if args == ["1"] || args == ["true"] => "count(*)".to_owned(),
                    _ if call.is_distinct() => format!("{function}(DISTINCT {})", args.join(", ")),
                    _ => format!("{function}({})", args.join(", ")),
                };
                self.call(call.name(), text);
            }
        } else if let Some(unary) = plan.downcast_ref::<UnaryExec>()
            && let Work::GroupingSets(_) = &*unary.recipe.work
        {
            let schema = plan.schema();
            let keys = unary.recipe.reads.iter().map(|(at, _)| self.column(schema.field(*at).name()));
            let texts: Vec<String> = keys.chain(["grouping set".to_owned()]).collect();
            unary.recipe.added.iter().zip(texts).for_each(|(column, text)| self.call(&column.name, text));
        } else if let Some(unary) = plan.downcast_ref::<UnaryExec>()
            && let Work::Window(window) = &*unary.recipe.work
        {
            let schema = plan.schema();
            for (call, column) in window.calls.iter().zip(&unary.recipe.added) {
                let args: Vec<String> = call
                    .args
                    .iter()
                    .map(|at| self.column(schema.field(unary.recipe.reads[*at].0).name()))
                    .collect();
                self.call(
                    &column.name,
                    format!("{}({}) OVER (?)", self.function(call.function), args.join(", ")),
                );
            }
        }
    }

    fn call(&mut self, name: &str, text: String) {
        // A column that is handed on keeps what it stood for first.
        if text != name {
            self.known.insert(name.to_owned(), text);
        }
    }

    /// An expression as PostgreSQL prints predicates.
    pub(super) fn expr(&self, e: &Arc<dyn PhysicalExpr>) -> String {
        if let Some(column) = e.downcast_ref::<Column>() {
            return self.column(column.name());
        }
        if let Some(literal) = e.downcast_ref::<Literal>() {
            return constant(literal, None);
        }
        if let Some(binary) = e.downcast_ref::<BinaryExpr>() {
            let op = match binary.op() {
                Operator::NotEq => "<>".to_owned(),
                op => op.to_string(),
            };
            return format!("({} {op} {})", self.expr(binary.left()), self.expr(binary.right()));
        }
        if let Some(not) = e.downcast_ref::<NotExpr>() {
            return format!("(NOT {})", self.expr(not.arg()));
        }
        if let Some(test) = e.downcast_ref::<IsNullExpr>() {
            return format!("({} IS NULL)", self.expr(test.arg()));
        }
        if let Some(test) = e.downcast_ref::<IsNotNullExpr>() {
            return format!("({} IS NOT NULL)", self.expr(test.arg()));
        }
        if let Some(cast) = e.downcast_ref::<CastExpr>() {
            return self.expr(cast.expr());
        }
        if let Some(list) = e.downcast_ref::<InListExpr>() {
            let items: Vec<String> = list.list().iter().map(|item| self.expr(item)).collect();
            let test = if list.negated() { "<> ALL" } else { "= ANY" };
            return format!("({} {test} ({}))", self.expr(list.expr()), items.join(", "));
        }
        if let Some(case) = e.downcast_ref::<CaseExpr>() {
            let mut parts = Vec::from_iter(case.expr().map(|operand| self.expr(operand)));
            parts.extend(
                case.when_then_expr()
                    .iter()
                    .map(|(when, then)| format!("WHEN {} THEN {}", self.expr(when), self.expr(then))),
            );
            parts.extend(case.else_expr().map(|otherwise| format!("ELSE {}", self.expr(otherwise))));
            return format!("CASE {} END", parts.join(" "));
        }
        let Some(call) = e.downcast_ref::<ScalarFunctionExpr>() else { return e.to_string() };
        let function = oid_of(call.fun()).and_then(|oid| Registry::get().proc(oid));
        let args = call.args().iter().enumerate().map(|(at, arg)| match arg.downcast_ref::<Literal>() {
            Some(literal) => constant(literal, function.and_then(|row| row.args.get(at).copied())),
            None => self.expr(arg),
        });
        let args: Vec<String> = args.collect();
        match (operator_of(call.fun()), &args[..]) {
            (Some(operator), [left, right]) => format!("({left} {operator} {right})"),
            // A key or a cast represents the value itself.
            _ if matches!(call.name(), "key" | "int2_numeric" | "int4_numeric" | "int8_numeric") => {
                args.join(", ")
            }
            _ if let Some(guarded) = call.fun().inner().downcast_ref::<Guarded>() => {
                self.guarded(guarded, args)
            }
            _ if let Some(source) = source_of(call.fun()) => self.row_expression(source, &args),
            _ => format!(
                "{}({})",
                oid_of(call.fun()).map_or(call.name(), |oid| self.function(oid)),
                args.join(", ")
            ),
        }
    }

    /// Its operands have their own names for `args`.
    fn guarded(&self, guarded: &Guarded, args: Vec<String>) -> String {
        let known = guarded.columns.iter().map(|(name, _)| name.clone()).zip(args).collect();
        let inner = Names { env: self.env.clone(), known, types: FxHashMap::default(), ..*self };
        let operands: Vec<String> = guarded.operands.iter().map(|operand| inner.expr(operand)).collect();
        match (guarded.chain, &operands[..]) {
            (_, [only]) => only.clone(),
            (Chain::And, _) => format!("({})", operands.join(" AND ")),
            (Chain::Or, _) => format!("({})", operands.join(" OR ")),
            (Chain::Coalesce, _) => format!("COALESCE({})", operands.join(", ")),
        }
    }

    fn column(&self, name: &str) -> String {
        let label = || {
            let (item, column) = self.env.notes.label(name)?;
            Some(if self.has_several_items && !item.is_empty() { format!("{item}.{column}") } else { column })
        };
        self.known.get(name).cloned().or_else(label).unwrap_or_else(|| name.to_owned())
    }

    fn function(&self, function: Oid) -> &str {
        match self.env.catalog.function(function) {
            Some(own) => &own.name,
            None => Registry::get().proc(function).map_or("?", |row| row.name),
        }
    }

    /// The printer knows no column of a plan. So the highest parameters stand in for them, until `args` replace those in the text.
    fn row_expression(&self, source: &RowSource, args: &[String]) -> String {
        let (mut expr, number) = (source.expr.clone(), |at: usize| u16::MAX - at as u16);
        // The walk cannot fail: the closure does not.
        let _ = rewrite::expr(&mut expr, 0, &mut |e, _| {
            if let ExprKind::Column(column) = e.kind
                && let Some(at) = source.columns.iter().position(|own| *own == column)
            {
                e.kind = ExprKind::Param(number(at));
            }
            Ok(())
        });
        let text = query_expression(&self.env.catalog, &self.env.info, &Query::default(), &expr);
        args.iter().enumerate().fold(text, |text, (at, arg)| text.replace(&format!("${}", number(at)), arg))
    }

    /// Bytes that a row of these columns takes.
    pub(super) fn width(&self, schema: &Schema) -> usize {
        schema.fields().iter().map(|field| field.data_type().primitive_width().unwrap_or(32)).sum()
    }
}

/// Scans of tables below a plan.
fn tables(plan: &Arc<dyn ExecutionPlan>) -> usize {
    usize::from(plan.is::<ScanExec>()) + plan.children().into_iter().map(tables).sum::<usize>()
}

fn leaves(plan: &Arc<dyn ExecutionPlan>) -> usize {
    plan.children().into_iter().map(leaves).sum::<usize>().max(1)
}

/// `declared` is the type of the argument that the literal is, since several types share an Arrow type.
fn constant(literal: &Literal, declared: Option<Oid>) -> String {
    let value = literal.value();
    let (ty, name) = match (value.data_type(), declared) {
        (_, Some(Oid::VECTOR)) => (Oid::VECTOR, "vector"),
        (_, Some(Oid::HALFVEC)) => (Oid::HALFVEC, "halfvec"),
        (DataType::Utf8View, _) => (Oid::TEXT, "text"),
        (DataType::BinaryView, _) => (Oid::NUMERIC, "numeric"),
        _ => return value.to_string(),
    };
    let array = value.to_array().ok();
    let datum = array.as_ref().and_then(|a| ColumnReader::new(a, ty).ok()?.get(0).ok());
    match datum {
        Some(Datum::Null) | None => "NULL".to_owned(),
        Some(value) => {
            let mut text = vec![];
            output(ty, &value, &Default::default(), &mut text);
            format!("'{}'::{name}", String::from_utf8_lossy(&text))
        }
    }
}
