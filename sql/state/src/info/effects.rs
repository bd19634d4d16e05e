//! Effects that functions request of their session: kernels change nothing themselves. The session applies them when the
//! statement is done; until then later calls, and the statements of a function's body, see its settings through
//! `SessionInfo::current`.

use super::role::NONE;
use super::security_context::SecurityContext;
use super::{SessionInfo, schemas_of};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::privilege::member::is_superuser;
use sql_catalog::settings::{Live, SettingsSnapshot, take_over};
use sql_syntax::words::Ending;
use sql_types::Oid;
use sql_types::error::Notice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug)]
pub enum Effect {
    Setting(SettingChange),
    Warning(sql_types::SqlError),
    /// `pg_notify`.
    Notify {
        channel: String,
        payload: String,
    },
    Listen(Arc<str>),
    /// `None` stands for all channels.
    Unlisten(Option<Arc<str>>),
    /// `saga_start`: there is work once the transaction has committed.
    Sagas,
}

/// `set_config`: one setting's new value, checked already.
#[derive(Clone, Debug)]
pub struct SettingChange {
    pub name: String,
    pub value: String,
    /// Until the end of the transaction only.
    pub local: bool,
    /// The value is that of RESET, after which the session follows the defaults again.
    pub resets: bool,
}

/// The pending effects of a statement.
#[derive(Debug, Default)]
pub struct Effects {
    pending: parking_lot::Mutex<PendingEffects>,
    /// Of functions that have run inside an expression.
    notices: parking_lot::Mutex<Vec<Notice>>,
    /// Whether settings or notices may be pending. Every function call and statement checks this.
    has_settings: AtomicBool,
    has_notices: AtomicBool,
}

#[derive(Debug, Default)]
struct PendingEffects {
    now: EffectsMark,
    others: Vec<Effect>,
    /// The number of versions so far.
    versions: u64,
    /// Those up to this one belong to statements that have ended.
    adopted: u64,
    /// What a procedure has committed.
    committed: EffectsMark,
    /// See `SessionInfo::hold_lsn`. It comes with the start of its statement.
    held_lsn: Option<(i64, u64)>,
}

/// A position in the pending effects to roll back to.
#[derive(Clone, Debug, Default)]
pub struct EffectsMark {
    /// The newest change of each setting, in their order.
    settings: Vec<SettingChange>,
    /// The version, which changes with the settings. 0 means no changes.
    version: u64,
    others: usize,
}

impl PendingEffects {
    fn changed(&mut self) {
        self.versions += 1;
        self.now.version = if self.now.settings.is_empty() { 0 } else { self.versions };
    }

    /// Warnings survive a rollback.
    fn back_to(&mut self, mark: EffectsMark) {
        let since = self.others.split_off(mark.others.min(self.others.len()));
        self.others.extend(since.into_iter().filter(|effect| matches!(effect, Effect::Warning(_))));
        self.now = mark;
    }
}

impl Effects {
    pub fn request(&self, effect: Effect) {
        let mut pending = self.pending.lock();
        let change = match effect {
            Effect::Setting(change) => change,
            other => return pending.others.push(other),
        };
        self.has_settings.store(true, Ordering::Release);
        // As with SET, a session-level value overrides a transaction-local one.
        let stays = |old: &SettingChange| {
            !old.name.eq_ignore_ascii_case(&change.name) || (change.local && !old.local)
        };
        pending.now.settings.retain(stays);
        pending.now.settings.push(change);
        pending.changed();
    }

    pub fn take(&self) -> Vec<Effect> {
        let mut pending = self.pending.lock();
        self.has_settings.store(false, Ordering::Release);
        let versions = pending.versions;
        let PendingEffects { now, others, .. } = std::mem::replace(
            &mut *pending,
            PendingEffects { versions, adopted: versions, ..PendingEffects::default() },
        );
        now.settings.into_iter().map(Effect::Setting).chain(others).collect()
    }

    pub fn add_notice(&self, notice: Notice) {
        let mut notices = self.notices.lock();
        notices.push(notice);
        self.has_notices.store(true, Ordering::Release);
    }

    /// For a built-in function, which may run for every row where PostgreSQL folds it to a constant.
    pub fn add_notice_once(&self, notice: Notice) {
        if self.notices.lock().last().is_none_or(|last| last.error.message() != notice.error.message()) {
            self.add_notice(notice);
        }
    }

    pub fn take_notices(&self, into: &mut Vec<Notice>) {
        if self.has_notices.load(Ordering::Acquire) {
            let mut notices = self.notices.lock();
            self.has_notices.store(false, Ordering::Release);
            into.append(&mut notices);
        }
    }

    pub fn mark(&self) -> EffectsMark {
        let pending = self.pending.lock();
        EffectsMark { others: pending.others.len(), ..pending.now.clone() }
    }

    pub fn back_to(&self, mark: EffectsMark) {
        self.pending.lock().back_to(mark);
    }

    /// A procedure ends its transaction. Returns the effects to apply at commit.
    pub fn end_transaction(&self, ending: Ending) -> Vec<Effect> {
        let mut pending = self.pending.lock();
        pending.held_lsn = None;
        match ending {
            Ending::Commit => {
                pending.now.settings.retain(|change| !change.local);
                pending.changed();
                let goes_along =
                    |effect: &mut Effect| matches!(effect, Effect::Notify { .. } | Effect::Sagas);
                let announced = pending.others.extract_if(.., goes_along).collect();
                pending.committed = EffectsMark { others: pending.others.len(), ..pending.now.clone() };
                announced
            }
            Ending::Rollback => {
                let committed = pending.committed.clone();
                pending.back_to(committed);
                vec![]
            }
        }
    }
}

/// The last result of `SessionInfo::updated`. A clone of the session may be modified, so its cache starts empty.
#[derive(Debug, Default)]
pub struct CurrentCache(parking_lot::Mutex<Option<(u64, Arc<SessionInfo>)>>);

impl Clone for CurrentCache {
    fn clone(&self) -> CurrentCache {
        CurrentCache::default()
    }
}

impl SessionInfo {
    /// Keeps `pg_current_wal_lsn()` at this value for the rest of the statement. LSNs grow with time, so a follower that has caught
    /// up would otherwise seem far behind.
    pub fn hold_lsn(&self, lsn: u64) {
        self.effects.pending.lock().held_lsn = Some((self.statement_start, lsn));
    }

    pub fn held_lsn(&self) -> Option<u64> {
        let (start, lsn) = self.effects.pending.lock().held_lsn?;
        (start == self.statement_start).then_some(lsn)
    }

    /// Whether this is what `current` would return.
    pub fn is_current(&self) -> bool {
        if !self.effects.has_settings.load(Ordering::Acquire) {
            return true;
        }
        let pending = self.effects.pending.lock();
        pending.now.version == self.origin(&pending).map_or(0, |(seen, _)| *seen)
    }

    /// `changed_from`, unless the session has adopted those changes: a cursor can outlive the statement that made them.
    fn origin(&self, pending: &PendingEffects) -> Option<&(u64, Arc<SessionInfo>)> {
        self.changed_from.as_ref().filter(|(seen, _)| *seen > pending.adopted)
    }

    /// The session with the changes that the statement's functions have made so far.
    pub fn current(self: &Arc<SessionInfo>, catalog: &CatalogSnapshot) -> Arc<SessionInfo> {
        if self.is_current() { self.clone() } else { self.after(&self.effects.pending.lock(), catalog) }
    }

    /// The same for one call of many; `None` if that is this one.
    pub fn updated(&self, catalog: &CatalogSnapshot) -> Option<Arc<SessionInfo>> {
        if self.is_current() {
            return None;
        }
        let (pending, mut cached) = (self.effects.pending.lock(), self.current_cache.0.lock());
        cached.take_if(|(version, _)| *version != pending.now.version);
        Some(cached.get_or_insert_with(|| (pending.now.version, self.after(&pending, catalog))).1.clone())
    }

    fn after(&self, pending: &PendingEffects, catalog: &CatalogSnapshot) -> Arc<SessionInfo> {
        let own = || Arc::new(SessionInfo { changed_from: None, ..self.clone() });
        let base = self.origin(pending).map_or_else(own, |(_, base)| base.clone());
        if pending.now.settings.is_empty() {
            return base;
        }
        let changed = SessionInfo::clone(&base).changed(&pending.now.settings, catalog);
        Arc::new(SessionInfo { changed_from: Some((pending.now.version, base)), ..changed })
    }

    /// How long to wait for a lock, also after a `set_config` of this statement.
    pub fn lock_timeout(&self) -> Option<std::time::Duration> {
        if self.is_current() {
            return self.lock_timeout;
        }
        let pending = self.effects.pending.lock();
        let mut live = Live { lock_timeout: self.lock_timeout, ..Live::default() };
        for change in pending.now.settings.iter().filter(|it| it.name.eq_ignore_ascii_case("lock_timeout")) {
            take_over(&change.name, &change.value, &mut live, &mut SettingsSnapshot::default());
        }
        live.lock_timeout
    }

    /// The session after these changes.
    pub fn changed(mut self, changes: &[SettingChange], catalog: &CatalogSnapshot) -> SessionInfo {
        let mut shown = SettingsSnapshot::clone(&self.settings);
        let mut live =
            Live { format: self.format.clone(), lock_timeout: self.lock_timeout, ..Live::default() };
        for change in changes {
            take_over(&change.name, &change.value, &mut live, &mut shown);
            if self.security_context == SecurityContext::Session {
                self.become_other(&change.name.to_lowercase(), &change.value, catalog);
            }
        }
        if self.security_context == SecurityContext::Session {
            self.superuser = is_superuser(catalog, self.role);
            let superuser = if self.superuser { "on" } else { "off" };
            shown.set("is_superuser".to_owned(), superuser.to_owned());
        }
        self.search_path = schemas_of(catalog, &shown, self.role, &self.role_name);
        (self.format, self.lock_timeout, self.settings) = (live.format, live.lock_timeout, Arc::new(shown));
        self
    }

    fn become_other(&mut self, setting: &str, value: &str, catalog: &CatalogSnapshot) {
        let named = || catalog.role(value).map_or(Oid::NONE, |role| role.oid);
        match setting {
            "session_authorization" => {
                (self.session_role, self.session_role_name) = (named(), value.into());
                (self.role, self.role_name) = (self.session_role, self.session_role_name.clone());
            }
            "role" if value == NONE => {
                (self.role, self.role_name) = (self.session_role, self.session_role_name.clone());
            }
            "role" => (self.role, self.role_name) = (named(), value.into()),
            _ => {}
        }
    }
}
