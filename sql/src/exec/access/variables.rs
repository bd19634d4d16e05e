//! Variables of a running body.

use crate::bind::{NamedParam, ParamTypes, not_assigned};
use crate::types::{self, Datum, RowShape, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use smol_str::SmolStr;
use std::sync::Arc;

/// A row with names: `NEW`, a variable of a row type, or what a query was put into.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// The type of the row as one value: a row type, or `record`.
    pub(crate) ty: Oid,
    pub(crate) fields: Vec<(String, TypeRef)>,
    pub(crate) values: Vec<Datum>,
    /// The row as a whole is null, and so is each of its fields.
    pub(crate) is_null: bool,
}

impl Default for Record {
    /// A record that nothing was put into: nobody knows its fields.
    fn default() -> Record {
        Record { ty: Oid::RECORD, fields: vec![], values: vec![], is_null: true }
    }
}

impl Record {
    /// A row that is null, with fields to ask for.
    pub(crate) fn null(ty: Oid, fields: Vec<(String, TypeRef)>) -> Record {
        let values = vec![Datum::Null; fields.len()];
        Record { ty, fields, values, is_null: true }
    }

    /// A variable of a row type, null or with a value.
    fn of_shape(ty: Oid, shape: &RowShape, value: &Datum) -> Record {
        let names = shape.names.iter().map(SmolStr::to_string);
        let record = Record::null(ty, names.zip(shape.fields.iter().map(|field| field.base)).collect());
        match value {
            Datum::Record(row) => {
                let values = row.iter().map(|(_, value)| value.clone()).collect();
                Record { values, is_null: false, ..record }
            }
            _ => record,
        }
    }

    /// The row as one value.
    pub(crate) fn value(&self) -> Datum {
        if self.is_null {
            return Datum::Null;
        }
        let fields = self.fields.iter().map(|(_, ty)| ty.oid).zip(self.values.iter().cloned()).collect();
        let names = self.fields.iter().map(|(name, _)| SmolStr::from(name)).collect();
        Datum::Record(Arc::new(types::Record { fields, names: Some(names) }))
    }

    fn place(&self, name: &str, field: &str) -> Result<usize> {
        if self.fields.is_empty() {
            return Err(not_assigned(name));
        }
        self.fields.iter().position(|(known, _)| known == field).ok_or_else(|| {
            let message = format!("record \"{name}\" has no field \"{field}\"");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })
    }
}

#[derive(Clone, Debug)]
enum Content {
    /// `ty`: the base type of `domain`, when the variable is declared with one.
    Scalar { ty: TypeRef, domain: Option<Oid>, value: Datum },
    /// With the row type that it was declared with: then it keeps its fields.
    Record { record: Record, declared: Option<Arc<RowShape>> },
}

#[derive(Clone, Debug)]
struct Variable {
    name: String,
    constant: bool,
    not_null: bool,
    content: Content,
}

/// What a variable's values have to be.
#[derive(Clone, Debug)]
pub(crate) struct Declared {
    pub(crate) ty: TypeRef,
    pub(crate) domain: Option<Oid>,
    /// The fields of a row type.
    pub(crate) row: Option<Arc<RowShape>>,
}

/// The variables in sight, inner blocks last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Variables {
    all: Vec<Variable>,
    /// They are the arguments of a function in SQL.
    of_sql: bool,
}

impl Variables {
    /// Those of a function in SQL: there columns go before arguments of their names.
    pub(crate) fn of_sql() -> Variables {
        Variables { of_sql: true, ..Default::default() }
    }

    /// How many there are: a block that ends goes back to that.
    pub(crate) fn mark(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn back_to(&mut self, mark: usize) {
        self.all.truncate(mark);
    }

    fn push(&mut self, name: &str, content: Content) {
        self.all.push(Variable { name: name.to_owned(), constant: false, not_null: false, content });
    }

    pub(crate) fn add(&mut self, name: &str, ty: TypeRef, value: Datum) {
        self.push(name, Content::Scalar { ty, domain: None, value });
    }

    /// As `add`, for a variable of a domain or a row type.
    pub(crate) fn add_declared(&mut self, name: &str, declared: Declared, value: Datum) {
        let Declared { ty, domain, row } = declared;
        match row {
            Some(shape) => {
                let record = Record::of_shape(ty.oid, &shape, &value);
                self.push(name, Content::Record { record, declared: Some(shape) });
            }
            None => self.push(name, Content::Scalar { ty, domain, value }),
        }
    }

    pub(crate) fn add_record(&mut self, name: &str, record: Record) {
        self.push(name, Content::Record { record, declared: None });
    }

    /// Makes the newest variable what its declaration says.
    pub(crate) fn restrict(&mut self, is_constant: bool, is_not_null: bool) -> Result<()> {
        let Some(last) = self.all.last_mut() else { return Ok(()) };
        (last.constant, last.not_null) = (is_constant, is_not_null);
        let is_null = match &last.content {
            Content::Scalar { value, .. } => value.is_null(),
            Content::Record { record, .. } => record.is_null,
        };
        if is_not_null && is_null { Err(null_refused(&last.name)) } else { Ok(()) }
    }

    fn find(&self, name: &str) -> Result<usize> {
        self.all.iter().rposition(|variable| variable.name == name).ok_or_else(|| {
            SqlError::new(SqlState::SYNTAX_ERROR, format!("\"{name}\" is not a known variable"))
        })
    }

    pub(crate) fn record(&self, name: &str) -> Option<&Record> {
        match &self.all[self.find(name).ok()?].content {
            Content::Record { record, .. } => Some(record),
            Content::Scalar { .. } => None,
        }
    }

    /// The row type that a record was declared with.
    pub(crate) fn declared_row(&self, name: &str) -> Option<Arc<RowShape>> {
        match &self.all[self.find(name).ok()?].content {
            Content::Record { declared, .. } => declared.clone(),
            Content::Scalar { .. } => None,
        }
    }

    pub(crate) fn value(&self, name: &str) -> Result<Datum> {
        Ok(match &self.all[self.find(name)?].content {
            Content::Scalar { value, .. } => value.clone(),
            Content::Record { record, .. } => record.value(),
        })
    }

    /// The value of `name` or `record.field`.
    pub(crate) fn value_of(&self, target: &[String]) -> Result<Datum> {
        let (name, field) = split(target)?;
        match (&self.all[self.find(name)?].content, field) {
            (Content::Record { record, .. }, Some(field)) => {
                Ok(record.values[record.place(name, field)?].clone())
            }
            _ => self.value(name),
        }
    }

    pub(crate) fn is_of_sql(&self) -> bool {
        self.of_sql
    }

    /// The type of `name` or `record.field`; `None`: a whole record.
    pub(crate) fn type_of(&self, target: &[String]) -> Result<Option<TypeRef>> {
        let (name, field) = split(target)?;
        match (&self.all[self.find(name)?].content, field) {
            (Content::Scalar { ty, .. }, None) => Ok(Some(*ty)),
            (Content::Record { .. }, None) => Ok(None),
            (Content::Record { record, .. }, Some(field)) => {
                Ok(Some(record.fields[record.place(name, field)?].1))
            }
            (Content::Scalar { .. }, Some(_)) => {
                Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("\"{name}\" is not a record variable")))
            }
        }
    }

    /// The domain that a variable's values have to be of.
    pub(crate) fn domain_of(&self, target: &[String]) -> Result<Option<Oid>> {
        match (&self.all[self.find(split(target)?.0)?].content, target) {
            (Content::Scalar { domain, .. }, [_]) => Ok(*domain),
            _ => Ok(None),
        }
    }

    /// The variable that an assignment may change.
    fn changed(&mut self, name: &str) -> Result<&mut Variable> {
        let at = self.find(name)?;
        if self.all[at].constant {
            let message = format!("variable \"{name}\" is declared CONSTANT");
            return Err(SqlError::new(SqlState::ERROR_IN_ASSIGNMENT, message));
        }
        Ok(&mut self.all[at])
    }

    /// Sets `name` or `record.field` to a value of its type.
    pub(crate) fn set(&mut self, target: &[String], new: Datum) -> Result<()> {
        let (name, field) = split(target)?;
        let variable = self.changed(name)?;
        match (&mut variable.content, field) {
            (Content::Scalar { .. }, None) if variable.not_null && new.is_null() => {
                return Err(null_refused(name));
            }
            (Content::Scalar { value, .. }, None) => *value = new,
            (Content::Record { record, .. }, Some(field)) => {
                let place = record.place(name, field)?;
                record.values[place] = new;
                record.is_null = false;
            }
            _ => return Err(SqlError::not_built("this assignment in PL/pgSQL")),
        }
        Ok(())
    }

    pub(crate) fn set_record(&mut self, name: &str, new: Record) -> Result<()> {
        let variable = self.changed(name)?;
        if variable.not_null && new.is_null {
            return Err(null_refused(name));
        }
        if let Content::Record { record, .. } = &mut variable.content {
            *record = new;
        }
        Ok(())
    }

    /// All values as parameters that a statement finds by name: first the variables, so that `$n` is an argument, then the
    /// fields of records. A row is put together for a text that may ask for it only.
    pub(crate) fn as_params(&self, text: &str) -> (ParamTypes, Vec<Datum>) {
        let (mut params, mut values) = (vec![], vec![]);
        for (of, variable) in (0..).zip(&self.all) {
            let (ty, value) = match &variable.content {
                Content::Scalar { ty, value, .. } => (ty.oid, value.clone()),
                Content::Record { record, .. } if asks_for_whole(text, &variable.name) => {
                    (record.ty, record.value())
                }
                Content::Record { record, .. } => (record.ty, Datum::Null),
            };
            params.push(NamedParam { name: variable.name.clone(), field: None, of, ty });
            values.push(value);
        }
        for (of, variable) in (0..).zip(&self.all) {
            let Content::Record { record, .. } = &variable.content else { continue };
            for ((field, ty), value) in record.fields.iter().zip(&record.values) {
                let (name, field) = (variable.name.clone(), Some(field.clone()));
                params.push(NamedParam { name, field, of, ty: ty.oid });
                values.push(value.clone());
            }
        }
        let params = ParamTypes::named(params);
        (if self.of_sql { params.behind_columns() } else { params }, values)
    }
}

/// Whether a text may name a record other than by its fields: `$n` or an escape may stand for it.
fn asks_for_whole(text: &str, name: &str) -> bool {
    let bytes = text.as_bytes();
    let part_of_name = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || !b.is_ascii();
    if bytes.iter().any(|b| matches!(b, b'$' | b'\\' | b'&')) || !name.is_ascii() {
        return true;
    }
    if name.is_empty() {
        return false;
    }
    let mut found =
        bytes.windows(name.len()).enumerate().filter(|(_, part)| part.eq_ignore_ascii_case(name.as_bytes()));
    found.any(|(at, _)| {
        let starts = at == 0 || !part_of_name(bytes[at - 1]);
        let rest = &bytes[at + name.len()..];
        let rest = rest.strip_prefix(b"\"").unwrap_or(rest);
        let asks_for_field =
            rest.strip_prefix(b".").is_some_and(|rest| !rest.trim_ascii_start().starts_with(b"*"));
        starts && !asks_for_field && !rest.first().is_some_and(|b| part_of_name(*b))
    })
}

fn null_refused(name: &str) -> SqlError {
    let message = format!("null value cannot be assigned to variable \"{name}\" declared NOT NULL");
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message)
}

fn split(target: &[String]) -> Result<(&str, Option<&str>)> {
    match target {
        [name] => Ok((name, None)),
        [name, field] => Ok((name, Some(field))),
        _ => Err(SqlError::not_built("this variable in PL/pgSQL")),
    }
}

/// What a body gives back.
#[derive(Debug)]
pub(crate) enum Returned {
    /// It came to its end, or RETURN had no value.
    Nothing,
    Value(Datum),
    /// All answers of a function that returns a set.
    Set(Vec<Datum>),
    /// NEW, OLD or another record.
    Record(Record),
}

/// What a function answers.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The type of one answer.
    pub(crate) ty: TypeRef,
    /// The fields of an answer that is a row.
    pub(crate) row: Option<Arc<RowShape>>,
    /// The variables that make it: OUT arguments and the columns of TABLE.
    pub(crate) variables: Vec<String>,
    /// Any number of answers.
    pub(crate) is_set: bool,
}

#[cfg(test)]
mod tests {
    use super::asks_for_whole;

    #[test]
    fn a_row_is_asked_for_by_its_bare_name() {
        for text in
            ["row_to_json(NEW)", "new IS NULL", "(\"new\").a", "$1", "to_jsonb( new )", "new.* = old.*"]
        {
            assert!(asks_for_whole(text, "new"), "{text}");
        }
        for text in ["new.a + NEW.b", "newer", "renew(1)", "\"new\".a"] {
            assert!(!asks_for_whole(text, "new"), "{text}");
        }
    }
}
