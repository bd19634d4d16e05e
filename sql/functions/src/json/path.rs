//! jsonpath: the functions and operators over `engine`, which runs a path.

mod engine;
mod place;

use super::{stored, tree};
use crate::Table;
use crate::args::{boolean, text};
use engine::{Failure, Run};
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonpath::Path;
use sql_types::{Result, SqlError, SqlState};

/// Target, path, and where they are given: variables and whether errors of the path's structure are silent.
struct Call {
    target: Json,
    path: Path,
    vars: Json,
    silent: bool,
}

impl Call {
    fn of(args: &[Datum], silent: bool) -> Result<Call> {
        let vars = args.get(2).map_or(Ok(Json::Object(Vec::new())), tree)?;
        if !matches!(vars, Json::Object(_)) {
            return Err(SqlError::new(
                SqlState::INVALID_PARAMETER_VALUE,
                "\"vars\" argument is not an object",
            )
            .with_detail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object."));
        }
        Ok(Call {
            target: tree(&args[0])?,
            path: Path::parse(text(&args[1])?)?,
            vars,
            silent: args.get(3).map_or(Ok(silent), boolean)?,
        })
    }

    /// Everything that the path finds; up to the error when errors are silent.
    fn found(&self) -> Result<Vec<Json>> {
        let mut found = Vec::new();
        match (Run { path: &self.path, root: &self.target, vars: &self.vars }).collect(&mut found) {
            Err(Failure::Hard(error)) => Err(error),
            Err(Failure::Soft(error)) if !self.silent => Err(error),
            _ => Ok(found),
        }
    }

    /// Whether the path finds anything; NULL after a silent error.
    fn exists(&self) -> Result<Datum> {
        match (Run { path: &self.path, root: &self.target, vars: &self.vars }).exists() {
            Ok(found) => Ok(Datum::Bool(found)),
            Err(Failure::Soft(_)) if self.silent => Ok(Datum::Null),
            Err(Failure::Soft(error) | Failure::Hard(error)) => Err(error),
        }
    }

    /// The one boolean that the path gives.
    fn matches(&self) -> Result<Datum> {
        match &self.found()?[..] {
            [Json::Bool(value)] => Ok(Datum::Bool(*value)),
            [Json::Null] => Ok(Datum::Null),
            _ if self.silent => Ok(Datum::Null),
            _ => Err(SqlError::new(
                SqlState::SINGLETON_SQL_JSON_ITEM_REQUIRED,
                "single boolean result is expected",
            )),
        }
    }
}

/// The rows of `jsonb_path_query`.
pub(super) fn query(args: &[Datum]) -> Result<Vec<Datum>> {
    Call::of(args, false)?.found()?.iter().map(stored).collect()
}

fn query_array(args: &[Datum]) -> Result<Datum> {
    stored(&Json::Array(Call::of(args, false)?.found()?))
}

fn query_first(args: &[Datum]) -> Result<Datum> {
    Call::of(args, false)?.found()?.first().map_or(Ok(Datum::Null), stored)
}

pub(super) const TABLE: Table = &[
    ("jsonb_path_exists", |_, args| Call::of(args, false)?.exists()),
    ("jsonb_path_exists_tz", |_, args| Call::of(args, false)?.exists()),
    ("jsonb_path_exists_opr", |_, args| Call::of(args, true)?.exists()),
    ("jsonb_path_match", |_, args| Call::of(args, false)?.matches()),
    ("jsonb_path_match_tz", |_, args| Call::of(args, false)?.matches()),
    ("jsonb_path_match_opr", |_, args| Call::of(args, true)?.matches()),
    ("jsonb_path_query_array", |_, args| query_array(args)),
    ("jsonb_path_query_array_tz", |_, args| query_array(args)),
    ("jsonb_path_query_first", |_, args| query_first(args)),
    ("jsonb_path_query_first_tz", |_, args| query_first(args)),
];
