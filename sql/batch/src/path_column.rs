//! Takes the values of a path column out of documents.

use super::column::ColumnBuilder;
use datafusion::arrow::array::{ArrayRef, AsArray};
use sql_plan::table::{PathColumn, PathForm};
use sql_types::types::jsonb::{Number, Value};
use sql_types::types::numeric::units::Units;
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result, SqlError};

/// The types that `PathForm::Numbers` may have.
pub(super) const NUMBER_TYPES: [Oid; 4] = [Oid::NUMERIC, Oid::INT4, Oid::INT8, Oid::FLOAT8];

/// Of a batch of the jsonb column.
pub(super) fn extract(path: &PathColumn, documents: &ArrayRef) -> Result<ArrayRef> {
    let documents = documents.as_binary_view_opt();
    let documents = documents.ok_or_else(|| SqlError::internal("documents of another Arrow type"))?;
    let mut builder = ColumnBuilder::new(path.ty().oid, documents.iter().len());
    documents.iter().try_for_each(|document| push(&mut builder, path, document))?;
    Ok(builder.finish())
}

/// Appends the value of one row.
pub(super) fn push(builder: &mut ColumnBuilder, path: &PathColumn, document: Option<&[u8]>) -> Result<()> {
    let Some(value) = document.and_then(|document| path.find(document)) else {
        return builder.push(&Datum::Null);
    };
    match (path.form, value, &mut *builder) {
        (PathForm::Text, _, ColumnBuilder::Text(texts)) => texts.append_option(value.shown(&mut vec![])),
        (PathForm::Numbers(_), Value::Number(number), ColumnBuilder::Opaque(numbers, _))
            if let Some(units) = units(number) =>
        {
            numbers.append_value(opaque::short_numeric(units));
        }
        (PathForm::Numbers(ty), Value::Number(number), _) => {
            builder.push(&typed(number, ty).unwrap_or(Datum::Null))?
        }
        (PathForm::Others(ty), Value::Number(number), _)
            if ty == Oid::NUMERIC || typed(number, ty).is_some() =>
        {
            builder.push(&Datum::Null)?;
        }
        (PathForm::Others(_), ..) => builder.push(&Datum::Bytes(value.to_bytes().into()))?,
        _ => builder.push(&Datum::Null)?,
    }
    Ok(())
}

/// `None`: it has too many digits.
fn units(Number(text): Number<'_>) -> Option<Units> {
    let (sign, digits) = text.strip_prefix(b"-").map_or((1, text), |digits| (-1, digits));
    if digits.len() > 18 {
        return None;
    }
    let scale = digits.iter().rev().position(|byte| *byte == b'.').unwrap_or(0);
    let count = digits
        .iter()
        .filter(|byte| byte.is_ascii_digit())
        .fold(0, |all, digit| all * 10 + i64::from(digit - b'0'));
    Some(Units { count: sign * count, scale: scale as u8 })
}

/// `None`: a cast has to decide, as for a fraction or an overflow.
fn typed(number: Number<'_>, ty: Oid) -> Option<Datum> {
    let text = || std::str::from_utf8(number.0).ok();
    match ty {
        Oid::INT4 => text()?.parse().ok().map(Datum::Int4),
        Oid::INT8 => text()?.parse().ok().map(Datum::Int8),
        Oid::FLOAT8 => text()?
            .parse::<f64>()
            .ok()
            .filter(|it| it.is_normal() || number.parts().0 == 0)
            .map(Datum::Float8),
        _ => Some(Datum::Numeric(number.to_numeric())),
    }
}
