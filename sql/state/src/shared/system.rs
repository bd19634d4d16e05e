//! The settings that ALTER SYSTEM has stored, and the defaults that clients' sessions follow.
//!
//! They are one row (`catalog::store::system_key`): a JSON object of lower-case names and values as they were written. The row is
//! read when a lease begins, and in force from then or from the next `reload` on. Gateways get copies from the meta leader.

use parking_lot::Mutex;
use sql_catalog::catalog::migrate;
use sql_catalog::catalog::store::system_key;
use sql_catalog::settings::{Defaults, Named};
use sql_catalog::txn_error;
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use txn::{LockMode, TxnDb, TxnOptions, Uncancellable, WaitPolicy};

const ROW: &str = "settings";
/// Maximum size of the row. Every session that migrates to another leader carries a copy.
const MAX_BYTES: usize = 32 << 10;

/// What ALTER SYSTEM does; names are in lower case.
pub enum Alteration {
    Set { name: String, value: String },
    Reset(String),
    ResetAll,
}

/// The ALTER SYSTEM settings of a node.
#[derive(Default)]
pub struct SystemSettings {
    state: Mutex<SystemSettingsState>,
    /// Counts the changes of `SystemSettingsState::defaults`.
    version: AtomicU64,
    /// Held from reading `SystemSettingsState::stored` over the commit to replacing it.
    writing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct SystemSettingsState {
    /// Counts the meta leader's changes of `stored` and `reloaded`.
    revision: u64,
    stored: BTreeMap<String, String>,
    /// What was stored at the last reload.
    reloaded: Named,
    /// Of `--set`.
    options: Named,
    defaults: Arc<Defaults>,
}

/// The meta leader's settings, for a gateway.
pub struct SettingsCopy {
    pub revision: u64,
    pub stored: BTreeMap<String, String>,
    pub in_force: BTreeMap<String, String>,
}

impl SystemSettings {
    pub fn copy(&self) -> SettingsCopy {
        let state = self.state.lock();
        let in_force = state.reloaded.iter().cloned().collect();
        SettingsCopy { revision: state.revision, stored: state.stored.clone(), in_force }
    }

    /// Copies may arrive in any order.
    pub fn follow(&self, copy: SettingsCopy) {
        let mut state = self.state.lock();
        if copy.revision > state.revision {
            (state.revision, state.stored) = (copy.revision, copy.stored);
            state.reloaded = copy.in_force.into_iter().collect();
            self.publish(&mut state);
        }
    }

    /// Each meta leader counts its revisions from the start.
    pub fn forget_revision(&self) {
        self.state.lock().revision = 0;
    }

    pub async fn load(db: &Arc<TxnDb>) -> Result<SystemSettings> {
        let row = db.view(db.snapshot_ts()).get(&system_key(ROW)).await.map_err(txn_error)?;
        let stored = row.map_or(Ok(BTreeMap::new()), |row| serde_json::from_slice(&row)).unwrap_or_else(|error| {
            tracing::error!(%error, "the settings of ALTER SYSTEM cannot be read: the next ALTER SYSTEM replaces them");
            BTreeMap::new()
        });
        let settings = SystemSettings::default();
        settings.state.lock().stored = stored;
        settings.state.lock().stored.iter_mut().for_each(|(name, value)| migrate::setting(name, value));
        settings.reload();
        Ok(settings)
    }

    /// Puts what is stored in force.
    pub fn reload(&self) {
        let mut state = self.state.lock();
        state.revision += 1;
        state.reloaded = state.stored.clone().into_iter().collect();
        for (name, value) in &state.reloaded {
            if let Err(error) = Defaults::check(name, value) {
                tracing::warn!(setting = name, %error, "a stored setting is not used: ALTER SYSTEM RESET removes it");
            }
        }
        self.publish(&mut state);
    }

    /// The values of `--set`, which stored ones override.
    pub fn set_options(&self, options: &[(String, String)]) {
        let mut state = self.state.lock();
        state.options = options.to_vec();
        self.publish(&mut state);
    }

    fn publish(&self, state: &mut SystemSettingsState) {
        state.defaults = Arc::new(Defaults::of(&state.options, &state.reloaded));
        self.version.fetch_add(1, Ordering::Release);
    }

    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// With their version.
    pub fn defaults(&self) -> (u64, Arc<Defaults>) {
        let state = self.state.lock();
        (self.version(), state.defaults.clone())
    }

    /// Whether in force or not.
    pub fn stored(&self) -> BTreeMap<String, String> {
        self.state.lock().stored.clone()
    }

    /// In a transaction of its own.
    pub fn alter(self: &Arc<Self>, db: Arc<TxnDb>, alteration: Alteration) -> Uncancellable<Result<()>> {
        let settings = self.clone();
        Uncancellable::new(async move {
            let _alone = settings.writing.lock().await;
            let mut stored = settings.stored();
            match alteration {
                Alteration::Set { name, value } => drop(stored.insert(name, value)),
                Alteration::Reset(name) => drop(stored.remove(&name)),
                Alteration::ResetAll => stored.clear(),
            }
            let row = encode(&stored)?;
            let mut txn = db.begin(TxnOptions::default());
            txn.start_statement();
            let key = system_key(ROW);
            txn.lock_row(&key, LockMode::Update, WaitPolicy::Wait { timeout: None })
                .await
                .map_err(txn_error)?;
            txn.put(key, row.into());
            txn.commit().await.map_err(txn_error)?;
            let mut state = settings.state.lock();
            (state.revision, state.stored) = (state.revision + 1, stored);
            Ok(())
        })
    }
}

fn encode(stored: &BTreeMap<String, String>) -> Result<Vec<u8>> {
    let row = serde_json::to_vec(stored).map_err(|error| SqlError::internal(error.to_string()))?;
    if row.len() > MAX_BYTES {
        let message = format!("the settings of ALTER SYSTEM would take more than {MAX_BYTES} bytes");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(row)
}
