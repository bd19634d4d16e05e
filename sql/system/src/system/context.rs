//! The context of a system function, and accessors for its arguments.

use crate::pgcatalog::{CatalogCx, SequenceStates};
use sql_bind::bind::Names;
use sql_catalog::catalog::CatalogSnapshot;
use sql_functions::KernelContext;
use sql_functions::set::Rows;
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::ops::Deref;
use std::sync::LazyLock;

pub(crate) type SystemFn = fn(&SystemContext<'_>, &[Datum]) -> Result<Datum>;
pub(crate) type SystemSetFn = fn(&SystemContext<'_>, &[Datum]) -> Result<Rows>;

/// A function group's table: PostgreSQL's internal function name and what computes it.
pub(super) type Table = &'static [(&'static str, SystemFn)];
pub(super) type SetTable = &'static [(&'static str, SystemSetFn)];

/// All that a kernel knows, with the session and the catalog themselves.
pub struct SystemContext<'a> {
    pub kernel: KernelContext<'a>,
    pub session: &'a SessionInfo,
    pub catalog: &'a CatalogSnapshot,
}

impl<'a> Deref for SystemContext<'a> {
    type Target = KernelContext<'a>;

    fn deref(&self) -> &KernelContext<'a> {
        &self.kernel
    }
}

impl<'a> SystemContext<'a> {
    pub(super) fn names(&self) -> Names<'a> {
        Names { catalog: self.catalog, session: self.session }
    }

    /// For the rows of system catalogs that show neither sequences nor statistics.
    pub(super) fn catalog_cx(&self) -> CatalogCx<'a> {
        static NONE: LazyLock<SequenceStates> = LazyLock::new(SequenceStates::default);
        CatalogCx {
            catalog: self.catalog,
            session: self.session,
            sequences: &NONE,
            statistics: None,
            name: None,
        }
    }
}

pub(super) fn wrong(want: &str) -> SqlError {
    SqlError::internal(format!("argument of a system function is no {want}"))
}

pub(super) fn oid(args: &[Datum], at: usize) -> Result<Oid> {
    match args.get(at) {
        Some(Datum::Oid(oid)) => Ok(*oid),
        _ => Err(wrong("oid")),
    }
}

pub(super) fn text(args: &[Datum], at: usize) -> Result<&str> {
    match args.get(at) {
        Some(Datum::Text(text)) => Ok(text),
        _ => Err(wrong("text")),
    }
}

pub(super) fn int4(args: &[Datum], at: usize) -> Result<i32> {
    match args.get(at) {
        Some(Datum::Int4(n)) => Ok(*n),
        _ => Err(wrong("integer")),
    }
}

pub(super) fn is_true(args: &[Datum], at: usize) -> bool {
    matches!(args.get(at), Some(Datum::Bool(true)))
}

pub(super) fn null(_: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    Ok(Datum::Null)
}
