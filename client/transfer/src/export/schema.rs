//! The schema of a Parquet file.
//!
//! A Parquet decimal has a fixed scale, and a list a fixed depth. The types of SQL leave both open, so the first rows decide them.

use super::{array, oid};
use crate::{Connection, Error, Result, ResultColumn};
use arrow::array::StringArray;
use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use parquet::arrow::ArrowSchemaConverter;
use parquet::basic::LogicalType;
use parquet::errors::Result as ParquetResult;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use std::sync::Arc;

/// A field's metadata has its SQL type under this key, so that an import can restore it.
pub(crate) const TYPE_KEY: &str = "phantomdb.type";
/// A decimal whose SQL type has no scale has the fewest decimals of its values under this key, so that an import can drop the padding.
pub(crate) const SCALE_KEY: &str = "phantomdb.scale";
/// Most readers take no wider decimals.
const MAX_DIGITS: usize = 38;
/// While more rows may follow, a decimal gets this scale if its first values allow that. It is the default of Spark too.
const SPARE_SCALE: usize = 18;
/// A quotient near 1 has this scale, and a smaller one has more decimals.
const QUOTIENT_SCALE: usize = 16;
/// This scale holds the quotients down to about 1e-8.
const SPARE_QUOTIENT_SCALE: usize = 24;

pub(super) struct Column {
    pub(super) name: String,
    type_name: String,
    is_array: bool,
    /// For an array, the OID and the modifier are those of its elements.
    type_oid: u32,
    type_modifier: i32,
}

/// The first rows are either all rows or not.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sample {
    Whole,
    Start,
}

impl Column {
    pub(super) fn look_up(connection: &mut Connection, column: &ResultColumn) -> Result<Column> {
        let ResultColumn { ref name, type_oid, type_modifier } = *column;
        let found = connection.query(&format!(
            "SELECT pg_catalog.format_type({type_oid}, {type_modifier}), (
               SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE oid END FROM pg_catalog.pg_type
               WHERE typarray = {type_oid} AND typdelim = ',')"
        ))?;
        let [type_name, element] = found.texts::<2>().next().unwrap_or_default();
        let element = element.parse::<u32>().ok();
        Ok(Column {
            name: name.clone(),
            type_name: type_name.to_owned(),
            is_array: element.is_some(),
            type_oid: element.unwrap_or(type_oid),
            type_modifier,
        })
    }

    /// Returns the column's field, and adds a note if its values force it to be text.
    pub(super) fn field(&self, texts: &StringArray, sample: Sample, notes: &mut Vec<String>) -> Field {
        let field = self.typed(texts, sample).unwrap_or_else(|reason| {
            notes.push(format!("The column {} is written as text, because {reason}.", self.name));
            Field::new("", DataType::Utf8, true)
        });
        let mut metadata = field.metadata().clone();
        metadata.insert(TYPE_KEY.to_owned(), self.type_name.clone());
        field.with_name(&self.name).with_metadata(metadata)
    }

    fn typed(&self, texts: &StringArray, sample: Sample) -> std::result::Result<Field, &'static str> {
        let depth = if self.is_array { depth(texts)? } else { 0 };
        let element = match self.fixed_type() {
            Some(data_type) => Field::new_list_field(data_type, true),
            None => decimal(texts, sample)?,
        };
        Ok((0..depth).fold(element, |item, _| Field::new_list_field(DataType::List(item.into()), true)))
    }

    /// Returns `None` for a `numeric` whose values have to decide.
    fn fixed_type(&self) -> Option<DataType> {
        let modifier = self.type_modifier.saturating_sub(4);
        let (digits, scale) = (modifier >> 16, modifier & 0xffff);
        Some(match self.type_oid {
            oid::BOOL => DataType::Boolean,
            oid::INT2 => DataType::Int16,
            oid::INT4 => DataType::Int32,
            oid::INT8 => DataType::Int64,
            oid::FLOAT4 => DataType::Float32,
            oid::FLOAT8 => DataType::Float64,
            oid::NUMERIC if (1..=MAX_DIGITS as i32).contains(&digits) && scale <= digits => {
                DataType::Decimal128(digits as u8, scale as i8)
            }
            oid::NUMERIC => return None,
            oid::BYTEA => DataType::Binary,
            oid::UUID => DataType::FixedSizeBinary(16),
            oid::DATE => DataType::Date32,
            oid::TIME => DataType::Time64(TimeUnit::Microsecond),
            oid::TIMESTAMP => DataType::Timestamp(TimeUnit::Microsecond, None),
            oid::TIMESTAMPTZ => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            _ => DataType::Utf8,
        })
    }

    fn annotation(&self, field: &Field) -> Option<LogicalType> {
        match self.type_oid {
            _ if self.is_array && *field.data_type() == DataType::Utf8 => None,
            oid::UUID => Some(LogicalType::Uuid),
            oid::JSON | oid::JSONB => Some(LogicalType::Json),
            _ => None,
        }
    }
}

fn depth(arrays: &StringArray) -> std::result::Result<usize, &'static str> {
    let mut depths = arrays.iter().flatten().map(array::dimensions).filter(|depth| *depth != Some(0));
    let first = depths.next().unwrap_or(Some(1));
    first
        .filter(|_| depths.all(|depth| depth == first))
        .ok_or("its arrays differ in their dimensions, or do not begin at the index 1")
}

/// The texts are numbers, or arrays of them.
fn decimal(texts: &StringArray, sample: Sample) -> std::result::Result<Field, &'static str> {
    let unfit = "no decimal of 38 digits holds all its values";
    let (mut whole_digits, mut min_scale, mut scale) = (0, MAX_DIGITS, 0);
    let numbers = texts.iter().flatten().flat_map(|text| text.split(['{', ',', '}']));
    for number in numbers.filter(|number| !matches!(*number, "" | "NULL")) {
        let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
        if !whole.ends_with(|c: char| c.is_ascii_digit()) {
            return Err(unfit);
        }
        whole_digits = whole_digits.max(whole.trim_start_matches(['-', '0']).len());
        (min_scale, scale) = (min_scale.min(decimals.len()), scale.max(decimals.len()));
    }
    if whole_digits + scale > MAX_DIGITS {
        return Err(unfit);
    }
    let min_scale = min_scale.min(scale);
    // A quotient with that many decimals is small, so it needs few digits before the point.
    let has_quotients = scale >= QUOTIENT_SCALE && whole_digits + SPARE_QUOTIENT_SCALE + 4 <= MAX_DIGITS;
    let spare_scale = if has_quotients { SPARE_QUOTIENT_SCALE } else { SPARE_SCALE };
    if sample == Sample::Start && whole_digits + spare_scale < MAX_DIGITS {
        scale = scale.max(spare_scale);
    }
    Ok(Field::new_list_field(DataType::Decimal128(MAX_DIGITS as u8, scale as i8), true)
        .with_metadata([(SCALE_KEY.to_owned(), min_scale.to_string())].into()))
}

/// Returns the schema in Parquet's terms. Arrow's types cannot say that a column has UUIDs or JSON.
pub(super) fn stored(schema: &Schema, columns: &[Column]) -> Result<SchemaDescriptor> {
    let plain = ArrowSchemaConverter::new().convert(schema).map_err(Error::input)?;
    let fields = plain.root_schema().get_fields().iter().zip(schema.fields()).zip(columns);
    let fields = fields.map(|((stored, field), column)| match column.annotation(field) {
        Some(annotation) => annotated(stored, &annotation),
        None => Ok(stored.clone()),
    });
    let fields = fields.collect::<ParquetResult<_>>().map_err(Error::input)?;
    let root = Type::group_type_builder(plain.name()).with_fields(fields).build().map_err(Error::input)?;
    Ok(SchemaDescriptor::new(Arc::new(root)))
}

fn annotated(stored: &Type, annotation: &LogicalType) -> ParquetResult<TypePtr> {
    let info = stored.get_basic_info();
    let built = match stored {
        Type::PrimitiveType { physical_type, type_length, .. } => {
            Type::primitive_type_builder(info.name(), *physical_type)
                .with_repetition(info.repetition())
                .with_length(*type_length)
                .with_logical_type(Some(annotation.clone()))
                .build()
        }
        Type::GroupType { fields, .. } => Type::group_type_builder(info.name())
            .with_repetition(info.repetition())
            .with_logical_type(info.logical_type_ref().cloned())
            .with_fields(
                fields.iter().map(|field| annotated(field, annotation)).collect::<ParquetResult<_>>()?,
            )
            .build(),
    };
    built.map(Arc::new)
}
