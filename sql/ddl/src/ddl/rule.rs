//! Rules of tables and views (see `bind::rule` for what they do).

use super::binding::with_binder;
use super::dependency::kind_word;
use super::names::{self, fold};
use super::{change, respell, view};
use sql_bind::bind::bind_rule;
use sql_catalog::catalog::{Descriptor, RuleDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CreateRule, RuleName, RuleStatement};
use sql_syntax::words::Fires;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};
use std::sync::Arc;

/// The rule that every view has.
const OF_VIEWS: &str = "_RETURN";

pub(super) async fn run(statement: &RuleStatement, cx: &mut ExecContext<'_>) -> Result<()> {
    match statement {
        RuleStatement::Create(definition) => create(definition, cx).await,
        RuleStatement::Rename { rule, to } => rename(rule, fold(to), cx).await,
        RuleStatement::Drop { rule, if_exists } => drop(rule, *if_exists, cx).await,
    }
}

async fn create(create: &CreateRule, cx: &mut ExecContext<'_>) -> Result<()> {
    let (relation, name) = (own_relation(&create.rule.relation, cx)?, fold(&create.rule.name));
    renew(relation.oid(), cx).await?;
    let mut queries = with_binder(cx, |bind_cx| bind_rule(bind_cx, create, &relation))?;
    let is_temporary = relation.schema().is_some_and(|it| cx.txn.catalog().snapshot().is_temporary(it));
    if !is_temporary && queries.iter().any(|query| view::reads_temporary(cx, query)) {
        return Err(SqlError::not_built("a temporary table in the rule of a permanent relation"));
    }
    queries.iter().try_for_each(|query| sql_bind::bind::reject_role_literals(&query.types))?;
    queries.iter_mut().for_each(|query| respell::fix_times(cx, query, None));
    let (event, is_instead) = (create.event, create.is_instead);
    if let Some(old) = find(&relation, &name, cx).ok().filter(|_| create.or_replace) {
        return change::replace(cx, Descriptor::Rule(RuleDescriptor { event, is_instead, queries, ..old }))
            .await;
    }
    reject_name(&relation, &name, cx)?;
    let rule = RuleDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name,
        relation: relation.oid(),
        event,
        is_instead,
        queries,
        fires: Some(Fires::Origin),
        comment: None,
    };
    change::create(cx, Descriptor::Rule(rule)).await
}

async fn rename(rule: &RuleName, name: String, cx: &mut ExecContext<'_>) -> Result<()> {
    let (relation, old) = (own_relation(&rule.relation, cx)?, fold(&rule.name));
    if old == OF_VIEWS && !relation.stored_queries().is_empty() {
        return Err(SqlError::new(
            SqlState::INVALID_OBJECT_DEFINITION,
            "renaming an ON SELECT rule is not allowed",
        ));
    }
    renew(relation.oid(), cx).await?;
    let rule = find(&relation, &old, cx)?;
    reject_name(&relation, &name, cx)?;
    change::replace(cx, Descriptor::Rule(RuleDescriptor { name, ..rule })).await
}

async fn drop(rule: &RuleName, if_exists: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let Some(relation) = names::unless_missing(names::relation(&rule.relation, cx), if_exists, cx)? else {
        return Ok(());
    };
    let name = fold(&rule.name);
    if name == OF_VIEWS && !relation.stored_queries().is_empty() {
        let view = format!("{} {}", kind_word(&relation), relation.name());
        let message = format!("cannot drop rule _RETURN on {view} because {view} requires it");
        return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_hint(format!("You can drop {view} instead.")));
    }
    match find(&relation, &name, cx) {
        Ok(found) => {
            require_owner(&relation, "relation", cx)?;
            remove(&found, cx).await
        }
        Err(missing) => names::missing(missing, if_exists, cx),
    }
}

pub(super) async fn remove(rule: &RuleDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    renew(rule.relation, cx).await?;
    change::remove(cx, &Descriptor::Rule(rule.clone())).await
}

/// ENABLE and DISABLE RULE. The caller rewrites the descriptor of the table.
pub(super) async fn switch(
    table: &Descriptor,
    name: &Ident,
    fires: Option<Fires>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let rule = find(table, &fold(name), cx)?;
    change::replace(cx, Descriptor::Rule(RuleDescriptor { fires, ..rule })).await
}

pub(super) async fn comment(
    rule: &RuleName,
    comment: Option<String>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let relation = names::relation(&rule.relation, cx)?;
    let rule = find(&relation, &fold(&rule.name), cx)?;
    require_owner(&relation, "relation", cx)?;
    change::annotate(cx, Descriptor::Rule(RuleDescriptor { comment, ..rule })).await
}

pub(super) fn find(relation: &Descriptor, name: &str, cx: &ExecContext<'_>) -> Result<RuleDescriptor> {
    let found = cx.txn.catalog().snapshot().rules_of(relation.oid()).find(|rule| rule.name == name);
    found.cloned().ok_or_else(|| {
        let message = format!("rule \"{name}\" for relation \"{}\" does not exist", relation.name());
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })
}

/// A table or a view whose rules the role may change.
fn own_relation(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Arc<Descriptor>> {
    let found = names::relation(name, cx)?;
    match &*found {
        Descriptor::Table(table) if table.materialized.is_some() => Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "rules on materialized views are not supported",
        )),
        Descriptor::Table(_) | Descriptor::View(_) => {
            require_owner(&found, kind_word(&found), cx).map(|()| found)
        }
        _ => Err(SqlError::new(
            SqlState::WRONG_OBJECT_TYPE,
            format!("relation \"{}\" cannot have rules", found.name()),
        )),
    }
}

fn require_owner(relation: &Descriptor, kind: &str, cx: &ExecContext<'_>) -> Result<()> {
    let owner = super::drop::owner_of(relation, cx.txn.catalog().snapshot());
    change::require_owner(cx, kind, relation.name(), owner)
}

fn reject_name(relation: &Descriptor, name: &str, cx: &ExecContext<'_>) -> Result<()> {
    let (code, message) = match find(relation, name, cx) {
        Ok(_) => (
            SqlState::DUPLICATE_OBJECT,
            format!("rule \"{name}\" for relation \"{}\" already exists", relation.name()),
        ),
        Err(_) if name == OF_VIEWS => (
            SqlState::INVALID_OBJECT_DEFINITION,
            format!("non-view rule for \"{}\" must not be named \"{OF_VIEWS}\"", relation.name()),
        ),
        Err(_) => return Ok(()),
    };
    Err(SqlError::new(code, message))
}

/// Waits for the users of a relation and writes its descriptor as it is, so that plans with its old rules go stale.
async fn renew(relation: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    super::drop::change_table(relation, cx, |_| {}).await
}
