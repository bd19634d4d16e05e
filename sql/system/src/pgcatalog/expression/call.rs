//! Calls of functions and operators, and the fields of what they return.

use sql_bind::bind::without_collation;
use sql_catalog::ir::{CastKind, CteBody, Expr, ExprKind, FromKind, SPREAD};
use sql_types::Oid;
use sql_types::quote::quote_identifier;
use sql_types::registry::{OperatorKind, Registry};
use sql_types::types::{Datum, record};

use super::{Printer, Scope};

const CURRENT_SETTING: Oid = Oid(3294);
const SYSTEM_USER: Oid = Oid(6311);

/// Returns the value and the zone of AT TIME ZONE. Unlike a written call of `timezone`, it starts where its value does.
pub(super) fn zone_operands(expr: &Expr) -> Option<(&Expr, &Expr)> {
    let ExprKind::Call { function, args, .. } = &expr.kind else { return None };
    let [zone, value] = &args[..] else { return None };
    (expr.at == value.at && Registry::get().proc(*function)?.name == "timezone").then_some((value, zone))
}

/// Whether a zone is the call that the parser puts for LOCAL. Its needless second argument sets it apart from the usual one.
fn is_local(zone: &Expr) -> bool {
    let ExprKind::Call { function: CURRENT_SETTING, args, .. } = &zone.kind else { return false };
    let [name, missing_ok] = &args[..] else { return false };
    matches!(&name.kind, ExprKind::Const(Datum::Text(name)) if *name == "TimeZone")
        && matches!(missing_ok.kind, ExprKind::Const(Datum::Bool(false)))
}

impl<'a> Printer<'a> {
    pub(super) fn call(&mut self, expr: &'a Expr, function: Oid, operator: Oid, args: &'a [Expr]) {
        if let Some(row) = Registry::get().operator(operator) {
            return self.operator(expr, &self.names.operator_shown(row), row.kind, args);
        }
        if let Some(own) = self.names.catalog.operator(operator) {
            let kind = if own.left == Oid::NONE { OperatorKind::Prefix } else { OperatorKind::Infix };
            let operands = args.get(..own.operands().len()).unwrap_or(args);
            return self.operator(expr, &self.names.user_operator_shown(own), kind, operands);
        }
        if let Some(value) = args.first().filter(|_| operator >= Oid::FIRST_USER) {
            return self.cast(expr, CastKind::Function(function), value, true, true);
        }
        if self.xml(function, args) || self.json(expr) {
            return;
        }
        if let Some((value, zone)) = zone_operands(expr) {
            return self.at_time_zone(expr, value, zone);
        }
        if function == SYSTEM_USER {
            return self.text("SYSTEM_USER");
        }
        if function == Oid::LARGE_OBJECT_DESCRIPTION {
            self.text("obj_description(");
            self.list(args, true);
            return self.text(", 'pg_largeobject'::name)");
        }
        // The collation that follows a text argument is derived from that text.
        let args = if without_collation(function) == function { args } else { &args[..1] };
        self.text(&format!("{}(", self.function_name(function)));
        self.arguments(function, args);
        self.text(")");
    }

    fn at_time_zone(&mut self, expr: &'a Expr, value: &'a Expr, zone: &'a Expr) {
        self.text("(");
        self.operand(value, false, expr, true);
        if is_local(zone) && self.names.session.behavior().prints_at_local {
            self.text(" AT LOCAL");
        } else {
            self.text(" AT TIME ZONE ");
            self.operand(zone, false, expr, false);
        }
        self.text(")");
    }

    fn operator(&mut self, expr: &'a Expr, name: &str, kind: OperatorKind, args: &'a [Expr]) {
        match (kind, args) {
            // PostgreSQL's grammar folds the sign into a number.
            (OperatorKind::Prefix, [Expr { kind: ExprKind::Const(Datum::Int4(number @ 1..)), .. }])
                if name == "-" =>
            {
                self.constant(&Datum::Int4(-number), expr.ty, true);
            }
            (OperatorKind::Prefix, [arg]) => {
                self.plain("(");
                self.text(&format!("{name} "));
                self.operand(arg, true, expr, true);
                self.plain(")");
            }
            // The operands may be followed by their common collation.
            (_, [left, right, ..]) => self.infix(expr, left, &format!(" {name} "), right, false),
            (_, args) => self.list(args, true),
        }
    }

    /// The arguments of a function or an aggregate, with VARIADIC before an array that stands for several.
    pub(in crate::pgcatalog) fn arguments(&mut self, function: Oid, args: &'a [Expr]) {
        let Some((last, before)) = args.split_last() else { return };
        let takes_array = match self.names.catalog.function(function) {
            Some(own) => own.variadic && own.args.len() == args.len(),
            None => Registry::get().proc(function).is_some_and(|row| {
                !matches!(row.variadic, Oid::NONE | Oid::ANY) && row.args.len() == args.len()
            }),
        };
        let array = match &last.kind {
            ExprKind::Cast { arg, .. } if last.ty.oid == SPREAD => &**arg,
            _ if takes_array => last,
            _ => return self.list(args, true),
        };
        self.list(before, true);
        self.text(if before.is_empty() { "VARIADIC " } else { ", VARIADIC " });
        self.expr(array, true);
    }

    /// The names of the OUT parameters of a call's function.
    pub(in crate::pgcatalog) fn out_names(&self, call: &Expr) -> Vec<&'a str> {
        let (ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }) = call.kind else {
            return vec![];
        };
        if let Some(own) = self.names.catalog.function(function) {
            return own.columns.iter().map(|column| column.name.as_str()).collect();
        }
        let all = Registry::get()
            .proc(function)
            .into_iter()
            .flat_map(|row| row.arg_modes.iter().zip(&row.arg_names));
        all.filter(|(mode, _)| matches!(mode, 'o' | 'b' | 't')).map(|(_, name)| *name).collect()
    }

    pub(super) fn field_name(&self, row: &'a Expr, field: i16) -> String {
        let shape = self.names.catalog.row_shape(row.ty.oid);
        let known = shape.map(|shape| shape.names.clone()).or_else(|| record::names(row.ty.typmod));
        let at = field as usize - 1;
        known
            .and_then(|names| names.get(at).map(|name| quote_identifier(name)))
            .or_else(|| {
                self.out_names(self.source_of(row).unwrap_or(row)).get(at).map(|name| quote_identifier(name))
            })
            .unwrap_or(format!("f{field}"))
    }

    /// The expression that computes a column of a subquery or of a WITH query.
    fn source_of(&self, column: &Expr) -> Option<&'a Expr> {
        let ExprKind::Column(column) = &column.kind else { return None };
        let around = |up: u16| match self.scopes.iter().rev().nth(usize::from(up))? {
            Scope::Query(query, ..) => Some(*query),
            _ => None,
        };
        let source = match &around(column.levels_up)?.ranges.get(column.range.0 as usize)?.kind {
            FromKind::Subquery { query, .. } => query,
            FromKind::Cte { levels_up, index } => {
                match &around(column.levels_up + levels_up)?.ctes.get(*index as usize)?.body {
                    CteBody::Query(query) => query,
                    CteBody::Modify(_) => return None,
                }
            }
            _ => return None,
        };
        let mut targets = source.targets.iter().filter(|target| !target.junk);
        targets.nth(usize::try_from(column.column - 1).ok()?).map(|target| &target.expr)
    }
}
