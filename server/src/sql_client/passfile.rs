//! The password file, `~/.pgpass` (PostgreSQL 15, 34.16). Its lines are `host:port:database:user:password`.

use super::parameters::{DEFAULT_HOST, Host};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// As in libpq, an unreadable file has no passwords, and one that others can access is ignored with a warning.
pub(super) fn password(file: &Path, host: &Host, database: &str, user: &str) -> Option<String> {
    let metadata = file.metadata().ok()?;
    if !metadata.is_file() || metadata.permissions().mode() & 0o077 != 0 {
        let path = file.display();
        let _ = writeln!(std::io::stderr(), "phantomdb: {path} is ignored: it must be a file with mode 0600");
        return None;
    }
    let (bytes, port) = (std::fs::read(file).ok()?, host.port.to_string());
    let text = String::from_utf8_lossy(&bytes);
    let is_local = host.is_socket() || host.name == DEFAULT_HOST;
    text.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let at = |name: &str| password_in(line, [name, port.as_str(), database, user]);
        at(&host.name).or_else(|| at("localhost").filter(|_| is_local))
    })
}

fn password_in(mut line: &str, wanted: [&str; 4]) -> Option<String> {
    for value in wanted {
        let (field, rest) = take_field(line);
        line = rest.filter(|_| field == value || line.starts_with("*:"))?;
    }
    Some(take_field(line).0)
}

/// Returns the first field without its escapes, and what follows its colon if it has one.
fn take_field(line: &str) -> (String, Option<&str>) {
    let (mut chars, mut field) = (line.chars(), String::new());
    loop {
        match chars.next() {
            None => return (field, None),
            Some(':') => return (field, Some(chars.as_str())),
            Some('\\') => field.push(chars.next().unwrap_or('\\')),
            Some(other) => field.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_matches_by_values_and_wildcards() {
        for (line, expected) in [
            (r"\:\:1:5432:shop:ann:a\:b\\c:rest", Some(r"a:b\c")),
            ("*:*:*:*: p ", Some(" p ")),
            ("*:*:*:bob:p", None),
            (r"\*:*:*:*:p", None),
            ("*:*:*:ann", None),
        ] {
            assert_eq!(password_in(line, ["::1", "5432", "shop", "ann"]).as_deref(), expected, "{line}");
        }
    }
}
