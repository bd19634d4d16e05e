//! CREATE SUBSCRIPTION, and the actions that only ALTER SUBSCRIPTION has.

use super::{DdlStatement, Parameters, parameters};
use crate::cursor::Cursor;
use sql_types::Result;

#[derive(Clone, Debug)]
pub struct CreateSubscription {
    pub name: String,
    pub connection: String,
    pub publications: Vec<String>,
    pub options: Parameters,
}

#[derive(Clone, Debug)]
pub enum SubscriptionChange {
    Enable,
    Disable,
    Connection(String),
    Set(Parameters),
    Skip(Parameters),
    Refresh(Parameters),
    Publications(PublicationsChange, Vec<String>, Parameters),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublicationsChange {
    Set,
    Add,
    Drop,
}

/// The option is on by default. An invalid value is reported when the statement runs.
fn is_on(options: &Parameters, name: &str) -> bool {
    matches!(options.flag(name), Ok(None | Some(true)))
}

impl CreateSubscription {
    pub fn creates_slot(&self) -> bool {
        is_on(&self.options, "connect") && is_on(&self.options, "create_slot")
    }
}

impl SubscriptionChange {
    /// Returns the command as messages name it, if it connects to the publisher.
    pub fn connecting_command(&self) -> Option<&'static str> {
        match self {
            SubscriptionChange::Set(options) if options.has("failover") => {
                Some("ALTER SUBSCRIPTION ... SET (failover)")
            }
            _ => self.refreshing_command(),
        }
    }

    /// Returns the command as messages name it, if it fetches the publisher's list of tables.
    pub fn refreshing_command(&self) -> Option<&'static str> {
        match self {
            SubscriptionChange::Refresh(_) => Some("ALTER SUBSCRIPTION ... REFRESH"),
            SubscriptionChange::Publications(.., options) if is_on(options, "refresh") => {
                Some("ALTER SUBSCRIPTION with refresh")
            }
            _ => None,
        }
    }
}

fn with(c: &mut Cursor<'_>) -> Result<Parameters> {
    if c.take(&["with"]) { parameters::list(c) } else { Ok(Parameters::default()) }
}

/// Parses what follows CREATE SUBSCRIPTION.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.name()?;
    c.expect(&["connection"])?;
    let connection = c.string()?;
    c.expect(&["publication"])?;
    let (publications, options) = (c.names()?, with(c)?);
    Ok(DdlStatement::CreateSubscription(CreateSubscription { name, connection, publications, options }))
}

/// Parses what follows the name in ALTER SUBSCRIPTION.
pub(super) fn change(c: &mut Cursor<'_>) -> Result<SubscriptionChange> {
    let verbs = [
        ("set", PublicationsChange::Set),
        ("add", PublicationsChange::Add),
        ("drop", PublicationsChange::Drop),
    ];
    if let Some((_, how)) = verbs.into_iter().find(|(verb, _)| c.take(&[*verb, "publication"])) {
        return Ok(SubscriptionChange::Publications(how, c.names()?, with(c)?));
    }
    Ok(if c.take(&["enable"]) {
        SubscriptionChange::Enable
    } else if c.take(&["disable"]) {
        SubscriptionChange::Disable
    } else if c.take(&["connection"]) {
        SubscriptionChange::Connection(c.string()?)
    } else if c.take(&["set"]) {
        SubscriptionChange::Set(parameters::list(c)?)
    } else if c.take(&["skip"]) {
        SubscriptionChange::Skip(parameters::list(c)?)
    } else {
        c.expect(&["refresh", "publication"])?;
        SubscriptionChange::Refresh(with(c)?)
    })
}
