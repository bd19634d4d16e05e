//! `CONNECTION LIMIT` of roles and databases. A login costs the same however many sessions there are.

use super::{SessionEntry, Sessions};
use rustc_hash::FxHashMap;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A list of the cluster's sessions is reused for this long for each session in it, which is several times what it costs.
const REUSE_PER_SESSION: Duration = Duration::from_micros(20);

/// A role or a database that a client logs in to.
#[derive(Clone, Copy, Debug)]
pub struct Limited<'n> {
    pub oid: Oid,
    pub name: &'n str,
    /// `None`: any number of sessions.
    pub limit: Option<usize>,
}

/// Sessions of clients. No count is 0.
#[derive(Default)]
pub(super) struct LoginCounts {
    by_role: FxHashMap<Oid, usize>,
    by_database: FxHashMap<Oid, usize>,
}

/// Those of the other nodes.
pub(super) struct RemoteCounts {
    counts: Arc<LoginCounts>,
    valid_until: Instant,
}

impl LoginCounts {
    fn add(&mut self, role: Oid, database: Oid) {
        *self.by_role.entry(role).or_default() += 1;
        *self.by_database.entry(database).or_default() += 1;
    }

    pub(super) fn remove(&mut self, role: Oid, database: Oid) {
        for (counts, oid) in [(&mut self.by_role, role), (&mut self.by_database, database)] {
            match counts.get_mut(&oid) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(counts.remove(&oid)),
            }
        }
    }
}

impl Limited<'_> {
    fn check(&self, kind: &str, counts: [&FxHashMap<Oid, usize>; 2]) -> Result<()> {
        let sessions: usize = counts.iter().filter_map(|counts| counts.get(&self.oid)).sum();
        if self.limit.is_none_or(|limit| sessions < limit) {
            return Ok(());
        }
        let message = format!("too many connections for {kind} \"{}\"", self.name);
        Err(SqlError::new(SqlState::TOO_MANY_CONNECTIONS, message))
    }
}

impl SessionEntry {
    /// Counts a client's session for its role and its database; 53300 if one of them has reached its limit.
    pub fn count_login(&mut self, role: Limited<'_>, database: Limited<'_>) -> Result<()> {
        let has_limit = role.limit.is_some() || database.limit.is_some();
        let remote = if has_limit { self.sessions.remote_logins()? } else { Arc::default() };
        let local = &mut self.sessions.table.write().logins;
        role.check("role", [&local.by_role, &remote.by_role])?;
        database.check("database", [&local.by_database, &remote.by_database])?;
        local.add(role.oid, database.oid);
        self.login = Some((role.oid, database.oid));
        Ok(())
    }
}

impl Sessions {
    fn remote_logins(&self) -> Result<Arc<LoginCounts>> {
        let Some(all_nodes) = self.all_nodes() else { return Ok(Arc::default()) };
        if let Some(known) = &*self.remote_logins.lock()
            && Instant::now() < known.valid_until
        {
            return Ok(known.counts.clone());
        }
        // A session that ends here while the list is made must not pass for another node's.
        let were_here: rustc_hash::FxHashSet<i32> = self.table.read().by_pid.keys().copied().collect();
        let (sessions, mut counts) = (all_nodes.activity()?, LoginCounts::default());
        for (pid, session) in &sessions {
            if session.client.is_some() && !were_here.contains(pid) && self.find(*pid).is_none() {
                counts.add(session.role, session.database);
            }
        }
        let reuse = REUSE_PER_SESSION * u32::try_from(sessions.len()).unwrap_or(u32::MAX);
        let counts = Arc::new(counts);
        *self.remote_logins.lock() =
            Some(RemoteCounts { counts: counts.clone(), valid_until: Instant::now() + reuse });
        Ok(counts)
    }
}
