//! Writes the result of a `query` as `text` (CSV or JSON Lines) or as `parquet`, in constant memory.
//!
//! `schema` chooses the types of a Parquet file, and `array` takes arrays apart for its lists.

mod array;
mod parquet;
mod query;
mod schema;
mod text;

pub use query::{Export, ExportFormat, Exported};
pub(crate) use schema::{SCALE_KEY, TYPE_KEY};
pub use text::{CsvWriter, Formulas, is_number, push_json_object};
pub(crate) use text::{needs_quotes, push_csv_field, push_json_string};

/// PostgreSQL's built-in types have these OIDs.
pub(crate) mod oid {
    pub(crate) const BOOL: u32 = 16;
    pub(crate) const BYTEA: u32 = 17;
    pub(crate) const INT8: u32 = 20;
    pub(crate) const INT2: u32 = 21;
    pub(crate) const INT4: u32 = 23;
    pub(crate) const TEXT: u32 = 25;
    pub(crate) const OID: u32 = 26;
    pub(crate) const JSON: u32 = 114;
    pub(crate) const FLOAT4: u32 = 700;
    pub(crate) const FLOAT8: u32 = 701;
    pub(crate) const MONEY: u32 = 790;
    pub(crate) const DATE: u32 = 1082;
    pub(crate) const TIME: u32 = 1083;
    pub(crate) const TIMESTAMP: u32 = 1114;
    pub(crate) const TIMESTAMPTZ: u32 = 1184;
    pub(crate) const INTERVAL: u32 = 1186;
    pub(crate) const NUMERIC: u32 = 1700;
    pub(crate) const UUID: u32 = 2950;
    pub(crate) const JSONB: u32 = 3802;
}
