//! Dispatches each DDL statement to its function.

use super::drop::{self, await_users};
use super::owner::{self, drop_owned};
use super::role::{self, drop_roles};
use super::types::{self, create_domain, create_enum};
use super::{
    absent, aggregate, alter, cast, cluster, collation, comment, composite, create_as, database,
    event_trigger, extension, foreign_data, function, grant, index, language, large_object, operator, policy,
    range, restore, routine, rule, saga, schema, sequence, setting, statistics, table, tablespace,
    text_search, trigger, truncate, view,
};
use futures::future::BoxFuture;
use sql_plan::plan::DdlPlan;
use sql_runtime::access::{ExecContext, Steps};
use sql_syntax::access::AccessStatement;
use sql_syntax::ddl::{AlterAction, ObjectKind};
use sql_syntax::{Body, DdlStatement, Statement};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use sqlparser::ast::{ObjectName, Statement as Ast};
use std::pin::Pin;

/// Runs one DDL statement with the values of its parameters, and returns its command tag.
pub fn run_plan<'a>(
    plan: &'a DdlPlan,
    values: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<String>> {
    Box::pin(async move {
        match &plan.body {
            Body::OwnDdl(definition) if let DdlStatement::CreateTableAs(create) = &**definition => {
                create_as::create(create, plan.params.clone(), values, cx).await
            }
            _ => run(plan, cx).await,
        }
    })
}

/// Runs a statement without parameters.
pub(super) async fn run(statement: &Statement, cx: &mut ExecContext<'_>) -> Result<String> {
    match &statement.body {
        Body::Ddl(ast) => read_by_crate(ast, cx).await,
        Body::OwnDdl(definition) => read_by_us(definition, cx).await,
        Body::Access(access) => access_change(access, cx).await.map(str::to_owned),
        _ => Err(SqlError::internal("not a DDL statement")),
    }
}

async fn read_by_crate(ast: &Ast, cx: &mut ExecContext<'_>) -> Result<String> {
    let tag = match ast {
        Ast::CreateIndex(create) => return index::create(create, cx).await,
        Ast::CreateSchema {
            schema_name,
            if_not_exists,
            or_replace: false,
            with: None,
            options: None,
            default_collate_spec: None,
            clone: None,
        } => schema::create(schema_name, *if_not_exists, cx).await?,
        Ast::Truncate(truncate) => truncate::tables(truncate, cx).await?,
        // The sqlparser crate reads clauses of other databases, too.
        Ast::CreateSchema { .. } => return Err(SqlError::not_built("this form of CREATE SCHEMA")),
        other => return Err(SqlError::not_built(statement_kind(other))),
    };
    Ok(tag.into())
}

/// GRANT and its relatives, and roles; the command tag.
async fn access_change(statement: &AccessStatement, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    use AccessStatement as S;
    match statement {
        S::Grant(change) => return grant::objects(change, cx).await,
        S::Membership(change) => return role::membership::run(change, cx).await,
        S::DefaultPrivileges { roles, schemas, change } => {
            return grant::defaults(roles, schemas, change, cx).await;
        }
        S::Setting { of, name, values } => {
            return setting::keep(of, name.as_deref(), values.as_deref(), cx).await;
        }
        S::CreateRole { name, options } => {
            role::create(name, options, cx).await?;
            return Ok("CREATE ROLE");
        }
        S::AlterRole { role, options } => role::alter(role, options, cx).await?,
        S::RenameRole { from, to } => role::rename(from, to, cx).await?,
        S::DropRoles { names, if_exists } => {
            drop_roles(names, *if_exists, cx).await?;
            return Ok("DROP ROLE");
        }
        S::DropOwned { roles, cascade } => {
            drop_owned(roles, *cascade, cx).await?;
            return Ok("DROP OWNED");
        }
        S::ReassignOwned { roles, to } => {
            owner::reassign(roles, to, cx).await?;
            return Ok("REASSIGN OWNED");
        }
    }
    Ok("ALTER ROLE")
}

async fn read_by_us(definition: &DdlStatement, cx: &mut ExecContext<'_>) -> Result<String> {
    let tag = match definition {
        DdlStatement::CreateDatabase { name, owner, options } => {
            database::create(name, owner.as_ref(), options, cx).await?
        }
        DdlStatement::CreateTablespace(create) => {
            tablespace::create(create, cx).await.map(|()| "CREATE TABLESPACE")?
        }
        DdlStatement::Restore(what) => Box::pin(restore::run(what, cx)).await?,
        DdlStatement::CreateView(create) => view::create(create, cx).await.map(|()| "CREATE VIEW")?,
        DdlStatement::CreateTable(create) => {
            super::tablespace::regions::defer(cx);
            let created = Box::pin(table::create(create, cx)).await;
            Box::pin(super::tablespace::regions::resume(cx, created)).await.map(|()| create.tag())?
        }
        DdlStatement::CreateForeign(create) => {
            Box::pin(foreign_data::create(create, cx)).await.map(|()| create.tag())?
        }
        DdlStatement::CreateTableAs(create) => {
            return create_as::create(create, Default::default(), &[], cx).await;
        }
        DdlStatement::CreateSchema { schema, elements } => {
            Box::pin(filled_schema(schema, elements, cx)).await.map(|()| "CREATE SCHEMA")?
        }
        DdlStatement::CreateSequence { name, temporary, unlogged, if_not_exists, options } => {
            sequence::create(name, (*temporary, *unlogged), *if_not_exists, options, cx).await?
        }
        DdlStatement::CreateEnum { name, labels } => {
            create_enum(name, labels, cx).await.map(|()| "CREATE TYPE")?
        }
        DdlStatement::CreateComposite { name, attributes } => {
            composite::create(name, attributes, cx).await.map(|()| "CREATE TYPE")?
        }
        DdlStatement::CreateDomain(create) => create_domain(create, cx).await.map(|()| "CREATE DOMAIN")?,
        DdlStatement::CreateRange { name, parameters } => {
            range::create(name, parameters, cx).await.map(|()| "CREATE TYPE")?
        }
        DdlStatement::CreateAggregate(create) => {
            aggregate::create(create, cx).await.map(|()| "CREATE AGGREGATE")?
        }
        DdlStatement::CreateCollation { name, if_not_exists, parameters } => {
            collation::create(name, *if_not_exists, parameters, cx).await.map(|()| "CREATE COLLATION")?
        }
        DdlStatement::Alter { kind, name, if_exists, only, actions } => {
            alter_object(*kind, name, *if_exists, *only, actions, cx).await?;
            return Ok(format!("ALTER {}", kind.tag()));
        }
        DdlStatement::Drop { kind, concurrently, if_exists, names, cascade, .. } => {
            if *concurrently {
                await_users(names, *cascade, cx).await?;
            }
            return drop::objects(*kind, *if_exists, names, *cascade, cx).await;
        }
        DdlStatement::Comment { on, text } => {
            comment::set(on, text.as_ref(), cx).await.map(|()| "COMMENT")?
        }
        DdlStatement::CreatePublication(create) => {
            Box::pin(super::publication::create(create, cx)).await.map(|()| "CREATE PUBLICATION")?
        }
        DdlStatement::CreateCast(create) => cast::create(create, cx).await.map(|()| "CREATE CAST")?,
        DdlStatement::DropCast { source, target, if_exists, cascade } => {
            cast::drop(source, target, *if_exists, *cascade, cx).await.map(|()| "DROP CAST")?
        }
        DdlStatement::OperatorFamily(name, action) => {
            Box::pin(super::operator_family::run(name, action, cx)).await?
        }
        DdlStatement::Operator(statement) => Box::pin(operator::run(statement, cx)).await?,
        DdlStatement::CreateEventTrigger(create) => {
            event_trigger::create(create, cx).await.map(|()| "CREATE EVENT TRIGGER")?
        }
        DdlStatement::CreateSubscription(create) => {
            Box::pin(super::subscription::create(create, cx)).await.map(|()| "CREATE SUBSCRIPTION")?
        }
        DdlStatement::CreateTextSearch(create) => text_search::create(create, cx).await?,
        DdlStatement::DropAbsent(drop) => return absent::drop(drop, cx),
        DdlStatement::CreateExtension(create) => {
            extension::create(create, cx).await.map(|()| "CREATE EXTENSION")?
        }
        DdlStatement::CreateFunction(create) => {
            language::require_usage(create.language, cx)?;
            function::create(create, cx).await?;
            if create.is_procedure { "CREATE PROCEDURE" } else { "CREATE FUNCTION" }
        }
        DdlStatement::AlterRoutine { kind, name, action } => {
            routine::alter(*kind, name, action, cx).await?;
            return Ok(format!("ALTER {}", kind.word().to_uppercase()));
        }
        DdlStatement::DropRoutine { kind, routines, if_exists, cascade } => {
            routine::drop(*kind, routines, *if_exists, *cascade, cx).await?;
            return Ok(format!("DROP {}", kind.word().to_uppercase()));
        }
        DdlStatement::CreateTrigger(create) => {
            trigger::create(create, cx).await.map(|()| "CREATE TRIGGER")?
        }
        DdlStatement::RenameTrigger { name, table, to } => {
            trigger::cloned::rename(name, table, to, cx).await.map(|()| "ALTER TRIGGER")?
        }
        DdlStatement::DropTrigger { name, table, if_exists } => {
            trigger::drop(name, table, *if_exists, cx).await.map(|()| "DROP TRIGGER")?
        }
        DdlStatement::Rule(statement) => rule::run(statement, cx).await.map(|()| statement.tag())?,
        DdlStatement::CreatePolicy(create) => policy::create(create, cx).await.map(|()| "CREATE POLICY")?,
        DdlStatement::AlterPolicy { name, table, rename, terms } => {
            policy::alter(name, table, rename.as_ref(), terms, cx).await.map(|()| "ALTER POLICY")?
        }
        DdlStatement::DropPolicy { name, table, if_exists } => {
            policy::drop(name, table, *if_exists, cx).await.map(|()| "DROP POLICY")?
        }
        DdlStatement::CreateStatistics(create) => {
            statistics::create(create, cx).await.map(|()| "CREATE STATISTICS")?
        }
        DdlStatement::AlterStatistics { name, if_exists, change } => {
            statistics::alter(name, *if_exists, change, cx).await.map(|()| "ALTER STATISTICS")?
        }
        DdlStatement::DropStatistics { names, if_exists } => {
            statistics::drop(names, *if_exists, cx).await.map(|()| "DROP STATISTICS")?
        }
        DdlStatement::CreateSaga(_) | DdlStatement::Do(_) => {
            return Err(SqlError::internal("no change of the catalog"));
        }
        DdlStatement::LargeObject { number, change } => large_object::change(number, change, cx).await?,

        DdlStatement::Reindex { what, name, concurrently, tablespace } => {
            index::reindex::run(*what, name, *concurrently, tablespace.as_deref(), cx)
                .await
                .map(|()| "REINDEX")?
        }
        DdlStatement::Cluster { table, index } => {
            cluster::table(table.as_ref(), index.as_ref(), cx).await.map(|()| "CLUSTER")?
        }
        DdlStatement::Refresh { name, concurrently, with_data } => {
            create_as::refresh(name, *concurrently, *with_data, cx).await?
        }
    };
    Ok(tag.into())
}

/// CREATE SCHEMA with elements.
async fn filled_schema(create: &Statement, elements: &[Statement], cx: &mut ExecContext<'_>) -> Result<()> {
    // They happen together: none of them can leave work for later.
    cx.txn.steps = Steps::One;
    run_within(create, cx).await?;
    let (oid, info) = schema::session_within(create, cx)?;
    for element in elements {
        schema::reject_elsewhere(element, oid, cx)?;
        run_within(element, &mut cx.with_info(&info)).await?;
    }
    Ok(())
}

/// `run` for a statement inside another.
fn run_within<'f>(
    statement: &'f Statement,
    cx: &'f mut ExecContext<'_>,
) -> Pin<Box<dyn Future<Output = Result<String>> + Send + 'f>> {
    Box::pin(run(statement, cx))
}

async fn alter_object(
    kind: ObjectKind,
    name: &ObjectName,
    if_exists: bool,
    only: bool,
    actions: &[AlterAction],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let first = actions.first().ok_or_else(|| SqlError::internal("ALTER without an action"));
    match kind {
        ObjectKind::Schema => schema::alter(name, first?, cx).await,
        ObjectKind::Database => database::alter(name, first?, cx).await,
        ObjectKind::Tablespace => tablespace::alter(name, first?, cx).await,
        ObjectKind::Publication => Box::pin(super::publication::alter(name, first?, cx)).await,
        ObjectKind::Saga => saga::alter(name, if_exists, first?, cx).await,
        ObjectKind::Collation => collation::alter(name, first?, cx).await,
        ObjectKind::ForeignDataWrapper | ObjectKind::ForeignServer => {
            Box::pin(foreign_data::alter(kind, name, first?, cx)).await
        }
        ObjectKind::EventTrigger => event_trigger::alter(name, first?, cx).await,
        ObjectKind::Subscription => Box::pin(super::subscription::alter(name, first?, cx)).await,
        ObjectKind::TextSearchConfiguration | ObjectKind::TextSearchDictionary => {
            text_search::alter(kind, name, first?, cx).await
        }
        ObjectKind::Extension => extension::alter(name, first?, cx).await,
        ObjectKind::Type | ObjectKind::Domain => types::alter(kind, name, actions, only, cx).await,
        _ => Box::pin(alter::relation(kind, name, if_exists, only, actions, cx)).await,
    }
}

/// The first words of a statement, for errors.
fn statement_kind(ast: &Ast) -> String {
    ast.to_string().split_whitespace().take(2).collect::<Vec<_>>().join(" ").to_uppercase()
}
