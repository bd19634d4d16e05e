//! FROM with its joins, functions and samples, and the row locks on its items.

use sql_catalog::catalog::virtual_table_by_oid;
use sql_catalog::ir::{
    Cte, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, LockWait, Query, TableFunction,
    rewrite,
};
use sql_types::Oid;
use sql_types::quote::quote_identifier;
use sql_types::types::TypeRef;

use super::columns;
use crate::pgcatalog::expression::{Printer, Scope, Style};

/// `unnest(anyarray)`.
const ARRAY_UNNEST: Oid = Oid(2331);

impl<'a> Printer<'a> {
    /// The names after an alias, if the range needs them.
    fn listed(&self, range: FromIndex) -> Option<String> {
        let names = self.column_names()?.listed(range)?;
        Some(format!("({})", names.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")))
    }

    pub(super) fn items(&mut self, word: &str, query: &'a Query, items: &'a [FromItem]) {
        for (at, item) in items.iter().enumerate() {
            match at {
                0 => self.clause(word, 2),
                _ => {
                    self.text(", ");
                    self.clause("", super::TARGET);
                }
            }
            self.from_item(query, item);
        }
    }

    fn from_item(&mut self, query: &'a Query, item: &'a FromItem) {
        match item {
            FromItem::Range(range) => self.range(query, *range),
            FromItem::Join { kind, left, right, on, range } => {
                let join = columns::Join::of(query, *range, on.as_ref());
                let alias = join.aliased;
                let paren = self.style == Style::Plain || alias.is_some();
                self.text(if paren { "(" } else { "" });
                self.from_item(query, left);
                self.clause(join_words(*kind, on.is_some()), 4);
                let is_bare = matches!(&**right, FromItem::Join { range, on, .. } if columns::Join::of(query, *range, on.as_ref()).aliased.is_none());
                let nested = self.style == Style::Pretty && is_bare;
                self.text(if nested { "(" } else { "" });
                self.from_item(query, right);
                self.text(if nested { ")" } else { "" });
                self.condition(query, *kind, on.as_ref(), &join);
                self.text(if paren { ")" } else { "" });
                if let Some(alias) = alias {
                    let (name, listed) =
                        (self.range_shown(query, alias), self.listed(alias).unwrap_or_default());
                    self.text(&format!(" {}{listed}", quote_identifier(&name)));
                }
            }
        }
    }

    /// ON, or USING where the join has merged columns.
    fn condition(&mut self, query: &'a Query, kind: JoinKind, on: Option<&'a Expr>, join: &columns::Join) {
        match (on, join.merged) {
            (Some(_), Some(merged)) => {
                let name = |number| self.column_names()?.name(query, merged, number).map(quote_identifier);
                let names: Vec<String> = (1..).take(join.using.len()).filter_map(name).collect();
                self.text(&format!(" USING ({})", names.join(", ")));
                if let Some(alias) = join.using_alias {
                    self.text(&format!(" AS {}", quote_identifier(&self.range_shown(query, alias))));
                }
            }
            (Some(on), None) => {
                self.text(" ON ");
                self.plain("(");
                self.expr(on, false);
                self.plain(")");
            }
            (None, _) if !matches!(kind, JoinKind::Inner | JoinKind::Cross) => self.text(" ON TRUE"),
            (None, _) => {}
        }
    }

    pub(super) fn range_shown(&self, query: &Query, range: FromIndex) -> String {
        match self.scopes.last() {
            Some(Scope::Query(_, names, _)) => names.get(range.0 as usize).cloned().unwrap_or_default(),
            _ => query.ranges[range.0 as usize].alias.clone(),
        }
    }

    fn range(&mut self, query: &'a Query, index: FromIndex) {
        let at = index.0 as usize;
        let Some(range) = query.ranges.get(at) else { return };
        let shown = self.range_shown(query, index);
        if query.only.contains(&index) {
            self.text("ONLY ");
        }
        let own_name = match &range.kind {
            FromKind::Table(table) | FromKind::PartitionTree(table) => self.relation(table.oid()),
            FromKind::Virtual(oid) => self.relation(*oid),
            FromKind::Subquery { query: inner, lateral } => match &inner.view {
                Some(view) => self.relation(view.oid()),
                None => {
                    self.text(if *lateral { "LATERAL (" } else { "(" });
                    self.query(inner, Some(&[]));
                    self.text(")");
                    String::new()
                }
            },
            FromKind::Values(rows) => {
                self.text("(");
                self.text(" ");
                self.values(rows);
                self.text(")");
                String::new()
            }
            FromKind::Functions { calls, ordinality } => {
                return self.functions(query, index, calls, *ordinality);
            }
            FromKind::Cte { .. } | FromKind::WorkTable { .. } => {
                let name = self.cte(&range.kind).map_or(&range.alias, |cte| &cte.name).clone();
                let quoted = quote_identifier(&name);
                self.text(&quoted);
                name
            }
            FromKind::Join { .. } | FromKind::Given(_) => String::new(),
        };
        let listed = self.listed(index).or_else(|| self.other_aliases(range));
        if listed.is_some() || shown != own_name {
            self.text(&format!(" {}{}", quote_identifier(&shown), listed.unwrap_or_default()));
        }
        self.sample(query, index);
    }

    /// Writes a relation's name; gives the part that it is known by without an alias.
    pub(super) fn relation(&mut self, oid: Oid) -> String {
        let shown = self.names.relation_shown(oid).unwrap_or_default();
        self.text(&shown);
        self.names.relation(oid).map_or_else(String::new, |(_, name)| name.to_owned())
    }

    fn cte(&self, kind: &FromKind) -> Option<&'a Cte> {
        let (FromKind::Cte { levels_up, index } | FromKind::WorkTable { levels_up, index }) = kind else {
            return None;
        };
        let level = (self.scopes.len() - 1).checked_sub(usize::from(*levels_up))?;
        match self.scopes.get(level)? {
            Scope::Query(query, ..) => query.ctes.get(*index as usize),
            Scope::Table(..) | Scope::Value | Scope::Function(_) => None,
        }
    }

    /// Functions with their alias and its list.
    fn functions(&mut self, query: &Query, range: FromIndex, calls: &'a [TableFunction], ordinality: bool) {
        let is_lateral = |e: &Expr| matches!(&e.kind, ExprKind::Column(column) if column.levels_up == 0);
        self.text(if calls.iter().any(|it| rewrite::any(&it.call, &is_lateral)) { "LATERAL " } else { "" });
        let mut list = self.listed(range).unwrap_or_default();
        match calls {
            [only] if let Some(implicit_alias) = table_form(only) => {
                self.expr(&only.call, true);
                let names = self.column_names().and_then(|names| names.listed(range)).unwrap_or_default();
                if names.iter().eq(only.columns.iter().map(|(name, _)| name)) {
                    list.clear();
                }
                if list.is_empty() && self.range_shown(query, range) == implicit_alias {
                    return;
                }
            }
            [only] if !self.needs_definitions(only) => self.expr(&only.call, true),
            [only] if !ordinality => {
                self.expr(&only.call, true);
                let names = self.column_names().and_then(|names| names.listed(range)).unwrap_or_default();
                list = self.definitions(names.iter().zip(only.columns.iter().map(|(_, ty)| *ty)));
            }
            _ => self.rows_from(calls),
        }
        self.text(if ordinality { " WITH ORDINALITY" } else { "" });
        self.text(&format!(" {}{list}", quote_identifier(&self.range_shown(query, range))));
    }

    fn rows_from(&mut self, calls: &'a [TableFunction]) {
        let unnested = |it: &'a TableFunction| match &it.call.kind {
            ExprKind::SetCall { function: ARRAY_UNNEST, args } if !self.needs_definitions(it) => args.first(),
            _ => None,
        };
        if let Some(arrays) = calls.iter().map(unnested).collect::<Option<Vec<_>>>() {
            for (at, array) in arrays.into_iter().enumerate() {
                self.text(if at > 0 { ", " } else { "UNNEST(" });
                self.expr(array, true);
            }
            return self.text(")");
        }
        for (at, function) in calls.iter().enumerate() {
            self.text(if at > 0 { ", " } else { "ROWS FROM(" });
            self.expr(&function.call, true);
            if self.needs_definitions(function) {
                let columns = function.columns.iter().map(|(name, ty)| (name, *ty));
                self.text(&format!(" AS {}", self.definitions(columns)));
            }
        }
        self.text(")");
    }

    fn needs_definitions(&self, function: &TableFunction) -> bool {
        function.call.ty.oid == Oid::RECORD && self.out_names(&function.call).len() < 2
    }

    /// A column definition list.
    fn definitions<'c>(&self, columns: impl Iterator<Item = (&'c String, TypeRef)>) -> String {
        let all = columns.map(|(name, ty)| {
            format!("{} {}", quote_identifier(name), self.names.format_type(ty.oid, ty.typmod))
        });
        format!("({})", all.collect::<Vec<_>>().join(", "))
    }

    /// The column aliases of a WITH query, a catalog or a sequence, whose own names `ColumnNames` does not know.
    fn other_aliases(&self, range: &FromEntry) -> Option<String> {
        let own: Vec<&str> = match &range.kind {
            FromKind::Virtual(oid) => match virtual_table_by_oid(*oid) {
                Some(table) => range
                    .columns
                    .iter()
                    .filter_map(|it| Some(table.row_columns.get(it.number as usize - 1)?.name))
                    .collect(),
                None => vec!["last_value", "log_cnt", "is_called"],
            },
            other => self.cte(other)?.columns.iter().map(|(name, _)| name.as_str()).collect(),
        };
        let names = || range.columns.iter().map(|column| column.name.as_str());
        names()
            .zip(own)
            .any(|(name, own)| name != own)
            .then(|| format!("({})", names().map(quote_identifier).collect::<Vec<_>>().join(", ")))
    }

    fn sample(&mut self, query: &'a Query, range: FromIndex) {
        let Some(sample) = query.samples.iter().find(|sample| sample.range == range) else { return };
        self.text(&format!(
            " TABLESAMPLE {} (",
            self.names.shown(sample.method.handler(), sample.method.name())
        ));
        self.expr(&sample.size, false);
        if let Some(seed) = &sample.seed {
            self.text(") REPEATABLE (");
            self.expr(seed, false);
        }
        self.text(")");
    }

    pub(super) fn row_locks(&mut self, query: &Query) {
        for lock in &query.locking {
            let name = quote_identifier(&self.range_shown(query, lock.range));
            self.clause(&format!(" {} OF {name}", lock.strength.clause()), 0);
            self.text(match lock.wait {
                LockWait::Block => "",
                LockWait::SkipLocked => " SKIP LOCKED",
                LockWait::NoWait => " NOWAIT",
            });
        }
    }
}

/// Returns the name of a function that defines its columns in a syntax of its own.
fn table_form(function: &TableFunction) -> Option<&'static str> {
    match function.call.kind {
        ExprKind::SetCall { function: Oid::SQL_JSON_TABLE, .. } => Some("json_table"),
        ExprKind::SetCall { function: Oid::XML_TABLE, .. } => Some("xmltable"),
        _ => None,
    }
}

fn join_words(kind: JoinKind, has_condition: bool) -> &'static str {
    match kind {
        JoinKind::Inner if has_condition => " JOIN ",
        JoinKind::Inner | JoinKind::Cross => " CROSS JOIN ",
        JoinKind::Left => " LEFT JOIN ",
        JoinKind::Right => " RIGHT JOIN ",
        JoinKind::Full => " FULL JOIN ",
    }
}
