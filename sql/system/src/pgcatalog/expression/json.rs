//! The forms of SQL/JSON, from the calls that `bind::json` makes of them.

use sql_bind::bind::json_operation;
use sql_catalog::ir::{Expr, ExprKind};
use sql_types::Oid;
use sql_types::quote::{quote_identifier, quote_standard};
use sql_types::registry::Registry;
use sql_types::types::sql_json::{
    Behavior, Extraction, Format, ItemType, Keys, Nulls, Operation, QueryFunction, Quotes, TableColumn,
    TablePath, Wrapper,
};
use sql_types::types::{Datum, TypeRef};

use super::Printer;

/// How far each level of JSON_TABLE is indented.
const LEVEL: usize = 4;

/// Whether an expression is `IS JSON`, which does not enclose its operand as the other forms do.
pub(super) fn is_predicate(expr: &Expr) -> bool {
    matches!(json_operation(expr), Some((Operation::Predicate(..), _)))
}

/// The constructor or aggregate below the conversions to its RETURNING type.
fn constructor(value: &Expr) -> Option<&Expr> {
    let mut found = None;
    value.walk(&mut |e| {
        if found.is_none()
            && (matches!(e.kind, ExprKind::Aggregate(_) | ExprKind::Window(_)) || json_operation(e).is_some())
        {
            found = Some(e);
        }
    });
    found
}

/// The clauses that an aggregate's name stands for.
fn aggregate_options(function: Oid) -> (Nulls, Keys) {
    let name = Registry::get().proc(function).map_or("", |row| row.name);
    let nulls = if name.contains("_strict") { Nulls::Absent } else { Nulls::Kept };
    (nulls, if name.contains("_unique") { Keys::Unique } else { Keys::Any })
}

impl<'a> Printer<'a> {
    /// Prints an expression if it is one of these forms.
    pub(super) fn json(&mut self, expr: &'a Expr) -> bool {
        let Some((operation, operands)) = json_operation(expr) else { return false };
        match (operation, operands) {
            (Operation::Input(format), [value]) => {
                self.expr(value, true);
                self.text(match format {
                    Format::Implicit => "",
                    Format::Json => " FORMAT JSON",
                    Format::JsonUtf8 => " FORMAT JSON ENCODING UTF8",
                });
            }
            (Operation::Output(ty), [value]) => match constructor(value) {
                Some(constructor) => self.json_constructor(constructor, ty),
                // The planner has replaced it by its value.
                None => self.expr(value, true),
            },
            (Operation::Predicate(item, keys), [value]) => {
                let item = match item {
                    ItemType::Value => "",
                    ItemType::Scalar => " SCALAR",
                    ItemType::Array => " ARRAY",
                    ItemType::Object => " OBJECT",
                };
                self.test(expr, value, &format!(" IS JSON{item}{}", unique(keys)));
            }
            (Operation::Parse(keys), [value]) => self.enclosed("JSON(", value, &format!("{})", unique(keys))),
            (Operation::Scalar, [value]) => self.enclosed("JSON_SCALAR(", value, ")"),
            (Operation::Serialize | Operation::Object(..) | Operation::Array(_), _) => {
                self.json_constructor(expr, expr.ty);
            }
            (Operation::Query { variables, extraction }, _) => {
                self.json_query(&variables, &extraction, operands)
            }
            (Operation::Table { variables, root, on_error }, _) => {
                self.json_table(&variables, &root, on_error, operands);
            }
            _ => return false,
        }
        true
    }

    fn json_constructor(&mut self, call: &'a Expr, returning: TypeRef) {
        let end = format!(" RETURNING {})", self.names.format_type(returning.oid, returning.typmod));
        match (&call.kind, json_operation(call)) {
            (ExprKind::Aggregate(call), _) => {
                self.json_aggregate(&call.args);
                self.text(if call.order_by.is_empty() { "" } else { " ORDER BY " });
                self.sort_keys(&call.order_by);
                self.json_aggregate_end(call.function, &call.args, &end);
                self.aggregate_filter(call.filter.as_ref());
            }
            (ExprKind::Window(call), _) => {
                self.json_aggregate(&call.args);
                self.json_aggregate_end(call.function, &call.args, &end);
                self.over(call);
            }
            (_, Some((Operation::Object(nulls, keys), operands))) => {
                self.json_members("JSON_OBJECT(", operands);
                self.text(&(object_options(nulls, keys) + &end));
            }
            (_, Some((Operation::Array(nulls), operands))) => {
                self.text("JSON_ARRAY(");
                self.json_items(operands);
                self.text(&(array_options(nulls) + &end));
            }
            (_, Some((Operation::Serialize, [value]))) => self.enclosed("JSON_SERIALIZE(", value, &end),
            _ => self.expr(call, true),
        }
    }

    fn json_aggregate(&mut self, args: &'a [Expr]) {
        if args.len() == 2 {
            return self.json_members("JSON_OBJECTAGG(", args);
        }
        self.text("JSON_ARRAYAGG(");
        self.json_items(args);
    }

    fn json_aggregate_end(&mut self, function: Oid, args: &[Expr], end: &str) {
        let (nulls, keys) = aggregate_options(function);
        self.text(&if args.len() == 2 { object_options(nulls, keys) } else { array_options(nulls) });
        self.text(end);
    }

    fn json_items(&mut self, items: &'a [Expr]) {
        for (at, item) in items.iter().enumerate() {
            self.text(if at > 0 { ", " } else { "" });
            self.item(item, true);
        }
    }

    fn json_members(&mut self, start: &str, members: &'a [Expr]) {
        self.text(start);
        for (at, operand) in members.iter().enumerate() {
            self.text(if at % 2 == 1 {
                " : "
            } else if at > 0 {
                ", "
            } else {
                ""
            });
            match &operand.kind {
                ExprKind::Const(Datum::Text(key)) if at % 2 == 0 && operand.ty.oid == Oid::TEXT => {
                    self.text(&quote_standard(key));
                }
                _ => self.item(operand, true),
            }
        }
    }

    fn json_query(&mut self, variables: &[String], how: &Extraction, operands: &'a [Expr]) {
        let [context, path, values @ ..] = operands else { return };
        self.enclosed(&format!("{}(", how.function.name()), context, ", ");
        match &path.kind {
            ExprKind::Const(Datum::Text(text)) => self.text(&quote_standard(text)),
            _ => self.expr(path, true),
        }
        for (at, (name, value)) in variables.iter().zip(values).enumerate() {
            self.text(if at > 0 { ", " } else { " PASSING " });
            self.json_variable(name, value);
        }
        if how.function != QueryFunction::Exists {
            self.text(&format!(
                " RETURNING {}",
                self.names.format_type(how.returning.oid, how.returning.typmod)
            ));
        }
        self.json_clauses(how, operands);
        self.text(")");
    }

    fn json_variable(&mut self, name: &str, value: &'a Expr) {
        self.item(value, true);
        self.text(&format!(" AS {}", quote_identifier(name)));
    }

    /// The wrapper and quotes of JSON_QUERY, and the behaviors that are not the default.
    fn json_clauses(&mut self, how: &Extraction, operands: &'a [Expr]) {
        if how.function == QueryFunction::Query {
            self.text(match how.wrapper {
                Wrapper::Without => " WITHOUT WRAPPER",
                Wrapper::Conditional => " WITH CONDITIONAL WRAPPER",
                Wrapper::Unconditional => " WITH UNCONDITIONAL WRAPPER",
            });
            self.text(if how.quotes == Quotes::Omit { " OMIT QUOTES" } else { " KEEP QUOTES" });
        }
        let clauses = [
            (how.on_empty, Behavior::Null, " ON EMPTY"),
            (how.on_error, how.function.on_error(), " ON ERROR"),
        ];
        for (behavior, _, clause) in clauses.into_iter().filter(|(behavior, default, _)| behavior != default)
        {
            self.text(&format!(" {}", behavior.keyword()));
            match behavior {
                Behavior::Default { operand, .. } => self.enclosed(" ", &operands[operand], clause),
                _ => self.text(clause),
            }
        }
    }

    fn json_table(
        &mut self,
        variables: &[String],
        root: &TablePath,
        on_error: Behavior,
        operands: &'a [Expr],
    ) {
        let [context, values @ ..] = operands else { return };
        self.text("JSON_TABLE(");
        self.line("", LEVEL);
        self.enclosed("", context, &format!(", {}", named_path(root)));
        if !variables.is_empty() {
            self.line("PASSING", LEVEL);
        }
        for (at, (name, value)) in variables.iter().zip(values).enumerate() {
            self.text(if at > 0 { "," } else { "" });
            self.line("", 2 * LEVEL);
            self.json_variable(name, value);
        }
        self.json_columns(root, operands, LEVEL);
        self.text(if on_error == Behavior::Error { " ERROR ON ERROR" } else { "" });
        self.line(")", 0);
    }

    fn json_columns(&mut self, path: &TablePath, operands: &'a [Expr], indent: usize) {
        self.line("COLUMNS (", indent);
        for (at, column) in path.columns.iter().enumerate() {
            self.text(if at > 0 { "," } else { "" });
            self.line(&quote_identifier(&column.name), indent + LEVEL);
            self.json_column(column, operands);
        }
        for (at, nested) in path.nested.iter().enumerate() {
            self.text(if at + path.columns.len() > 0 { "," } else { "" });
            self.line(&format!("NESTED PATH {}", named_path(nested)), indent + LEVEL);
            self.json_columns(nested, operands, indent + LEVEL);
        }
        self.line(")", indent);
    }

    fn json_column(&mut self, column: &TableColumn, operands: &'a [Expr]) {
        let Some((path, how)) = &column.source else { return self.text(" FOR ORDINALITY") };
        let base = Registry::get().type_by_oid(self.names.catalog.base_type(how.returning).oid);
        let kind = match how.function {
            QueryFunction::Exists => " EXISTS",
            QueryFunction::Query if base.is_some_and(|row| row.category == 'S') => " FORMAT JSON",
            _ => "",
        };
        let ty = self.names.format_type(how.returning.oid, how.returning.typmod);
        self.text(&format!(" {ty}{kind} PATH {}", quote_standard(path)));
        self.json_clauses(how, operands);
    }
}

fn named_path(path: &TablePath) -> String {
    format!("{} AS {}", quote_standard(&path.path), quote_identifier(&path.name))
}

fn unique(keys: Keys) -> &'static str {
    if keys == Keys::Unique { " WITH UNIQUE KEYS" } else { "" }
}

fn object_options(nulls: Nulls, keys: Keys) -> String {
    format!("{}{}", if nulls == Nulls::Absent { " ABSENT ON NULL" } else { "" }, unique(keys))
}

fn array_options(nulls: Nulls) -> String {
    if nulls == Nulls::Kept { " NULL ON NULL" } else { "" }.to_owned()
}
