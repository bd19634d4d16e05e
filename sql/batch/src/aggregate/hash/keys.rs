//! The distinct keys of an aggregate, numbered in the order in which they first occur. Nulls equal each other.

use super::dense::DenseKeys;
use super::hashed::HashedKeys;
use datafusion::arrow::array::{ArrayRef, AsArray, Int64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, FieldRef, Int16Type, Int32Type, Int64Type};
use datafusion::common::Result as DfResult;
use std::sync::Arc;

pub(super) struct KeyTable {
    types: Vec<DataType>,
    /// It sees all integers as 64 bits wide.
    table: Table,
}

enum Table {
    Dense(DenseKeys),
    Hashed(HashedKeys),
}

fn is_integer(ty: &DataType) -> bool {
    matches!(ty, DataType::Boolean | DataType::Int16 | DataType::Int32 | DataType::UInt32 | DataType::Int64)
}

impl KeyTable {
    /// DataFusion has the better table for a single string.
    pub(super) fn supports(keys: &[FieldRef]) -> bool {
        let is_string = |ty: &DataType| matches!(ty, DataType::Utf8View | DataType::BinaryView);
        (1..=HashedKeys::MAX_COLUMNS).contains(&keys.len())
            && keys
                .iter()
                .all(|key| is_integer(key.data_type()) || keys.len() > 1 && is_string(key.data_type()))
    }

    pub(super) fn new(keys: &[FieldRef]) -> KeyTable {
        let types: Vec<DataType> = keys.iter().map(|key| key.data_type().clone()).collect();
        let table = match &types[..] {
            [_] => Table::Dense(DenseKeys::default()),
            _ => Table::Hashed(HashedKeys::new(&types)),
        };
        KeyTable { types, table }
    }

    /// Replaces `numbers` with those of the rows' groups.
    pub(super) fn number(&mut self, columns: &[ArrayRef], numbers: &mut Vec<usize>) -> DfResult<()> {
        let columns = columns.iter().map(widened).collect::<DfResult<Vec<_>>>()?;
        numbers.clear();
        if let Table::Dense(dense) = &mut self.table {
            if dense.try_number(columns[0].as_primitive(), numbers) {
                return Ok(());
            }
            let mut hashed = HashedKeys::new(&self.types);
            hashed.number(&[Arc::new(std::mem::take(dense).into_column())], &mut vec![])?;
            self.table = Table::Hashed(hashed);
        }
        let Table::Hashed(hashed) = &mut self.table else { unreachable!("a dense table was replaced above") };
        hashed.number(&columns, numbers)
    }

    pub(super) fn len(&self) -> usize {
        match &self.table {
            Table::Dense(dense) => dense.len(),
            Table::Hashed(hashed) => hashed.len(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match &self.table {
            Table::Dense(dense) => dense.bytes(),
            Table::Hashed(hashed) => hashed.bytes(),
        }
    }

    /// The keys in the order of their numbers.
    pub(super) fn into_columns(self) -> DfResult<Vec<ArrayRef>> {
        let columns = match self.table {
            Table::Dense(dense) => vec![Arc::new(dense.into_column()) as ArrayRef],
            Table::Hashed(hashed) => hashed.into_columns(),
        };
        columns.iter().zip(&self.types).map(|(column, ty)| narrowed(column, ty)).collect()
    }
}

/// Arrow's `cast` checks each value, which takes several times as long.
fn widened(column: &ArrayRef) -> DfResult<ArrayRef> {
    let wide: Int64Array = match column.data_type() {
        DataType::Int16 => column.as_primitive::<Int16Type>().unary(i64::from),
        DataType::Int32 => column.as_primitive::<Int32Type>().unary(i64::from),
        ty if is_integer(ty) => return Ok(cast(column, &DataType::Int64)?),
        _ => return Ok(column.clone()),
    };
    Ok(Arc::new(wide))
}

fn narrowed(column: &ArrayRef, ty: &DataType) -> DfResult<ArrayRef> {
    match ty {
        DataType::Int32 => {
            Ok(Arc::new(column.as_primitive::<Int64Type>().unary::<_, Int32Type>(|key| key as i32)))
        }
        _ => Ok(cast(column, ty)?),
    }
}
