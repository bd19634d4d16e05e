//! Maps the fields of the files to the columns of the table.

use super::convert::{Class, Conversion};
use super::infer;
use super::profile::{Family, Profile};
use super::table::{SqlType, Table, TableColumn};
use crate::read::{Field, Findings, snake_case};
use crate::{Connection, Error, Format, Mode, Options, Result};
use std::collections::HashSet;

/// The server cuts a longer name.
pub(super) const MAX_NAME_BYTES: usize = 63;
const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"];

#[derive(PartialEq, Eq)]
pub(super) struct Column {
    pub(super) field: usize,
    pub(super) name: String,
    pub(super) type_name: String,
    pub(super) is_inferred: bool,
    pub(super) conversion: Conversion,
}

pub(super) struct Plan {
    pub(super) columns: Vec<Column>,
    /// These columns are the primary key of a new table, or the conflict target of an upsert.
    pub(super) key: Vec<String>,
    /// The columns are members of one document, and no columns of the table.
    pub(super) builds_documents: bool,
    /// Any further value in one of these fields could change the plan.
    pub(super) undecided: Vec<usize>,
    pub(super) findings: Findings,
}

/// Returns the name, cut to the server's limit, and with a number if it is taken.
pub(crate) fn distinct_name(name: &str, taken: &mut HashSet<String>) -> String {
    let mut candidates = (1..=taken.len() + 1).map(|number| {
        let suffix = if number == 1 { String::new() } else { format!("_{number}") };
        format!("{}{suffix}", &name[..name.floor_char_boundary(MAX_NAME_BYTES - suffix.len())])
    });
    candidates.find(|name| taken.insert(name.clone())).unwrap_or_default()
}

/// Each field has the name that a new table would give it.
struct Names<'f> {
    fields: &'f [Field],
    columns: Vec<String>,
}

impl Names<'_> {
    fn new<'f>(fields: &'f [Field], options: &Options) -> Names<'f> {
        // The keys of a document are no identifiers, so none is reserved or too long.
        let mut taken = if options.collection {
            HashSet::new()
        } else {
            HashSet::from(SYSTEM_COLUMNS.map(str::to_owned))
        };
        let columns = fields.iter().enumerate().map(|(at, field)| {
            match if options.keep_names || options.collection { &field.name } else { &field.folded } {
                name if name.is_empty() => distinct_name(&format!("column{}", at + 1), &mut taken),
                name if options.collection && taken.insert(name.clone()) => name.clone(),
                name => distinct_name(name, &mut taken),
            }
        });
        Names { fields, columns: columns.collect() }
    }

    /// Finds the field that an option names.
    fn find(&self, name: &str, option: &'static str) -> Result<usize> {
        let found = self.columns.iter().position(|column| column == name);
        found.or_else(|| self.fields.iter().position(|field| field.name == name)).ok_or_else(|| {
            let hint = format!("Its columns are {}.", self.columns.join(", "));
            Error::input(format!("the file has no column \"{name}\"")).settled_by(option, hint)
        })
    }

    /// Returns for each field the type that the user has chosen.
    fn chosen_types(&self, connection: &mut Connection, options: &Options) -> Result<Vec<Option<SqlType>>> {
        let mut types = vec![None; self.fields.len()];
        for choice in &options.types {
            let invalid = || {
                Error::input(format!("\"{choice}\" names no type"))
                    .settled_by("types", "Set --type as in zip=text.")
            };
            let (column, name) = choice.rsplit_once('=').ok_or_else(invalid)?;
            let chosen = Some(SqlType::look_up(connection, name.trim())?.ok_or_else(invalid)?);
            match column {
                "*" => {
                    types.iter_mut().filter(|known| known.is_none()).for_each(|known| *known = chosen.clone())
                }
                _ => types[self.find(column, "types")?] = chosen,
            }
        }
        Ok(types)
    }

    /// Finds a field's column in an existing table.
    fn column_in<'t>(&self, table: &'t Table, at: usize) -> Result<&'t TableColumn> {
        let (field, columns) = (&self.fields[at], || table.columns.iter());
        let letters = |name: &str| snake_case(name).replace('_', "");
        let is_repeated = self.fields[..at].iter().any(|earlier| earlier.name == field.name);
        let found = columns()
            .find(|column| !is_repeated && column.name == field.name)
            .or_else(|| columns().find(|column| column.name == self.columns[at]));
        let found = found.or_else(|| {
            if !field.is_folder && self.fields.iter().all(|field| field.name.is_empty() || field.is_folder) {
                return columns().filter(|column| !column.is_generated).nth(at);
            }
            let mut similar = columns()
                .filter(|column| !field.folded.is_empty() && letters(&column.name) == letters(&field.name));
            similar.next().filter(|_| similar.next().is_none())
        });
        found.ok_or_else(|| {
            let (name, known) =
                (&self.columns[at], Vec::from_iter(columns().map(|column| column.name.as_str())).join(", "));
            let hint = format!(
                "It has {known}. Add {name} to --ignore, or set --header to false if the first row is data."
            );
            Error::input(format!("the table has no column \"{name}\"")).settled_by("ignore", hint)
        })
    }
}

impl Plan {
    /// Fails if one of the files lacks a column, whose stored values an upsert would overwrite with NULL.
    pub(super) fn check_same_columns(&self, files: usize) -> Result<()> {
        match self.columns.iter().find(|column| self.findings.fields[column.field].files < files) {
            Some(column) => Err(Error::input(format!("only some files have the column \"{}\"", column.name))
                .settled_by("ignore", "Upsert the files one by one, or add the column to --ignore.")),
            None => Ok(()),
        }
    }

    pub(super) fn new(
        connection: &mut Connection,
        table: &Table,
        options: &Options,
        mut findings: Findings,
        profiles: &[Profile],
    ) -> Result<Plan> {
        let (names, notes) = (Names::new(&findings.fields, options), &mut findings.notes);
        let ignored =
            options.ignore.iter().map(|name| names.find(name, "ignore")).collect::<Result<Vec<_>>>()?;
        let has_header = findings.options.header == Some(true);
        let (mut columns, mut undecided) = (vec![], vec![]);
        for (at, chosen) in names
            .chosen_types(connection, options)?
            .into_iter()
            .enumerate()
            .filter(|(at, _)| !ignored.contains(at))
        {
            let (field, profile, is_chosen) = (&names.fields[at], &profiles[at], chosen.is_some());
            let reads_serials = chosen.as_ref().is_some_and(|chosen| chosen.class.is_date());
            let mut rest = profiles[at..].iter().zip(&names.fields[at..]);
            if field.name.is_empty()
                && profile.is_empty()
                && (has_header || rest.all(|(profile, field)| profile.is_empty() || field.is_folder))
            {
                undecided.push(at);
                continue;
            }
            let (name, known) = if table.exists && !options.collection {
                let column = match names.column_in(table, at) {
                    Ok(column)
                        if !field.is_folder
                            || !columns.iter().any(|known: &Column| known.name == column.name) =>
                    {
                        column
                    }
                    Err(error) if !field.is_folder => return Err(error),
                    _ => {
                        notes.push(format!("The column {} of the folders' names is left out.", field.name));
                        continue;
                    }
                };
                notes.extend(note_about(column));
                if column.is_generated {
                    continue;
                }
                (&column.name, Some(column.sql_type.clone()))
            } else {
                (
                    &names.columns[at],
                    if is_chosen { chosen } else { declared_type(connection, field, notes)? },
                )
            };
            let is_inferred = known.is_none();
            let SqlType { name: type_name, class } =
                known.map_or_else(|| infer::sql_type(profile, name, notes), Ok)?;
            if is_inferred
                && class == Class::Text
                && !profile.has_codes
                && profile.families.iter().all(|known| known.0 != Family::Text)
            {
                undecided.push(at);
            }
            let stored = match field.declared.as_deref() {
                Some("bytea") => Some(Class::Bytes),
                Some("uuid") => Some(Class::Uuid),
                _ => None,
            };
            let conversion = Conversion { reads_serials, stored, ..Conversion::new(class) };
            columns.push(Column { field: at, name: name.clone(), type_name, is_inferred, conversion });
        }
        if columns.is_empty() {
            return Err(Error::input("the file has no columns to load"));
        }
        let key = key(&columns, &names, table, options)?;
        infer::spellings(&mut columns, profiles, options, &mut findings)?;
        let builds_documents =
            options.collection && !matches!(findings.options.format, Some(Format::Json | Format::Jsonl));
        Ok(Plan { columns, key, builds_documents, undecided, findings })
    }
}

fn note_about(TableColumn { name, is_generated, has_sequence, .. }: &TableColumn) -> Option<String> {
    if *is_generated {
        return Some(format!("The column {name} is generated, so the file's values are left out."));
    }
    has_sequence
        .then(|| format!("The column {name} gets the file's values, and its sequence does not advance."))
}

fn declared_type(
    connection: &mut Connection,
    field: &Field,
    notes: &mut Vec<String>,
) -> Result<Option<SqlType>> {
    let Some(name) = &field.declared else { return Ok(None) };
    Ok(SqlType::look_up(connection, name)?.or_else(|| {
        notes.push(format!("The column {} is text, because this database has no type {name}.", field.name));
        Some(SqlType::new("text", Class::Text))
    }))
}

fn key(columns: &[Column], names: &Names<'_>, table: &Table, options: &Options) -> Result<Vec<String>> {
    let unfit =
        |message: &str| Error::input(message).settled_by("key", "Set --key to unique columns of the file.");
    if options.collection {
        return if options.key.is_empty() {
            Ok(vec!["_id".to_owned()])
        } else {
            Err(Error::input("a collection's key is always _id"))
        };
    }
    let mut wanted = Vec::from_iter(&options.key);
    if wanted.is_empty() && options.mode == Mode::Upsert {
        wanted.extend(table.columns.iter().filter(|column| column.is_key).map(|column| &column.name));
        if wanted.is_empty() {
            return Err(unfit("an upsert needs a key"));
        }
    }
    let loaded = |name: &String| {
        let by_field = || columns.iter().find(|column| names.fields[column.field].name == *name);
        let found = columns.iter().find(|column| column.name == *name).or_else(by_field);
        found
            .map(|column| column.name.clone())
            .ok_or_else(|| unfit(&format!("the file lacks the key column \"{name}\"")))
    };
    wanted.into_iter().map(loaded).collect()
}
