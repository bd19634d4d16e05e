//! CREATE, ALTER and DROP SUBSCRIPTION. `options` reads their parameters, `privileges` says who may run them, and `tables` follows
//! the publisher's list.
//!
//! A slot is created or dropped last, because a rollback cannot undo that.

mod options;
mod privileges;
mod tables;

pub(super) use privileges::check_owner;

use super::names::{display, fold};
use super::{change, role};
use sql_catalog::catalog::{Descriptor, SubscriptionDescriptor, SubscriptionOptions};
use sql_runtime::access::ExecContext;
use sql_runtime::access::subscription::progress::{self, Progress};
use sql_runtime::access::subscription::{Publisher, workers};
use sql_runtime::node::{ConnectionMode, SqlNode, require_format};
use sql_state::shared::Signal;
use sql_syntax::ddl::{AlterAction, CreateSubscription, Parameters, PublicationsChange, SubscriptionChange};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use txn::LockMode;

fn wrong_state(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

fn default_options(cx: &ExecContext<'_>) -> SubscriptionOptions {
    match cx.info.behavior().has_unprivileged_subscriptions {
        true => SubscriptionOptions { runs_as_table_owner: true, streaming: 'p', ..Default::default() },
        false => SubscriptionOptions::default(),
    }
}

fn set_options(it: &mut SubscriptionDescriptor, given: &Parameters, cx: &ExecContext<'_>) -> Result<()> {
    options::set(it, given)?;
    if it.options.runs_as_table_owner || it.options.failover {
        require_format(&cx.node.db, "a subscription with run_as_owner = false or failover = true")?;
    }
    privileges::check_password(it, cx)
}

pub(super) async fn create(create: &CreateSubscription, cx: &mut ExecContext<'_>) -> Result<()> {
    let start = options::Start::read(&create.options)?;
    privileges::may_create(cx)?;
    let mut new = SubscriptionDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name: create.name.clone(),
        owner: cx.info.role,
        revision: 0,
        enabled: start.enabled,
        connection: cx.node.publisher_connector()?.parse(&create.connection)?,
        publications: vec![],
        slot: Some(create.name.clone()),
        options: default_options(cx),
        comment: None,
    };
    set_options(&mut new, &create.options, cx)?;
    options::change_publications(&mut new, PublicationsChange::Set, &create.publications)?;
    change::create(cx, Descriptor::Subscription(new.clone())).await?;
    progress::put(cx, new.oid, &Progress::default())?;
    if !start.connects {
        let warning = not_connected(cx);
        cx.warning(warning);
        return Ok(());
    }
    let mut publisher = tables::refresh(&new, &create.options, cx).await?;
    if let Some(slot) = new.slot.as_ref().filter(|_| create.creates_slot()) {
        publisher.create_slot(&new, slot).await?;
        let message = format!("created replication slot \"{slot}\" on publisher");
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    }
    Ok(())
}

fn not_connected(cx: &ExecContext<'_>) -> SqlError {
    if !cx.info.behavior().has_unprivileged_subscriptions {
        let message = "tables were not subscribed, you will have to run ALTER SUBSCRIPTION ... REFRESH PUBLICATION to subscribe the tables";
        return SqlError::new(SqlState::WARNING, message);
    }
    SqlError::new(SqlState::WARNING, "subscription was created, but is not connected").with_hint(
        "To initiate replication, you must manually create the replication slot, enable the subscription, and refresh the subscription.",
    )
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = display(name);
    let mut it = cx.txn.catalog().snapshot().subscription_named(&name).cloned().ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("subscription \"{name}\" does not exist"))
    })?;
    change::require_owner(cx, "subscription", &name, it.owner)?;
    privileges::may_alter(&it, cx)?;
    let mut progress = progress::lock(cx, it.oid, LockMode::Update).await?;
    match action {
        AlterAction::Rename(to) => {
            privileges::require_create(cx)?;
            it.name = fold(to);
        }
        AlterAction::OwnerTo(owner) => {
            it.owner = role::resolve(owner, cx)?;
            check_owner(&it, cx)?;
        }
        AlterAction::Subscription(change) => apply(change, &mut it, &mut progress, cx).await?,
        _ => {
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                "a subscription has neither a schema nor parts",
            ));
        }
    }
    progress.failure.take_if(|_| it.enabled);
    it.revision += 1;
    progress::put(cx, it.oid, &progress)?;
    change::replace(cx, Descriptor::Subscription(it)).await
}

async fn apply(
    change: &SubscriptionChange,
    it: &mut SubscriptionDescriptor,
    progress: &mut Progress,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    match change {
        SubscriptionChange::Enable if it.slot.is_none() => {
            return Err(wrong_state("cannot enable subscription that does not have a slot name"));
        }
        SubscriptionChange::Enable => it.enabled = true,
        SubscriptionChange::Disable => it.enabled = false,
        SubscriptionChange::Connection(text) => {
            it.connection = cx.node.publisher_connector()?.parse(text)?;
            privileges::check_password(it, cx)?;
        }
        SubscriptionChange::Set(given) => {
            options::require_known(given, options::LASTING)?;
            set_options(it, given, cx)?;
            if given.has("failover") {
                alter_slot(it, cx).await?;
            }
        }
        SubscriptionChange::Skip(given) => progress.skip = options::skip(given, progress.applied)?,
        SubscriptionChange::Refresh(given) => {
            options::require_known(given, &["copy_data"])?;
            refresh(change, it, given, cx).await?;
        }
        SubscriptionChange::Publications(how, names, given) => {
            options::require_known(given, &["copy_data", "refresh"])?;
            given.flag("refresh").and(given.flag("copy_data"))?;
            options::change_publications(it, *how, names)?;
            refresh(change, it, given, cx).await?;
        }
    }
    Ok(())
}

async fn refresh(
    change: &SubscriptionChange,
    it: &SubscriptionDescriptor,
    given: &Parameters,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    match change.refreshing_command() {
        None => Ok(()),
        Some(_) if it.enabled => tables::refresh(it, given, cx).await.map(drop),
        Some(command) => Err(wrong_state(format!("{command} is not allowed for disabled subscriptions"))),
    }
}

async fn alter_slot(it: &SubscriptionDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    let refuse =
        |subscription| Err(wrong_state(format!("cannot set option \"failover\" for {subscription}")));
    match &it.slot {
        _ if it.enabled => refuse("enabled subscription"),
        None => refuse("a subscription that does not have a slot name"),
        Some(slot) => {
            let mut publisher = Publisher::connect(cx.node, it, ConnectionMode::Replication).await?;
            publisher.alter_slot(it, slot).await
        }
    }
}

pub(super) async fn remove(it: &SubscriptionDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    if it.slot.is_some() && cx.depth > 0 {
        let message = "DROP SUBSCRIPTION cannot be executed from a function";
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    progress::lock(cx, it.oid, LockMode::Update).await?;
    progress::remove(cx, it.oid).await?;
    change::remove(cx, &Descriptor::Subscription(it.clone())).await?;
    let Some(slot) = &it.slot else { return Ok(()) };
    let hint = "Use ALTER SUBSCRIPTION ... DISABLE to disable the subscription, and then use \
        ALTER SUBSCRIPTION ... SET (slot_name = NONE) to disassociate it from the slot.";
    drop_slot(it, slot, cx).await.map_err(|error| error.with_hint(hint))
}

async fn drop_slot(it: &SubscriptionDescriptor, slot: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut publisher = Publisher::connect(cx.node, it, ConnectionMode::Replication).await?;
    // The next worker waits for our lock before it connects.
    for (pid, _) in workers::running(&cx.info.sessions, it.oid)? {
        cx.info.sessions.signal(pid, Signal::Terminate)?;
    }
    publisher.drop_slot(slot).await?;
    let message = format!("dropped replication slot \"{slot}\" on publisher");
    cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    Ok(())
}

/// Fails with 55006 if a database has subscriptions, whose slots DROP DATABASE would leave behind.
pub fn reject_in(database: Oid, name: &str, node: &SqlNode) -> Result<()> {
    let detail = match node.catalog.snapshot(database).map_or(0, |catalog| catalog.subscriptions().count()) {
        0 => return Ok(()),
        1 => "There is 1 subscription.".to_owned(),
        count => format!("There are {count} subscriptions."),
    };
    let message = format!("database \"{name}\" is being used by logical replication subscription");
    Err(SqlError::new(SqlState::OBJECT_IN_USE, message).with_detail(detail))
}
