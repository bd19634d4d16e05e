//! What the columns of a Parquet file mean. Arrow's types say less than Parquet's annotations, so a [`Shape`] adds the rest.

use crate::export::{SCALE_KEY, TYPE_KEY};
use arrow::datatypes::{DataType, FieldRef, TimeUnit};
use parquet::basic::{ConvertedType, LogicalType, Type as PhysicalType};
use parquet::file::metadata::FileMetaData;
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor, Type};
use std::sync::Arc;

pub(super) enum Shape {
    Plain,
    Uuid,
    Json,
    /// The bytes are the name of an enum's value.
    Enum,
    UtcTime,
    /// A date or timestamp before the calendar reform counts its days by the Julian calendar.
    Julian,
    /// An export has padded the decimals with zeros, and no value had fewer decimals than this.
    Padded(usize),
    /// A list has one shape here, a struct one for each member, and a map that of its entries.
    Nested(Vec<Shape>),
}

pub(super) struct Column {
    /// The decoder is asked for this field.
    pub(super) field: FieldRef,
    pub(super) shape: Shape,
    pub(super) sql_type: String,
    /// The column contains this type, which cannot be decoded.
    pub(super) unsupported: Option<&'static str>,
}

impl Column {
    /// `fields` are those that the decoder has derived from the file's schema.
    pub(super) fn list(fields: &[FieldRef], file: &FileMetaData) -> Vec<Column> {
        let property = |key: &str| file.key_value_metadata()?.iter().find(|entry| entry.key == key);
        let is_spark = property("org.apache.spark.sql.parquet.row.metadata").is_some();
        let version = property("org.apache.spark.version").and_then(|entry| entry.value.as_deref());
        let mut schema = Schema {
            leaves: file.schema_descr().columns().iter(),
            is_spark,
            // Spark has the Gregorian calendar since version 3, and its oldest files name no version.
            has_julian_dates: (is_spark && version.is_none_or(|version| version.starts_with("2.")))
                || property("org.apache.spark.legacyDateTime").is_some(),
            has_julian_int96: property("org.apache.spark.legacyINT96").is_some()
                || version.is_some_and(|version| version.starts_with("3.0.")),
        };
        let columns = fields.iter().zip(file.schema().get_fields()).map(|(field, stored)| {
            let (field, shape) = schema.describe(field);
            let sql_type = match (field.metadata().get(TYPE_KEY), &shape) {
                (Some(name), _) => name.clone(),
                (_, Shape::Uuid) => "uuid".to_owned(),
                (_, Shape::Json) => "jsonb".to_owned(),
                (_, Shape::Enum) => "text".to_owned(),
                _ => sql_type(field.data_type()),
            };
            Column { field, shape, sql_type, unsupported: unsupported(stored, is_spark) }
        });
        columns.collect()
    }

    /// Tells what the column loses.
    pub(super) fn note(&self) -> Option<String> {
        let name = self.field.name();
        match (&self.shape, self.field.metadata().get("ARROW:extension:name")) {
            (Shape::UtcTime, _) => Some(format!("The file marks the times of the column {name} as UTC.")),
            (Shape::Uuid | Shape::Json, _) | (_, None) => None,
            (_, Some(extension)) => Some(format!(
                "The column {name} has the type {extension}, whose values are loaded as the file stores them."
            )),
        }
    }
}

struct Schema<'s> {
    /// These primitive columns have not been described yet. They are in the order of a depth-first walk.
    leaves: std::slice::Iter<'s, ColumnDescPtr>,
    is_spark: bool,
    has_julian_dates: bool,
    has_julian_int96: bool,
}

impl Schema<'_> {
    fn describe(&mut self, field: &FieldRef) -> (FieldRef, Shape) {
        let retyped = |data_type: DataType| Arc::new(field.as_ref().clone().with_data_type(data_type));
        match field.data_type() {
            DataType::Dictionary(_, values) => self.describe(&retyped(values.as_ref().clone())),
            DataType::List(item)
            | DataType::LargeList(item)
            | DataType::FixedSizeList(item, _)
            | DataType::ListView(item)
            | DataType::LargeListView(item) => {
                let (item, shape) = self.describe(item);
                (retyped(DataType::List(item)), Shape::Nested(vec![shape]))
            }
            DataType::Struct(members) => {
                let (members, shapes): (Vec<_>, Vec<_>) =
                    members.iter().map(|member| self.describe(member)).unzip();
                (retyped(DataType::Struct(members.into())), Shape::Nested(shapes))
            }
            DataType::Map(entries, is_sorted) => {
                let (entries, shape) = self.describe(entries);
                (retyped(DataType::Map(entries, *is_sorted)), Shape::Nested(vec![shape]))
            }
            data_type => match self.leaves.next() {
                Some(leaf) => (retyped(self.decoded_type(data_type, leaf)), self.shape(field, leaf)),
                None => (field.clone(), Shape::Plain),
            },
        }
    }

    fn decoded_type(&self, data_type: &DataType, leaf: &ColumnDescriptor) -> DataType {
        match data_type {
            // Views share a dictionary's strings, which would otherwise be copied for each row of a batch.
            DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
            DataType::Binary | DataType::LargeBinary => DataType::BinaryView,
            // As nanoseconds, the years before 1677 and after 2262 would wrap around. Spark stores instants in UTC.
            DataType::Timestamp(_, zone) if leaf.physical_type() == PhysicalType::INT96 => {
                DataType::Timestamp(
                    TimeUnit::Microsecond,
                    zone.clone().or_else(|| self.is_spark.then(|| "UTC".into())),
                )
            }
            other => other.clone(),
        }
    }

    fn shape(&self, field: &FieldRef, leaf: &ColumnDescriptor) -> Shape {
        let is_julian =
            self.has_julian_dates || (self.has_julian_int96 && leaf.physical_type() == PhysicalType::INT96);
        let min_scale = field.metadata().get(SCALE_KEY).and_then(|scale| scale.parse().ok());
        match (leaf.logical_type_ref(), leaf.converted_type(), field.data_type()) {
            (Some(LogicalType::Uuid), ..) => Shape::Uuid,
            (Some(LogicalType::Time(time)), ..) if time.is_adjusted_to_u_t_c => Shape::UtcTime,
            (_, ConvertedType::JSON, _) => Shape::Json,
            (_, ConvertedType::ENUM, _) => Shape::Enum,
            (.., DataType::Date32 | DataType::Timestamp(..)) if is_julian => Shape::Julian,
            (.., DataType::Decimal128(..)) => min_scale.map_or(Shape::Plain, Shape::Padded),
            _ => Shape::Plain,
        }
    }
}

/// The decoder would drop the months of an interval, and show a variant as the parts of its encoding.
fn unsupported(stored: &Type, is_spark: bool) -> Option<&'static str> {
    if stored.is_primitive() {
        return (stored.get_basic_info().converted_type() == ConvertedType::INTERVAL).then_some("INTERVAL");
    }
    let members = stored.get_fields();
    let has_bytes = |name: &str| {
        members.iter().any(|member| {
            member.name() == name
                && member.is_primitive()
                && member.get_physical_type() == PhysicalType::BYTE_ARRAY
                && member.get_basic_info().converted_type() == ConvertedType::NONE
        })
    };
    // Spark 4.0 writes a variant without its annotation.
    if matches!(stored.get_basic_info().logical_type_ref(), Some(LogicalType::Variant(_)))
        || (is_spark && has_bytes("metadata") && has_bytes("value"))
    {
        return Some("VARIANT");
    }
    members.iter().find_map(|member| unsupported(member, is_spark))
}

fn sql_type(data_type: &DataType) -> String {
    use DataType::*;
    let name = match data_type {
        Boolean => "boolean",
        Int8 | Int16 | UInt8 => "smallint",
        Int32 | UInt16 => "integer",
        Int64 | UInt32 => "bigint",
        UInt64 => "numeric(20,0)",
        Float16 | Float32 => "real",
        Float64 => "double precision",
        Decimal32(digits, scale)
        | Decimal64(digits, scale)
        | Decimal128(digits, scale)
        | Decimal256(digits, scale) => return format!("numeric({digits},{scale})"),
        Date32 | Date64 => "date",
        Time32(_) | Time64(_) => "time",
        Timestamp(_, None) => "timestamp",
        Timestamp(_, Some(_)) => "timestamptz",
        Duration(_) | Interval(_) => "interval",
        BinaryView | FixedSizeBinary(_) => "bytea",
        List(_) | Struct(_) | Map(..) => "jsonb",
        _ => "text",
    };
    name.to_owned()
}
