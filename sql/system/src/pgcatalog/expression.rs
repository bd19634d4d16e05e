//! Expressions as SQL text, the way PostgreSQL prints its own trees (`pg_get_expr`).
//!
//! Descriptors keep an expression as the text it was written in. The catalogs' `pg_node_tree` columns show that text wrapped;
//! it is bound and printed on demand, by `pg_get_expr`:
//!
//! | value | stands for |
//! |---|---|
//! | `{DEFAULT n text}` | what column `n` of the table is assigned |
//! | `{CONDITION text}` | a CHECK, or the WHERE of an index |
//! | `{EXPR text}` | index expressions |
//!
//! `call` prints calls and operators, `xml` the forms of SQL/XML, `json` those of SQL/JSON.

mod call;
mod json;
mod xml;

use sql_bind::bind::{BindContext, Names, ParamTypes, bind_shown, bind_stored_shown, bind_trigger_condition};
use sql_catalog::catalog::{
    CatalogSnapshot, Column, Descriptor, Domain, StoredRelation, TableDescriptor, domain_row,
};
use sql_catalog::ir::{
    BoolTest, COLLATION_KEY, COLLATION_KEY_TEXT, CastKind, Expr, ExprKind, FromColumn, FromEntry, FromKind,
    GivenSlot, Query, ROW_COLLATION_KEY, RowCompareOp, SessionValue, SubqueryKind, Subscript,
};
use sql_state::info::SessionInfo;
use sql_types::quote::{quote_identifier, quote_standard};
use sql_types::registry::Registry;
use sql_types::types::format::OutputFormat;
use sql_types::types::scalar::is_reg;
use sql_types::types::{Datum, Io, TypeRef};
use sql_types::{Oid, Result};

use super::query::ColumnNames;

/// What an expression is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredExprKind {
    /// Default or generation expression of the column of that number.
    Column(i16),
    Predicate,
    Expression,
}

/// How the text is laid out: PostgreSQL's own, or with only the parentheses that reading needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    Plain,
    Pretty,
}

/// A stored expression as a value of `pg_node_tree`.
pub(super) fn node_tree(kind: StoredExprKind, text: &str) -> Datum {
    Datum::text(match kind {
        StoredExprKind::Column(number) => format!("{{DEFAULT {number} {text}}}"),
        StoredExprKind::Predicate => format!("{{CONDITION {text}}}"),
        StoredExprKind::Expression => format!("{{EXPR {text}}}"),
    })
}

/// The inverse; `None` for a text that is not a stored expression.
pub(crate) fn read_node_tree(tree: &str) -> Option<(StoredExprKind, &str)> {
    let inner = tree.strip_prefix('{')?.strip_suffix('}')?;
    let (word, rest) = inner.split_once(' ')?;
    match word {
        "DEFAULT" => {
            let (number, text) = rest.split_once(' ')?;
            Some((StoredExprKind::Column(number.parse().ok()?), text))
        }
        "CONDITION" => Some((StoredExprKind::Predicate, rest)),
        "EXPR" => Some((StoredExprKind::Expression, rest)),
        _ => None,
    }
}

/// The expressions of an index or a partition key, null for none. They are a JSON array: each has its own bindings.
pub(super) fn node_list(texts: &[&str]) -> Datum {
    match texts {
        [] => Datum::Null,
        _ => node_tree(StoredExprKind::Expression, &serde_json::Value::from(texts).to_string()),
    }
}

/// Binds a stored expression of a table.
pub(super) fn bound(
    names: &Names<'_>,
    table: &TableDescriptor,
    kind: StoredExprKind,
    text: &str,
) -> Result<Expr> {
    let want = match kind {
        StoredExprKind::Column(number) => table.column(number).map(|c| c.ty),
        StoredExprKind::Predicate => Some(TypeRef::of(Oid::BOOL)),
        StoredExprKind::Expression => None,
    };
    let mut params = ParamTypes::default();
    let mut cx = BindContext {
        catalog: names.catalog,
        search_path: &names.session.search_path,
        session: names.session,
        params: &mut params,
    };
    // A default reads no column, not even one named `system_user`.
    let is_default = matches!(kind, StoredExprKind::Column(number) if table.column(number).is_some_and(|it| it.generated.is_none()));
    bind_shown(&mut cx, text, (!is_default).then_some(table), want)
}

/// A stored expression in PostgreSQL's spelling. One that no longer binds is shown as it was written.
pub fn shown(
    names: &Names<'_>,
    table: &TableDescriptor,
    kind: StoredExprKind,
    text: &str,
    style: Style,
) -> String {
    match bound(names, table, kind, text) {
        Ok(expr) => print(names, table, &expr, style),
        Err(_) => text.to_owned(),
    }
}

/// An expression without columns, for a value of that type: the default of a domain or of an argument.
pub(super) fn free(names: &Names<'_>, ty: TypeRef, text: &str) -> String {
    let bound = bind_stored_shown(names.catalog, text, None, Some(ty));
    bound.map_or_else(|_| text.to_owned(), |expr| print_domain(names, &expr, Style::Plain))
}

/// The predicate of a domain's check.
pub(super) fn domain_check(names: &Names<'_>, domain: &Domain, text: &str, style: Style) -> String {
    let row = domain_row(domain.base);
    let bound = bind_stored_shown(names.catalog, text, Some(&row), Some(TypeRef::of(Oid::BOOL)));
    bound.map_or_else(|_| text.to_owned(), |expr| print_domain(names, &expr, style))
}

/// The WHEN of a trigger.
pub(super) fn trigger_condition(
    names: &Names<'_>,
    table: &TableDescriptor,
    text: &str,
    style: Style,
) -> String {
    let Ok(expr) = bind_trigger_condition(names.catalog, table, text) else { return text.to_owned() };
    let columns = || {
        let shown = |c: &Column| FromColumn { name: c.name.clone(), ty: c.ty, number: c.number };
        table.live_columns().map(shown).collect()
    };
    let range = |alias: &str| {
        let kind = FromKind::Given(GivenSlot::Target);
        FromEntry { kind, alias: alias.to_owned(), columns: columns() }
    };
    let query = Query { ranges: vec![range("old"), range("new")], ..Query::default() };
    let scopes = vec![Scope::Query(&query, vec!["old".to_owned(), "new".to_owned()], ColumnNames::default())];
    let mut printer =
        Printer { output_names: &[], names, then: &[], scopes, style, out: String::new(), indent: 0 };
    printer.expr(&expr, false);
    printer.out
}

fn print_domain(names: &Names<'_>, expr: &Expr, style: Style) -> String {
    let mut printer = Printer {
        output_names: &[],
        names,
        then: &[],
        scopes: vec![Scope::Value],
        style,
        out: String::new(),
        indent: 0,
    };
    printer.expr(expr, false);
    printer.out
}

/// The columns of the table that an expression reads, in order.
pub fn columns_read(expr: &Expr) -> Vec<i16> {
    let mut columns = Vec::new();
    expr.walk(&mut |e| {
        if let ExprKind::Column(c) = &e.kind
            && !columns.contains(&c.column)
        {
            columns.push(c.column);
        }
    });
    columns.sort_unstable();
    columns
}

/// Prints a bound expression over one table.
pub(super) fn print(names: &Names<'_>, table: &TableDescriptor, expr: &Expr, style: Style) -> String {
    print_over(names, table, expr, &[], style)
}

/// The predicate of a policy; `then`: the relations of its subqueries as they were when it was written.
pub(super) fn print_policy(
    names: &Names<'_>,
    table: &TableDescriptor,
    expr: &Expr,
    then: &[StoredRelation],
) -> String {
    print_over(names, table, expr, then, Style::Plain)
}

fn print_over(
    names: &Names<'_>,
    table: &TableDescriptor,
    expr: &Expr,
    then: &[StoredRelation],
    style: Style,
) -> String {
    let scopes = vec![Scope::Table(table, None)];
    let mut printer =
        Printer { output_names: &[], names, then, scopes, style, out: String::new(), indent: 0 };
    printer.expr(expr, false);
    printer.out
}

/// A predicate over one table as EXPLAIN prints it, its columns behind `prefix` if there is one.
pub fn predicate_text(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    table: &TableDescriptor,
    expr: &Expr,
    prefix: Option<&str>,
) -> String {
    let names = &Names { catalog, session };
    let scopes = vec![Scope::Table(table, prefix)];
    let mut printer = Printer {
        output_names: &[],
        names,
        then: &[],
        scopes,
        style: Style::Plain,
        out: String::new(),
        indent: 0,
    };
    printer.expr(expr, false);
    on_one_line(&printer.out)
}

/// Removes the line breaks and indentation of the printer, which are those outside quotes.
fn on_one_line(text: &str) -> String {
    let (mut line, mut quote, mut is_indent) = (String::with_capacity(text.len()), None, false);
    for c in text.trim_start().chars() {
        if quote.is_none() && (c == '\n' || is_indent && c == ' ') {
            is_indent = true;
            continue;
        }
        if std::mem::take(&mut is_indent) && !line.ends_with(['(', '[']) {
            line.push(' ');
        }
        if quote.map_or(matches!(c, '\'' | '"'), |open| open == c) {
            quote = quote.xor(Some(c));
        }
        line.push(c);
    }
    line
}

/// An expression of a query as EXPLAIN prints it: of a single table its columns are unqualified.
pub fn query_expression(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    query: &Query,
    expr: &Expr,
) -> String {
    let names = &Names { catalog, session };
    let alone = match &query.ranges[..] {
        [FromEntry { kind: FromKind::Table(only) | FromKind::PartitionTree(only), .. }] => match &**only {
            Descriptor::Table(table) => Some(table),
            _ => None,
        },
        _ => None,
    };
    let aliases = || query.ranges.iter().map(|range| range.alias.clone()).collect();
    let scope = alone.map_or_else(
        || Scope::Query(query, aliases(), ColumnNames::default()),
        |table| Scope::Table(table, None),
    );
    let mut printer = Printer {
        output_names: &[],
        names,
        then: &[],
        scopes: vec![scope],
        style: Style::Plain,
        out: String::new(),
        indent: 0,
    };
    printer.expr(expr, false);
    on_one_line(&printer.out)
}

/// Whether an index prints the expression without parentheses of its own.
pub(super) fn is_call(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Call { operator, .. } => *operator == Oid::NONE && !json::is_predicate(expr),
        ExprKind::Coalesce(_) | ExprKind::MinMax { .. } | ExprKind::NullIf { .. } | ExprKind::Session(_) => {
            true
        }
        _ => false,
    }
}

/// Whether a value is printed without quotes and type.
pub(super) fn is_bare(ty: Oid, text: &str) -> bool {
    let digits = text.starts_with(|c: char| c.is_ascii_digit());
    match ty {
        Oid::INT4 => digits,
        Oid::NUMERIC => digits && text.contains(['e', 'E', '.']),
        _ => false,
    }
}

const INDENT: usize = 4;

/// Writes expressions, and with `query` whole queries. Lines begin at `indent`, as PostgreSQL lays them out.
pub(super) struct Printer<'a> {
    pub(super) names: &'a Names<'a>,
    /// The relations that a stored query reads, as they were when it was written.
    pub(super) then: &'a [StoredRelation],
    /// The names that a view gives to the columns of its query.
    pub(super) output_names: &'a [String],
    /// What columns are named by: a query's ranges, innermost last.
    pub(super) scopes: Vec<Scope<'a>>,
    pub(super) style: Style,
    pub(super) out: String,
    pub(super) indent: usize,
}

/// The columns that an expression can name.
pub(super) enum Scope<'a> {
    /// None: it has the names of the parameters.
    Function(&'a sql_catalog::catalog::FunctionDescriptor),
    /// The value that a domain's check looks at.
    Value,
    /// Those of one table, behind a name if there is one.
    Table(&'a TableDescriptor, Option<&'a str>),
    /// Those of a query, with the names that its ranges and their columns have in the text.
    Query(&'a Query, Vec<String>, ColumnNames),
}

impl<'a> Printer<'a> {
    pub(super) fn text(&mut self, text: &str) {
        self.out.push_str(text);
    }

    /// Parentheses that only the plain style writes.
    pub(super) fn plain(&mut self, paren: &str) {
        if self.style == Style::Plain {
            self.text(paren);
        }
    }

    /// A word on a line of its own.
    fn keyword(&mut self, word: &str) {
        self.line(word, 0);
    }

    /// As `keyword`, some columns further to the right.
    pub(super) fn line(&mut self, word: &str, further: usize) {
        self.out.truncate(self.out.trim_end_matches(' ').len());
        self.out.push('\n');
        self.out.extend(std::iter::repeat_n(' ', self.indent + further));
        self.text(word);
    }

    /// An operand, in parentheses where the pretty style needs them.
    fn operand(&mut self, expr: &'a Expr, implicit: bool, parent: &'a Expr, first: bool) {
        let expr = as_written(expr);
        let paren = self.style == Style::Pretty && !is_simple(expr, parent, first);
        if paren {
            self.text("(");
        }
        self.expr(expr, implicit);
        if paren {
            self.text(")");
        }
    }

    pub(super) fn list(&mut self, items: &'a [Expr], implicit: bool) {
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                self.text(", ");
            }
            self.expr(item, implicit);
        }
    }

    /// An item of a list in which `t.*` would be read as several: a cast keeps it one value.
    pub(super) fn item(&mut self, item: &'a Expr, implicit: bool) {
        let start = self.out.len();
        self.expr(item, implicit);
        if matches!(item.kind, ExprKind::Column(_)) && self.out[start..].ends_with(".*") {
            let ty = self.names.format_type(item.ty.oid, -1);
            self.text(&format!("::{ty}"));
        }
    }

    /// A flat match: every kind of expression appears once. `implicit`: implicit casts are printed.
    pub(super) fn expr(&mut self, expr: &'a Expr, implicit: bool) {
        let expr = as_written(expr);
        if self.row_with_subquery(expr) {
            return;
        }
        match &expr.kind {
            ExprKind::Const(value) => self.constant(value, expr.ty, true),
            ExprKind::Column(c) => {
                let name = self.column(c, self.scopes.len().saturating_sub(1));
                self.out.push_str(&name);
            }
            ExprKind::Param(n) => self.parameter(*n),
            ExprKind::Call { function, operator, args } => self.call(expr, *function, *operator, args),
            ExprKind::SetCall { function, args } => self.call(expr, *function, Oid::NONE, args),
            ExprKind::Cast { kind, arg, explicit } => self.cast(expr, *kind, arg, *explicit, implicit),
            ExprKind::And(items) => self.junction(expr, items, " AND "),
            ExprKind::Or(items) => self.junction(expr, items, " OR "),
            ExprKind::Not(arg) => {
                self.plain("(");
                self.text("NOT ");
                self.operand(arg, false, expr, true);
                self.plain(")");
            }
            ExprKind::IsNull { arg, negated } => {
                self.test(expr, arg, if *negated { " IS NOT NULL" } else { " IS NULL" });
            }
            ExprKind::BoolTest { arg, test } => self.test(expr, arg, bool_test(*test)),
            ExprKind::Distinct { left, right, negated, .. } => {
                if *negated {
                    self.plain("(");
                    self.text("NOT ");
                    self.text("(");
                }
                self.infix(expr, left, " IS DISTINCT FROM ", right, *negated);
                if *negated {
                    self.text(")");
                    self.plain(")");
                }
            }
            ExprKind::Case { operand, arms, otherwise } => {
                self.case(operand.as_deref(), arms, otherwise.as_deref())
            }
            ExprKind::CaseOperand => self.text("CASE_TEST_EXPR"),
            ExprKind::Coalesce(items) => self.function("COALESCE", items),
            ExprKind::NullIf { left, right, .. } => {
                self.text("NULLIF(");
                self.expr(left, true);
                self.text(", ");
                self.expr(right, true);
                self.text(")");
            }
            ExprKind::MinMax { greatest, args, .. } => {
                self.function(if *greatest { "GREATEST" } else { "LEAST" }, args);
            }
            ExprKind::Array { items, .. } => {
                self.text("ARRAY[");
                self.list(items, true);
                self.text("]");
                if items.is_empty() {
                    let ty = self.names.format_type(expr.ty.oid, expr.ty.typmod);
                    self.out.push_str(&format!("::{ty}"));
                }
            }
            ExprKind::Row(items) => {
                self.text("ROW(");
                for (at, item) in items.iter().enumerate() {
                    self.text(if at > 0 { ", " } else { "" });
                    self.item(item, true);
                }
                self.text(")");
            }
            ExprKind::RowCompare { op, left, right, .. } => {
                self.text("(ROW(");
                self.list(left, true);
                self.text(&format!(") {} ROW(", row_compare(*op)));
                self.list(right, true);
                self.text("))");
            }
            ExprKind::ArrayOp { operator, all, left, array, .. } => {
                self.plain("(");
                self.operand(left, true, expr, true);
                let row = Registry::get().operator(*operator);
                let name = row.map_or_else(|| "=".to_owned(), |row| self.names.operator_shown(row));
                self.out.push_str(&format!(" {name} {} (", if *all { "ALL" } else { "ANY" }));
                self.operand(array, true, expr, false);
                // Without a cast it would be read as a comparison with the subquery's rows.
                if matches!(&array.kind, ExprKind::Subquery(it) if matches!(it.kind, SubqueryKind::Scalar)) {
                    self.text(&format!("::{}", self.names.format_type(array.ty.oid, array.ty.typmod)));
                }
                self.text(")");
                self.plain(")");
            }
            ExprKind::Subscript { arg, subscripts } => self.subscript(arg, subscripts),
            ExprKind::NamedArg { name, arg } => {
                self.out.push_str(&format!("{} => ", quote_identifier(name)));
                self.expr(arg, true);
            }
            ExprKind::Field { arg, field } => {
                self.text("(");
                self.expr(arg, true);
                let name = self.field_name(arg, *field);
                self.out.push_str(&format!(").{name}"));
            }
            ExprKind::Session(value) => self.out.push_str(&session_value(*value)),
            ExprKind::Collate { arg } => {
                self.plain("(");
                self.operand(arg, true, expr, true);
                let name = self.names.collation_shown(expr.ty.collation).unwrap_or_default();
                self.out.push_str(&format!(" COLLATE {name}"));
                self.plain(")");
            }
            ExprKind::Subquery(subquery) => self.subquery(subquery),
            ExprKind::Aggregate(call) => self.aggregate(call),
            ExprKind::Window(call) => self.window(call),
            ExprKind::Grouping(positions) => self.grouping(positions),
            ExprKind::Default => self.text("DEFAULT"),
        }
    }

    fn function(&mut self, name: &str, args: &'a [Expr]) {
        self.text(name);
        self.text("(");
        self.list(args, true);
        self.text(")");
    }

    fn junction(&mut self, parent: &'a Expr, items: &'a [Expr], word: &str) {
        self.plain("(");
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                self.text(word);
            }
            self.operand(item, false, parent, at == 0);
        }
        self.plain(")");
    }

    fn test(&mut self, parent: &'a Expr, arg: &'a Expr, words: &str) {
        self.plain("(");
        self.operand(arg, true, parent, true);
        self.text(words);
        self.plain(")");
    }

    fn infix(&mut self, parent: &'a Expr, left: &'a Expr, word: &str, right: &'a Expr, bare: bool) {
        if !bare {
            self.plain("(");
        }
        self.operand(left, true, parent, true);
        self.text(word);
        self.operand(right, true, parent, false);
        if !bare {
            self.plain(")");
        }
    }

    fn cast(&mut self, expr: &'a Expr, kind: CastKind, arg: &'a Expr, explicit: bool, implicit: bool) {
        // A literal that is read when the statement runs has its type all the same.
        let is_literal = matches!(arg.kind, ExprKind::Const(_)) && arg.ty.oid == Oid::UNKNOWN;
        // A row is a record without any cast.
        let is_row = expr.ty.oid == Oid::RECORD && matches!(kind, CastKind::Relabel);
        if !explicit && (!implicit || is_row) && !is_literal {
            return self.operand(arg, false, expr, true);
        }
        // A length coercion after a cast is one cast to the type with its modifier, unless that cast rounds or checks too.
        let constrains = |inner: &CastKind| match inner {
            CastKind::Length | CastKind::Domain(_) => explicit,
            CastKind::Function(_) => explicit && arg.ty.typmod >= 0,
            _ => false,
        };
        let arg = match (&arg.kind, kind) {
            (ExprKind::Cast { arg: inner, explicit: inner_explicit, kind: inner_kind }, CastKind::Length)
                if arg.ty.oid == expr.ty.oid && *inner_explicit == explicit && !constrains(inner_kind) =>
            {
                inner
            }
            (_, CastKind::Domain(domain)) if explicit => {
                without_modifier(arg, self.names.catalog.base_type(TypeRef::of(domain)))
            }
            _ => arg,
        };
        match &arg.kind {
            // Stored by OID, shown by name.
            ExprKind::Const(value @ Datum::Text(text)) if is_literal && is_reg(expr.ty.oid) => {
                match text.parse() {
                    Ok(oid) => self.constant(&Datum::Oid(Oid(oid)), expr.ty, false),
                    Err(_) => self.constant(value, arg.ty, false),
                }
            }
            ExprKind::Const(value) if is_literal || (arg.ty.oid == expr.ty.oid && arg.ty.typmod == -1) => {
                self.constant(value, arg.ty, false);
            }
            _ => {
                self.plain("(");
                self.operand(arg, false, expr, true);
                self.plain(")");
            }
        }
        let ty = match kind {
            CastKind::Domain(domain) if explicit || implicit => self.names.format_type(domain, -1),
            _ => self.names.format_type(expr.ty.oid, expr.ty.typmod),
        };
        self.out.push_str(&format!("::{ty}"));
    }

    fn constant(&mut self, value: &Datum, ty: TypeRef, typed: bool) {
        let shown = self.names.format_type(ty.oid, ty.typmod);
        let fmt = OutputFormat {
            postgres_version: self.names.session.postgres_version(),
            ..OutputFormat::default()
        };
        let io = Io { fmt: &fmt, lookup: self.names, now: None };
        let Some(text) = io.to_text(ty.oid, value) else {
            self.text("NULL");
            if typed {
                self.out.push_str(&format!("::{shown}"));
            }
            return;
        };
        let bare = is_bare(ty.oid, &text);
        match ty.oid {
            Oid::BOOL => return self.text(if text == "t" { "true" } else { "false" }),
            Oid::UNKNOWN => return self.out.push_str(&quote_standard(&text)),
            _ if bare => self.text(&text),
            _ => self.out.push_str(&quote_standard(&text)),
        }
        if typed && (!bare || (ty.oid == Oid::NUMERIC && ty.typmod >= 0)) {
            self.out.push_str(&format!("::{shown}"));
        }
    }

    fn case(&mut self, operand: Option<&'a Expr>, arms: &'a [(Expr, Expr)], otherwise: Option<&'a Expr>) {
        self.keyword("CASE");
        self.indent += INDENT;
        if let Some(operand) = operand {
            self.text(" ");
            self.expr(operand, true);
        }
        for (condition, result) in arms {
            self.keyword("WHEN ");
            match (operand, &condition.kind) {
                // The simple form compares with the operand; only the value is written.
                (Some(_), ExprKind::Call { args, .. }) if args.len() == 2 => self.expr(&args[1], false),
                _ => self.expr(condition, false),
            }
            self.text(" THEN ");
            self.expr(result, true);
        }
        self.keyword("ELSE ");
        match otherwise {
            Some(result) => self.expr(result, true),
            None => {
                let ty = arms.first().map_or(Oid::TEXT, |(_, result)| result.ty.oid);
                let ty = self.names.format_type(ty, -1);
                self.out.push_str(&format!("NULL::{ty}"));
            }
        }
        self.indent -= INDENT;
        self.keyword("END");
    }

    fn subscript(&mut self, arg: &'a Expr, subscripts: &'a [Subscript]) {
        let paren = !matches!(arg.kind, ExprKind::Column(_));
        if paren {
            self.text("(");
        }
        self.expr(arg, true);
        if paren {
            self.text(")");
        }
        self.brackets(subscripts);
    }

    /// The fields and subscripts that follow a column's name in an assignment.
    pub(super) fn assigned_part(&mut self, part: &'a Expr) {
        match &part.kind {
            ExprKind::Field { arg, field } => {
                self.assigned_part(arg);
                self.text(&format!(".{}", self.field_name(arg, *field)));
            }
            ExprKind::Subscript { arg, subscripts } => {
                self.assigned_part(arg);
                self.brackets(subscripts);
            }
            _ => {}
        }
    }

    fn brackets(&mut self, subscripts: &'a [Subscript]) {
        for subscript in subscripts {
            self.text("[");
            match subscript {
                Subscript::Index(index) => self.expr(index, false),
                Subscript::Slice { lower, upper } => {
                    lower.iter().for_each(|lower| self.expr(lower, false));
                    self.text(":");
                    upper.iter().for_each(|upper| self.expr(upper, false));
                }
            }
            self.text("]");
        }
    }
}

/// The value inside a collation key that the binder inserted, or inside the conversion of such a key back to text. In a key
/// that the user wrote, the collation is a name.
pub(super) fn as_written(expr: &Expr) -> &Expr {
    let ExprKind::Call { function, args, .. } = &expr.kind else { return expr };
    match (*function, &args[..]) {
        (COLLATION_KEY, [value, Expr { kind: ExprKind::Const(Datum::Oid(_)), .. }]) => as_written(value),
        (ROW_COLLATION_KEY, [row, Expr { kind: ExprKind::Const(Datum::Array(_)), .. }]) => as_written(row),
        (COLLATION_KEY_TEXT, [chosen]) if picks(chosen) => chosen,
        _ => expr,
    }
}

/// Whether an expression returns one of several values.
fn picks(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::MinMax { .. } | ExprKind::Aggregate(_) | ExprKind::Window(_))
}

fn bool_test(test: BoolTest) -> &'static str {
    match test {
        BoolTest::True => " IS TRUE",
        BoolTest::NotTrue => " IS NOT TRUE",
        BoolTest::False => " IS FALSE",
        BoolTest::NotFalse => " IS NOT FALSE",
        BoolTest::Unknown => " IS UNKNOWN",
        BoolTest::NotUnknown => " IS NOT UNKNOWN",
    }
}

pub(super) fn row_compare(op: RowCompareOp) -> &'static str {
    match op {
        RowCompareOp::Eq => "=",
        RowCompareOp::Ne => "<>",
        RowCompareOp::Lt => "<",
        RowCompareOp::Le => "<=",
        RowCompareOp::Gt => ">",
        RowCompareOp::Ge => ">=",
    }
}

fn session_value(value: SessionValue) -> String {
    let with = |word: &str, typmod: i32| match typmod {
        typmod if typmod < 0 => word.to_owned(),
        typmod => format!("{word}({typmod})"),
    };
    match value {
        SessionValue::CurrentDate => "CURRENT_DATE".to_owned(),
        SessionValue::CurrentTime { typmod } => with("CURRENT_TIME", typmod),
        SessionValue::CurrentTimestamp { typmod } => with("CURRENT_TIMESTAMP", typmod),
        SessionValue::LocalTime { typmod } => with("LOCALTIME", typmod),
        SessionValue::LocalTimestamp { typmod } => with("LOCALTIMESTAMP", typmod),
        SessionValue::CurrentUser => "CURRENT_USER".to_owned(),
        SessionValue::CurrentRole => "CURRENT_ROLE".to_owned(),
        SessionValue::User => "USER".to_owned(),
        SessionValue::SessionUser => "SESSION_USER".to_owned(),
        SessionValue::CurrentCatalog => "CURRENT_CATALOG".to_owned(),
        SessionValue::CurrentSchema => "CURRENT_SCHEMA".to_owned(),
    }
}

/// Additive and multiplicative operators, whose precedence everyone knows.
fn precedence(expr: &Expr) -> Option<u8> {
    let ExprKind::Call { operator, args, .. } = &expr.kind else { return None };
    let row = Registry::get().operator(*operator).filter(|_| args.len() == 2)?;
    match row.name {
        "+" | "-" => Some(1),
        "*" | "/" | "%" => Some(2),
        _ => None,
    }
}

fn is_operator(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call { operator, .. } if *operator != Oid::NONE)
}

/// Parents that enclose their operands by themselves.
fn encloses(parent: &Expr) -> bool {
    match &parent.kind {
        ExprKind::Call { operator, .. } => {
            *operator == Oid::NONE && !json::is_predicate(parent) && call::zone_operands(parent).is_none()
        }
        ExprKind::Array { .. }
        | ExprKind::Row(_)
        | ExprKind::Coalesce(_)
        | ExprKind::MinMax { .. }
        | ExprKind::NullIf { .. }
        | ExprKind::Subscript { .. }
        | ExprKind::Case { .. } => true,
        _ => false,
    }
}

/// Whether an operand can appear in its parent without parentheses (PostgreSQL's rule for pretty printing). `first`: it is the
/// parent's first operand.
fn is_simple(expr: &Expr, parent: &Expr, first: bool) -> bool {
    let junction = |e: &Expr| matches!(e.kind, ExprKind::And(_) | ExprKind::Or(_));
    match &expr.kind {
        ExprKind::Call { .. } if is_operator(expr) => {
            if is_operator(parent) {
                return match (precedence(expr), precedence(parent)) {
                    (Some(own), Some(around)) => own > around || (own == around && first),
                    _ => false,
                };
            }
            encloses(parent) || junction(parent) || matches!(parent.kind, ExprKind::Not(_))
        }
        ExprKind::Call { .. } if !json::is_predicate(expr) => true,
        ExprKind::Call { .. }
        | ExprKind::IsNull { .. }
        | ExprKind::BoolTest { .. }
        | ExprKind::Distinct { .. }
        | ExprKind::Subquery(_) => {
            encloses(parent) || junction(parent) || matches!(parent.kind, ExprKind::Not(_))
        }
        ExprKind::And(_) | ExprKind::Not(_) => encloses(parent) || junction(parent),
        ExprKind::Or(_) => encloses(parent) || matches!(parent.kind, ExprKind::Or(_)),
        ExprKind::Cast { arg, .. } => is_simple(arg, expr, true),
        ExprKind::ArrayOp { .. } | ExprKind::RowCompare { .. } | ExprKind::Collate { .. } => false,
        _ => true,
    }
}

/// The operand of a cast to a domain, without the cast to a base type with a modifier, which that one implies.
fn without_modifier(arg: &Expr, base: TypeRef) -> &Expr {
    let ExprKind::Cast { kind: CastKind::Length, arg: value, .. } = &arg.kind else { return arg };
    if (arg.ty.oid, arg.ty.typmod) != (base.oid, base.typmod) {
        return arg;
    }
    match &value.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg: inner, .. } if inner.ty.oid != Oid::UNKNOWN => inner,
        _ => value,
    }
}
