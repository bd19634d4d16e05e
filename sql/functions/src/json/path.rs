//! jsonpath: the functions and operators over `engine`, which runs a path. `temporal`: its dates and times.
//! `convert`: its other conversions. `projection`: the part of a document that it reads.

mod convert;
pub(super) mod engine;
mod place;
mod projection;
pub(super) mod temporal;

use super::{stored, tree};
use crate::args::boolean;
use crate::{KernelContext, Table};
use engine::{Failure, Run};
pub(super) use projection::ProjectedPath;
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::{Result, SqlError, SqlState};
use std::rc::Rc;
pub(super) use temporal::Zone;

/// Target, path, and where they are given: variables and whether errors of the path's structure are silent.
struct Call<'c> {
    cx: &'c KernelContext<'c>,
    zone: Zone,
    target: Json,
    path: Rc<ProjectedPath>,
    vars: Json,
    silent: bool,
}

impl<'c> Call<'c> {
    fn of(cx: &'c KernelContext<'c>, zone: Zone, args: &[Datum], silent: bool) -> Result<Call<'c>> {
        let vars = args.get(2).map_or(Ok(Json::Object(Vec::new())), tree)?;
        if !matches!(vars, Json::Object(_)) {
            return Err(SqlError::new(
                SqlState::INVALID_PARAMETER_VALUE,
                "\"vars\" argument is not an object",
            )
            .with_detail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object."));
        }
        let path = ProjectedPath::of(&args[1])?;
        Ok(Call {
            cx,
            zone,
            target: path.root(&args[0])?,
            path,
            vars,
            silent: args.get(3).map_or(Ok(silent), boolean)?,
        })
    }

    fn run(&self) -> Run<'_> {
        Run {
            cx: self.cx,
            zone: self.zone,
            path: &self.path.path,
            root: &self.target,
            vars: &self.vars,
            times: &[],
        }
    }

    /// Everything that the path finds; up to the error when errors are silent.
    fn found(&self) -> Result<Vec<Json>> {
        let mut found = Vec::new();
        match self.run().collect(&mut found) {
            Err(Failure::Hard(error)) => Err(error),
            Err(Failure::Soft(error)) if !self.silent => Err(error),
            _ => Ok(found),
        }
    }

    /// Whether the path finds anything; NULL after a silent error.
    fn exists(&self) -> Result<Datum> {
        match self.run().exists() {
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
pub(super) fn query(cx: &KernelContext<'_>, zone: Zone, args: &[Datum]) -> Result<Vec<Datum>> {
    Call::of(cx, zone, args, false)?.found()?.iter().map(stored).collect()
}

fn query_array(cx: &KernelContext<'_>, zone: Zone, args: &[Datum]) -> Result<Datum> {
    stored(&Json::Array(Call::of(cx, zone, args, false)?.found()?))
}

fn query_first(cx: &KernelContext<'_>, zone: Zone, args: &[Datum]) -> Result<Datum> {
    Call::of(cx, zone, args, false)?.found()?.first().map_or(Ok(Datum::Null), stored)
}

pub(super) const TABLE: Table = &[
    ("jsonb_path_exists", |cx, args| Call::of(cx, Zone::Rejected, args, false)?.exists()),
    ("jsonb_path_exists_tz", |cx, args| Call::of(cx, Zone::Session, args, false)?.exists()),
    ("jsonb_path_exists_opr", |cx, args| Call::of(cx, Zone::Rejected, args, true)?.exists()),
    ("jsonb_path_match", |cx, args| Call::of(cx, Zone::Rejected, args, false)?.matches()),
    ("jsonb_path_match_tz", |cx, args| Call::of(cx, Zone::Session, args, false)?.matches()),
    ("jsonb_path_match_opr", |cx, args| Call::of(cx, Zone::Rejected, args, true)?.matches()),
    ("jsonb_path_query_array", |cx, args| query_array(cx, Zone::Rejected, args)),
    ("jsonb_path_query_array_tz", |cx, args| query_array(cx, Zone::Session, args)),
    ("jsonb_path_query_first", |cx, args| query_first(cx, Zone::Rejected, args)),
    ("jsonb_path_query_first_tz", |cx, args| query_first(cx, Zone::Session, args)),
];
