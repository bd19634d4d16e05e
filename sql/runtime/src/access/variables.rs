//! The inputs and results of a function body, and its callers.

use crate::resources::RowStore;
use smol_str::SmolStr;
use sql_syntax::plpgsql::program::{Address, Program};
use sql_types::Oid;
use sql_types::types::{self, Datum, TypeRef};
use std::sync::Arc;

/// A row with names: `NEW` or `OLD`.
#[derive(Clone, Debug)]
pub struct Record {
    /// The type of the row as one value.
    pub ty: Oid,
    pub fields: Vec<(String, TypeRef)>,
    pub values: Vec<Datum>,
    /// The row as a whole is null, and so is each of its fields.
    pub is_null: bool,
}

impl Record {
    /// A null row whose fields can still be referenced.
    pub fn null(ty: Oid, fields: Vec<(String, TypeRef)>) -> Record {
        let values = vec![Datum::Null; fields.len()];
        Record { ty, fields, values, is_null: true }
    }

    /// The row as one value.
    pub fn value(&self) -> Datum {
        if self.is_null {
            return Datum::Null;
        }
        let fields = self.fields.iter().map(|(_, ty)| ty.oid).zip(self.values.iter().cloned()).collect();
        let names = self.fields.iter().map(|(name, _)| SmolStr::from(name)).collect();
        Datum::Record(Arc::new(types::Record { fields, names: Some(names) }))
    }
}

/// What a trigger gives its function, by name.
#[derive(Clone, Debug, Default)]
pub struct Variables {
    pub values: Vec<(SmolStr, TypeRef, Datum)>,
    pub records: Vec<(&'static str, Record)>,
    /// The writer of OLD, if the function may read it.
    pub old_xmin: Option<u32>,
}

impl Variables {
    pub fn add(&mut self, name: &str, ty: TypeRef, value: Datum) {
        self.values.push((name.into(), ty, value));
    }

    pub fn add_record(&mut self, name: &'static str, record: Record) {
        self.records.push((name, record));
    }
}

/// What a body gives back.
#[derive(Debug)]
pub enum Returned {
    /// It is a procedure that returns nothing.
    Nothing,
    Value(Datum),
    /// All results of a function that returns a set.
    Set(RowStore),
    /// NEW or OLD as it was given.
    Record(Record),
}

/// A body that waits for one of its statements.
pub struct Caller {
    /// `None`: a DO.
    pub function: Option<Oid>,
    pub program: Arc<Program>,
    pub at: Address,
}
