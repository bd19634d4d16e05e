//! WITH: named queries, recursive ones, and modifications.

use super::Binder;
use super::coerce::place;
use super::scope::{Clause, CteMeaning, CteName};
use super::select::{output_columns, target_columns};
use crate::ir::{Cte, CteBody, FromColumn, FromKind, Offset, Query, SetOpKind};
use crate::parse::lexer::offset_of;
use crate::registry::CastContext;
use crate::types::TypeRef;
use crate::{Result, SqlError, SqlState};
use sqlparser::ast::{self, CteAsMaterialized, LimitClause, SetExpr, SetOperator, SetQuantifier};

impl Binder<'_> {
    /// Each member in turn, seen by those after it.
    pub(super) fn with(&mut self, with: &ast::With) -> Result<()> {
        for cte in &with.cte_tables {
            let name = cte.alias.name.value.clone();
            let at = offset_of(cte.alias.name.span);
            if self.level().ctes.iter().any(|c| c.name == name) {
                let message = format!("WITH query name \"{name}\" specified more than once");
                return Err(place(SqlError::new(SqlState::DUPLICATE_ALIAS, message), at));
            }
            let aliases: Vec<String> = cte.alias.columns.iter().map(|c| c.name.value.clone()).collect();
            let materialized = match cte.materialized {
                None => None,
                Some(CteAsMaterialized::Materialized) => Some(true),
                Some(CteAsMaterialized::NotMaterialized) => Some(false),
            };
            let (body, recursive) = self.cte_body(&name, &aliases, cte, with.recursive)?;
            let outputs = match &body {
                CteBody::Query(query) => output_columns(query),
                CteBody::Modify(modify) => target_columns(&modify.returning),
            };
            let meaning = match &body {
                CteBody::Modify(modify) if modify.returning.is_empty() => CteMeaning::Nothing,
                _ => CteMeaning::Rows,
            };
            let columns = renamed(&name, outputs, &aliases, at)?;
            let level = self.level();
            let index = level.query.ctes.len() as u32;
            level.ctes.push(CteName::new(&name, columns.clone(), index, meaning));
            level.query.ctes.push(Cte { name, body, recursive, materialized, columns });
        }
        Ok(())
    }

    /// The body, and whether it reads itself.
    fn cte_body(
        &mut self,
        name: &str,
        aliases: &[String],
        cte: &ast::Cte,
        may_recurse: bool,
    ) -> Result<(CteBody, bool)> {
        if let SetExpr::Insert(inner) | SetExpr::Update(inner) | SetExpr::Delete(inner) = &*cte.query.body {
            if self.levels.len() > 1 {
                let message = "WITH clause containing a data-modifying statement must be at the top level";
                let at = offset_of(cte.alias.name.span);
                return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
            }
            let modify = self.modify_with(inner, cte.query.with.as_ref())?;
            return Ok((CteBody::Modify(Box::new(modify)), false));
        }
        if may_recurse
            && let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } =
                &*cte.query.body
            && let Some(query) =
                self.recursive_query(name, aliases, &cte.query, left, *set_quantifier, right)?
        {
            return Ok((CteBody::Query(Box::new(query)), true));
        }
        if may_recurse {
            self.hide_self(name, CteMeaning::NotRecursive);
        }
        let query = self.query(&cte.query);
        self.forget_self(name);
        let mut query = query?;
        self.finish_unknown_targets(&mut query);
        Ok((CteBody::Query(Box::new(query)), false))
    }

    /// While its own body is bound, the name stands for that body and nothing else.
    fn hide_self(&mut self, name: &str, meaning: CteMeaning) {
        let level = self.level();
        let index = level.query.ctes.len() as u32;
        level.ctes.push(CteName::new(name, Vec::new(), index, meaning));
    }

    fn forget_self(&mut self, name: &str) {
        self.level().ctes.retain(|c| c.name != name || c.meaning == CteMeaning::Rows);
    }

    /// A UNION whose second side reads the name; `None`: neither side does.
    fn recursive_query(
        &mut self,
        name: &str,
        aliases: &[String],
        tree: &ast::Query,
        left: &SetExpr,
        quantifier: SetQuantifier,
        right: &SetExpr,
    ) -> Result<Option<Query>> {
        let clause = std::mem::replace(&mut self.clause, Clause::Select);
        let inside = self.working_in.take();
        self.hide_self(name, CteMeaning::TooEarly);
        self.push_level();
        let outcome = self.recursive_sides(name, aliases, tree, left, quantifier, right);
        let query = self.pop_level();
        self.forget_self(name);
        self.clause = clause;
        self.working_in = inside;
        outcome?;
        if !query.set_op.as_ref().is_some_and(|sides| reads_itself(&sides.right)) {
            return Ok(None);
        }
        refuse_clauses(tree)?;
        Ok(Some(query))
    }

    fn recursive_sides(
        &mut self,
        name: &str,
        aliases: &[String],
        tree: &ast::Query,
        left: &SetExpr,
        quantifier: SetQuantifier,
        right: &SetExpr,
    ) -> Result<()> {
        if let Some(with) = &tree.with {
            self.with(with)?;
        }
        let mut first = self.set_side(left)?;
        self.finish_unknown_targets(&mut first);
        let columns = renamed(name, output_columns(&first), aliases, None)?;
        let types: Vec<TypeRef> = columns.iter().map(|c| c.1).collect();
        let outer = self.levels.len() - 2;
        if let Some(own) = self.levels[outer].ctes.last_mut() {
            own.columns = columns;
            own.meaning = CteMeaning::Working;
        }
        let mut second = self.set_side(right)?;
        if reads_itself(&second) {
            self.fit_recursive_types(name, &types, &first, &mut second)?;
        }
        self.join_sides(SetOpKind::Union, quantifier == SetQuantifier::All, first, second)
    }

    /// The recursive side gives the types of the other one.
    fn fit_recursive_types(
        &mut self,
        name: &str,
        types: &[TypeRef],
        first: &Query,
        second: &mut Query,
    ) -> Result<()> {
        for (i, ty) in types.iter().enumerate().take(second.targets.len()) {
            let target = second.targets[i].expr.clone();
            if target.ty.oid == ty.oid {
                continue;
            }
            if !self.can_coerce(target.ty.oid, ty.oid, CastContext::Implicit) {
                let message = format!(
                    "recursive query \"{name}\" column {} has type {} in non-recursive term but type {} overall",
                    i + 1,
                    self.type_label(ty.oid),
                    self.type_label(target.ty.oid)
                );
                let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                    .with_hint("Cast the output of the non-recursive term to the correct type.");
                return Err(place(error, first.targets[i].expr.at));
            }
            let coerced = self.coerce(target, ty.oid, CastContext::Implicit)?;
            self.retype_target(second, i, coerced);
        }
        Ok(())
    }
}

/// Whether a query reads the working table, at any depth.
fn reads_itself(query: &Query) -> bool {
    let mut reads = false;
    query.for_each_query(0, &mut |query, _| {
        reads |= query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::WorkTable { .. }));
    });
    reads
}

/// Clauses behind the UNION of a recursive query.
fn refuse_clauses(tree: &ast::Query) -> Result<()> {
    let limited = |tree: &ast::Query| match &tree.limit_clause {
        Some(LimitClause::LimitOffset { limit, offset, .. }) => (limit.is_some(), offset.is_some()),
        _ => (false, false),
    };
    let (limit, offset) = limited(tree);
    let clause = if tree.order_by.is_some() {
        "ORDER BY"
    } else if offset {
        "OFFSET"
    } else if limit || tree.fetch.is_some() {
        "LIMIT"
    } else if !tree.locks.is_empty() {
        "FOR UPDATE/SHARE"
    } else {
        return Ok(());
    };
    let message = format!("{clause} in a recursive query is not implemented");
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

/// Output columns under the names of an alias list.
fn renamed(
    table: &str,
    columns: Vec<FromColumn>,
    aliases: &[String],
    at: Offset,
) -> Result<Vec<(String, TypeRef)>> {
    if aliases.len() > columns.len() {
        let message = format!(
            "WITH query \"{table}\" has {} columns available but {} columns specified",
            columns.len(),
            aliases.len()
        );
        return Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), at));
    }
    let names = columns.into_iter().enumerate();
    Ok(names.map(|(i, c)| (aliases.get(i).cloned().unwrap_or(c.name), c.ty)).collect())
}
