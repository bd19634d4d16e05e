//! The options of an import, as flags and as the JSON of the HTTP API.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, clap::Args, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The table's exact name, or without --schema also schema.name as in SQL [default: from the file's name]
    #[arg(long, value_name = "NAME")]
    pub table: Option<String>,
    /// The table's schema [default: by the search path]
    #[arg(long, value_name = "NAME")]
    pub schema: Option<String>,
    #[arg(skip)]
    pub mode: Mode,
    /// The primary key of a new table, or the unique columns that --upsert goes by
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub key: Vec<String>,
    /// Load each row as a document of a collection
    #[arg(long)]
    pub collection: bool,
    /// The format: csv, tsv, json, jsonl, parquet or xlsx
    #[arg(long, value_name = "NAME")]
    pub format: Option<Format>,
    /// The character encoding, such as utf-8, utf-16le, windows-1252 or shift_jis
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// The character between fields, or tab
    #[arg(long, value_name = "CHAR")]
    pub delimiter: Option<String>,
    /// The character around fields, or none
    #[arg(long, value_name = "CHAR")]
    pub quote: Option<String>,
    /// Whether the first row names the columns
    #[arg(long, value_name = "BOOL")]
    pub header: Option<bool>,
    /// The number of lines above the table
    #[arg(long, value_name = "N")]
    pub skip: Option<u64>,
    /// The number of rows to leave out at the end, without the empty ones
    #[arg(long, value_name = "N")]
    pub skip_footer: Option<u8>,
    /// Also load empty rows, and those that look like headers, units or totals
    #[arg(long)]
    pub keep_all_rows: bool,
    /// The sheet of a workbook [default: the first with a table]
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// The key under which a JSON object has the array of rows
    #[arg(long, value_name = "KEY")]
    pub records: Option<String>,
    /// The decimal separator: point or comma
    #[arg(long, value_name = "MARK")]
    pub decimal: Option<Decimal>,
    /// The order in dates like 03/04/2025: dmy, mdy or ymd
    #[arg(long, value_name = "ORDER")]
    pub date_order: Option<DateOrder>,
    /// A text that means NULL in every column; can be repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// The type of a column, or with * that of all others; can be repeated
    #[arg(long = "type", value_name = "COLUMN=TYPE")]
    pub types: Vec<String>,
    /// A column of the file to leave out; can be repeated
    #[arg(long, value_name = "COLUMN")]
    pub ignore: Vec<String>,
    /// Name new columns exactly as the file does, instead of in snake_case
    #[arg(long)]
    pub keep_names: bool,
    /// A bad row is reported, and the import goes on.
    #[arg(skip)]
    pub skip_errors: bool,
}

/// The mode says what happens to an existing table. Every mode creates a missing one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    #[default]
    Create,
    Append,
    Replace,
    Upsert,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    Csv,
    Tsv,
    Json,
    Jsonl,
    Parquet,
    Xlsx,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Decimal {
    Point,
    Comma,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DateOrder {
    Dmy,
    Mdy,
    Ymd,
}
