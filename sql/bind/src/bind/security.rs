//! Row security: the policies of a table as predicates on its rows.
//!
//! A role that is subject to them reads the table through a query that keeps only the rows they allow (`row_security`); what
//! such a role writes is checked against them. Owners and superusers are exempt, unless the table forces it on its owner.

use super::mention::TextKind;
use super::scope::Clause;
use super::stored::Naming;
use super::updatable::{TARGET, target_column};
use super::{BindContext, Binder, ParamTypes, conjuncts_of};
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, Policy, PolicyPredicate, StoredQuery, TableDescriptor,
};
use sql_catalog::ir::{
    CheckedRow, ConflictAction, Expr, ExprKind, FromItem, JoinKind, Modify, ModifyKind, Rewrite, RowCheck,
    TABLE_OID, rewrite,
};
use sql_catalog::privilege::is_subject;
use sql_catalog::privilege::member::has_privileges_of;
use sql_catalog::privilege::need::target_use;
use sql_state::info::SessionInfo;
use sql_syntax::words::{PolicyCommand, Privileges};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::cell::RefCell;
use std::sync::Arc;

/// Binds a predicate of a policy, over its table as range 0, to be checked.
pub fn bind_policy(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    table: &TableDescriptor,
    policy: PolicyPredicate<'_>,
) -> Result<Expr> {
    condition(catalog, session, None, table, policy)
}

/// The same, to be shown: its calls stay calls, with the arguments that were written.
pub fn bind_policy_shown(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    table: &TableDescriptor,
    policy: PolicyPredicate<'_>,
) -> Result<Expr> {
    let (path, mut params) = ([table.schema, Oid::PUBLIC], ParamTypes::default());
    let binder = Binder::new(catalog, &path, session, &mut params, policy.text);
    let names = Naming::Traced(TextKind::Policy(table, policy.relations), RefCell::default());
    over_row(Binder { names, as_written: true, ..binder }, table, policy.text).map(|(_, condition)| condition)
}

/// What the names in the predicate of a new policy mean: relations, and user-defined functions by their positions.
pub fn names_in_policy(cx: &mut BindContext<'_>, table: &TableDescriptor, text: &str) -> Result<StoredQuery> {
    let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, text);
    binder.names = Naming::Noted(RefCell::default());
    binder.is_unread = true;
    over_row(binder, table, text).and_then(|(binder, _)| match binder.names {
        Naming::Noted(noted) => Ok(noted.into_inner()),
        _ => Err(SqlError::internal("names not noted")),
    })
}

/// `reader`: the binder of the statement that reads the table, if any.
fn condition(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    reader: Option<&Binder<'_>>,
    table: &TableDescriptor,
    PolicyPredicate { text, relations }: PolicyPredicate<'_>,
) -> Result<Expr> {
    if reader.is_some_and(|reader| reader.guarded.contains(&table.oid)) {
        let message = format!("infinite recursion detected in policy for relation \"{}\"", table.name);
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    let path = [table.schema, Oid::PUBLIC];
    let mut params = ParamTypes::default();
    let mut binder = Binder::new(catalog, &path, session, &mut params, text);
    binder.names = Naming::StoredExpr(relations);
    binder.is_unread = reader.is_none();
    if let Some(reader) = reader {
        binder.role = reader.role;
        binder.guarded.clone_from(&reader.guarded);
        binder.budget = reader.budget.for_text(text);
    }
    over_row(binder, table, text).map(|(_, condition)| condition)
}

fn over_row<'b>(mut binder: Binder<'b>, table: &TableDescriptor, text: &str) -> Result<(Binder<'b>, Expr)> {
    binder.guarded.push(table.oid);
    binder.push_level();
    binder.add_own_table(table)?;
    let condition = binder.condition(Clause::Where, "POLICY", &sql_syntax::expression(text)?)?;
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
        let concerns = |role: &Oid| *role == Oid::NONE || has_privileges_of(self.catalog, self.role, *role);
        let all = table.row_security.policies.iter();
        let mut all: Vec<&Policy> =
            all.filter(|p| p.command.includes(command) && p.roles.iter().any(concerns)).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.into_iter().partition(|policy| policy.permissive)
    }

    /// The predicates that a row has to meet, each with the policy that errors name: first that of one permissive policy, then
    /// those of all restrictive ones. A policy without the predicate that `pick` looks for is skipped.
    fn predicates(
        &self,
        table: &TableDescriptor,
        command: PolicyCommand,
        pick: Pick,
    ) -> Result<Vec<(Option<String>, Expr)>> {
        let (permissive, restrictive) = self.policies(table, command);
        let bound = |policy| condition(self.catalog, self.session, Some(self), table, policy);
        let any = permissive.into_iter().filter_map(pick).map(bound).collect::<Result<Vec<_>>>()?;
        if any.is_empty() {
            return Ok(vec![(None, truth(false))]);
        }
        let mut all = vec![(None, one_of(any))];
        for policy in restrictive {
            if let Some(condition) = pick(policy) {
                all.push((Some(policy.name.clone()), bound(condition)?));
            }
        }
        Ok(all)
    }

    /// What existing rows have to meet: all restrictive policies and one permissive.
    pub(super) fn visible(&self, table: &TableDescriptor, command: PolicyCommand) -> Result<Vec<Expr>> {
        let mut all = self.predicates(table, command, Policy::using)?;
        all.rotate_left(1);
        Ok(all.into_iter().map(|(_, condition)| condition).collect())
    }

    /// Restricts a modification to the rows that the policies allow, and adds their checks on written rows. `view` is the view
    /// directly above the table, whose privileges apply.
    pub(super) fn secure(&mut self, modify: &mut Modify, view: Option<&Arc<Descriptor>>) -> Result<()> {
        let descriptor = modify.table.clone();
        let Descriptor::Table(table) = &*descriptor else { return Ok(()) };
        let role = modify.uses.last().map_or(self.role, |used| used.role);
        if !is_subject(self.catalog, role, table) {
            return Ok(());
        }
        if modify.uses.is_empty() {
            // What the policies read needs no privilege.
            modify.uses.push(target_use(self.catalog, role, modify));
        }
        let reads = modify.uses.last().is_some_and(|used| used.privileges.contains(Privileges::SELECT));
        let around = std::mem::replace(&mut self.role, role);
        let requirements = reject_silence(self.catalog, self.session, self.role, table)
            .and_then(|()| self.requirements(table, modify, reads));
        self.role = around;
        let (mut visible, mut checks) = requirements?;
        if let Some(view) = view {
            let mut all = visible.iter_mut().chain(checks.iter_mut().map(|check| &mut check.condition));
            all.try_for_each(|condition| with_privileges_of(condition, view))?;
        }
        modify.row_checks.extend(checks);
        if !visible.is_empty() {
            restrict_target(modify, all_of(visible), guarded);
        }
        Ok(())
    }

    /// The predicates on the rows that a modification finds, and the checks of those that it changes. `reads`: it looks at
    /// their values.
    fn requirements(
        &self,
        table: &TableDescriptor,
        modify: &Modify,
        reads: bool,
    ) -> Result<(Vec<Expr>, Vec<RowCheck>)> {
        use CheckedRow::{Conflicting, Inserted, MatchedToDelete, MatchedToUpdate, Updated};
        use PolicyCommand::{Delete, Insert, Select, Update};
        let (using, check): (Pick, Pick) = (Policy::using, |policy| policy.check().or(policy.using()));
        let updated = [(Updated, Update, check), (Updated, Select, using)];
        let (finds, rules) = match &modify.kind {
            ModifyKind::Insert { on_conflict, .. } => {
                let mut rules = vec![(Inserted, Insert, check), (Inserted, Select, using)];
                if matches!(on_conflict, Some(c) if matches!(c.action, ConflictAction::Update { .. })) {
                    rules.extend([(Conflicting, Update, using), (Conflicting, Select, using)]);
                    rules.extend(updated);
                }
                (vec![], rules)
            }
            ModifyKind::Update { .. } => (vec![Update, Select], updated.to_vec()),
            ModifyKind::Delete => (vec![Delete, Select], vec![]),
            ModifyKind::Merge(_) => {
                let own = [
                    (MatchedToUpdate, Update, using),
                    (MatchedToDelete, Delete, using),
                    (Inserted, Insert, check),
                ];
                let returned = (!modify.returning.is_empty()).then_some((Inserted, Select, using));
                (vec![Select], [&own[..], returned.as_slice(), &updated].concat())
            }
        };
        let (mut visible, mut checks) = (vec![], vec![]);
        for command in finds.into_iter().filter(|command| reads || *command != Select) {
            for policy in self.visible(table, command)? {
                if !visible.iter().any(|known| super::same_expr(known, &policy)) {
                    visible.push(policy);
                }
            }
        }
        for (row, command, pick) in rules.into_iter().filter(|(_, command, _)| reads || *command != Select) {
            let predicates = self.predicates(table, command, pick)?.into_iter();
            checks.extend(predicates.map(|(name, condition)| RowCheck { row, name, condition }));
        }
        Ok((visible, checks))
    }
}

/// Returns the conjuncts of a filter without repetitions, such as those of a policy that applies to two commands.
pub fn distinct_conjuncts(filter: &Expr, catalog: &CatalogSnapshot) -> Vec<Expr> {
    let mut kept: Vec<Expr> = vec![];
    for conjunct in conjuncts_of(filter) {
        let is_repeated = kept.iter().any(|known| super::same_expr(known, conjunct));
        if !is_repeated || !conjunct.properties(Some(catalog)).allows(Rewrite::Move) {
            kept.push(conjunct.clone());
        }
    }
    kept
}

/// Fails with 42501 if the session requires an error instead of filtered rows.
pub fn reject_silence(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    role: Oid,
    table: &TableDescriptor,
) -> Result<()> {
    if session.plan_settings().hides_rows {
        return Ok(());
    }
    let message =
        format!("query would be affected by row-level security policy for table \"{}\"", table.name);
    let error = SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message);
    if !has_privileges_of(catalog, role, table.owner) {
        return Err(error);
    }
    Err(error.with_hint(
        "To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.",
    ))
}

/// Takes one of a policy's two predicates.
type Pick = for<'p> fn(&'p Policy) -> Option<PolicyPredicate<'p>>;

/// The relations in the subqueries of an expression are read with the privileges of a view.
pub(super) fn with_privileges_of(expr: &mut Expr, view: &Arc<Descriptor>) -> Result<()> {
    rewrite::expr(expr, 0, &mut |e, depth| {
        if let ExprKind::Subquery(subquery) = &mut e.kind
            && depth == 0
            && !subquery.query.of_function
        {
            subquery.query.view = Some(view.clone());
        }
        Ok(())
    })
}

/// Hides the target's rows that fail a predicate. `combine` adds it to one of the statement's own.
pub(super) fn restrict_target(
    modify: &mut Modify,
    mut visible: Expr,
    combine: fn(Expr, Option<Expr>) -> Expr,
) {
    if let (ModifyKind::Merge(_), [FromItem::Join { kind, on, .. }]) =
        (&modify.kind, &mut modify.query.from[..])
    {
        // A hidden row matches no row of the source.
        *on = Some(combine(visible.clone(), on.take()));
        if !matches!(kind, JoinKind::Right | JoinKind::Full) {
            return;
        }
        // WHEN NOT MATCHED BY SOURCE must not see it either.
        let (boolean, arg) =
            (TypeRef::of(Oid::BOOL), Box::new(Expr::column(TARGET, TABLE_OID, TypeRef::of(Oid::OID))));
        let arms = vec![(Expr::new(ExprKind::IsNull { arg, negated: false }, boolean), truth(true))];
        visible =
            Expr::new(ExprKind::Case { operand: None, arms, otherwise: Some(Box::new(visible)) }, boolean);
    }
    modify.query.filter = Some(combine(visible, modify.query.filter.take()));
}

/// A predicate, then a statement's own.
pub(super) fn both(first: Expr, own: Option<Expr>) -> Expr {
    all_of(conjuncts_of(&first).into_iter().chain(own.iter().flat_map(conjuncts_of)).cloned().collect())
}

/// Combines a security predicate with the statement's own. Executors may reorder predicates, so a CASE guards any that could
/// leak a hidden row.
pub(super) fn guarded(hiding: Expr, own: Option<Expr>) -> Expr {
    let (leaking, mut all): (Vec<Expr>, Vec<Expr>) =
        own.iter().flat_map(conjuncts_of).cloned().partition(leaks_target);
    if !leaking.is_empty() {
        let arms = vec![(hiding.clone(), all_of(leaking))];
        all.push(Expr::new(ExprKind::Case { operand: None, arms, otherwise: None }, TypeRef::of(Oid::BOOL)));
    }
    both(hiding, (!all.is_empty()).then(|| all_of(all)))
}

fn leaks_target(condition: &Expr) -> bool {
    rewrite::any(condition, &|part| !part.is_leakproof() && reads_target(part))
}

/// Whether an expression reads the row to change, in its subqueries too.
pub(super) fn reads_target(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |e| {
        found |= target_column(e, 0).is_some();
        if let ExprKind::Subquery(subquery) = &e.kind {
            subquery.query.for_each_query(1, &mut |query, depth| {
                query.for_each_expr(&mut |e| e.walk(&mut |e| found |= target_column(e, depth).is_some()));
            });
        }
    });
    found
}

fn truth(value: bool) -> Expr {
    Expr::constant(Datum::Bool(value), TypeRef::of(Oid::BOOL))
}

fn one_of(mut predicates: Vec<Expr>) -> Expr {
    match predicates.len() {
        0 => truth(false),
        1 => predicates.remove(0),
        _ => Expr::new(ExprKind::Or(predicates), TypeRef::of(Oid::BOOL)),
    }
}

pub(super) fn all_of(mut predicates: Vec<Expr>) -> Expr {
    match predicates.len() {
        0 => truth(true),
        1 => predicates.remove(0),
        _ => Expr::new(ExprKind::And(predicates), TypeRef::of(Oid::BOOL)),
    }
}
