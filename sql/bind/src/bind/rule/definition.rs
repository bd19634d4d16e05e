//! Binds the condition and the actions of a rule, and rejects those that could not be rewritten.

use super::{NEW, OLD};
use crate::bind::coerce::place;
use crate::bind::stored::bind_noted;
use crate::bind::written::{Definition, Written};
use crate::bind::{BindContext, Binder, Names, same_expr};
use sql_catalog::catalog::{Descriptor, RULE_RELATION, RulePart, StoredQuery};
use sql_catalog::ir::{Expr, ExprKind, FromIndex, InsertSource, ModifyKind, Offset, Query, Target};
use sql_syntax::ddl::CreateRule;
use sql_syntax::words::TriggerEvent;
use sql_syntax::{Body, Statement};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast;
use std::sync::Arc;

/// The texts that a new rule stores.
pub fn bind_rule(
    cx: &mut BindContext<'_>,
    create: &CreateRule,
    relation: &Arc<Descriptor>,
) -> Result<Vec<StoredQuery>> {
    let (mut queries, mut returning) = (vec![], vec![]);
    if let Some(condition) = &create.condition {
        queries.push(bind_noted(cx, condition, true, Some((RulePart::Condition(create.event), relation)))?.1);
    }
    for action in &create.actions {
        if matches!(action.body, Body::Session(_)) {
            queries.push(notification(create, action)?);
            continue;
        }
        let (Definition { statement, .. }, stored) =
            bind_noted(cx, action, true, Some((RulePart::Action, relation)))?;
        check_references(create, &statement)?;
        if let Written::Change(change) = statement {
            returning.extend(Some(change.modify.returning).filter(|list| !list.is_empty()));
        }
        queries.push(stored);
    }
    if let number @ 1.. = cx.params.types().len() {
        return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter ${number}")));
    }
    check_returning(&Names { catalog: cx.catalog, session: cx.session }, create, relation, &returning)?;
    Ok(queries)
}

impl Binder<'_> {
    /// `rule`: the statement is this part of a rule on that relation.
    pub(in crate::bind) fn definition(
        &mut self,
        tree: &ast::Statement,
        rule: Option<(RulePart, &Arc<Descriptor>)>,
    ) -> Result<Definition> {
        let Some((part, relation)) = rule else {
            return Ok(Definition { rule_rows: None, statement: self.written(tree)? });
        };
        self.note_relation(RULE_RELATION, relation);
        let table = relation.as_table().ok_or_else(|| SqlError::internal("a rule on no relation"))?;
        let table = self.as_then(RULE_RELATION, "", Arc::new(Descriptor::Table(table.into_owned())));
        self.push_level();
        for (row, lacking) in [(OLD, TriggerEvent::Insert), (NEW, TriggerEvent::Delete)] {
            let exists = part != RulePart::Condition(lacking);
            self.add_table(&table, row_name(row).to_owned(), exists && part != RulePart::Action)?;
            self.level().items[row.0 as usize].named = exists;
        }
        let statement = self.written(tree)?;
        if self.level().has_aggregates || self.level().has_aggregates_in_subqueries {
            return Err(SqlError::not_built("an aggregate over OLD or NEW alone"));
        }
        let mut rows = self.pop_level();
        rows.ranges.iter_mut().for_each(|range| self.renew_range(range));
        Ok(Definition { rule_rows: Some(rows), statement })
    }
}

fn row_name(row: FromIndex) -> &'static str {
    if row == OLD { "old" } else { "new" }
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message.into())
}

fn unsupported(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message.into())
}

fn notification(create: &CreateRule, notify: &Statement) -> Result<StoredQuery> {
    if create.condition.is_some() {
        return Err(invalid(
            "rules with WHERE conditions can only have SELECT, INSERT, UPDATE, or DELETE actions",
        ));
    }
    let text = notify.text[notify.range.clone()].to_owned();
    Ok(StoredQuery { text, rule_part: Some(RulePart::Action), ..StoredQuery::default() })
}

/// The references to OLD and NEW in a query that is `depth` levels inside an action.
fn references(query: &Query, depth: u16) -> Vec<(FromIndex, Offset)> {
    let mut found = vec![];
    query.for_each_query(depth, &mut |query, depth| {
        query.for_each_expr(&mut |e| {
            e.walk(&mut |e| match e.kind {
                ExprKind::Column(column) if column.levels_up > depth => found.push((column.range, e.at)),
                _ => {}
            });
        });
    });
    found
}

fn check_references(create: &CreateRule, action: &Written) -> Result<()> {
    let outline = action.outline();
    for (row, _) in references(&outline, 0) {
        match (row, create.event) {
            (OLD, TriggerEvent::Insert) => return Err(invalid("ON INSERT rule cannot use OLD")),
            (NEW, TriggerEvent::Delete) => return Err(invalid("ON DELETE rule cannot use NEW")),
            _ => {}
        }
    }
    check_query(create, &outline, 0)?;
    let Written::Change(change) = action else { return Ok(()) };
    let ModifyKind::Insert { source, .. } = &change.modify.kind else { return Ok(()) };
    reject_hidden(&Query { targets: change.modify.returning.clone(), ..Query::default() }, 0)?;
    match source {
        InsertSource::Query(query) => check_query(create, query, 1),
        InsertSource::Values(_) | InsertSource::DefaultValues => Ok(()),
    }
}

/// Of a query that the statement's rows may be joined to.
fn check_query(create: &CreateRule, query: &Query, depth: u16) -> Result<()> {
    if let Some((row, _)) = references(&Query { ctes: query.ctes.clone(), ..Query::default() }, depth).first()
    {
        return Err(unsupported(format!(
            "cannot refer to {} within WITH query",
            row_name(*row).to_uppercase()
        )));
    }
    if query.set_op.is_some() && create.condition.is_some() {
        return Err(super::action::conditional_set_operation());
    }
    if let Some((_, at)) = query.set_op.as_ref().and_then(|_| references(query, depth).pop()) {
        let message =
            "UNION/INTERSECT/EXCEPT member statement cannot refer to other relations of same query level";
        return Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), at));
    }
    reject_hidden(&Query { from: query.from.clone(), ..Query::default() }, depth)?;
    let keys = query.order_by.iter().map(|key| &key.expr);
    let outputs = query.targets.iter().map(|target| &target.expr).chain(keys).chain(&query.having);
    outputs
        .filter(|_| query.is_grouped())
        .try_for_each(|output| reject_ungrouped(output, &query.group_by, depth))
}

/// Of a part of an action that does not see OLD and NEW.
fn reject_hidden(part: &Query, depth: u16) -> Result<()> {
    references(part, depth).first().map_or(Ok(()), |(row, at)| {
        let message = format!("invalid reference to FROM-clause entry for table \"{}\"", row_name(*row));
        Err(place(SqlError::new(SqlState::UNDEFINED_TABLE, message), *at))
    })
}

fn reject_ungrouped(output: &Expr, keys: &[Expr], depth: u16) -> Result<()> {
    let found = match &output.kind {
        _ if keys.iter().any(|key| same_expr(key, output)) => return Ok(()),
        ExprKind::Aggregate(_) => return Ok(()),
        ExprKind::Column(column) if column.levels_up > depth => Some((column.range, output.at)),
        ExprKind::Subquery(subquery) => references(&subquery.query, depth + 1).pop(),
        _ => None,
    };
    if let Some((row, at)) = found {
        let message = format!(
            "a column of \"{}\" must appear in the GROUP BY clause or be used in an aggregate function",
            row_name(row)
        );
        return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at));
    }
    let mut checked = Ok(());
    output.for_each_child(&mut |child| {
        checked = checked.clone().and_then(|()| reject_ungrouped(child, keys, depth))
    });
    checked
}

/// A RETURNING list stands for the row of the rule's relation.
fn check_returning(
    names: &Names<'_>,
    create: &CreateRule,
    relation: &Descriptor,
    lists: &[Vec<Target>],
) -> Result<()> {
    let (list, table) = match (lists, relation.as_table()) {
        ([], _) | (_, None) => return Ok(()),
        _ if create.condition.is_some() => {
            return Err(unsupported("RETURNING lists are not supported in conditional rules"));
        }
        _ if !create.is_instead => {
            return Err(unsupported("RETURNING lists are not supported in non-INSTEAD rules"));
        }
        ([list], Some(table)) => (list, table),
        _ => return Err(unsupported("cannot have multiple RETURNING lists in a rule")),
    };
    for ((number, entry), column) in (1..).zip(list).zip(table.live_columns()) {
        let (given, wanted) = (entry.expr.ty, names.catalog.base_type(column.ty));
        let difference = match () {
            () if given.oid != wanted.oid => "type",
            () if given.typmod != wanted.typmod && given.typmod != -1 && column.ty.typmod != -1 => "size",
            () => continue,
        };
        let [given, wanted] = [given, wanted].map(|ty| names.format_type(ty.oid, ty.typmod));
        let message = format!(
            "RETURNING list's entry {number} has different {difference} from column \"{}\"",
            column.name
        );
        return Err(invalid(message)
            .with_detail(format!("RETURNING list entry has type {given}, but column has type {wanted}.")));
    }
    match list.len().cmp(&table.live_columns().count()) {
        std::cmp::Ordering::Less => Err(invalid("RETURNING list has too few entries")),
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater => Err(invalid("RETURNING list has too many entries")),
    }
}
