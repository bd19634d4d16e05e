//! The password of the first superuser: supplied or generated at the first start that requires passwords, or reset by an operator.
//!
//! `phantomdb reset-access` only leaves the empty file `RESET-ACCESS` in the directory of a stopped node, because a member cannot
//! commit alone. The node resets the role after its next start, in a cluster through the leader. It removes the file last, so a crash
//! repeats the reset.

use crate::config::Config;
use crate::role::{Role, Services};
use crate::start::{StartError, failed, print};
use sql::Oid;
use sql::catalog::{Descriptor, RoleDescriptor};
use sql::node::SqlNode;
use sql::session::Session;
use sql::session::run::any_catalog;
use sql::shared::Sessions;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::vfs::{RealVfs, Vfs, replace_file, unless_gone};
use tokio_util::task::AbortOnDropHandle;

/// 32 letters and digits: each is 5 bits.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
const LENGTH: usize = 24;
pub(crate) const FILE: &str = "postgres-password";
const RESET: &str = "RESET-ACCESS";
const RESET_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Sets a password if no superuser has one, since nobody could manage the server otherwise: on the first start, after an
/// interrupted start, or after running without passwords. Returns the password if it was generated. It is then written to its
/// file before it takes effect, so a crash cannot lose it.
pub(crate) async fn ensure(
    node: &Arc<SqlNode>,
    sessions: &Arc<Sessions>,
    config: &Config,
) -> Result<Option<String>, String> {
    let failed = |error| format!("the password of the first superuser: {error}");
    if !is_needed(node).map_err(failed)? {
        if config.first_password.is_some() {
            tracing::info!("the given password is not used: it is only for the first start");
        }
        return Ok(None);
    }
    let password = match &config.first_password {
        Some(given) => {
            remove(&config.data_dir, FILE)?;
            given.text().to_owned()
        }
        None => {
            let made = make();
            keep(&config.data_dir, &made)?;
            made
        }
    };
    let verifier = verifier(&password);
    let set = |role: &mut RoleDescriptor| role.verifier = Some(verifier.clone());
    let database = any_catalog(node).map_err(failed)?.database;
    Session::change_first_superuser(node, sessions, database, &set).await.map_err(failed)?;
    Ok(config.first_password.is_none().then_some(password))
}

/// A first superuser that an operator has disabled gets no password.
fn is_needed(node: &SqlNode) -> sql::Result<bool> {
    let catalog = any_catalog(node)?;
    let is_superuser = |role: &RoleDescriptor| role.superuser && role.login;
    // The guard for the last superuser lets another one expire, because it relies on this. The first one's password is never replaced.
    let counts = |role: &RoleDescriptor| {
        role.oid == Oid::BOOTSTRAP_ROLE || role.valid_until.is_none_or(|until| sql::types::now() < until)
    };
    let has_password = |object: &Arc<Descriptor>| match &**object {
        Descriptor::Role(role) => is_superuser(role) && role.verifier.is_some() && counts(role),
        _ => false,
    };
    Ok(catalog.role_by_oid(Oid::BOOTSTRAP_ROLE).is_some_and(is_superuser)
        && !catalog.objects().any(has_password))
}

/// `phantomdb reset-access`. It reads no encrypted file, and so needs no key.
pub(crate) fn request_reset(dir: &Path) -> Result<(), StartError> {
    if !dir.join("STORE").try_exists().map_err(failed)? {
        return Err(failed(format!("{} is not a data directory", dir.display())));
    }
    let lock = RealVfs.lock(&dir.join("LOCK"));
    let _lock = lock.map_err(|error| failed(format!("the node must be stopped: {error}")))?;
    replace_file(&RealVfs, &dir.join(RESET), &[]).map_err(failed)?;
    remove(dir, FILE).map_err(StartError)?;
    print(&format!(
        "Start the node. It makes the role postgres a superuser that can log in, and writes its new password to {}\n",
        dir.join(FILE).display()
    ));
    Ok(())
}

/// Does the reset that was requested, if any. A node that is alone has made its first attempt on return, and the task makes all others.
pub(crate) async fn reset_if_requested(role: Arc<Role>) -> AbortOnDropHandle<()> {
    let (mut is_pending, mut last_error) = (role.config.data_dir.join(RESET).exists(), None);
    if is_pending && role.node.net.is_none() {
        is_pending = attempt_reset(&role).await.is_err();
    }
    AbortOnDropHandle::new(tokio::spawn(async move {
        while is_pending {
            tokio::time::sleep(RESET_RETRY_INTERVAL).await;
            let error = attempt_reset(&role).await.err();
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                tracing::warn!(%error, "access is not reset yet");
            }
            (is_pending, last_error) = (error.is_some(), error);
        }
    }))
}

async fn attempt_reset(role: &Role) -> Result<(), String> {
    let (password, dir) = (make(), &role.config.data_dir);
    match &role.node.net {
        Some(net) => net.request_reset(verifier(&password)).await.map_err(|error| error.to_string())?,
        None => reset(role.leading(), verifier(&password)).await?,
    }
    keep(dir, &password)?;
    remove(dir, RESET)?;
    tracing::info!("access is reset, and the file {FILE} has the new password");
    Ok(())
}

/// Lets the first superuser log in with the password of a verifier. It takes the services of the meta leader.
pub(crate) async fn reset(services: Option<Arc<Services>>, verifier: String) -> Result<(), String> {
    let services = services.ok_or("the leader does not serve yet")?;
    let reset = |role: &mut RoleDescriptor| {
        (role.superuser, role.login, role.valid_until) = (true, true, None);
        role.verifier = Some(verifier.clone());
    };
    let database = any_catalog(&services.sql).map_err(|error| error.to_string())?.database;
    let changed = Session::change_first_superuser(&services.sql, &services.sessions, database, &reset).await;
    let role = changed.map_err(|error| error.to_string())?;
    tracing::warn!(role, "an operator has reset the access of the first superuser");
    Ok(())
}

fn make() -> String {
    let random: [u8; LENGTH] = rand::random();
    random.iter().map(|b| char::from(ALPHABET[usize::from(b % 32)])).collect()
}

fn verifier(password: &str) -> String {
    postgres_protocol::password::scram_sha_256(password.as_bytes())
}

/// The removal is durable on return.
fn remove(data_dir: &Path, name: &str) -> Result<(), String> {
    let removed = unless_gone(RealVfs.remove(&data_dir.join(name)));
    removed.and_then(|()| RealVfs.sync_dir(data_dir)).map_err(|error| error.to_string())
}

/// Writes the password file durably and atomically.
fn keep(data_dir: &Path, password: &str) -> Result<(), String> {
    replace_file(&RealVfs, &data_dir.join(FILE), format!("{password}\n").as_bytes())
        .map_err(|error| error.to_string())
}
