//! Takes a modification through the rules and views of its target, until only statements without any are left.

use super::NEW;
use super::action::{Returning, Splice};
use super::rows::read_as;
use crate::bind::security::{all_of, both};
use crate::bind::updatable::{Command, NotUpdatable};
use crate::bind::view_update::command_of;
use crate::bind::written::{Change, Written};
use crate::bind::{Binder, ParamTypes};
use sql_catalog::catalog::{Descriptor, RuleDescriptor, StoredQuery};
use sql_catalog::ir::{
    BoolTest, Bound, ColumnRef, Expr, ExprKind, InsertSource, Modify, ModifyKind, Query, ReadAs, Rewritten,
    Target,
};
use sql_syntax::words::TriggerEvent;
use sql_syntax::{Body, SessionStatement};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast;

/// Actions with rules of their own could double the statements at each level.
const MAX_STEPS: usize = 10_000;
/// Rules that fire inside one another.
const MAX_DEPTH: usize = 100;
const PG_NOTIFY: Oid = Oid(3036);

/// Where a statement comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Client,
    InsteadRule,
    AlsoRule,
}

#[derive(Default)]
struct Rewriting {
    written: Vec<Bound>,
    steps: Vec<(Origin, Bound)>,
    /// The relations and events whose rules are being applied.
    firing: Vec<(Oid, TriggerEvent)>,
}

enum Action {
    Statement(Origin, Written),
    Notify(Box<Query>),
}

impl<'a> Binder<'a> {
    /// What is to run for a modification.
    pub(in crate::bind) fn rewritten(&mut self, change: Change) -> Result<Bound> {
        let (event, mut all) = (command_of(&change.modify).1, Rewriting::default());
        self.rewrite(change, Origin::Client, &mut all)?;
        let Rewriting { written, mut steps, .. } = all;
        if written.is_empty()
            && let Some((_, only)) = steps.pop()
        {
            return Ok(only);
        }
        let stands_in = |(origin, step): &(Origin, Bound)| {
            *origin == Origin::InsteadRule && matches!(step, Bound::Modify(it) if command_of(it).1 == event)
        };
        let own = steps.iter().position(|(origin, _)| *origin == Origin::Client);
        let counted = own.or_else(|| steps.iter().rposition(stands_in));
        let steps = steps.into_iter().map(|(_, step)| step).collect();
        Ok(Bound::Rewritten(Rewritten { written, steps, counted, event }))
    }

    /// The body of a data-modifying WITH query.
    pub(in crate::bind) fn change_in_with(
        &mut self,
        tree: &ast::Statement,
        with: Option<&ast::With>,
    ) -> Result<Modify> {
        let change = self.change(tree, with)?;
        match self.rewritten(change)? {
            Bound::Modify(modify) => Ok(modify),
            _ => Err(SqlError::not_built("a rule on the target of a data-modifying statement in WITH")),
        }
    }

    fn rewrite(&mut self, change: Change, origin: Origin, all: &mut Rewriting) -> Result<()> {
        let rules = self.rules_for(&change.modify)?;
        if rules.is_empty() {
            return self.carry_out(change, origin, all);
        }
        let (relation, event) = (change.modify.table.clone(), command_of(&change.modify).1);
        let owner = relation.as_table().map_or(Oid::NONE, |table| table.owner);
        let actions = self.actions(&rules, &change.modify, owner)?;
        check_room(all, &relation, event, &actions)?;
        all.written.push(Bound::Modify(change.modify.clone()));
        let has_with = !change.modify.query.ctes.is_empty();
        let mut rest = self.rest(&rules, change, owner)?;
        let statements = actions.iter().filter(|it| matches!(it, Action::Statement(..))).count();
        if has_with && statements + usize::from(rest.is_some()) > 1 {
            let message = "WITH cannot be used in a query that is rewritten by rules into multiple queries";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        all.firing.push((relation.oid(), event));
        // Actions see the new rows of an INSERT, and the old rows of the others.
        if let Some(insert) = rest.take_if(|_| event == TriggerEvent::Insert) {
            self.carry_out(insert, origin, all)?;
        }
        let around = std::mem::replace(&mut self.role, owner);
        let rewritten = actions.into_iter().try_for_each(|action| self.add_action(action, all));
        self.role = around;
        rewritten?;
        rest.map_or(Ok(()), |rest| self.carry_out(rest, origin, all))?;
        all.firing.pop();
        Ok(())
    }

    fn add_action(&mut self, action: Action, all: &mut Rewriting) -> Result<()> {
        match action {
            Action::Statement(origin, Written::Change(change)) => return self.rewrite(*change, origin, all),
            Action::Statement(origin, Written::Query(query)) => all.steps.push((origin, Bound::Query(query))),
            Action::Notify(query) => all.steps.push((Origin::AlsoRule, Bound::Query(*query))),
        }
        Ok(())
    }

    /// Goes on with a modification that the rules of its target have left.
    fn carry_out(&mut self, mut change: Change, origin: Origin, all: &mut Rewriting) -> Result<()> {
        if self.through_view(&mut change)? {
            return self.rewrite(change, origin, all);
        }
        let Change { mut modify, inference, view, .. } = change;
        if let (Some(inference), Some(table)) = (&inference, modify.table.as_table())
            && let ModifyKind::Insert { on_conflict: Some(on_conflict), .. } = &mut modify.kind
        {
            on_conflict.arbiter = Some(self.arbiter(&table, inference)?);
        }
        self.secure(&mut modify, view.as_ref())?;
        all.steps.push((origin, Bound::Modify(modify)));
        Ok(())
    }

    /// The rules that fire, in their order. Fails for a modification that cannot have them.
    fn rules_for(&self, modify: &Modify) -> Result<Vec<&'a RuleDescriptor>> {
        let all = || self.catalog.rules_of(modify.table.oid());
        if all().next().is_none() {
            return Ok(vec![]);
        }
        let ((command, event), is_replica) = (command_of(modify), self.session.plan_settings().is_replica);
        let unsupported = |message: String| SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
        if command == Command::Merge && all().any(|rule| rule.fires_on(rule.event, is_replica)) {
            return Err(unsupported(format!("cannot execute MERGE on relation \"{}\"", modify.table.name()))
                .with_detail("MERGE is not supported for relations with rules."));
        }
        let rules: Vec<_> = all().filter(|rule| rule.fires_on(event, is_replica)).collect();
        let goes_beneath = matches!(&*modify.table, Descriptor::View(view) if !view.has_instead_of(event))
            && !rules.iter().any(|rule| rule.is_instead);
        if matches!(modify.kind, ModifyKind::Insert { on_conflict: Some(_), .. })
            && !goes_beneath
            && (rules.iter().any(|rule| !rule.actions().is_empty())
                || all().any(|rule| rule.event == TriggerEvent::Update))
        {
            let message =
                "INSERT with ON CONFLICT clause cannot be used with table that has INSERT or UPDATE rules";
            return Err(unsupported(message.to_owned()));
        }
        if modify.current_of.is_some() && rules.iter().any(|rule| !rule.queries.is_empty()) {
            return Err(SqlError::not_built("WHERE CURRENT OF on a relation with rules"));
        }
        Ok(rules)
    }

    /// The actions of some rules, joined to the rows of a modification.
    fn actions(&mut self, rules: &[&RuleDescriptor], modify: &Modify, owner: Oid) -> Result<Vec<Action>> {
        let (mut actions, mut lists) = (vec![], 0);
        for (rule, stored) in rules.iter().flat_map(|rule| rule.actions().iter().map(move |it| (rule, it))) {
            if let Some(notify) = notification(stored)? {
                actions.push(Action::Notify(Box::new(notify)));
                continue;
            }
            let (mut action, condition) =
                (self.part_of_rule(stored, owner)?, self.rule_condition(rule, owner)?);
            let is_read = action.outline().is_correlated()
                || Query { filter: condition.clone(), ..Query::default() }.is_correlated();
            let returning = kept_returning(&mut action, stored, modify);
            lists += usize::from(returning.is_some());
            let rows = self.rows_of(modify, is_read)?;
            Splice::new(self, rows).join(&mut action, condition, returning)?;
            actions.push(Action::Statement(
                if rule.is_instead { Origin::InsteadRule } else { Origin::AlsoRule },
                action,
            ));
        }
        check_returning(rules, modify, lists)?;
        Ok(actions)
    }

    /// Binds a text of a rule, which sees no parameter and reads with its owner's privileges.
    fn part_of_rule(&self, stored: &StoredQuery, owner: Oid) -> Result<Written> {
        let mut params = ParamTypes::default();
        let binder = Binder::new(self.catalog, self.search_path, self.session, &mut params, &stored.text);
        let mut part = Binder { role: owner, budget: self.budget.clone(), ..binder }
            .stored_definition(stored)?
            .statement;
        match &mut part {
            Written::Query(query) => query.read_as = ReadAs::Role(owner),
            Written::Change(change) => change.modify.query.read_as = ReadAs::Role(owner),
        }
        Ok(part)
    }

    fn rule_condition(&self, rule: &RuleDescriptor, owner: Oid) -> Result<Option<Expr>> {
        let Some(stored) = rule.condition() else { return Ok(None) };
        let Written::Query(Query { filter: Some(mut condition), .. }) = self.part_of_rule(stored, owner)?
        else {
            return Err(SqlError::internal("the condition of a rule is missing"));
        };
        read_as(&mut condition, ReadAs::Role(owner))?;
        Ok(Some(condition))
    }

    /// The modification of the rows that no INSTEAD rule takes; `None`: one takes all.
    fn rest(&mut self, rules: &[&RuleDescriptor], mut change: Change, owner: Oid) -> Result<Option<Change>> {
        if rules.iter().any(|rule| rule.replaces_statement()) {
            return Ok(None);
        }
        let mut unmet = vec![];
        for rule in rules.iter().filter(|rule| rule.is_instead) {
            let not_true = |it| ExprKind::BoolTest { arg: Box::new(it), test: BoolTest::NotTrue };
            unmet.extend(
                self.rule_condition(rule, owner)?.map(|it| Expr::new(not_true(it), TypeRef::of(Oid::BOOL))),
            );
        }
        if unmet.is_empty() {
            return Ok(Some(change));
        }
        let (command, event) = command_of(&change.modify);
        if matches!(&*change.modify.table, Descriptor::View(view) if !view.has_instead_of(event)) {
            return Err(NotUpdatable("Views with conditional DO INSTEAD rules")
                .error(change.modify.table.name(), command));
        }
        self.note_use(&mut change);
        self.restricted(change, all_of(unmet)).map(Some)
    }

    /// A modification of only those of its rows that meet a condition over OLD and NEW.
    fn restricted(&mut self, mut change: Change, mut condition: Expr) -> Result<Change> {
        let (rows, modify) = (self.rows_of(&change.modify, true)?, &mut change.modify);
        let ModifyKind::Insert { columns, source, .. } = &mut modify.kind else {
            Splice::new(self, rows).in_statement(&mut condition)?;
            modify.query.filter = Some(match modify.query.filter.take() {
                Some(own) => both(own, Some(condition)),
                None => condition,
            });
            return Ok(change);
        };
        // It becomes an action that inserts NEW.
        let of_new = |(column, value): &(i16, Expr)| {
            Expr::new(ExprKind::Column(ColumnRef { levels_up: 1, range: NEW, column: *column }), value.ty)
        };
        *columns = rows.given.iter().map(|(column, _)| *column).collect();
        *source = InsertSource::Values(vec![rows.given.iter().map(of_new).collect()]);
        modify.query.ctes.clear();
        Splice::new(self, rows).join_change(&mut change, Some(condition), None)?;
        Ok(change)
    }
}

/// NOTIFY as a query; `None`: it is another action.
fn notification(action: &StoredQuery) -> Result<Option<Query>> {
    let Some(Body::Session(statement)) = sql_syntax::parse(&action.text)?.pop().map(|it| it.body) else {
        return Ok(None);
    };
    let SessionStatement::Notify { channel, payload } = *statement else { return Ok(None) };
    let args = [channel, payload].map(|it| Expr::constant(Datum::text(it), TypeRef::of(Oid::TEXT))).into();
    let call =
        Expr::new(ExprKind::Call { function: PG_NOTIFY, operator: Oid::NONE, args }, TypeRef::of(Oid::VOID));
    Ok(Some(Query { targets: vec![Target::of(call)], ..Query::default() }))
}

/// An action returns nothing unless the statement has RETURNING too.
fn kept_returning<'r>(
    action: &mut Written,
    stored: &'r StoredQuery,
    statement: &'r Modify,
) -> Option<Returning<'r>> {
    let Written::Change(change) = action else { return None };
    if statement.returning.is_empty() {
        change.modify.returning.clear();
    }
    let relation = stored.rule_relation().filter(|_| !change.modify.returning.is_empty())?;
    Some(Returning { targets: &statement.returning, relation })
}

/// `lists`: how many actions return rows.
fn check_returning(rules: &[&RuleDescriptor], modify: &Modify, lists: usize) -> Result<()> {
    let unsupported = |message: String| SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
    let command = command_of(modify).1.command();
    match lists {
        0 if !modify.returning.is_empty() && rules.iter().any(|rule| rule.is_instead) => Err(unsupported(
            format!("cannot perform {command} RETURNING on relation \"{}\"", modify.table.name()),
        )
        .with_hint(format!(
            "You need an unconditional ON {command} DO INSTEAD rule with a RETURNING clause."
        ))),
        0 | 1 => Ok(()),
        _ => Err(unsupported("cannot have RETURNING lists in multiple rules".to_owned())),
    }
}

/// Fails if more actions could not come to an end.
fn check_room(all: &Rewriting, relation: &Descriptor, event: TriggerEvent, actions: &[Action]) -> Result<()> {
    if !actions.is_empty() && all.firing.contains(&(relation.oid(), event)) {
        let message = format!("infinite recursion detected in rules for relation \"{}\"", relation.name());
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    if all.firing.len() >= MAX_DEPTH || all.written.len() + all.steps.len() >= MAX_STEPS {
        let message =
            format!("rules nest more than {MAX_DEPTH} deep, or make more than {MAX_STEPS} statements");
        return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message));
    }
    Ok(())
}
