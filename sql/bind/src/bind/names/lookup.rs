//! Input of the `reg…` types: types in SQL's own grammar, functions and schemas under quoted and qualified names.

use sql_types::registry::{ProcRow, Registry};
use sql_types::types::{TypeRef, builtin_type_named};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{Names, split};
use crate::bind::{self, BindContext, ParamTypes};

impl Names<'_> {
    /// The type that a text means: `numeric(3,2)`, `"S"."Mood"[]`, `timestamp with time zone`.
    pub fn type_meant(&self, text: &str) -> Result<Oid> {
        let is_word = !text.is_empty() && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
        if let Some(known) = builtin_type_named(text).filter(|_| is_word && !self.hides_type(text)) {
            return Ok(known);
        }
        self.modified_type_meant(text).map(|ty| ty.oid)
    }

    /// The same with its modifier.
    pub fn modified_type_meant(&self, text: &str) -> Result<TypeRef> {
        let invalid = || format!("invalid type name \"{text}\"");
        if text.trim().is_empty() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, invalid()));
        }
        let tree = sql_syntax::data_type(text).map_err(|error| error.unplaced().within(invalid()))?;
        let mut params = ParamTypes::default();
        let mut cx = BindContext {
            catalog: self.catalog,
            search_path: &self.session.search_path,
            session: self.session,
            params: &mut params,
        };
        bind::resolve_type(&mut cx, &tree).map_err(SqlError::unplaced)
    }

    /// The schemas where a possibly qualified name is looked for, and its last part. 3F000 for one that does not exist.
    pub(super) fn searched<'p>(&self, parts: &'p [String]) -> Result<(Vec<Oid>, &'p str)> {
        match parts {
            [name] => Ok((self.path(), name)),
            [.., schema, name] if parts.len() < 4 => {
                let found = match schema.as_str() {
                    "pg_temp" => self.session.temporary_schema(self.catalog),
                    schema => self.catalog.schema(schema),
                };
                let missing = format!("schema \"{schema}\" does not exist");
                let found = found.ok_or_else(|| SqlError::new(SqlState::INVALID_SCHEMA_NAME, missing))?;
                Ok((vec![found], name))
            }
            _ => {
                let message = format!("improper qualified name (too many dotted names): {}", parts.join("."));
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
        }
    }

    /// The functions of a name with their arguments' types: what an earlier schema has hides the same in a later one.
    fn functions_meant(&self, text: &str) -> Result<Vec<(Oid, Vec<Oid>)>> {
        let parts = split(text)?;
        let (schemas, name) = self.searched(&parts)?;
        let mut found: Vec<(Oid, Vec<Oid>)> = vec![];
        for schema in schemas {
            let own = Registry::get()
                .procs_named_in(self.session.postgres_version(), name)
                .filter(|row| row.namespace == schema);
            let brought = Registry::get().extension_procs_named(name).iter();
            let brought = brought.filter(|row| self.catalog.schema_by_extension(row.oid) == Some(schema));
            let builtin = own.chain(brought);
            let builtin = builtin.map(|row: &&ProcRow| (row.oid, row.args.to_vec()));
            let own = self.catalog.functions_named(schema, name).map(|f| (f.oid, f.arg_types()));
            for (oid, args) in builtin.chain(own) {
                if !found.iter().any(|(_, known)| *known == args) {
                    found.push((oid, args));
                }
            }
        }
        Ok(found)
    }

    /// A function by its name alone.
    pub(super) fn function_meant(&self, text: &str) -> Result<Oid> {
        match &self.functions_meant(text)?[..] {
            [] => Err(no_function(text)),
            [(one, _)] => Ok(*one),
            _ => {
                let message = format!("more than one function named \"{text}\"");
                Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message))
            }
        }
    }

    /// `name(type, …)`.
    pub(super) fn procedure_meant(&self, text: &str) -> Result<Oid> {
        let trimmed = text.trim_end();
        let wrong = |message: &str| SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message);
        let open = outside_quotes(trimmed, |c, _| c == '(').first().copied();
        let open = open.ok_or_else(|| wrong("expected a left parenthesis"))?;
        let inner =
            trimmed[open + 1..].strip_suffix(')').ok_or_else(|| wrong("expected a right parenthesis"))?;
        let mut types = vec![];
        if !inner.trim().is_empty() {
            let mut start = 0;
            let commas = outside_quotes(inner, |c, depth| c == ',' && depth == 0);
            for end in commas.into_iter().chain([inner.len()]) {
                types.push(self.type_meant(inner[start..end].trim())?);
                start = end + 1;
            }
        }
        let all = self.functions_meant(&trimmed[..open])?;
        let found = all.into_iter().find(|(_, args)| *args == types);
        found.map(|(oid, _)| oid).ok_or_else(|| no_function(text))
    }

    /// The one part of a name that has no schema: of a schema or a role.
    pub(super) fn single(&self, text: &str) -> Result<String> {
        let mut parts = split(text)?;
        match (parts.pop(), parts.is_empty()) {
            (Some(only), true) => Ok(only),
            _ => Err(SqlError::new(SqlState::INVALID_NAME, "invalid name syntax")),
        }
    }
}

fn no_function(text: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function \"{text}\" does not exist"))
}

/// Positions of unquoted characters; the test also gets how many parentheses are open.
pub(super) fn outside_quotes(text: &str, test: impl Fn(char, u32) -> bool) -> Vec<usize> {
    let (mut places, mut quoted, mut depth) = (vec![], false, 0_u32);
    for (at, c) in text.char_indices() {
        if c == '"' {
            quoted = !quoted;
        }
        if quoted {
            continue;
        }
        if test(c, depth) {
            places.push(at);
        }
        match c {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    places
}
