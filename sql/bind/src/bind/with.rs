//! WITH: named queries, recursive ones, and modifications.

use super::Binder;
use super::coerce::place;
use super::from::numbered;
use super::scope::{Clause, CteMeaning, CteName};
use super::select::{output_columns, target_columns};
use super::traversal::{added_columns, reject_not_recursive};
use sql_catalog::ir::{Cte, CteBody, FromColumn, FromKind, Offset, Query, SetOpKind, Traversal};
use sql_syntax::lexer::offset_of;
use sql_syntax::traversal::{WithItem, with_items};
use sql_types::registry::CastContext;
use sql_types::types::TypeRef;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{self, CteAsMaterialized, LimitClause, SetExpr, SetOperator, SetQuantifier};

/// The parts of a UNION that may read itself.
struct Union<'t> {
    left: &'t SetExpr,
    all: bool,
    right: &'t SetExpr,
}

/// A query of WITH, bound.
struct Body {
    body: CteBody,
    recursive: bool,
    columns: Vec<(String, TypeRef)>,
    traversal: Traversal,
}

impl Binder<'_> {
    /// Binds the CTEs in order. Each is visible to later ones, and with RECURSIVE to all.
    pub(super) fn with(&mut self, with: &ast::With) -> Result<()> {
        let with_items = with_items(with);
        for (at, with_item) in with_items.iter().enumerate() {
            let name = name_of(with_item);
            if with_items[..at].iter().any(|other| name_of(other) == name) {
                let message = format!("WITH query name \"{name}\" specified more than once");
                return Err(place(SqlError::new(SqlState::DUPLICATE_ALIAS, message), place_of(with_item)));
            }
        }
        match with.recursive {
            true => self.as_needed(&with_items),
            false => with_items.iter().try_for_each(|with_item| self.with_query(with_item, false)),
        }
    }

    /// CTEs that may reference each other. A CTE with a forward reference is retried once its target is bound.
    fn as_needed(&mut self, with_items: &[WithItem<'_>]) -> Result<()> {
        let first = self.level().ctes.len();
        with_items.iter().for_each(|with_item| self.hide_self(name_of(with_item), CteMeaning::Later));
        let mut bound = vec![false; with_items.len()];
        let mut waiting: Vec<usize> = vec![];
        while let Some(at) = waiting.pop().or_else(|| bound.iter().position(|bound| !bound)) {
            let Err(error) = self.with_query(&with_items[at], true) else {
                bound[at] = true;
                continue;
            };
            let mut later = self.level().ctes.iter().skip(first).take(with_items.len());
            let Some(wanted) = later.position(|name| name.references.take() > 0) else { return Err(error) };
            if waiting.contains(&wanted) {
                let message = "mutual recursion between WITH items is not implemented";
                let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
                return Err(place(error, place_of(&with_items[wanted])));
            }
            waiting.extend([at, wanted]);
        }
        Ok(())
    }

    fn with_query(&mut self, with_item: &WithItem<'_>, may_recurse: bool) -> Result<()> {
        let name = name_of(with_item).to_owned();
        let materialized = with_item.cte.materialized.map(|how| how == CteAsMaterialized::Materialized);
        let Body { body, recursive, columns, traversal } = self.cte_body(with_item, may_recurse)?;
        if !recursive {
            reject_not_recursive(with_item, place_of(with_item))?;
        }
        let meaning = match &body {
            CteBody::Modify(modify) if modify.returning.is_empty() => CteMeaning::Nothing,
            _ => CteMeaning::Rows,
        };
        let added = traversal.width();
        let traversal = if self.as_written { traversal } else { Traversal::default() };
        let level = self.level();
        let index = level.query.ctes.len() as u32;
        level.ctes.push(CteName { added, ..CteName::new(&name, columns.clone(), index, meaning) });
        let has_column_list = !with_item.cte.alias.columns.is_empty();
        level.query.ctes.push(Cte {
            name,
            body,
            recursive,
            materialized,
            columns,
            has_column_list,
            traversal,
        });
        Ok(())
    }

    fn cte_body(&mut self, with_item: &WithItem<'_>, may_recurse: bool) -> Result<Body> {
        let (tree, at) = (&*with_item.cte.query, place_of(with_item));
        let (body, outputs) = match &*tree.body {
            SetExpr::Insert(inner)
            | SetExpr::Update(inner)
            | SetExpr::Delete(inner)
            | SetExpr::Merge(inner) => {
                if self.levels.len() > 1 {
                    let message =
                        "WITH clause containing a data-modifying statement must be at the top level";
                    return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
                }
                let own = may_recurse.then_some(CteMeaning::Modifying(at));
                let modify = self
                    .as_itself(with_item, own, |binder| binder.change_in_with(inner, tree.with.as_ref()))?;
                let outputs = target_columns(&modify.returning);
                (CteBody::Modify(Box::new(modify)), outputs)
            }
            body => {
                if may_recurse
                    && let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } =
                        body
                    && let union = (Union { left, all: *set_quantifier == SetQuantifier::All, right })
                    && let Some(body) = self.recursive_query(with_item, &union)?
                {
                    return Ok(body);
                }
                let own = may_recurse.then_some(CteMeaning::NotRecursive);
                let mut query = self.as_itself(with_item, own, |binder| binder.query(tree))?;
                self.finish_unknown_targets(&mut query);
                let outputs = output_columns(&query);
                (CteBody::Query(Box::new(query)), outputs)
            }
        };
        let columns = renamed(with_item, outputs)?;
        Ok(Body { body, recursive: false, columns, traversal: Traversal::default() })
    }

    /// Binds a CTE's body; `meaning`: what its own name stands for meanwhile.
    fn as_itself<T>(
        &mut self,
        with_item: &WithItem<'_>,
        meaning: Option<CteMeaning>,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let known = self.level().ctes.len();
        if let Some(meaning) = meaning {
            self.hide_self(name_of(with_item), meaning);
        }
        let bound = bind(self);
        self.level().ctes.truncate(known);
        bound
    }

    fn hide_self(&mut self, name: &str, meaning: CteMeaning) {
        let level = self.level();
        let index = level.query.ctes.len() as u32;
        level.ctes.push(CteName::new(name, Vec::new(), index, meaning));
    }

    /// A UNION whose second side reads the name; `None`: neither side does.
    fn recursive_query(&mut self, with_item: &WithItem<'_>, union: &Union<'_>) -> Result<Option<Body>> {
        let clause = std::mem::replace(&mut self.clause, Clause::Select);
        let inside = self.working_in.take();
        let bound = self.as_itself(with_item, Some(CteMeaning::TooEarly), |binder| {
            binder.push_level();
            let sides = binder.recursive_sides(with_item, union);
            let query = binder.pop_level();
            sides.map(|sides| (query, sides))
        });
        self.clause = clause;
        self.working_in = inside;
        let (query, Some((columns, traversal))) = bound? else { return Ok(None) };
        reject_clauses(&with_item.cte.query)?;
        Ok(Some(Body { body: CteBody::Query(Box::new(query)), recursive: true, columns, traversal }))
    }

    /// Makes the level the UNION, if it is recursive; its columns, and the clauses that the last of them come from.
    fn recursive_sides(
        &mut self,
        with_item: &WithItem<'_>,
        union: &Union<'_>,
    ) -> Result<Option<(Vec<(String, TypeRef)>, Traversal)>> {
        if let Some(with) = &with_item.cte.query.with {
            self.with(with)?;
        }
        // A side that gets further columns is in FROM of the query that computes them.
        let extends = (with_item.search.is_some() || with_item.cycle.is_some()) && !self.as_written;
        let mut first = self.side_below(union.left, extends)?;
        self.finish_unknown_targets(&mut first);
        let own = renamed(with_item, output_columns(&first))?;
        let traversal = self.traversal(with_item, &own)?;
        let outer = self.levels.len() - 2;
        if let Some(name) = self.levels[outer].ctes.last_mut() {
            name.columns = own.iter().cloned().chain(added_columns(self.catalog, &traversal, &own)).collect();
            name.added = traversal.width();
            name.meaning = CteMeaning::Working;
        }
        let mut second = self.side_below(union.right, extends)?;
        if self.levels[outer].ctes.last().is_none_or(|name| name.references.get() == 0) {
            return Ok(None);
        }
        let types: Vec<TypeRef> = own.iter().map(|column| column.1).collect();
        self.fit_recursive_types(name_of(with_item), &types, &first, &mut second)?;
        if extends && first.targets.len() == second.targets.len() {
            // The fields of the added rows are called as the query's columns are.
            for side in [&mut first, &mut second] {
                for (target, (name, _)) in side.targets.iter_mut().zip(&own) {
                    target.name.clone_from(name);
                }
            }
            (first, second) = self.traversed(name_of(with_item), &traversal, first, second)?;
        }
        self.join_sides(SetOpKind::Union, union.all, first, second)?;
        if !union.all {
            let targets = self.level().query.targets.clone();
            self.reject_nondeterministic("a recursive UNION", targets.iter().map(|target| &target.expr))?;
        }
        let mut columns = renamed(with_item, output_columns(&self.level().query))?;
        columns.truncate(own.len());
        columns.extend(added_columns(self.catalog, &traversal, &own));
        Ok(Some((columns, traversal)))
    }

    fn side_below(&mut self, side: &SetExpr, is_inside: bool) -> Result<Query> {
        if !is_inside {
            return self.set_side(side);
        }
        self.push_level();
        let query = self.set_side(side);
        self.pop_level();
        query
    }

    /// The CTE of that name, nearest first.
    pub(super) fn cte_range(&self, name: &str, at: Offset) -> Result<Option<(FromKind, Vec<FromColumn>)>> {
        let levels = self.levels.iter().rev().enumerate();
        let mut found = levels
            .filter_map(|(up, level)| Some((up as u16, level.ctes.iter().rev().find(|c| c.name == name)?)));
        let Some((levels_up, cte)) = found.next() else { return Ok(None) };
        let index = cte.index;
        let reject = |state, message: String| Err(place(SqlError::new(state, message), at));
        let misplaced = |how: &str| Err(place(misplaced(name, how), at));
        let kind = match cte.meaning {
            CteMeaning::Rows => FromKind::Cte { levels_up, index },
            CteMeaning::Working => {
                if let Some(place) = self.working_in {
                    return misplaced(&format!("within {place}"));
                }
                if cte.references.replace(1) > 0 {
                    return misplaced("more than once");
                }
                FromKind::WorkTable { levels_up, index }
            }
            CteMeaning::TooEarly => return misplaced("within its non-recursive term"),
            CteMeaning::NotRecursive => {
                let message = format!(
                    "recursive query \"{name}\" does not have the form non-recursive-term UNION [ALL] recursive-term"
                );
                return reject(SqlState::INVALID_RECURSION, message);
            }
            CteMeaning::Modifying(at) => {
                let message =
                    format!("recursive query \"{name}\" must not contain data-modifying statements");
                return Err(place(SqlError::new(SqlState::INVALID_RECURSION, message), at));
            }
            CteMeaning::Later => {
                cte.references.set(1);
                return reject(SqlState::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"));
            }
            CteMeaning::Nothing => {
                let message = format!("WITH query \"{name}\" does not have a RETURNING clause");
                return reject(SqlState::FEATURE_NOT_SUPPORTED, message);
            }
        };
        Ok(Some((kind, numbered(&cte.columns))))
    }

    /// The query of WITH that a range of the level so many up reads.
    pub(super) fn cte_read(&self, up: usize, kind: &FromKind) -> Option<&CteName> {
        let (FromKind::Cte { levels_up, index } | FromKind::WorkTable { levels_up, index }) = kind else {
            return None;
        };
        let level = self.levels.iter().rev().nth(up + usize::from(*levels_up))?;
        level.ctes.iter().rev().find(|name| name.index == *index && name.meaning != CteMeaning::Later)
    }

    /// 42P19 if the working table is among the items from `start` on, which a join may leave without a row.
    pub(super) fn reject_working_table(&self, start: usize) -> Result<()> {
        let Some(level) = self.levels.last() else { return Ok(()) };
        let kinds = level.items[start..].iter().map(|item| &level.query.ranges[item.range.0 as usize].kind);
        let mut working = kinds.filter(|kind| matches!(kind, FromKind::WorkTable { .. }));
        match working.find_map(|kind| self.cte_read(0, kind)) {
            Some(cte) => Err(misplaced(&cte.name, "within an outer join")),
            None => Ok(()),
        }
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

fn name_of<'t>(with_item: &WithItem<'t>) -> &'t str {
    &with_item.cte.alias.name.value
}

fn place_of(with_item: &WithItem<'_>) -> Offset {
    offset_of(with_item.cte.alias.name.span)
}

fn misplaced(name: &str, how: &str) -> SqlError {
    let message = format!("recursive reference to query \"{name}\" must not appear {how}");
    SqlError::new(SqlState::INVALID_RECURSION, message)
}

/// Clauses after the UNION of a recursive query.
fn reject_clauses(tree: &ast::Query) -> Result<()> {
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
fn renamed(with_item: &WithItem<'_>, columns: Vec<FromColumn>) -> Result<Vec<(String, TypeRef)>> {
    let (table, aliases, at) = (name_of(with_item), &with_item.cte.alias.columns, place_of(with_item));
    if aliases.len() > columns.len() {
        let message = format!(
            "WITH query \"{table}\" has {} columns available but {} columns specified",
            columns.len(),
            aliases.len()
        );
        return Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), at));
    }
    let names = columns.into_iter().enumerate();
    Ok(names.map(|(i, c)| (aliases.get(i).map_or(c.name, |alias| alias.name.value.clone()), c.ty)).collect())
}
