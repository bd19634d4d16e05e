//! Errors through DataFusion: ours travel as `External` and come out unchanged.

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use sql_types::{SqlError, SqlState};
use std::error::Error;
use std::io;

/// For code that DataFusion calls.
pub fn to_df(error: SqlError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// Converts a DataFusion error into the error that the client receives.
pub fn from_df(error: DataFusionError) -> SqlError {
    if let Some(ours) = causes(&error).find_map(|cause| cause.downcast_ref::<SqlError>()) {
        return ours.clone();
    }
    if let Some(file) = causes(&error).filter_map(|cause| cause.downcast_ref::<io::Error>()).last() {
        return of_file(file);
    }
    match error.find_root() {
        DataFusionError::ResourcesExhausted(detail) => {
            SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory").with_detail(detail.clone())
        }
        DataFusionError::ArrowError(arrow, _) => of_arrow(arrow),
        other => SqlError::internal(format!("query execution failed: {other}")),
    }
}

/// An error, and those that it came of.
fn causes(error: &DataFusionError) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(Some(error as &(dyn Error + 'static)), |error| {
        match (error.downcast_ref::<DataFusionError>(), error.downcast_ref::<ArrowError>()) {
            (Some(DataFusionError::External(inner)), _) | (_, Some(ArrowError::ExternalError(inner))) => {
                Some(&**inner)
            }
            (Some(DataFusionError::Shared(inner)), _) => Some(&**inner),
            _ => (*error).source(),
        }
    })
}

fn of_arrow(error: &ArrowError) -> SqlError {
    match error {
        ArrowError::DivideByZero => SqlError::new(SqlState::DIVISION_BY_ZERO, "division by zero"),
        ArrowError::ArithmeticOverflow(_) => {
            SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range")
        }
        other => SqlError::internal(format!("query execution failed: {other}")),
    }
}

/// Queries write no files but temporary ones.
pub(super) fn of_file(error: &io::Error) -> SqlError {
    if let Some(ours) = error.get_ref().and_then(|inner| inner.downcast_ref::<SqlError>()) {
        return ours.clone();
    }
    let is_full = error.kind() == io::ErrorKind::StorageFull;
    let code = if is_full { SqlState::DISK_FULL } else { SqlState::IO_ERROR };
    SqlError::new(code, format!("could not use a temporary file: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_reported_through_the_writers_of_temporary_files() {
        let full = io::Error::from(DataFusionError::IoError(io::ErrorKind::StorageFull.into()));
        let error = DataFusionError::Shared(std::sync::Arc::new(ArrowError::from(full).into()));
        assert_eq!(from_df(error).code(), SqlState::DISK_FULL);
    }
}
