//! The operations of SQL/JSON (PostgreSQL 17, section 9.16): what the binder makes of the clauses of a form, for evaluation
//! and for deparsing. Expressions are not part of an operation; they are its operands.

use super::TypeRef;
use serde::{Deserialize, Serialize};

/// One form, or one conversion around it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Operation {
    /// Reads a string, `bytea`, `json` or `jsonb` as the result type, which is `json` or `jsonb`.
    Input(Format),
    /// RETURNING of a constructor. The operand already has the type.
    Output(TypeRef),
    /// `IS JSON`.
    Predicate(ItemType, Keys),
    /// `JSON()`.
    Parse(Keys),
    Scalar,
    Serialize,
    /// Operands: alternating keys and values.
    Object(Nulls, Keys),
    Array(Nulls),
    /// Operands: the context item, the path, the variables, the DEFAULT expressions.
    Query {
        variables: Vec<String>,
        extraction: Extraction,
    },
    /// Whether a `Query` over the same operands would evaluate this one, a DEFAULT expression.
    NeedsOperand(usize, Box<Operation>),
    /// Operands: the context item, the variables, the DEFAULT expressions.
    Table {
        variables: Vec<String>,
        root: TablePath,
        on_error: Behavior,
    },
}

/// The FORMAT clause of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    Implicit,
    Json,
    JsonUtf8,
}

/// What `IS JSON` accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ItemType {
    Value,
    Scalar,
    Array,
    Object,
}

/// WITH or WITHOUT UNIQUE KEYS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keys {
    Any,
    Unique,
}

/// NULL or ABSENT ON NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Nulls {
    Kept,
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryFunction {
    Exists,
    Value,
    Query,
}

impl QueryFunction {
    pub fn name(self) -> &'static str {
        match self {
            QueryFunction::Exists => "JSON_EXISTS",
            QueryFunction::Value => "JSON_VALUE",
            QueryFunction::Query => "JSON_QUERY",
        }
    }

    /// The behavior without an ON ERROR clause.
    pub fn on_error(self) -> Behavior {
        if self == QueryFunction::Exists { Behavior::False } else { Behavior::Null }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wrapper {
    Without,
    /// Only around several items.
    Conditional,
    Unconditional,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quotes {
    Keep,
    Omit,
}

/// How the items of a path become one SQL value: in a query function, or in a column of JSON_TABLE.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Extraction {
    pub function: QueryFunction,
    /// As declared: it may be a domain.
    pub returning: TypeRef,
    /// The type is a domain with constraints. JSON_VALUE then reads the item's JSON text, as PostgreSQL does.
    pub is_constrained: bool,
    pub wrapper: Wrapper,
    pub quotes: Quotes,
    pub on_empty: Behavior,
    pub on_error: Behavior,
}

/// The result ON EMPTY or ON ERROR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Behavior {
    Error,
    Null,
    True,
    False,
    Unknown,
    EmptyArray,
    EmptyObject,
    /// The operand has the RETURNING type, or is `jsonb` and is converted like an item.
    Default {
        operand: usize,
        is_immutable: bool,
    },
}

impl Behavior {
    pub fn keyword(self) -> &'static str {
        match self {
            Behavior::Error => "ERROR",
            Behavior::Null => "NULL",
            Behavior::True => "TRUE",
            Behavior::False => "FALSE",
            Behavior::Unknown => "UNKNOWN",
            Behavior::EmptyArray => "EMPTY ARRAY",
            Behavior::EmptyObject => "EMPTY OBJECT",
            Behavior::Default { .. } => "DEFAULT",
        }
    }
}

/// The row pattern of JSON_TABLE or a NESTED PATH. In a row its own columns precede those of its nested paths.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TablePath {
    pub path: String,
    pub name: String,
    pub columns: Vec<TableColumn>,
    pub nested: Vec<TablePath>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TableColumn {
    pub name: String,
    /// The path and its use; `None`: FOR ORDINALITY.
    pub source: Option<(String, Extraction)>,
}

impl TablePath {
    /// The columns of all levels, in the order of a row.
    pub fn all_columns(&self) -> Vec<&TableColumn> {
        self.columns.iter().chain(self.nested.iter().flat_map(TablePath::all_columns)).collect()
    }
}

impl TableColumn {
    /// As declared.
    pub fn ty(&self) -> TypeRef {
        self.source.as_ref().map_or(TypeRef::of(crate::Oid::INT4), |(_, extraction)| extraction.returning)
    }
}
