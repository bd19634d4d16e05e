//! Path columns: the values at a path of a jsonb column, as a column that a scan can read, cache and find in a segment.

use super::TableCodec;
use sql_types::Oid;
use sql_types::quote::quote_standard;
use sql_types::types::TypeRef;
use sql_types::types::jsonb::Value;
use std::hash::{DefaultHasher, Hash, Hasher};
use storage::segment::ColumnId;

/// Positions behind a table's own that the row key and the system columns have. Path columns follow them.
const SYSTEM_SLOTS: usize = 8;
/// In a segment, the numbers of path columns have this bit.
const PATH_NUMBER: u32 = 1 << 31;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PathColumn {
    /// The position of the jsonb column.
    pub column: usize,
    /// Of members inside each other.
    pub keys: Vec<String>,
    pub form: PathForm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PathForm {
    /// What `->>` gives.
    Text,
    /// The numbers whose text is a value of this type; null for all other values.
    Numbers(Oid),
    /// Those other values, as jsonb.
    Others(Oid),
}

impl PathColumn {
    pub fn ty(&self) -> TypeRef {
        TypeRef::of(match self.form {
            PathForm::Text => Oid::TEXT,
            PathForm::Numbers(ty) => ty,
            PathForm::Others(_) => Oid::JSONB,
        })
    }

    #[inline]
    pub fn find<'a>(&self, document: &'a [u8]) -> Option<Value<'a>> {
        self.keys.iter().try_fold(Value::of(document), |value, key| value.member(key.as_bytes()))
    }

    /// For EXPLAIN, with the name of the jsonb column.
    pub fn shown(&self, column: &str) -> String {
        let path =
            self.keys.iter().fold(column.to_owned(), |path, key| format!("{path}[{}]", quote_standard(key)));
        match self.form {
            PathForm::Text => format!("text({path})"),
            PathForm::Numbers(_) => format!("numbers({path})"),
            PathForm::Others(_) => format!("others({path})"),
        }
    }

    /// Another hash function would only make the columns of older segments unknown.
    pub fn id(&self, codec: &TableCodec) -> ColumnId {
        let mut hasher = DefaultHasher::new();
        (codec.columnar_format().column(self.column), self).hash(&mut hasher);
        let version = hasher.finish();
        ColumnId { number: PATH_NUMBER | version as u32, version }
    }
}

impl TableCodec {
    /// The path columns that this codec was made for, with their positions in a scan.
    pub fn path_columns(&self) -> impl Iterator<Item = (usize, &PathColumn)> {
        (self.width() + SYSTEM_SLOTS..).zip(&self.path_columns)
    }

    pub fn path_column(&self, position: usize) -> Option<&PathColumn> {
        self.path_columns.get(position.checked_sub(self.width() + SYSTEM_SLOTS)?)
    }

    /// The name that a column of a scan has in a segment. `None`: it is a system column.
    pub fn column_id(&self, position: usize) -> Option<ColumnId> {
        self.columnar_format().column(position).or_else(|| Some(self.path_column(position)?.id(self)))
    }
}
