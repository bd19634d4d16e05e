//! Which files of a data directory are encrypted. A file of the operator's that lies beside them is left alone.

use crate::config::Options;
use encryption::Mode;
use std::path::Path;

/// A `storage::vfs::Layout`. The temporary file of `replace_file` has the mode of the file that it becomes.
pub(super) fn mode(relative: &Path) -> Option<Mode> {
    let mut names = relative.iter().map(|name| name.to_str().unwrap_or_default());
    let mut next = || names.next().map(|name| name.strip_suffix(".tmp").unwrap_or(name));
    match (next()?, next()) {
        (_, Some("LOCK" | "lost+found")) => None,
        ("log", Some(name)) if !is_log_segment(name) => None,
        ("log", _) | ("btree", Some("pages")) => Some(Mode::Overwrite),
        ("lsm" | "btree" | "vector" | "snapshot" | "history", _)
        | ("certs", None | Some("server.key" | "server" | "node.pem" | "node"))
        | ("NODE" | "join-token" | "postgres-password", None) => Some(Mode::Append),
        _ => None,
    }
}

fn is_log_segment(name: &str) -> bool {
    name.strip_suffix(".log")
        .is_some_and(|digits| digits.len() == 16 && u64::from_str_radix(digits, 16).is_ok())
}

/// Refuses what the conversion would break: an option that needs one of the files as plaintext, or a link, whose target would stay
/// plaintext or may be another program's.
pub(crate) fn check_layout(dir: &Path, options: &Options) -> Result<(), String> {
    let secrets = [
        ("certs/server.key", "tls-key", &options.tls_key),
        ("join-token", "join-token-file", &options.join_token_file),
        ("postgres-password", "password-file", &options.password_file),
    ];
    for (name, option, given) in secrets {
        let given = given.as_ref().and_then(|file| file.canonicalize().ok());
        if given.is_some() && given == dir.join(name).canonicalize().ok() {
            return Err(format!(
                "{option}: the data directory's {name} gets encrypted; keep the file elsewhere"
            ));
        }
    }
    let names = secrets.map(|(name, ..)| name).into_iter().chain(["certs", "btree/pages"]);
    match names.map(|name| dir.join(name)).find(|path| path.is_symlink()) {
        Some(link) => Err(format!("{} is a symbolic link, and cannot be encrypted", link.display())),
        None => Ok(()),
    }
}
