//! RETURNING, with `old`, `new` and `merge_action()`.
//!
//! `old.a` is bound as a call of `Oid::RETURNING_OLD` over the target's column, so that privileges, views and rules treat it as
//! any other use of that column.

use super::Binder;
use super::coerce::place;
use super::scope::{Clause, Level};
use super::stored::Naming;
use sql_catalog::ir::{Expr, ExprKind, Offset, Target};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::mark_of;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, SelectItem};

const ROWS: [(&str, Oid); 2] = [("old", Oid::RETURNING_OLD), ("new", Oid::RETURNING_NEW)];

impl Level {
    /// The function for the version of the changed row that a name means.
    pub(super) fn row_version(&self, name: &str) -> Option<Oid> {
        self.row_aliases.iter().find(|(alias, _)| alias == name).map(|(_, function)| *function)
    }
}

impl Binder<'_> {
    pub(super) fn returning(&mut self, items: Option<&[SelectItem]>) -> Result<Vec<Target>> {
        let Some(items) = items else { return Ok(Vec::new()) };
        let items = self.add_row_aliases(items)?;
        let around = std::mem::replace(&mut self.clause, Clause::Returning);
        let outcome = self.select_items(items);
        self.clause = around;
        outcome?;
        let mut targets = std::mem::take(&mut self.level().query.targets);
        for target in &mut targets {
            let none = Expr::new(ExprKind::Default, TypeRef::of(Oid::TEXT));
            let expr = std::mem::replace(&mut target.expr, none);
            target.expr = self.unknown_to_text(expr);
        }
        Ok(targets)
    }

    /// Names the old and the new row. Returns the items after those that stand for `WITH (…)`.
    fn add_row_aliases<'i>(&mut self, mut items: &'i [SelectItem]) -> Result<&'i [SelectItem]> {
        let mut unnamed = ROWS.to_vec();
        while let [SelectItem::ExprWithAlias { expr: ast::Expr::Identifier(marker), alias }, rest @ ..] =
            items
            && let Some(row) = mark_of(marker)
        {
            let Some(at) = unnamed.iter().position(|(name, _)| *name == row) else {
                let message = format!("{} cannot be specified multiple times", row.to_uppercase());
                return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), offset_of(marker.span)));
            };
            if self.find_item(&alias.value).is_some() {
                let message = format!("table name \"{}\" specified more than once", alias.value);
                return Err(place(SqlError::new(SqlState::DUPLICATE_ALIAS, message), offset_of(marker.span)));
            }
            self.reject_in_definition(offset_of(marker.span))?;
            self.level().row_aliases.push((alias.value.clone(), unnamed.remove(at).1));
            items = rest;
        }
        // A relation, the row of a rule, a variable and a label keep their names.
        for (name, function) in unnamed {
            let is_relation =
                self.levels.iter().flat_map(|level| &level.items).any(|item| item.alias == name);
            if !is_relation && self.params.find(name).is_none() && !self.params.is_label(name) {
                self.level().row_aliases.push((name.to_owned(), function));
            }
        }
        Ok(items)
    }

    fn reject_in_definition(&self, at: Offset) -> Result<()> {
        match self.names {
            Naming::Noted(_) => Err(place(
                SqlError::not_built("RETURNING old or new in an unquoted function body or a rule"),
                at,
            )),
            _ => Ok(()),
        }
    }

    /// A value of the item that `name` has found `up` levels out, over the version of the row that the name means.
    pub(super) fn in_row_version(&self, name: &str, up: usize, value: Expr) -> Result<Expr> {
        let Some(function) = self.levels[self.levels.len() - 1 - up].row_version(name) else {
            return Ok(value);
        };
        let (ty, at) = (value.ty, value.at);
        self.reject_in_definition(at)?;
        if matches!(value.kind, ExprKind::Column(column) if column.column < 0) {
            return Err(place(SqlError::not_built("a system column of old or new in RETURNING"), at));
        }
        Ok(Expr::new(ExprKind::Call { function, operator: Oid::NONE, args: vec![value] }, ty).with_at(at))
    }

    /// Returns `None` where the name is that of a user's function.
    pub(super) fn merge_action_call(&mut self, call: &ast::Function, at: Offset) -> Result<Option<Expr>> {
        if !matches!(&call.args, ast::FunctionArguments::List(list) if list.args.is_empty()) {
            return Ok(None);
        }
        if self.levels.iter().any(|level| level.returns_merged) {
            let kind = ExprKind::Call { function: Oid::MERGE_ACTION, operator: Oid::NONE, args: vec![] };
            return Ok(Some(Expr::new(kind, self.ty(Oid::TEXT)).with_at(at)));
        }
        if self.is_stored() || !self.user_functions(self.search_path, "merge_action", 0, false).is_empty() {
            return Ok(None);
        }
        let message = "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command";
        Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at))
    }
}
