//! Which files of a data directory are encrypted. A file of the operator's that lies beside them is left alone.

use encryption::Mode;
use std::path::Path;

/// A `storage::vfs::Layout`. The temporary file of `replace_file` has the mode of the file that it becomes.
pub(super) fn mode(relative: &Path) -> Option<Mode> {
    let mut names = relative.iter().map(|name| name.to_str().unwrap_or_default());
    let mut next = || names.next().map(|name| name.strip_suffix(".tmp").unwrap_or(name));
    match (next()?, next()) {
        (_, Some("LOCK" | "lost+found")) => None,
        ("log", _) | ("btree", Some("pages")) => Some(Mode::Overwrite),
        ("lsm" | "btree" | "vector" | "snapshot" | "history", _)
        | ("certs", None | Some("server.key" | "server"))
        | ("NODE" | "join-token" | "postgres-password", None) => Some(Mode::Append),
        _ => None,
    }
}
