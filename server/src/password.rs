//! The password of `postgres`, made by the first start that asks clients for one.

use crate::inside::Inside;
use crate::tls::write_private;
use sql::node::SqlNode;
use sql::shared::Sessions;
use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

/// 32 letters and digits: each is 5 bits.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
const LENGTH: usize = 24;
const FILE: &str = "postgres-password";

/// Makes a password when no superuser has one, so that nobody could manage the server: on the first start, after one that
/// was interrupted, after a time without passwords. It is in its file before it holds, so a crash cannot lose it.
pub(crate) async fn ensure(
    node: &Arc<SqlNode>,
    sessions: &Arc<Sessions>,
    data_dir: &Path,
) -> Result<Option<String>, String> {
    let failed = |error| format!("the password of the first superuser: {error}");
    let mut inside = Inside::open(node, sessions).map_err(failed)?;
    let known = "SELECT FROM pg_authid WHERE rolsuper AND rolcanlogin AND rolpassword IS NOT NULL LIMIT 1";
    if inside.execute(known).await.map_err(failed)? > 0 {
        return Ok(None);
    }
    let password = make();
    keep(data_dir, &password)?;
    inside.execute(&format!("ALTER ROLE CURRENT_USER PASSWORD '{password}'")).await.map_err(failed)?;
    Ok(Some(password))
}

fn make() -> String {
    let random: [u8; LENGTH] = rand::random();
    random.iter().map(|b| char::from(ALPHABET[usize::from(b % 32)])).collect()
}

/// Puts it into its file, durably and at once.
fn keep(data_dir: &Path, password: &str) -> Result<(), String> {
    let (file, new) = (data_dir.join(FILE), data_dir.join("postgres-password.new"));
    write_private(&new, format!("{password}\n").as_bytes())
        .and_then(|()| fs::rename(&new, &file))
        .and_then(|()| File::open(data_dir)?.sync_all())
        .map_err(|error| format!("cannot write {}: {error}", file.display()))
}
