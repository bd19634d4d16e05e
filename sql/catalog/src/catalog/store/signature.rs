//! The name rows of functions.
//!
//! A statement looks for a duplicate function in its catalog first. The row only makes concurrent transactions conflict, so
//! a function that existed when the leader started needs none. A row without its function would block the signature.

use super::DESCRIPTORS;
use crate::catalog::FunctionDescriptor;
use sql_types::Result;
use storage::key::{ColumnOrder, KeyWriter};

pub(in crate::catalog) const SIGNATURES: u32 = 2;

pub(in crate::catalog) fn key(function: &FunctionDescriptor) -> Result<Vec<u8>> {
    let types: Vec<u8> = function.arg_types().iter().flat_map(|ty| ty.0.to_be_bytes()).collect();
    let mut key = KeyWriter::table(DESCRIPTORS, SIGNATURES);
    key.push_u32(function.database.0, ColumnOrder::KEY);
    key.push_u32(function.schema.0, ColumnOrder::KEY);
    key.push_text(&function.name, ColumnOrder::KEY)?;
    key.push_bytes(&types, ColumnOrder::KEY);
    Ok(key.finish())
}
