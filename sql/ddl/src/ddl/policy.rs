//! Row security: policies of a table (see `bind::security` for what they do).

use super::binding::with_binder;
use super::names::{self, fold, table};
use super::respell::with_fixed_meaning;
use super::stored::named_by_oid;
use super::{change, index, role};
use sql_bind::bind::{TextKind, bind_policy_shown, names_in_policy};
use sql_catalog::catalog::{Descriptor, Policy, StoredRelation, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::access::RoleName;
use sql_syntax::ddl::{CreatePolicy, PolicyTerms};
use sql_syntax::words::PolicyCommand;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, ObjectName};

pub(super) async fn create(create: &CreatePolicy, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut table = own_table(&create.table, cx).await?;
    let name = fold(&create.name);
    if table.row_security.policies.iter().any(|policy| policy.name == name) {
        let message = format!("policy \"{name}\" for table \"{}\" already exists", table.name);
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    reject_terms(create.command, &create.terms)?;
    let mut policy = Policy {
        oid: cx.node.next_oid().await?,
        name,
        permissive: create.permissive,
        command: create.command,
        roles: vec![Oid::NONE],
        ..Default::default()
    };
    apply(&mut policy, &table, &create.terms, cx)?;
    table.row_security.policies.push(policy);
    change::replace(cx, Descriptor::Table(table)).await
}

/// The table, once nobody uses it; only its owner may change its policies.
async fn own_table(name: &ObjectName, cx: &mut ExecContext<'_>) -> Result<TableDescriptor> {
    let found = table(name, cx)?;
    change::require_owner(cx, "table", &found.name, found.owner)?;
    change::exclude_users(cx, &found).await?;
    index::current(cx, found.oid)
}

fn reject_terms(command: PolicyCommand, terms: &PolicyTerms) -> Result<()> {
    let rejected = |message| Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    match command {
        PolicyCommand::Select | PolicyCommand::Delete if terms.check.is_some() => {
            rejected("WITH CHECK cannot be applied to SELECT or DELETE")
        }
        PolicyCommand::Insert if terms.using.is_some() => {
            rejected("only WITH CHECK expression allowed for INSERT")
        }
        _ => Ok(()),
    }
}

fn apply(
    policy: &mut Policy,
    table: &TableDescriptor,
    terms: &PolicyTerms,
    cx: &ExecContext<'_>,
) -> Result<()> {
    if let Some(roles) = &terms.roles {
        let resolve =
            |name: &Option<RoleName>| name.as_ref().map_or(Ok(Oid::NONE), |name| role::resolve(name, cx));
        policy.roles = roles.iter().map(resolve).collect::<Result<_>>()?;
    }
    if let Some(using) = &terms.using {
        let (text, relations) = stored_predicate(using, table, cx)?;
        (policy.using, policy.using_relations) = (Some(text), relations);
    }
    if let Some(check) = &terms.check {
        let (text, relations) = stored_predicate(check, table, cx)?;
        (policy.check, policy.check_relations) = (Some(text), relations);
    }
    let catalog = cx.txn.catalog().snapshot();
    for condition in policy.using().into_iter().chain(policy.check()) {
        // Not the bodies of its functions: a restore may have yet to create what they read.
        bind_policy_shown(catalog, cx.info, table, condition)?;
    }
    Ok(())
}

/// The text to store for a condition. What its names mean now they mean to everybody.
fn stored_predicate(
    expr: &Expr,
    table: &TableDescriptor,
    cx: &ExecContext<'_>,
) -> Result<(String, Vec<StoredRelation>)> {
    let text = expr.to_string();
    let names = with_binder(cx, |bind_cx| names_in_policy(bind_cx, table, &text))?;
    if names.functions.iter().any(|(place, _)| text[..*place].ends_with('.')) {
        return Err(SqlError::not_built("row.function in a policy"));
    }
    let text = named_by_oid(text, names.functions);
    Ok((with_fixed_meaning(cx, text, TextKind::Policy(table, &names.relations))?, names.relations))
}

fn missing(name: &str, table: &str) -> SqlError {
    let message = format!("policy \"{name}\" for table \"{table}\" does not exist");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

pub(super) async fn alter(
    name: &Ident,
    table: &ObjectName,
    rename: Option<&Ident>,
    terms: &PolicyTerms,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut table = own_table(table, cx).await?;
    let name = fold(name);
    let at = table.row_security.policies.iter().position(|policy| policy.name == name);
    let at = at.ok_or_else(|| missing(&name, &table.name))?;
    let mut policy = table.row_security.policies[at].clone();
    reject_terms(policy.command, terms)?;
    apply(&mut policy, &table, terms, cx)?;
    if let Some(new) = rename.map(fold) {
        if table.row_security.policies.iter().any(|policy| policy.name == new) {
            let message = format!("policy \"{new}\" for table \"{}\" already exists", table.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        policy.name = new;
    }
    table.row_security.policies[at] = policy;
    change::replace(cx, Descriptor::Table(table)).await
}

pub(super) async fn comment(
    name: &Ident,
    on: &ObjectName,
    text: Option<String>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (mut table, name) = (table(on, cx)?, fold(name));
    let policy = table.row_security.policies.iter_mut().find(|policy| policy.name == name);
    policy.ok_or_else(|| missing(&name, &table.name))?.comment = text;
    change::require_owner(cx, "relation", &table.name, table.owner)?;
    change::annotate(cx, Descriptor::Table(table)).await
}

pub(super) async fn drop(
    name: &Ident,
    table: &ObjectName,
    if_exists: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let name = fold(name);
    if names::unless_missing(names::relation(table, cx), if_exists, cx)?.is_none() {
        return Ok(());
    }
    let mut table = own_table(table, cx).await?;
    let before = table.row_security.policies.len();
    table.row_security.policies.retain(|policy| policy.name != name);
    if table.row_security.policies.len() == before {
        return names::missing(missing(&name, &table.name), if_exists, cx);
    }
    change::replace(cx, Descriptor::Table(table)).await
}
