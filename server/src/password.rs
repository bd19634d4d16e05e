//! The password of `postgres`, supplied or generated at the first start that requires passwords.

use crate::config::Config;
use crate::internal_sql::InternalSession;
use sql::node::SqlNode;
use sql::shared::Sessions;
use std::path::Path;
use std::sync::Arc;
use storage::vfs::{RealVfs, Vfs, replace_file, unless_gone};

/// 32 letters and digits: each is 5 bits.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
const LENGTH: usize = 24;
const FILE: &str = "postgres-password";

/// Sets a password if no superuser has one, since nobody could manage the server otherwise: on the first start, after an
/// interrupted start, or after running without passwords. Returns the password if it was generated. It is then written to its
/// file before it takes effect, so a crash cannot lose it.
pub(crate) async fn ensure(
    node: &Arc<SqlNode>,
    sessions: &Arc<Sessions>,
    config: &Config,
) -> Result<Option<String>, String> {
    let failed = |error| format!("the password of the first superuser: {error}");
    let mut internal_sql = InternalSession::open(node, sessions).map_err(failed)?;
    let known = "SELECT FROM pg_authid WHERE rolsuper AND rolcanlogin AND rolpassword IS NOT NULL LIMIT 1";
    if internal_sql.execute(known).await.map_err(failed)? > 0 {
        if config.first_password.is_some() {
            tracing::info!("the given password is not used: a superuser has one already");
        }
        return Ok(None);
    }
    let password = match &config.first_password {
        Some(given) => {
            forget(&config.data_dir)?;
            given.text().to_owned()
        }
        None => {
            let made = make();
            keep(&config.data_dir, &made)?;
            made
        }
    };
    // A verifier needs no escapes, and keeps the password out of whatever shows statements.
    let verifier = postgres_protocol::password::scram_sha_256(password.as_bytes());
    internal_sql.execute(&format!("ALTER ROLE CURRENT_USER PASSWORD '{verifier}'")).await.map_err(failed)?;
    Ok(config.first_password.is_none().then_some(password))
}

fn make() -> String {
    let random: [u8; LENGTH] = rand::random();
    random.iter().map(|b| char::from(ALPHABET[usize::from(b % 32)])).collect()
}

/// Removes the file of a previously generated password that is not in effect.
fn forget(data_dir: &Path) -> Result<(), String> {
    unless_gone(RealVfs.remove(&data_dir.join(FILE))).map_err(|error| error.to_string())
}

/// Writes the password file durably and atomically.
fn keep(data_dir: &Path, password: &str) -> Result<(), String> {
    replace_file(&RealVfs, &data_dir.join(FILE), format!("{password}\n").as_bytes())
        .map_err(|error| error.to_string())
}
