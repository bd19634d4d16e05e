//! User name maps: `--ident-file`, in the format of PostgreSQL 15's `pg_ident.conf`, and a rule's option `map`.

use super::fields::{self, Field, Word};
use super::file::read;
use sql::regex::{Flags, Regex};
use sql::shared::{Mapping, MappingRow};
use sql::{SqlError, SqlState};
use std::path::Path;

/// In a role's name, it stands for the first group of the regular expression.
const GROUP: &str = "\\1";

/// The lines of one map. Without any, it admits nobody.
#[derive(Clone, Debug)]
pub(crate) struct UserMap {
    pub(super) name: String,
    pub(super) mappings: Vec<Mapping>,
}

/// Whether a client that has proved `name` may log in as `role`.
pub(crate) fn maps_to(map: Option<&UserMap>, name: &str, role: &str) -> bool {
    match map {
        // A certificate without a common name must match no pattern.
        Some(_) if name.is_empty() => false,
        Some(map) => map.mappings.iter().any(|mapping| role_of(mapping, name).is_some_and(|it| it == role)),
        None => name == role,
    }
}

fn role_of(Mapping { system_name, role, .. }: &Mapping, name: &str) -> Option<String> {
    let Some(pattern) = system_name.strip_prefix('/') else {
        return (system_name == name).then(|| role.clone());
    };
    let groups = Regex::compile(pattern, Flags::default()).ok()?.find_at(name, 0).ok()??;
    let Some((before, after)) = role.split_once(GROUP) else { return Some(role.clone()) };
    let (start, end) = (*groups.get(1)?)?;
    Some(format!("{before}{}{after}", name.get(start..end)?))
}

impl UserMap {
    /// Only the lines that can give this role, since a map travels with each login.
    pub(super) fn for_role(&self, role: &str) -> UserMap {
        let mappings = self.mappings.iter().filter(|it| it.role == role || it.role.contains(GROUP));
        UserMap { name: self.name.clone(), mappings: mappings.cloned().collect() }
    }
}

/// The error names the file and its first wrong line.
pub(super) fn load(path: &Path) -> Result<Vec<Mapping>, String> {
    let placed = |MappingRow { line, mapping }| {
        mapping.map_err(|error| format!("{}, line {line}: {error}", path.display()))
    };
    lines(&read(path)?).into_iter().map(placed).collect()
}

pub(crate) fn mapping_rows(path: &Path) -> Result<Vec<MappingRow>, SqlError> {
    Ok(lines(&read(path).map_err(|error| SqlError::new(SqlState::SYSTEM_ERROR, error))?))
}

fn lines(text: &str) -> Vec<MappingRow> {
    fields::lines(text)
        .into_iter()
        .map(|(line, fields)| MappingRow { line, mapping: fields.and_then(parse) })
        .collect()
}

fn parse(fields: Vec<Field>) -> Result<Mapping, String> {
    if fields.iter().any(|field| field.len() > 1) {
        return Err("multiple values in ident field".to_owned());
    }
    let [map, system_name, role] = match <[Word; 3]>::try_from(Vec::from_iter(fields.into_iter().flatten())) {
        Ok(words) => words,
        Err(words) if words.len() < 3 => return Err("missing entry at end of line".to_owned()),
        Err(_) => return Err("extra entry at end of line".to_owned()),
    };
    if let Some(file) = [&map, &system_name, &role].into_iter().find(|word| word.names_file()) {
        return Err(format!("names from a file are not supported: \"{}\"", file.text));
    }
    // PostgreSQL 15 takes these for names, and later versions for sets of roles.
    if role.text.starts_with('/') || !role.is_quoted && (role.text == "all" || role.text.starts_with('+')) {
        return Err(format!("sets of roles are not supported: \"{}\"", role.text));
    }
    if let Some(pattern) = system_name.text.strip_prefix('/') {
        Regex::compile(pattern, Flags::default()).map_err(|error| error.message().to_owned())?;
    }
    Ok(Mapping { map: map.text, system_name: system_name.text, role: role.text })
}
