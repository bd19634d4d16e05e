//! Parsed filters, updates and schemas.

use super::within_limits;
use crate::recent;
use sql_types::Result;
use sql_types::types::Datum;
use std::any::Any;
use std::rc::Rc;

/// What is parsed from a jsonb or json argument.
pub trait Compiled: Any + Sized {
    /// What errors call it.
    const NAME: &'static str;

    /// `source` is within the limits.
    fn parse(source: &Datum) -> Result<Self>;

    fn of(source: &Datum) -> Result<Rc<Self>> {
        recent::parsed(source, || {
            if let Datum::Bytes(stored) = source {
                within_limits(Self::NAME, stored)?;
            }
            Self::parse(source)
        })
    }
}
