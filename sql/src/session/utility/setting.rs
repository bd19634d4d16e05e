//! SET, RESET, SHOW: settings, and those that are state of the transaction or the role.

use sql_bind::bind::Names;
use sql_catalog::privilege::disclosure::{Source, require_examine};
use sql_catalog::settings::{self, joined};
use sql_syntax::{Isolation, SetScope, TransactionModes};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

use super::{Outcome, done};
use crate::session::lifecycle::Session;
use crate::session::portals::PortalState;
use crate::session::transaction::GUARD;

impl Session {
    pub(super) fn set(&mut self, scope: SetScope, name: &str, values: Option<&[String]>) -> Result<Outcome> {
        let local = scope == SetScope::Local;
        if local && !self.txn.in_block() {
            self.warn(
                SqlState::NO_ACTIVE_SQL_TRANSACTION,
                "SET LOCAL can only be used in transaction blocks",
            );
        }
        let mut value = values.map(|values| joined(name, values)).transpose()?;
        if self.set_special(name, value.as_deref(), local)? {
            return done("SET");
        }
        if name.eq_ignore_ascii_case("default_tablespace") {
            self.check_default_tablespace(value.as_deref().unwrap_or_default())?;
        }
        if let Some(value) =
            value.as_mut().filter(|_| name.eq_ignore_ascii_case("default_text_search_config"))
        {
            let info = self.info()?;
            *value = Names { catalog: &info.catalog, session: &info }.resolved_setting(name, value)?;
        }
        let source = self.source();
        self.settings.set(name, value.as_deref(), local, source)?;
        done("SET")
    }

    fn check_default_tablespace(&mut self, name: &str) -> Result<()> {
        if name.is_empty() || self.info()?.catalog.tablespace_named(name).is_some() {
            return Ok(());
        }
        let message = format!("invalid value for parameter \"default_tablespace\": \"{name}\"");
        Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
            .with_detail(format!("Tablespace \"{name}\" does not exist.")))
    }

    /// Settings that are state of the transaction or the role; says whether `name` is one.
    pub(in crate::session) fn set_special(
        &mut self,
        name: &str,
        value: Option<&str>,
        local: bool,
    ) -> Result<bool> {
        let modes = match name.to_ascii_lowercase().as_str() {
            "transaction_isolation" => TransactionModes {
                isolation: Some(match value {
                    Some(text) => parse_isolation(text)?,
                    None => self.settings.live().default_isolation,
                }),
                ..TransactionModes::default()
            },
            "transaction_read_only" => TransactionModes {
                read_only: Some(self.boolean(name, value)?),
                ..TransactionModes::default()
            },
            "transaction_deferrable" => TransactionModes {
                deferrable: Some(self.boolean(name, value)?),
                ..TransactionModes::default()
            },
            GUARD => {
                self.txn.is_guarded = self.boolean(name, value)? && self.txn.in_block();
                return Ok(true);
            }
            "role" => return self.change_role(value, local).map(|()| true),
            "session_authorization" => return self.change_authorization(value, local).map(|()| true),
            _ => return Ok(false),
        };
        self.apply_modes(&modes)?;
        Ok(true)
    }

    pub(super) fn boolean(&self, name: &str, value: Option<&str>) -> Result<bool> {
        let Some(value) = value else { return Ok(false) };
        settings::boolean(value).ok_or_else(|| {
            SqlError::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("parameter \"{name}\" requires a Boolean value"),
            )
        })
    }

    pub(super) fn reset(&mut self, name: Option<&str>) -> Result<Outcome> {
        match name {
            None => self.settings.reset_all(),
            Some(name) => {
                if !self.set_special(name, None, false)? {
                    let source = self.source();
                    self.settings.set(name, None, false, source)?;
                }
            }
        }
        done("RESET")
    }

    pub(super) fn show(&mut self, name: Option<&str>) -> Result<Outcome> {
        let info = self.info()?;
        let rows = match name {
            Some(name) => {
                require_examine(&info.catalog, info.role, name)?;
                vec![vec![Datum::text(self.show_value(name)?)]]
            }
            None => self
                .settings
                .all()
                .into_iter()
                .filter(|(name, _)| info.viewer(&info.catalog).may_see(Source::Setting(name)))
                .map(|(name, value)| {
                    let value = self.txn.modes.setting(&name).map_or(value, str::to_owned);
                    let description = settings::find(&name).map_or("", |id| id.definition().description);
                    vec![Datum::text(name), Datum::text(value), Datum::text(description)]
                })
                .collect(),
        };
        Ok(Outcome::Next(PortalState::of_rows(rows.into_iter().collect(), "SHOW".to_owned())))
    }

    pub(super) fn show_value(&self, name: &str) -> Result<String> {
        if name.eq_ignore_ascii_case(GUARD) {
            return Ok(if self.txn.is_guarded { "on" } else { "off" }.to_owned());
        }
        match self.txn.modes.setting(&name.to_ascii_lowercase()) {
            Some(value) => Ok(value.to_owned()),
            None => self.settings.show(name),
        }
    }
}

fn parse_isolation(text: &str) -> Result<Isolation> {
    let all = [
        Isolation::Serializable,
        Isolation::RepeatableRead,
        Isolation::ReadCommitted,
        Isolation::ReadUncommitted,
    ];
    all.into_iter().find(|level| level.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
        SqlError::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("invalid value for parameter \"transaction_isolation\": \"{text}\""),
        )
        .with_hint("Available values: serializable, repeatable read, read committed, read uncommitted.")
    })
}
