//! The settings by which values are read and printed.

use super::Encoding;
use super::xml::XmlOption;
use crate::version::PostgresVersion;

/// Settings that decide how values read and print.
#[derive(Clone, Debug, PartialEq)]
pub struct OutputFormat {
    pub date_style: DateStyle,
    pub date_order: DateOrder,
    pub interval_style: IntervalStyle,
    pub bytea_output: ByteaOutput,
    pub xml_option: XmlOption,
    pub xml_binary: XmlBinary,
    pub extra_float_digits: i32,
    /// Of the texts in binary formats. Text formats are UTF-8; the wire protocol converts them whole.
    pub client_encoding: Encoding,
    pub time_zone: jiff::tz::TimeZone,
    pub postgres_version: PostgresVersion,
}

impl OutputFormat {
    /// A date or time that has the same value under all of these and the defaults depends on no setting.
    pub fn time_variants() -> [OutputFormat; 3] {
        let (time_zone, usual) = (jiff::tz::TimeZone::fixed(jiff::tz::offset(1)), OutputFormat::default);
        [
            OutputFormat { time_zone, interval_style: IntervalStyle::SqlStandard, ..usual() },
            OutputFormat { date_order: DateOrder::Dmy, ..usual() },
            OutputFormat { date_order: DateOrder::Ymd, ..usual() },
        ]
    }
}

impl Default for OutputFormat {
    fn default() -> OutputFormat {
        OutputFormat {
            date_style: DateStyle::Iso,
            date_order: DateOrder::Mdy,
            interval_style: IntervalStyle::Postgres,
            bytea_output: ByteaOutput::Hex,
            xml_option: XmlOption::Content,
            xml_binary: XmlBinary::Base64,
            extra_float_digits: 1,
            client_encoding: Encoding::UTF8,
            time_zone: jiff::tz::TimeZone::UTC,
            postgres_version: PostgresVersion::default(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateStyle {
    Iso,
    Sql,
    Postgres,
    German,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    Mdy,
    Dmy,
    Ymd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntervalStyle {
    Postgres,
    PostgresVerbose,
    SqlStandard,
    Iso8601,
}

/// How bytes appear in XML: `xmlbinary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XmlBinary {
    Base64,
    Hex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteaOutput {
    Hex,
    Escape,
}
