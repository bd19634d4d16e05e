//! The settings that change a result, with the values that a new session of each role gets in the database.
//!
//! The source may set them in its configuration, or for the database, a role or both. The target gets them for its database, or for
//! a role in it, so that its other databases are not affected.

use super::compare::Difference;
use super::server::Server;
use crate::print::say;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use std::collections::{BTreeMap, BTreeSet};
use transfer::{Cause, Result};

// Names get their lower case under the collation C, because a Turkish database has another one for `I`.

/// Lists the built-in settings that count. A setting of these categories counts unless it is known to change no result, or to be
/// handled in another way, as the locale's formats are. The third column says whether the client has hidden the server's value.
const BUILT_IN: &str = "BEGIN; RESET ALL; SET search_path = '';
    SELECT lower(name COLLATE \"C\"), reset_val, source = 'client', boot_val FROM pg_settings WHERE context IN ('user', 'superuser')
      AND category ~ '^(Client Connection Defaults|Version and Platform)' AND name <> ALL (ARRAY['check_function_bodies',
        'default_transaction_read_only', 'escape_string_warning', 'event_triggers', 'gin_pending_list_limit', 'icu_validation_level',
        'restrict_nonsystem_relation_kind', 'session_replication_role', 'synchronize_seqscans', 'temp_tablespaces'])
      AND name !~ '^(client_|default_table|default_toast|lc_|transaction_|vacuum_)|[.]|_(timeout|libraries|library_path|control_path)$';
    ROLLBACK";
/// Lists what the database and the roles set. A later row overrides an earlier one for the same role, and the role '' is everybody.
const STORED: &str = "SELECT coalesce(rolname, ''), lower(split_part(entry, '=', 1) COLLATE \"C\"), substr(entry, strpos(entry, '=') + 1)
    FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole, unnest(setconfig) AS entry
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) ORDER BY setdatabase";
const MAY_READ_FILES: &str = "SELECT has_table_privilege('pg_file_settings', 'SELECT')
    AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')";
const IN_FILES: &str =
    "SELECT lower(name COLLATE \"C\"), setting FROM pg_file_settings WHERE applied ORDER BY seqno";
/// These configure a server or one of its modules, and not a session.
const OF_SERVER: &str = "SELECT lower(name COLLATE \"C\") FROM pg_settings WHERE context <> 'user'";
/// These are carried over, but not compared, since they change no result.
const TIMEOUTS: [&str; 5] = [
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "lock_timeout",
    "statement_timeout",
    "transaction_timeout",
];
const USES_MONEY: &str = "pg_type t WHERE 'money'::regtype IN (t.oid, typelem, typbasetype)
    AND (typtype = 'd' OR t.oid IN (SELECT atttypid FROM pg_attribute))";
/// PhantomDB has only the formats of the locale C. Each expression shows whether the source's are the same.
const MONEY_FORMAT: [&str; 2] = ["lc_monetary", "(-1234.5)::money::text"];
const OTHER_FORMATS: [[&str; 2]; 2] = [
    ["lc_numeric", "to_char(1234.5, '9G999D9')"],
    ["lc_time", "to_char(date '2000-03-01', 'TMDay TMMonth')"],
];

struct Settings {
    /// The key is a role and a name. The role is empty for the value of all roles that have none of their own.
    values: BTreeMap<(String, String), String>,
    built_in: BTreeSet<String>,
    roles: BTreeSet<String>,
}

impl Settings {
    fn read(server: &mut Server) -> Result<Settings> {
        let (defaults, stored) = (server.query(BUILT_IN)?, server.query(STORED)?);
        let may_read_files = server.value(MAY_READ_FILES)? == "t";
        let files = if may_read_files { server.query(IN_FILES)? } else { Default::default() };
        let (user, of_server) = (server.value("SELECT session_user")?, server.column(OF_SERVER)?);
        let built_in = BTreeSet::from_iter(defaults.texts().map(|[name]| name.to_owned()));
        let counts = |name: &str| {
            let is_custom =
                name.contains('.') && !name.starts_with("phantom.") && !of_server.iter().any(|it| it == name);
            is_custom || built_in.contains(name) || name == "role" || TIMEOUTS.contains(&name)
        };

        let entries = files.texts().map(|[name, value]| ["", name, value]).chain(stored.texts::<3>());
        let entries = entries.filter(|[_, name, _]| counts(name));
        let mut values =
            BTreeMap::from_iter(entries.map(|[role, name, value]| (key(role, name), value.to_owned())));
        for [name, value, is_of_client, initial] in defaults.texts() {
            if is_of_client != "t" && !values.contains_key(&key(&user, name)) {
                values.insert(key("", name), value.to_owned());
            } else if may_read_files {
                values.entry(key("", name)).or_insert_with(|| initial.to_owned());
            } else if !values.contains_key(&key("", name)) {
                say(&format!(
                    "warning: the role or the URL of the import hides the setting {name} of {}",
                    server.label
                ))?;
            }
        }
        let roles = server.column("SELECT rolname FROM pg_roles UNION ALL SELECT ''")?.into_iter().collect();
        Ok(Settings { values, built_in, roles })
    }

    fn get(&self, role: &str, name: &str) -> Option<&str> {
        self.values.get(&key(role, name)).or_else(|| self.values.get(&key("", name))).map(String::as_str)
    }
}

fn key(role: &str, name: &str) -> (String, String) {
    (role.to_owned(), name.to_owned())
}

/// A setting that has another value on each side.
struct Mismatch {
    role: String,
    name: String,
    theirs: Option<String>,
    ours: Option<String>,
    /// PhantomDB does not support the source's value.
    is_refused: bool,
}

impl Mismatch {
    fn difference(&self) -> Difference {
        let Mismatch { role, name, .. } = self;
        let show = |value: &Option<String>| match value {
            None => "not set".to_owned(),
            // A custom setting may hold a secret.
            Some(_) if name.contains('.') => "set".to_owned(),
            Some(value) => format!("'{value}'"),
        };
        let ours = if self.is_refused { "not supported".to_owned() } else { show(&self.ours) };
        let owner = if role.is_empty() { String::new() } else { format!(" of role {role}") };
        let detail = format!(" {} on the source, {ours} in PhantomDB", show(&self.theirs));
        Difference { name: format!("setting {name}{owner}"), detail }
    }
}

fn mismatches(source: &mut Server, target: &mut Server) -> Result<Vec<Mismatch>> {
    let (source, here) = (Settings::read(source)?, Settings::read(target)?);
    let mut mismatches = vec![];
    for (role, name) in BTreeSet::from_iter(source.values.keys().chain(here.values.keys())) {
        let (theirs, ours) = (source.get(role, name), here.get(role, name));
        let is_unknown = (source.built_in.contains(name) && !here.built_in.contains(name))
            || (here.built_in.contains(name) && theirs.is_none());
        if is_unknown || !source.roles.contains(role) || !here.roles.contains(role) {
            continue;
        }
        // A role's value also needs a statement if it overrides a value of the database that is about to change.
        let is_overridden = !here.values.contains_key(&key(role, name))
            && mismatches.iter().any(|it: &Mismatch| it.role.is_empty() && it.name == *name);
        if theirs == ours && !is_overridden {
            continue;
        }
        let wanted = canonical(target, name, theirs)?;
        if is_overridden || wanted.is_none() || wanted != canonical(target, name, ours)? {
            // The schema may bring a text search configuration.
            let is_in_schema = name == "default_text_search_config"
                && theirs.is_some_and(|it| !it.starts_with("pg_catalog."));
            let is_refused = theirs.is_some() && wanted.is_none() && !is_in_schema;
            let [theirs, ours] = [theirs, ours].map(|value| value.map(str::to_owned));
            mismatches.push(Mismatch { role: role.clone(), name: name.clone(), theirs, ours, is_refused });
        }
    }
    Ok(mismatches)
}

/// Returns one text for all spellings of a value, or nothing if the target does not support it.
fn canonical(target: &mut Server, name: &str, value: Option<&str>) -> Result<Option<String>> {
    // The target accepts other sets of abbreviations, but does not use them.
    let Some(value) = value.filter(|value| name != "timezone_abbreviations" || *value == "Default") else {
        return Ok(None);
    };
    if name == "search_path" {
        return Ok(Some(format!("{:?}", names_in(value))));
    }
    match target.value(&format!(
        "SELECT set_config({}, {}, true)",
        escape_literal(name),
        escape_literal(value)
    )) {
        Err(error) if error.cause == Cause::Server => Ok(None),
        result => result.map(Some),
    }
}

fn has_other_format(source: &mut Server, [name, sample]: [&str; 2]) -> Result<bool> {
    let mut under =
        |value: &str| source.value(&format!("BEGIN; SET LOCAL {name} TO {value}; SELECT {sample}; ROLLBACK"));
    Ok(under("DEFAULT")? != under("'C'")?)
}

/// The setting decides what a stored value of `money` means, and how a client writes one.
fn different_money(source: &mut Server) -> Result<Option<Difference>> {
    let differs = has_other_format(source, MONEY_FORMAT)? && source.exists(USES_MONEY)?;
    let detail = " the source has money in a format that PhantomDB lacks; change those columns to numeric";
    Ok(differs.then(|| Difference { name: "setting lc_monetary".to_owned(), detail: detail.to_owned() }))
}

pub(super) fn differences(source: &mut Server, target: &mut Server) -> Result<Vec<Difference>> {
    let mut mismatches = mismatches(source, target)?;
    mismatches.retain(|it| !TIMEOUTS.contains(&it.name.as_str()) && it.theirs != it.ours);
    Ok(mismatches.iter().map(Mismatch::difference).chain(different_money(source)?).collect())
}

/// Returns the differences that [`plan`] cannot remove, and warns of those that only affect `to_char`.
pub(super) fn unsupported(source: &mut Server, target: &mut Server) -> Result<Vec<Difference>> {
    for format in OTHER_FORMATS {
        if has_other_format(source, format)? {
            say(&format!("warning: to_char follows {} on the source, and the locale C here", format[0]))?;
        }
    }
    let mismatches = mismatches(source, target)?;
    let refused = mismatches.iter().filter(|it| it.is_refused).map(Mismatch::difference);
    Ok(refused.chain(different_money(source)?).collect())
}

/// Returns the statements that give the target's database the source's settings.
pub(super) fn plan(source: &mut Server, target: &mut Server) -> Result<String> {
    let database = target.value("SELECT quote_ident(current_database())")?;
    let mut statements = String::new();
    for Mismatch { role, name, theirs, is_refused, .. } in mismatches(source, target)? {
        let Some(value) = theirs.filter(|_| !is_refused) else { continue };
        let items = if name == "search_path" { names_in(&value) } else { vec![value] };
        let value = Vec::from_iter(items.iter().map(|item| escape_literal(item))).join(", ");
        let role = if role.is_empty() { role } else { format!("ROLE {} IN ", escape_identifier(&role)) };
        statements += &format!("ALTER {role}DATABASE {database} SET {} = {value};", escape_identifier(&name));
    }
    Ok(statements)
}

/// Splits a list of identifiers. An empty list gives the empty name, which is how SET writes it.
fn names_in(list: &str) -> Vec<String> {
    let (mut names, mut name, mut is_quoted) = (vec![], String::new(), false);
    let mut characters = list.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => name.push('"'),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => name.push(character),
            ',' => names.push(std::mem::take(&mut name)),
            _ if character.is_ascii_whitespace() => {}
            _ => name.push(character.to_ascii_lowercase()),
        }
    }
    names.push(name);
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_path_is_split_as_postgres_does() {
        assert_eq!(names_in(r#"$user, App,"A, ""b""" "#), ["$user", "app", r#"A, "b""#]);
        assert_eq!(names_in(r#""""#), [""]);
    }
}
