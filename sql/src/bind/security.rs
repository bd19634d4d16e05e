//! Row security: the policies of a table as conditions on its rows.
//!
//! Who is subject to them reads the table through a query that keeps only the rows they allow; what such a role
//! writes is checked against them. Owners and superusers are not, unless the table forces it on its owner.

use super::dml::Parts;
use super::scope::Clause;
use super::stored::Naming;
use super::{BindContext, Binder, ParamTypes, conjuncts_of, runs_statements};
use crate::catalog::{CatalogSnapshot, Descriptor, Policy, PolicyCondition, StoredQuery, TableDescriptor};
use crate::info::SessionInfo;
use crate::ir::{
    ColumnRef, ConflictAction, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind,
    ModifyKind, Query, RowCheck, RowRule, Target, rewrite,
};
use crate::privilege::is_subject;
use crate::privilege::member::has_rights_of;
use crate::types::{Datum, TypeRef};
use crate::words::PolicyCommand;
use crate::{Oid, Result, SqlError, SqlState, parse};
use std::cell::RefCell;
use std::sync::Arc;

/// Binds a condition of a policy, over its table as range 0.
pub(crate) fn bind_policy(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    table: &TableDescriptor,
    policy: PolicyCondition<'_>,
) -> Result<Expr> {
    condition(catalog, session, session.role, &[], table, policy)
}

/// What the names in the condition of a new policy mean: relations, and the user's functions by their places.
pub(crate) fn names_in_policy(
    cx: &mut BindContext<'_>,
    table: &TableDescriptor,
    text: &str,
) -> Result<StoredQuery> {
    let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, text);
    binder.names = Naming::Noted(RefCell::default());
    over_row(binder, table, text).and_then(|(binder, _)| match binder.names {
        Naming::Noted(noted) => Ok(noted.into_inner()),
        _ => Err(SqlError::internal("names not noted")),
    })
}

/// `guarded`: the tables whose policies are being bound around this one.
fn condition(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    role: Oid,
    guarded: &[Oid],
    table: &TableDescriptor,
    PolicyCondition { text, relations }: PolicyCondition<'_>,
) -> Result<Expr> {
    if guarded.contains(&table.oid) {
        let message = format!("infinite recursion detected in policy for relation \"{}\"", table.name);
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    let path = [table.schema, Oid::PUBLIC];
    let mut params = ParamTypes::default();
    let mut binder = Binder::new(catalog, &path, session, &mut params, text);
    binder.names = Naming::Kept(relations);
    binder.role = role;
    binder.guarded = guarded.to_vec();
    over_row(binder, table, text).map(|(_, condition)| condition)
}

fn over_row<'b>(mut binder: Binder<'b>, table: &TableDescriptor, text: &str) -> Result<(Binder<'b>, Expr)> {
    binder.guarded.push(table.oid);
    binder.push_level();
    binder.add_table(&Arc::new(Descriptor::Table(table.clone())), table.name.clone(), true)?;
    let condition = parse::with_expression(text, |tree| binder.condition(Clause::Where, "POLICY", tree))?;
    Ok((binder, condition))
}

impl Binder<'_> {
    /// The policies of a table for a command, to which the role that reads is subject: the permissive ones, and
    /// the restrictive ones.
    fn policies<'t>(
        &self,
        table: &'t TableDescriptor,
        command: PolicyCommand,
    ) -> (Vec<&'t Policy>, Vec<&'t Policy>) {
        let concerns = |role: &Oid| *role == Oid::NONE || has_rights_of(self.catalog, self.role, *role);
        let all = table.row_security.policies.iter();
        let mut all: Vec<&Policy> =
            all.filter(|p| p.command.includes(command) && p.roles.iter().any(concerns)).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.into_iter().partition(|policy| policy.permissive)
    }

    fn policy_condition(&self, table: &TableDescriptor, policy: Option<PolicyCondition<'_>>) -> Result<Expr> {
        match policy {
            Some(policy) => condition(self.catalog, self.session, self.role, &self.guarded, table, policy),
            None => Ok(truth(true)),
        }
    }

    /// What existing rows have to meet: one permissive policy and all restrictive ones.
    fn visible(&self, table: &TableDescriptor, command: PolicyCommand) -> Result<Vec<Expr>> {
        let (permissive, restrictive) = self.policies(table, command);
        let using = |policy: &&Policy| self.policy_condition(table, policy.using());
        let any = permissive.iter().map(using).collect::<Result<Vec<_>>>()?;
        let mut all = restrictive.iter().map(using).collect::<Result<Vec<_>>>()?;
        all.push(one_of(any));
        Ok(all)
    }

    /// What new rows have to meet, each with the policy that errors name.
    fn writable(&self, table: &TableDescriptor, command: PolicyCommand) -> Result<Vec<RowCheck>> {
        let (permissive, restrictive) = self.policies(table, command);
        let check = |policy: &&Policy| self.policy_condition(table, policy.check().or(policy.using()));
        let any = permissive.iter().map(check).collect::<Result<Vec<_>>>()?;
        let mut all = vec![RowCheck { rule: RowRule::Policy(None), condition: one_of(any) }];
        for policy in &restrictive {
            let rule = RowRule::Policy(Some(policy.name.clone()));
            all.push(RowCheck { rule, condition: check(policy)? });
        }
        Ok(all)
    }

    /// 42501 where the session rather has an error than fewer rows.
    fn refuse_silence(&self, table: &TableDescriptor) -> Result<()> {
        if self.session.plan_settings().hides_rows {
            return Ok(());
        }
        let message =
            format!("query would be affected by row-level security policy for table \"{}\"", table.name);
        let error = SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message);
        if !has_rights_of(self.catalog, self.role, table.owner) {
            return Err(error);
        }
        Err(error.with_hint(
            "To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.",
        ))
    }

    /// The query that reads a table's allowed rows; `None`: all are. Its columns are those given.
    pub(super) fn allowed_rows(&self, rows: &FromKind, columns: &[FromColumn]) -> Result<Option<Query>> {
        let Some(Descriptor::Table(table)) = rows.table().map(|table| &**table) else { return Ok(None) };
        if !is_subject(self.catalog, self.role, table) {
            return Ok(None);
        }
        self.refuse_silence(table)?;
        let filter = all_of(self.visible(table, PolicyCommand::Select)?);
        Ok(Some(Query { secured: true, ..some_rows(rows.clone(), table, columns, filter) }))
    }

    /// Keeps a modification to the rows that the policies allow; what new rows have to meet.
    pub(super) fn secure(&mut self, query: &mut Query, parts: &Parts) -> Result<Vec<RowCheck>> {
        let Some(found) = self.catalog.get(parts.table.oid()) else { return Ok(vec![]) };
        let Descriptor::Table(table) = &**found else { return Ok(vec![]) };
        // Through a view, the view's owner changes the rows.
        let through = match &*parts.table {
            Descriptor::Table(seen) if !Arc::ptr_eq(found, &parts.table) => seen.owner,
            _ => self.role,
        };
        if !is_subject(self.catalog, through, table) {
            return Ok(vec![]);
        }
        self.refuse_silence(table)?;
        let around = std::mem::replace(&mut self.role, through);
        let checks = self.secured(table, query, parts);
        self.role = around;
        checks
    }

    fn secured(&self, table: &TableDescriptor, query: &mut Query, parts: &Parts) -> Result<Vec<RowCheck>> {
        let command = match &parts.kind {
            ModifyKind::Insert { on_conflict, .. } => {
                if matches!(on_conflict, Some(c) if matches!(c.action, ConflictAction::Update { .. })) {
                    return Err(SqlError::not_built("ON CONFLICT DO UPDATE under row security"));
                }
                PolicyCommand::Insert
            }
            ModifyKind::Update { .. } => PolicyCommand::Update,
            ModifyKind::Delete => PolicyCommand::Delete,
            ModifyKind::Merge(_) => return Err(SqlError::not_built("MERGE under row security")),
        };
        let sets = match &parts.kind {
            ModifyKind::Update { set } => set.iter().any(|(_, value)| reads_target(value)),
            _ => false,
        };
        let reads = sets
            || query.filter.as_ref().is_some_and(reads_target)
            || parts.returning.iter().any(|target| reads_target(&target.expr));
        if command != PolicyCommand::Insert {
            // The statement's own condition comes last: where it fails, it tells of the row.
            let mut all = self.visible(table, command)?;
            if reads {
                all.extend(self.visible(table, PolicyCommand::Select)?);
            }
            if let Some(own) = query.filter.take() {
                all.extend(behind(all_of(all.clone()), own));
            }
            query.filter = Some(all_of(all));
        }
        if command == PolicyCommand::Delete {
            return Ok(vec![]);
        }
        let mut checks = self.writable(table, command)?;
        if reads {
            let condition = all_of(self.visible(table, PolicyCommand::Select)?);
            checks.push(RowCheck { rule: RowRule::Policy(None), condition });
        }
        Ok(checks)
    }
}

/// A statement's own conditions. Executors evaluate subqueries and the user's functions after all else, so under a policy
/// with one of them, what could tell of a hidden row waits for the policy in a CASE.
fn behind(policy: Expr, own: Expr) -> Vec<Expr> {
    if !runs_statements(&policy) {
        return vec![own];
    }
    let (leaking, mut all): (Vec<Expr>, Vec<Expr>) =
        conjuncts_of(&own).into_iter().cloned().partition(leaks_target);
    if !leaking.is_empty() {
        let case = ExprKind::Case { operand: None, arms: vec![(policy, all_of(leaking))], otherwise: None };
        all.push(Expr::new(case, TypeRef::of(Oid::BOOL)));
    }
    all
}

fn leaks_target(condition: &Expr) -> bool {
    rewrite::any(condition, &|part| !part.is_leakproof() && reads_target(part))
}

/// Whether an expression is a column of the row to change, seen from `depth` queries further in.
fn is_target(e: &Expr, depth: u16) -> bool {
    matches!(&e.kind, ExprKind::Column(c) if c.levels_up == depth && c.range == FromIndex(0))
}

/// Whether an expression reads the row to change, in its subqueries too.
fn reads_target(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |e| {
        found |= is_target(e, 0);
        if let ExprKind::Subquery(subquery) = &e.kind {
            subquery.query.for_each_query(1, &mut |query, depth| {
                query.for_each_expr(&mut |e| e.walk(&mut |e| found |= is_target(e, depth)));
            });
        }
    });
    found
}

/// The query of some rows of a table.
fn some_rows(kind: FromKind, table: &TableDescriptor, columns: &[FromColumn], filter: Expr) -> Query {
    let range = FromIndex(0);
    let target = |column: &FromColumn| {
        let own = ColumnRef { levels_up: 0, range, column: column.number };
        let expr = Expr::new(ExprKind::Column(own), column.ty);
        Target { expr, name: column.name.clone(), origin: Some((table.oid, column.number)), junk: false }
    };
    Query {
        ranges: vec![FromEntry { kind, alias: table.name.clone(), columns: columns.to_vec() }],
        from: vec![FromItem::Range(range)],
        filter: Some(filter),
        targets: columns.iter().map(target).collect(),
        ..Query::default()
    }
}

fn truth(value: bool) -> Expr {
    Expr::constant(Datum::Bool(value), TypeRef::of(Oid::BOOL))
}

fn one_of(mut conditions: Vec<Expr>) -> Expr {
    match conditions.len() {
        0 => truth(false),
        1 => conditions.remove(0),
        _ => Expr::new(ExprKind::Or(conditions), TypeRef::of(Oid::BOOL)),
    }
}

fn all_of(mut conditions: Vec<Expr>) -> Expr {
    match conditions.len() {
        0 => truth(true),
        1 => conditions.remove(0),
        _ => Expr::new(ExprKind::And(conditions), TypeRef::of(Oid::BOOL)),
    }
}
