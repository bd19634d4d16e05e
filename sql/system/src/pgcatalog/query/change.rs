//! INSERT, UPDATE and DELETE as SQL text.

use sql_bind::bind::{Change, Written};
use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::{
    Arbiter, ConflictAction, Expr, ExprKind, FromIndex, InsertSource, Modify, ModifyKind, OnConflict,
    Overriding, SubqueryId,
};
use sql_types::Oid;
use sql_types::quote::quote_identifier;

use super::subquery::row_query;
use super::{CLAUSE, Printer};
use crate::pgcatalog::expression::{Scope, as_written};

const TARGET: FromIndex = FromIndex(0);

impl<'a> Printer<'a> {
    pub(super) fn statement(&mut self, statement: &'a Written, columns: Option<&[String]>) {
        match statement {
            Written::Query(query) => self.query(query, columns),
            Written::Change(change) => self.change(change),
        }
    }

    fn change(&mut self, change: &'a Change) {
        let (modify, indent) = (&change.modify, self.indent);
        self.enter(&modify.query);
        self.indent += CLAUSE;
        match &modify.kind {
            ModifyKind::Insert { columns, source, on_conflict, overriding } => {
                self.target(" INSERT INTO ", modify, " AS ");
                self.inserted(change, columns, source, *overriding);
                on_conflict.iter().for_each(|clause| self.on_conflict(change, clause));
            }
            ModifyKind::Update { set } => {
                self.target(" UPDATE ", modify, " ");
                self.assignments(change, set);
                self.items(" FROM ", &modify.query, &modify.query.from[1..]);
            }
            // No stored statement is a MERGE.
            ModifyKind::Delete | ModifyKind::Merge(_) => {
                self.target(" DELETE FROM ", modify, " ");
                self.items(" USING ", &modify.query, &modify.query.from[1..]);
            }
        }
        self.filter(modify.query.filter.as_ref());
        if let Some(cursor) = &modify.current_of {
            self.clause(&format!(" WHERE CURRENT OF {}", quote_identifier(cursor)), 1);
        }
        if !modify.returning.is_empty() {
            self.clause(" RETURNING", 1);
            self.targets(&modify.returning, Some(&[]));
        }
        self.indent = indent;
        self.scopes.pop();
    }

    fn target(&mut self, command: &str, modify: &Modify, before_alias: &str) {
        self.text(command);
        self.text(if modify.query.only.contains(&TARGET) { "ONLY " } else { "" });
        let (name, shown) = (self.relation(modify.table.oid()), self.range_shown(&modify.query, TARGET));
        if name != shown {
            self.text(&format!("{before_alias}{}", quote_identifier(&shown)));
        }
    }

    fn inserted(
        &mut self,
        change: &'a Change,
        columns: &[i16],
        source: &'a InsertSource,
        overriding: Option<Overriding>,
    ) {
        self.text(" ");
        for (at, column) in columns.iter().enumerate() {
            self.text(if at > 0 { ", " } else { "(" });
            self.text(&column_list(&change.modify, [*column].into_iter()));
            if let Some((_, part)) = change.parts.inserted.get(at) {
                self.assigned_part(part);
            }
        }
        self.text(if columns.is_empty() { "" } else { ") " });
        self.text(match overriding {
            None => "",
            Some(Overriding::System) => "OVERRIDING SYSTEM VALUE ",
            Some(Overriding::User) => "OVERRIDING USER VALUE ",
        });
        match source {
            InsertSource::DefaultValues => self.text("DEFAULT VALUES"),
            InsertSource::Query(query) => self.query(query, None),
            InsertSource::Values(rows) if rows.len() > 1 => self.values(rows),
            InsertSource::Values(rows) => {
                self.clause("VALUES (", 2);
                for (at, value) in rows.iter().flatten().enumerate() {
                    self.text(if at > 0 { ", " } else { "" });
                    self.item(value, false);
                }
                self.text(")");
            }
        }
    }

    fn on_conflict(&mut self, change: &'a Change, clause: &'a OnConflict) {
        self.text(" ON CONFLICT");
        if let Some(index) = clause.arbiter.as_ref().and_then(Arbiter::any_index) {
            let name = self.names.catalog.index(index).map_or("", |index| &index.name);
            self.text(&format!(" ON CONSTRAINT {}", quote_identifier(name)));
        }
        if let (Some(inference), Some(table)) =
            (&change.inference, change.modify.query.ranges[0].kind.table())
            && let Descriptor::Table(table) = &**table
        {
            // Its columns have no prefix.
            let around = std::mem::replace(&mut self.scopes, vec![Scope::Table(table, None)]);
            for (at, key) in inference.keys.iter().enumerate() {
                let is_bare = matches!(
                    as_written(key).kind,
                    ExprKind::Column(_) | ExprKind::Call { operator: Oid::NONE, .. }
                );
                self.text(if at > 0 { ", " } else { "(" });
                self.text(if is_bare { "" } else { "(" });
                self.expr(key, false);
                self.text(if is_bare { "" } else { ")" });
            }
            self.text(")");
            self.filter(inference.condition.as_ref());
            self.scopes = around;
        }
        match &clause.action {
            ConflictAction::Nothing => self.text(" DO NOTHING"),
            ConflictAction::Update { set, filter } => {
                self.text(" DO UPDATE");
                self.assignments(change, set);
                self.filter(filter.as_ref());
            }
        }
    }

    fn assignments(&mut self, change: &'a Change, set: &'a [(i16, Expr)]) {
        let (modify, mut parts) = (&change.modify, Vec::from_iter(&change.parts.set));
        let together =
            set.chunk_by(|(_, a), (_, b)| source_row(a).is_some() && source_row(a) == source_row(b));
        for (at, group) in together.enumerate() {
            self.text(if at > 0 { ", " } else { " SET " });
            let value = &group[0].1;
            let row = row_query(value, group.len());
            self.text(if row.is_some() { "(" } else { "" });
            for (at, (number, _)) in group.iter().enumerate() {
                self.text(if at > 0 { ", " } else { "" });
                self.text(&column_list(modify, [*number].into_iter()));
                if let Some(at) = parts.iter().position(|(column, _)| column == number) {
                    self.assigned_part(&parts.remove(at).1);
                }
            }
            match row {
                Some(query) => {
                    self.text(") = (");
                    self.unwrapped(query);
                    self.text(")");
                }
                None => {
                    self.text(" = ");
                    self.expr(value, false);
                }
            }
        }
    }
}

fn column_list(modify: &Modify, numbers: impl Iterator<Item = i16>) -> String {
    let name = |number| modify.query.ranges[0].columns.iter().find(|column| column.number == number);
    numbers.filter_map(name).map(|column| quote_identifier(&column.name)).collect::<Vec<_>>().join(", ")
}

/// The subquery of `(a, b) = (SELECT …)` that a value is a field of.
fn source_row(value: &Expr) -> Option<SubqueryId> {
    match &as_written(value).kind {
        ExprKind::Cast { arg, explicit: false, .. } | ExprKind::Field { arg, .. } => source_row(arg),
        ExprKind::Subquery(subquery) => Some(subquery.id),
        _ => None,
    }
}
