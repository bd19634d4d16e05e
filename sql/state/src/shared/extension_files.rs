//! The files in `--extension-dir`, in [PostgreSQL's format](https://www.postgresql.org/docs/15/extend-extensions.html).
//!
//! | File | Contents |
//! |---|---|
//! | `NAME.control` | the parameters |
//! | `NAME--VERSION.control` | those that differ in a version |
//! | `NAME--VERSION.sql` | an installation script |
//! | `NAME--FROM--TO.sql` | an update script |

use super::Sessions;
use sql_catalog::settings::{boolean, split_identifiers};
use sql_types::registry::extension::{PLPGSQL, named};
use sql_types::{Result, SqlError, SqlState};
use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

/// The parameters of a control file.
#[derive(Clone, Debug, Default)]
pub struct Control {
    pub default_version: Option<String>,
    pub comment: Option<String>,
    pub schema: Option<String>,
    pub requires: Vec<String>,
    pub relocatable: bool,
    pub superuser: bool,
    pub trusted: bool,
    pub directory: Option<String>,
}

/// The files of one extension.
pub struct ExtensionFiles {
    pub name: String,
    pub control: Control,
    script_dir: PathBuf,
    installable: BTreeSet<String>,
    /// The old and the new version of each update script.
    updates: BTreeSet<(String, String)>,
}

impl ExtensionFiles {
    /// Lists the node's external extensions. A built-in extension hides one of the same name.
    pub fn names(node: &Sessions) -> Result<Vec<String>> {
        let Some(dir) = node.configured().extension_dir else { return Ok(vec![]) };
        let is_external =
            |name: &String| !name.contains("--") && name != PLPGSQL.name && named(name).is_none();
        Ok(stems(&dir, ".control")?.into_iter().filter(is_external).collect())
    }

    /// Names and versions are only compared with a directory's entries, so a statement cannot reach another file.
    pub fn find(node: &Sessions, name: &str) -> Result<Option<ExtensionFiles>> {
        let is_listed = ExtensionFiles::names(node)?.iter().any(|known| known == name);
        let Some(dir) = node.configured().extension_dir.filter(|_| is_listed) else { return Ok(None) };
        let control = Control { superuser: true, ..Control::default() }
            .with_file(&dir.join(format!("{name}.control")))?;
        let script_dir =
            control.directory.as_ref().map_or_else(|| dir.clone(), |own| dir.join("..").join(own));
        let (mut installable, mut updates) = (BTreeSet::new(), BTreeSet::new());
        for stem in stems(&script_dir, ".sql")? {
            match Vec::from_iter(stem.split("--"))[..] {
                [own, version] if own == name => installable.insert(version.to_owned()),
                [own, from, to] if own == name => updates.insert((from.to_owned(), to.to_owned())),
                _ => continue,
            };
        }
        Ok(Some(ExtensionFiles { name: name.to_owned(), control, script_dir, installable, updates }))
    }

    /// Returns every version that a script names.
    pub fn versions(&self) -> BTreeSet<&str> {
        self.updates
            .iter()
            .flat_map(|(from, to)| [from, to])
            .chain(&self.installable)
            .map(String::as_str)
            .collect()
    }

    /// Returns the parameters of one of `versions`.
    pub fn control_of(&self, version: &str) -> Result<Control> {
        let file = self.script_dir.join(format!("{}--{version}.control", self.name));
        if file.exists() { self.control.clone().with_file(&file) } else { Ok(self.control.clone()) }
    }

    /// Returns the versions on the shortest update path, with both ends.
    pub fn update_path<'v>(&'v self, from: &'v str, to: &str) -> Option<Vec<&'v str>> {
        let (mut paths, mut seen) = (VecDeque::from([vec![from]]), BTreeSet::from([from]));
        loop {
            let path = paths.pop_front()?;
            let last = *path.last()?;
            if last == to {
                return Some(path);
            }
            for (_, next) in
                self.updates.range((last.to_owned(), String::new())..).take_while(|(old, _)| old == last)
            {
                if seen.insert(next) {
                    paths.push_back([&path[..], &[next.as_str()]].concat());
                }
            }
        }
    }

    /// Returns the shortest path from a version that has an installation script.
    pub fn install_path(&self, to: &str) -> Option<Vec<&str>> {
        self.installable.iter().rev().filter_map(|first| self.update_path(first, to)).min_by_key(Vec::len)
    }

    /// Reads the installation script of one version, or the update script between two.
    pub fn script(&self, versions: &[&str]) -> Result<String> {
        read(&self.script_dir.join(format!("{}--{}.sql", self.name, versions.join("--"))))
    }
}

impl Control {
    fn with_file(mut self, file: &Path) -> Result<Control> {
        let wrong = |what: &str| {
            SqlError::new(SqlState::SYNTAX_ERROR, format!("{what} in file \"{}\"", file.display()))
        };
        for (number, line) in (1..).zip(read(file)?.lines()).filter(|(_, line)| !is_blank(line)) {
            let (name, value) =
                assignment(line).ok_or_else(|| wrong(&format!("syntax error at line {number}")))?;
            let invalid = || wrong(&format!("invalid value for parameter \"{name}\""));
            match name {
                "default_version" => self.default_version = Some(value),
                "comment" => self.comment = Some(value),
                "schema" => self.schema = Some(value),
                "directory" => self.directory = Some(value),
                "requires" => self.requires = split_identifiers(&value).ok_or_else(invalid)?,
                "relocatable" => self.relocatable = boolean(&value).ok_or_else(invalid)?,
                "superuser" => self.superuser = boolean(&value).ok_or_else(invalid)?,
                "trusted" => self.trusted = boolean(&value).ok_or_else(invalid)?,
                // A script fails if it has a function in C or is not UTF-8, and no required extension can be relocated.
                "module_pathname" | "encoding" | "no_relocate" => {}
                _ => return Err(wrong(&format!("unrecognized parameter \"{name}\""))),
            }
        }
        if self.relocatable && self.schema.is_some() {
            return Err(wrong("parameter \"schema\" cannot be specified when \"relocatable\" is true"));
        }
        Ok(self)
    }
}

fn is_blank(text: &str) -> bool {
    text.trim_start().chars().next().is_none_or(|first| first == '#')
}

/// Parses `name = value`, as in `postgresql.conf`.
fn assignment(line: &str) -> Option<(&str, String)> {
    let (name, rest) = line.trim_start().split_once(|c: char| c == '=' || c.is_whitespace())?;
    let rest = rest.trim_start().trim_start_matches('=').trim_start();
    let Some(quoted) = rest.strip_prefix('\'') else {
        let (value, rest) =
            rest.split_at(rest.find(|c: char| c == '#' || c.is_whitespace()).unwrap_or(rest.len()));
        return (!value.is_empty() && is_blank(rest)).then(|| (name, value.to_owned()));
    };
    let (mut chars, mut value) = (quoted.chars(), String::new());
    loop {
        match chars.next()? {
            '\'' if !chars.as_str().starts_with('\'') => {
                return is_blank(chars.as_str()).then_some((name, value));
            }
            '\'' | '\\' => value.push(chars.next()?),
            c => value.push(c),
        }
    }
}

/// Returns the names in a directory that have a suffix, without it.
fn stems(dir: &Path, suffix: &str) -> Result<BTreeSet<String>> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.collect::<std::io::Result<Vec<_>>>());
    let stem = |entry: &fs::DirEntry| entry.file_name().to_str()?.strip_suffix(suffix).map(str::to_owned);
    Ok(entries.map_err(|error| unreadable(dir, &error))?.iter().filter_map(stem).collect())
}

fn read(file: &Path) -> Result<String> {
    fs::read_to_string(file).map_err(|error| unreadable(file, &error))
}

fn unreadable(path: &Path, error: &std::io::Error) -> SqlError {
    SqlError::new(SqlState::IO_ERROR, format!("could not read \"{}\": {error}", path.display()))
}
