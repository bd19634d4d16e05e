//! A row of a statement's result, from either driver.

use crate::BoxError;
use tokio_postgres::types::FromSql;

pub(crate) enum Row {
    Driver(tokio_postgres::Row),
    /// Each value that is not NULL, with its type and in the binary format.
    #[cfg(feature = "diesel")]
    Diesel(Vec<Option<(tokio_postgres::types::Type, Vec<u8>)>>),
}

impl Row {
    pub(super) fn get<'r, T: FromSql<'r>>(&'r self, column: usize) -> Result<T, BoxError> {
        match self {
            Row::Driver(row) => Ok(row.try_get(column)?),
            #[cfg(feature = "diesel")]
            Row::Diesel(values) => match values.get(column).ok_or("the row lacks a column")? {
                Some((ty, bytes)) if T::accepts(ty) => T::from_sql(ty, bytes),
                Some((ty, _)) => Err(format!("a column has the unexpected type {ty}").into()),
                None => T::from_sql_null(&tokio_postgres::types::Type::UNKNOWN),
            },
        }
    }
}
