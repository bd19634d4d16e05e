//! The columns of a partitioned data set. Hive, Spark and DuckDB leave them out of the files, and name folders such as `region=east`.

use crate::{Error, Result};
use percent_encoding::percent_decode_str;
use std::path::Path;

const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// Returns the names and values in the folders of a file's path. Of two folders with one name, the inner one counts.
pub(super) fn columns(path: &str) -> Result<Vec<(String, Option<String>)>> {
    let decode = |text: &str| {
        let decoded = percent_decode_str(text).decode_utf8();
        decoded.map(String::from).map_err(|_| Error::input("a folder's name is not UTF-8").with_value(text))
    };
    let mut columns: Vec<(String, Option<String>)> = vec![];
    for folder in Path::new(path).parent().into_iter().flatten() {
        let pair = folder.to_str().and_then(|folder| folder.split_once('='));
        let Some((name, value)) = pair.filter(|(name, _)| !name.is_empty()) else { continue };
        let name = decode(name)?;
        columns.retain(|known| known.0 != name);
        columns.push((name, (value != NULL).then(|| decode(value)).transpose()?));
    }
    Ok(columns)
}
