//! JSON_TABLE: one row for each item of a path. A nested path is outer-joined to its parent; siblings follow each other.

use super::query::Evaluation;
use crate::json::path::engine::Failure;
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonpath::Path;
use sql_types::types::sql_json::{Behavior, Extraction, TablePath};

/// A `TablePath` with its paths parsed.
#[derive(Debug)]
pub(super) struct RowPattern {
    path: Path,
    columns: Vec<(String, Option<(Path, Extraction)>)>,
    nested: Vec<RowPattern>,
    /// The number of columns, with those of the nested paths.
    width: usize,
}

impl RowPattern {
    pub(super) fn new(written: &TablePath) -> Result<RowPattern> {
        let mut columns = vec![];
        for column in &written.columns {
            let source =
                column.source.as_ref().map(|(path, how)| Path::parse(path).map(|it| (it, how.clone())));
            columns.push((column.name.clone(), source.transpose()?));
        }
        let nested = written.nested.iter().map(RowPattern::new).collect::<Result<Vec<_>>>()?;
        let width = columns.len() + nested.iter().map(|pattern| pattern.width).sum::<usize>();
        Ok(RowPattern { path: Path::parse(&written.path)?, columns, nested, width })
    }

    /// `on_error` is that of the table: it applies to the row patterns, not to the columns.
    pub(super) fn rows(
        &self,
        evaluation: &Evaluation<'_>,
        context: &Json,
        on_error: Behavior,
    ) -> Result<Vec<Vec<Datum>>> {
        let items = match evaluation.run(&self.path, context).items() {
            Ok(items) => items,
            Err(Failure::Soft(_)) if on_error != Behavior::Error => vec![],
            Err(Failure::Soft(error) | Failure::Hard(error)) => return Err(error),
        };
        let mut rows = Vec::with_capacity(items.len());
        for (ordinal, (item, _)) in (1..).zip(items) {
            let own = self.columns.iter().map(|(name, source)| match source {
                Some((path, how)) => evaluation.extract(how, path, &item, Some(name)),
                None => Ok(Datum::Int4(ordinal)),
            });
            let mut parent = own.collect::<Result<Vec<_>>>()?;
            parent.resize(self.width, Datum::Null);
            let (before, mut start) = (rows.len(), self.columns.len());
            for pattern in &self.nested {
                for child in pattern.rows(evaluation, &item, on_error)? {
                    let mut row = parent.clone();
                    row.splice(start..start + pattern.width, child);
                    rows.push(row);
                }
                start += pattern.width;
            }
            if rows.len() == before {
                rows.push(parent);
            }
        }
        Ok(rows)
    }
}
