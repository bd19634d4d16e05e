//! ALTER SYSTEM, and how a session follows the defaults that it changes.

use sql_catalog::settings::{self, Defaults, joined};
use sql_state::log::audit::{self, Audit, Entry};
use sql_state::shared::system::Alteration;
use sql_syntax::{AlterSystem, Statement};
use sql_types::{Result, SqlError, SqlState};

use super::{Outcome, done};
use crate::session::lifecycle::Session;

const TAG: &str = "ALTER SYSTEM";

impl Session {
    pub(super) async fn alter_system(
        &mut self,
        statement: &Statement,
        alter: &AlterSystem,
    ) -> Result<Outcome> {
        self.node.await_failover(&self.entry.handle).await?;
        let (info, mut audit) = (self.info()?, Audit::default());
        let alteration = self.alteration(alter);
        if let Some(entry) = Entry::begin(statement, &info) {
            audit.add(entry, &alteration.as_ref().map(|_| TAG.to_owned()).map_err(SqlError::clone));
        }
        let node = &self.node;
        let stores = match node.peers.all() {
            Some(all) => all.alter_system(alteration?),
            None => Box::pin(node.system.alter(node.db.clone(), alteration?)),
        };
        audit.presume(audit::Outcome::Unknown);
        let stored = self.await_own_commit(stores).await;
        audit.settle(audit::Outcome::of_commit(&stored));
        stored.and_then(|()| done(TAG))
    }

    /// With PostgreSQL's errors, in its order.
    fn alteration(&mut self, alter: &AlterSystem) -> Result<Alteration> {
        self.txn.require_own_transaction(TAG)?;
        let AlterSystem::One { name, values } = alter else {
            self.require_superuser("perform ALTER SYSTEM RESET ALL")?;
            return Ok(Alteration::ResetAll);
        };
        let value = values.as_ref().map(|values| joined(name, values)).transpose()?;
        self.require_superuser(&format!("set parameter \"{name}\""))?;
        let lower = name.to_lowercase();
        // What another build has stored can be removed, whatever this one thinks of it.
        if value.is_none() && self.node.system.stored().contains_key(&lower) {
            return Ok(Alteration::Reset(lower));
        }
        // A name with a dot exists once the session has a value for it.
        self.settings.show(name).map_err(|_| settings::unknown(name))?;
        Defaults::check_name(name)?;
        let Some(value) = value else { return Ok(Alteration::Reset(lower)) };
        Defaults::check(name, &value)?;
        if value.contains('\n') {
            let message = "parameter value for ALTER SYSTEM must not contain a newline";
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        Ok(Alteration::Set { name: lower, value })
    }

    /// Between transactions: takes over what a reload has changed.
    pub(in crate::session) fn follow_defaults(&mut self) {
        if self.defaults_seen.is_some_and(|seen| seen != self.node.system.version()) {
            let (version, defaults) = self.node.system.defaults();
            self.settings.follow_defaults(&defaults);
            self.defaults_seen = Some(version);
        }
    }
}
