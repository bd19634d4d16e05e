//! Queries as SQL text, the way PostgreSQL prints a view's: a line for each clause, target and join.
//!
//! Keywords end at one column: SELECT is one column after the query's indent, the words of the other clauses so that they end
//! where SELECT does. While a query's clauses are written, `indent` is `CLAUSE` further on: that is where lines inside its
//! expressions begin.
//!
//! `columns`: what the columns of FROM are called; `from`: its items; `subquery`: queries in expressions; `body`:
//! those of functions. `change`: modifications, `rule`: rules.

mod body;
mod change;
mod columns;
mod from;
mod rule;
mod subquery;

pub(crate) use body::unquoted_body;
pub(super) use columns::ColumnNames;
pub(crate) use rule::rule_definition;

use sql_bind::bind::{Names, function_shown, same_expr, system_column_name, without_collation};
use sql_catalog::catalog::StoredRelation;
use sql_catalog::ir::{
    Aggregate, ColumnRef, Cte, CteBody, Distinct, Expr, ExprKind, Frame, FrameBound, FrameExclude, FrameMode,
    FromEntry, FromIndex, FromItem, FromKind, Query, SetOp, SetOpKind, SortKey, Target, WindowCall,
    WindowSpec,
};
use sql_syntax::traversal::SearchOrder;
use sql_types::Oid;
use sql_types::quote::quote_identifier;
use sql_types::registry::{AggregateKind, Registry};
use sql_types::types::Datum;

use super::expression::{Printer, Scope, Style};

/// How far the insides of a query's clauses come after the query itself.
const CLAUSE: usize = 8;
/// Where targets after the first one begin, relative to the query.
const TARGET: usize = 4;

/// A query with the names that its result columns have from outside. `then`: the relations as they were when it was written;
/// the text has their current column names.
pub(super) fn query(
    names: &Names<'_>,
    query: &Query,
    columns: &[String],
    then: &[StoredRelation],
    style: Style,
) -> String {
    let mut printer =
        Printer { names, then, output_names: columns, scopes: vec![], style, out: String::new(), indent: 0 };
    printer.query(query, Some(columns));
    printer.out
}

impl<'a> Printer<'a> {
    /// A query; `columns`: the names of its results where they are not its own, `None`: nobody uses their names.
    fn query(&mut self, query: &'a Query, columns: Option<&[String]>) {
        let indent = self.indent;
        self.enter(query);
        match &query.set_op {
            Some(set_op) => self.set_op(set_op, columns),
            None => self.select(query, columns),
        }
        self.order_by(query);
        for (word, value) in [("OFFSET ", &query.offset), ("LIMIT ", &query.limit)] {
            let Some(value) = value else { continue };
            if word == "LIMIT " && query.with_ties {
                self.clause(" FETCH FIRST ", 0);
                self.text("(");
                self.expr(value, false);
                self.text(") ROWS WITH TIES");
                continue;
            }
            self.clause(&format!(" {word}"), 0);
            match &value.kind {
                ExprKind::Const(Datum::Null) => self.text("ALL"),
                _ => self.expr(value, false),
            }
        }
        self.row_locks(query);
        self.indent = indent;
        self.scopes.pop();
    }

    /// Opens the scope of a query, and writes its WITH clause.
    fn enter(&mut self, query: &'a Query) {
        let names = self.range_names(query);
        self.scopes.push(Scope::Query(query, names, ColumnNames::of(self.names.catalog, query, self.then)));
        self.with(&query.ctes);
    }

    fn filter(&mut self, filter: Option<&'a Expr>) {
        if let Some(filter) = filter {
            self.clause(" WHERE ", 1);
            self.expr(filter, false);
        }
    }

    /// A clause's word on a line of its own.
    fn clause(&mut self, word: &str, further: usize) {
        let indent = self.indent;
        self.indent = indent.saturating_sub(CLAUSE);
        self.line(word, further);
        self.indent = indent;
    }

    /// The names of the ranges in the text: one that is taken, here or around, gets a number.
    fn range_names(&self, query: &Query) -> Vec<String> {
        let around = self.scopes.iter().flat_map(|scope| match scope {
            Scope::Query(_, names, _) => &names[..],
            Scope::Table(table, _) => std::slice::from_ref(&table.name),
            Scope::Value | Scope::Function(_) => &[],
        });
        let around: Vec<&String> = around.collect();
        let mut names: Vec<String> = vec![];
        for range in &query.ranges {
            let taken = |name: &String| !name.is_empty() && (around.contains(&name) || names.contains(name));
            let own = self.range_name(range);
            let mut name = own.to_owned();
            let mut number = 0;
            while taken(&name) {
                number += 1;
                name = format!("{own}_{number}");
            }
            names.push(name);
        }
        names
    }

    /// What an item of FROM is called: by its alias, or by the name that its relation has now.
    fn range_name<'c>(&'c self, range: &'c FromEntry) -> &'c str {
        let relation = match &range.kind {
            FromKind::Table(table) | FromKind::PartitionTree(table) => Some(table),
            FromKind::Subquery { query, .. } => query.view.as_ref(),
            FromKind::Functions { .. } if range.alias.is_empty() => return "rows_from",
            _ => None,
        };
        let written = |known: &&StoredRelation| {
            Some(known.oid) == relation.map(|relation| relation.oid())
                && known.name.rsplit('.').next() == Some(&range.alias)
        };
        match (relation, self.then.iter().find(written)) {
            (Some(relation), Some(_)) => relation.name(),
            _ => &range.alias,
        }
    }

    /// A column as the text names it from the scope at `level`.
    pub(super) fn column(&self, column: &ColumnRef, level: usize) -> String {
        let level = level.saturating_sub(usize::from(column.levels_up));
        match self.scopes.get(level) {
            Some(Scope::Value) => "VALUE".to_owned(),
            Some(Scope::Table(table, prefix)) => {
                // In a subquery the name alone could mean one of its own columns.
                let prefix = prefix.or((self.scopes.len() > 1).then_some(&table.name[..]));
                let own = table.column(column.column).map(|found| found.name.as_str());
                let Some(found) = own.or(system_column_name(column.column)) else {
                    return match prefix {
                        Some(prefix) if column.column == 0 => format!("{}.*", quote_identifier(prefix)),
                        _ => quote_identifier(&table.name),
                    };
                };
                let name = quote_identifier(found);
                prefix.map_or_else(|| name.clone(), |prefix| format!("{}.{name}", quote_identifier(prefix)))
            }
            Some(Scope::Query(query, names, columns)) => {
                let column = columns.resolved(query, column);
                let shown = columns.name(query, column.range, column.column);
                // The planner's own subqueries have no name.
                let is_unnamed = columns.is_unnamed(query, column.range)
                    || names.get(column.range.0 as usize).is_some_and(String::is_empty);
                if let Some(shown) = shown.filter(|_| is_unnamed || self.omits_prefix(query)) {
                    return quote_identifier(shown);
                }
                let name = names
                    .get(column.range.0 as usize)
                    .map_or_else(String::new, |name| quote_identifier(name));
                match shown {
                    Some(column) => format!("{name}.{}", quote_identifier(column)),
                    None if column.column == 0 => format!("{name}.*"),
                    None => format!("{name}.{}", system_column_name(column.column).unwrap_or_default()),
                }
            }
            Some(Scope::Function(_)) | None => String::new(),
        }
    }

    /// Whether a query is the outermost one, reads a single relation, and prints its columns without a prefix.
    fn omits_prefix(&self, query: &Query) -> bool {
        !self.names.session.behavior().qualifies_all_columns
            && self.scopes.len() == 1
            && query.ranges.len() == 1
    }

    /// Prints the omitted prefix of a sort key whose name is that of another output column.
    fn disambiguate(&mut self, column: &ColumnRef) {
        let Some(Scope::Query(query, ranges, _)) = self.scopes.last() else { return };
        let name = self.own_name(column);
        let is_other = |(at, target): (usize, &Target)| {
            Some(self.output_names.get(at).unwrap_or(&target.name)) == name.as_ref()
                && !matches!(&target.expr.kind, ExprKind::Column(own) if own == column)
        };
        if column.column > 0 && self.omits_prefix(query) && query.targets.iter().enumerate().any(is_other) {
            let prefix = format!("{}.", quote_identifier(&ranges[0]));
            self.text(&prefix);
        }
    }

    fn with(&mut self, ctes: &'a [Cte]) {
        if ctes.is_empty() {
            return;
        }
        self.indent += CLAUSE;
        self.text(if ctes.iter().any(|cte| cte.recursive) { " WITH RECURSIVE " } else { " WITH " });
        for (at, cte) in ctes.iter().enumerate() {
            if at > 0 {
                self.text(", ");
            }
            let name = quote_identifier(&cte.name);
            self.text(&name);
            let CteBody::Query(body) = &cte.body else { continue };
            let own = visible(body).map(|target| &target.name);
            let written = &cte.columns[..cte.columns.len() - cte.traversal.width()];
            if cte.has_column_list || !own.eq(written.iter().map(|(name, _)| name)) {
                let columns: Vec<String> = written.iter().map(|(name, _)| quote_identifier(name)).collect();
                self.text(&format!("({})", columns.join(", ")));
            }
            self.text(match cte.materialized {
                None => " AS (",
                Some(true) => " AS MATERIALIZED (",
                Some(false) => " AS NOT MATERIALIZED (",
            });
            self.line("", 0);
            self.query(body, Some(&[]));
            self.line("", 0);
            self.text(")");
            self.traversal(cte);
        }
        self.indent -= CLAUSE;
        self.line("", 0);
    }

    /// SEARCH and CYCLE.
    fn traversal(&mut self, cte: &'a Cte) {
        let names = |by: &[usize]| {
            by.iter().map(|at| quote_identifier(&cte.columns[*at].0)).collect::<Vec<_>>().join(", ")
        };
        if let Some(search) = &cte.traversal.search {
            let first = if search.order == SearchOrder::DepthFirst { "DEPTH" } else { "BREADTH" };
            let sequence = quote_identifier(&search.sequence);
            self.text(&format!(" SEARCH {first} FIRST BY {} SET {sequence}", names(&search.by)));
        }
        let Some(cycle) = &cte.traversal.cycle else { return };
        self.text(&format!(" CYCLE {} SET {}", names(&cycle.by), quote_identifier(&cycle.mark)));
        let is_default = matches!(
            (&cycle.closed.kind, &cycle.open.kind),
            (ExprKind::Const(Datum::Bool(true)), ExprKind::Const(Datum::Bool(false)))
        );
        if !is_default {
            self.text(" TO ");
            self.expr(&cycle.closed, false);
            self.text(" DEFAULT ");
            self.expr(&cycle.open, false);
        }
        self.text(&format!(" USING {}", quote_identifier(&cycle.path)));
    }

    fn select(&mut self, query: &'a Query, columns: Option<&[String]>) {
        self.indent += CLAUSE;
        self.text(" ");
        if let [FromItem::Range(range)] = &query.from[..]
            && let FromKind::Values(rows) = &query.ranges[range.0 as usize].kind
            && passes_on(query, *range)
            && visible(query).zip(columns.unwrap_or_default()).all(|(target, name)| target.name == *name)
        {
            return self.values(rows);
        }
        self.text("SELECT");
        match &query.distinct {
            Distinct::No => {}
            Distinct::All => self.text(" DISTINCT"),
            Distinct::On(keys) => {
                self.text(" DISTINCT ON (");
                self.keys(keys.iter());
                self.text(")");
            }
        }
        self.targets(&query.targets, columns);
        self.items(" FROM ", query, &query.from);
        self.filter(query.filter.as_ref());
        if !query.group_by.is_empty() || query.grouping_sets.is_some() {
            self.clause(" GROUP BY ", 1);
            match &query.grouping_sets {
                None => self.keys(query.group_by.iter()),
                Some(sets) => self.grouping_sets(query, sets),
            }
        }
        if let Some(having) = &query.having {
            self.clause(" HAVING ", 0);
            self.expr(having, false);
        }
    }

    fn grouping_sets(&mut self, query: &'a Query, sets: &'a [Vec<u32>]) {
        self.text("GROUPING SETS (");
        for (at, set) in sets.iter().enumerate() {
            self.text(if at > 0 { ", (" } else { "(" });
            self.keys(set.iter().filter_map(|key| query.group_by.get(*key as usize)));
            self.text(")");
        }
        self.text(")");
    }

    /// Keys of GROUP BY and DISTINCT ON: anything but a plain column is in parentheses.
    fn keys(&mut self, keys: impl Iterator<Item = &'a Expr>) {
        for (at, key) in keys.enumerate() {
            if at > 0 {
                self.text(", ");
            }
            self.key(key);
        }
    }

    fn key(&mut self, key: &'a Expr) {
        let calls = match &key.kind {
            ExprKind::Column(column) => {
                self.disambiguate(column);
                return self.expr(key, true);
            }
            // A bare constant would be read as a position in the select list.
            ExprKind::Const(_) => {
                let cast = format!("::{}", self.names.format_type(key.ty.oid, key.ty.typmod));
                self.expr(key, true);
                return self.text(if self.out.ends_with(&cast) { "" } else { &cast });
            }
            ExprKind::Call { operator, .. } => *operator == Oid::NONE,
            ExprKind::Aggregate(_) | ExprKind::Window(_) => true,
            _ => false,
        };
        let paren = self.style == Style::Pretty || calls;
        if paren {
            self.text("(");
        }
        self.expr(key, true);
        if paren {
            self.text(")");
        }
    }

    fn targets(&mut self, targets: &'a [Target], columns: Option<&[String]>) {
        for (at, target) in targets.iter().filter(|target| !target.junk).enumerate() {
            self.text(if at > 0 { "," } else { "" });
            let start = self.out.len();
            self.text(" ");
            self.item(&target.expr, true);
            let own = match &target.expr.kind {
                ExprKind::Column(c) => self.own_name(c),
                _ => None,
            };
            let wanted = columns.and_then(|names| names.get(at)).unwrap_or(&target.name);
            if own.as_ref() != Some(wanted) && !(wanted == "?column?" && columns.is_none()) {
                // The name of an SQL/JSON function is a keyword in the versions that have it.
                let is_keyword = wanted.starts_with("json")
                    && self.out[start..].trim_start().starts_with(&format!("{}(", wanted.to_uppercase()));
                let wanted = if is_keyword { format!("\"{wanted}\"") } else { quote_identifier(wanted) };
                self.text(&format!(" AS {wanted}"));
            }
            if at > 0 && !self.out[start..].starts_with('\n') {
                let field = self.out.split_off(start);
                self.clause("", TARGET);
                self.text(&field[1..]);
            }
        }
    }

    /// The name that a column gives its result without AS.
    fn own_name(&self, column: &ColumnRef) -> Option<String> {
        let level = (self.scopes.len() - 1).checked_sub(usize::from(column.levels_up))?;
        let Some(Scope::Query(query, _, columns)) = self.scopes.get(level) else { return None };
        let column = columns.resolved(query, column);
        columns.name(query, column.range, column.column).map(str::to_owned)
    }

    /// The names of the columns of the innermost query.
    fn column_names(&self) -> Option<&ColumnNames> {
        match self.scopes.last() {
            Some(Scope::Query(_, _, columns)) => Some(columns),
            _ => None,
        }
    }

    fn values(&mut self, rows: &'a [Vec<Expr>]) {
        self.text("VALUES ");
        for (at, row) in rows.iter().enumerate() {
            self.text(if at > 0 { ", (" } else { "(" });
            for (at, value) in row.iter().enumerate() {
                self.text(if at > 0 { "," } else { "" });
                self.item(value, false);
            }
            self.text(")");
        }
    }

    fn set_op(&mut self, set_op: &'a SetOp, columns: Option<&[String]>) {
        let same = |side: &Query| {
            side.set_op.as_ref().is_some_and(|inner| inner.kind == set_op.kind && inner.all == set_op.all)
        };
        let nested = set_op.left.set_op.is_some() && !same(&set_op.left);
        self.side(&set_op.left, columns, nested);
        if nested {
            self.text(" ");
        } else {
            self.line("", 0);
        }
        self.text(match set_op.kind {
            SetOpKind::Union => "UNION ",
            SetOpKind::Intersect => "INTERSECT ",
            SetOpKind::Except => "EXCEPT ",
        });
        self.text(if set_op.all { "ALL " } else { "" });
        let nested = set_op.right.set_op.is_some();
        if !nested {
            self.line("", 0);
        }
        self.side(&set_op.right, columns.filter(|names| !names.is_empty()), nested);
    }

    fn side(&mut self, side: &'a Query, columns: Option<&[String]>, nested: bool) {
        let clauses = !side.ctes.is_empty()
            || !side.order_by.is_empty()
            || !side.locking.is_empty()
            || side.limit.is_some()
            || side.offset.is_some();
        if nested {
            self.text("(");
            self.indent += CLAUSE;
            self.line("", 0);
            self.query(side, columns);
            self.indent -= CLAUSE;
            self.line(")", 0);
            return;
        }
        self.text(if clauses { "(" } else { "" });
        self.query(side, columns);
        self.text(if clauses { ")" } else { "" });
    }

    fn order_by(&mut self, query: &'a Query) {
        if query.order_by.is_empty() {
            return;
        }
        self.clause(" ORDER BY ", 1);
        for (at, key) in query.order_by.iter().enumerate() {
            self.text(if at > 0 { ", " } else { "" });
            let position = query.set_op.as_ref().and_then(|_| position_of(query, key.value()));
            match position {
                Some(position) => self.text(&position.to_string()),
                None => self.key(key.value()),
            }
            self.direction(key);
        }
    }

    fn direction(&mut self, key: &SortKey) {
        self.text(match (key.descending, key.nulls_first) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        });
    }

    pub(super) fn sort_keys(&mut self, keys: &'a [SortKey]) {
        for (at, key) in keys.iter().enumerate() {
            self.text(if at > 0 { ", " } else { "" });
            self.key(key.value());
            self.direction(key);
        }
    }

    pub(super) fn function_name(&self, function: sql_types::Oid) -> String {
        let own = Registry::get().proc(without_collation(function)).map(|row| self.names.function_shown(row));
        let user = || self.names.catalog.function(function).map(|found| function_shown(self.names, found));
        own.or_else(user).unwrap_or_else(|| "?".to_owned())
    }

    pub(super) fn aggregate(&mut self, call: &'a Aggregate) {
        let name = self.function_name(call.function);
        self.text(&format!("{name}("));
        self.text(if call.distinct { "DISTINCT " } else { "" });
        if call.star {
            self.text("*");
        }
        let ordered_set =
            Registry::get().aggregate(call.function).is_some_and(|it| it.kind != AggregateKind::Normal);
        self.arguments(call.function, if ordered_set { &call.direct } else { &call.args });
        let start = if ordered_set { ") WITHIN GROUP (ORDER BY " } else { " ORDER BY " };
        for (at, key) in call.order_by.iter().enumerate() {
            self.text(if at > 0 { ", " } else { start });
            // Under DISTINCT a key has to be spelled like its argument, whose implicit cast shows.
            let is_cast = |it: &&Expr| {
                call.distinct
                    && matches!(&it.kind, ExprKind::Cast { arg, explicit: false, .. } if same_expr(arg, key.value()))
            };
            self.key(call.args.iter().find(is_cast).unwrap_or(key.value()));
            self.direction(key);
        }
        self.text(")");
        self.aggregate_filter(call.filter.as_ref());
    }

    pub(super) fn aggregate_filter(&mut self, filter: Option<&'a Expr>) {
        if let Some(filter) = filter {
            self.text(" FILTER (WHERE ");
            self.expr(filter, false);
            self.text(")");
        }
    }

    pub(super) fn window(&mut self, call: &'a WindowCall) {
        let name = self.function_name(call.function);
        self.text(&format!("{name}("));
        if call.star {
            self.text("*");
        }
        self.arguments(call.function, &call.args);
        self.text(")");
        self.over(call);
    }

    /// FILTER and OVER.
    pub(super) fn over(&mut self, call: &'a WindowCall) {
        self.aggregate_filter(call.filter.as_ref());
        self.text(" OVER (");
        if let Some(Scope::Query(query, ..)) = self.scopes.last()
            && let Some(spec) = query.windows.get(call.window as usize)
        {
            self.window_spec(spec);
        }
        self.text(")");
    }

    fn window_spec(&mut self, spec: &'a WindowSpec) {
        let mut space = "";
        if !spec.partition_by.is_empty() {
            self.text("PARTITION BY ");
            self.keys(spec.partition_by.iter());
            space = " ";
        }
        if !spec.order_by.is_empty() {
            self.text(&format!("{space}ORDER BY "));
            self.sort_keys(&spec.order_by);
            space = " ";
        }
        self.frame(&spec.frame, space);
    }

    /// Prints a frame unless it is the default.
    fn frame(&mut self, frame: &'a Frame, space: &str) {
        let is_default = frame.mode == FrameMode::Range
            && matches!((&frame.start, &frame.end), (FrameBound::UnboundedPreceding, FrameBound::CurrentRow))
            && frame.exclude == FrameExclude::NoOthers;
        if is_default {
            return;
        }
        let mode = match frame.mode {
            FrameMode::Rows => "ROWS",
            FrameMode::Range => "RANGE",
            FrameMode::Groups => "GROUPS",
        };
        self.text(&format!("{space}{mode} BETWEEN "));
        self.bound(&frame.start);
        self.text(" AND ");
        self.bound(&frame.end);
        self.text(match frame.exclude {
            FrameExclude::NoOthers => "",
            FrameExclude::CurrentRow => " EXCLUDE CURRENT ROW",
            FrameExclude::Group => " EXCLUDE GROUP",
            FrameExclude::Ties => " EXCLUDE TIES",
        });
    }

    fn bound(&mut self, bound: &'a FrameBound) {
        let (offset, words) = match bound {
            FrameBound::UnboundedPreceding => return self.text("UNBOUNDED PRECEDING"),
            FrameBound::UnboundedFollowing => return self.text("UNBOUNDED FOLLOWING"),
            FrameBound::CurrentRow => return self.text("CURRENT ROW"),
            FrameBound::Preceding(offset) => (offset, " PRECEDING"),
            FrameBound::Following(offset) => (offset, " FOLLOWING"),
        };
        self.expr(offset, false);
        self.text(words);
    }

    pub(super) fn grouping(&mut self, keys: &'a [Expr]) {
        self.text("GROUPING(");
        self.list(keys, true);
        self.text(")");
    }
}

/// The targets that are part of the result.
fn visible(query: &Query) -> impl Iterator<Item = &Target> {
    query.targets.iter().filter(|target| !target.junk)
}

/// Whether a query gives the columns of its only range and nothing else: it is a plain VALUES.
fn passes_on(query: &Query, range: FromIndex) -> bool {
    let columns = query.ranges[range.0 as usize].columns.iter().map(|c| c.number);
    let given = visible(query).map(|target| match &target.expr.kind {
        ExprKind::Column(c) if c.range == range && c.levels_up == 0 => c.column,
        _ => 0,
    });
    query.filter.is_none() && given.eq(columns)
}

/// The position from 1 of the target that a key of ORDER BY is.
fn position_of(query: &Query, key: &Expr) -> Option<usize> {
    let ExprKind::Column(wanted) = &key.kind else { return None };
    let same = |target: &Target| matches!(&target.expr.kind, ExprKind::Column(c) if c == wanted);
    visible(query).position(same).map(|at| at + 1)
}
