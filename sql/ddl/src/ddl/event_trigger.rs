//! CREATE and ALTER EVENT TRIGGER. `tag`: the commands that fire them; `report`: what a command has done, with `subject`,
//! the objects that it names. `dispatch` runs their functions.

mod report;
mod subject;
mod tag;

pub use report::Report;
pub use tag::tag_of;

use super::names::{display, fold};
use super::{change, function, role};
use sql_catalog::catalog::{DdlEvent, Descriptor, EventTriggerDescriptor};
use sql_catalog::privilege::member::is_superuser;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, CreateEventTrigger};
use sql_syntax::words::Fires;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

fn syntax_error(message: String) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

pub(super) async fn create(create: &CreateEventTrigger, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = fold(&create.name);
    if !cx.info.superuser {
        let message = format!("permission denied to create event trigger \"{name}\"");
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
            .with_hint("Must be superuser to create an event trigger."));
    }
    let event = DdlEvent::ALL.into_iter().find(|event| event.name() == create.event);
    let event = event.ok_or_else(|| match &*create.event {
        "table_rewrite" => SqlError::not_built("the event table_rewrite"),
        other => syntax_error(format!("unrecognized event name \"{other}\"")),
    })?;
    if event == DdlEvent::Login && !create.filters.is_empty() {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "tag filtering is not supported for login event triggers",
        ));
    }
    let tags = tags(&create.filters)?;
    let function = function::find(&create.function, Some(&[]), cx)?.ok_or_else(|| {
        let message = format!("function {}() does not exist", display(&create.function));
        SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
    })?;
    if function.returns.oid != Oid::EVENT_TRIGGER {
        let message = format!("function {} must return type event_trigger", display(&create.function));
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    let (oid, database, owner) = (cx.node.next_oid().await?, cx.info.database, cx.info.role);
    let (function, fires) = (function.oid, Some(Fires::Origin));
    let trigger =
        EventTriggerDescriptor { oid, database, name, owner, event, tags, function, fires, comment: None };
    change::create(cx, Descriptor::EventTrigger(trigger)).await
}

fn tags(filters: &[(String, Vec<String>)]) -> Result<Vec<String>> {
    if let Some((other, _)) = filters.iter().find(|(variable, _)| variable != "tag") {
        return Err(syntax_error(format!("unrecognized filter variable \"{other}\"")));
    }
    if filters.len() > 1 {
        return Err(syntax_error("filter variable \"tag\" specified more than once".to_owned()));
    }
    filters.iter().flat_map(|(_, values)| values).map(|value| tag::checked(value)).collect()
}

pub(super) fn named<'c>(name: &ObjectName, cx: &'c ExecContext<'_>) -> Option<&'c EventTriggerDescriptor> {
    let name = display(name);
    cx.txn.catalog().snapshot().event_triggers().find(|trigger| trigger.name == name)
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut trigger = named(name, cx).cloned().ok_or_else(|| {
        SqlError::new(
            SqlState::UNDEFINED_OBJECT,
            format!("event trigger \"{}\" does not exist", display(name)),
        )
    })?;
    change::require_owner(cx, "event trigger", &trigger.name, trigger.owner)?;
    match action {
        AlterAction::Rename(to) => trigger.name = fold(to),
        AlterAction::Triggers { fires, .. } => trigger.fires = *fires,
        AlterAction::OwnerTo(owner) => {
            trigger.owner = role::resolve(owner, cx)?;
            require_superuser(&trigger, cx)?;
        }
        _ => return Err(syntax_error("an event trigger has neither a schema nor parts".to_owned())),
    }
    change::replace(cx, Descriptor::EventTrigger(trigger)).await
}

/// Of a new owner.
pub(super) fn require_superuser(trigger: &EventTriggerDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if is_superuser(cx.txn.catalog().snapshot(), trigger.owner) {
        return Ok(());
    }
    let message = format!("permission denied to change owner of event trigger \"{}\"", trigger.name);
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
        .with_hint("The owner of an event trigger must be a superuser."))
}
