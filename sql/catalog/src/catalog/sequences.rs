//! Sequences by their OIDs, and their bounds.

use sql_types::{Oid, Result, SqlError, SqlState};

use crate::catalog::{CatalogSnapshot, SequenceDescriptor};

/// The sequence that a regclass names; 42809 for another relation.
pub fn sequence_of(catalog: &CatalogSnapshot, oid: Oid) -> Result<&SequenceDescriptor> {
    if let Some(sequence) = catalog.sequence(oid) {
        return Ok(sequence);
    }
    Err(match catalog.get(oid) {
        Some(other) => {
            SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", other.name()))
        }
        None => SqlError::new(SqlState::UNDEFINED_TABLE, format!("could not open relation with OID {oid}")),
    })
}

/// A sequence that continues from its position, with the bounds of another type.
pub fn retyped(mut sequence: SequenceDescriptor, ty: Oid) -> Result<SequenceDescriptor> {
    bounds(&mut sequence, &Given { ty: Some(ty), ..Given::default() }, Purpose::Change)?;
    Ok(sequence)
}

pub fn type_bounds(ty: Oid) -> (i64, i64) {
    match ty {
        Oid::INT2 => (i64::from(i16::MIN), i64::from(i16::MAX)),
        Oid::INT4 => (i64::from(i32::MIN), i64::from(i32::MAX)),
        _ => (i64::MIN, i64::MAX),
    }
}

/// Whether a sequence takes the defaults for what is not given.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    New,
    Change,
}

pub fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// What the options say; the inner `None` is the word NO, or no value.
#[derive(Default)]
pub struct Given {
    pub ty: Option<Oid>,
    pub min: Option<Option<i64>>,
    pub max: Option<Option<i64>>,
    pub start: Option<i64>,
    pub restart: Option<Option<i64>>,
}

pub fn bounds(sequence: &mut SequenceDescriptor, given: &Given, purpose: Purpose) -> Result<()> {
    let (mut reset_min, mut reset_max) = (false, false);
    if let Some(ty) = given.ty {
        if !matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8) {
            return Err(invalid("sequence type must be smallint, integer, or bigint".into()));
        }
        let (low, high) = type_bounds(sequence.ty);
        if purpose == Purpose::Change {
            (reset_min, reset_max) = (sequence.min == low, sequence.max == high);
        }
        sequence.ty = ty;
    }
    let (low, high) = type_bounds(sequence.ty);
    let ascending = sequence.increment > 0;
    match given.max {
        Some(Some(max)) => sequence.max = max,
        None if purpose == Purpose::Change && !reset_max => {}
        _ => sequence.max = if ascending || reset_max { high } else { -1 },
    }
    match given.min {
        Some(Some(min)) => sequence.min = min,
        None if purpose == Purpose::Change && !reset_min => {}
        _ => sequence.min = if !ascending || reset_min { low } else { 1 },
    }
    for (bound, word) in [(sequence.max, "MAXVALUE"), (sequence.min, "MINVALUE")] {
        if !(low..=high).contains(&bound) {
            let name = sql_types::types::format_type(sequence.ty, -1);
            return Err(invalid(format!("{word} ({bound}) is out of range for sequence data type {name}")));
        }
    }
    if sequence.min >= sequence.max {
        let (min, max) = (sequence.min, sequence.max);
        return Err(invalid(format!("MINVALUE ({min}) must be less than MAXVALUE ({max})")));
    }
    Ok(())
}

/// `nextval(regclass)`: column defaults that are nothing but it are run by INSERT itself.
pub const NEXTVAL: Oid = Oid(1574);
