//! Decides the type of a field, and how its numbers and dates are read.
//!
//! A field whose own values leave that open follows the other fields if they agree. Otherwise the user has to choose.

use super::convert::{Class, Conversion};
use super::plan::Column;
use super::profile::{Candidates, Family, Profile};
use super::table::SqlType;
use crate::read::Findings;
use crate::value::{date, number};
use crate::{Decimal, Error, Options, Result};

fn at(place: &Error, message: &str) -> Error {
    let mut error = place.clone();
    error.message = message.to_owned();
    error
}

fn example(place: &Error) -> String {
    format!("\"{}\" in line {}", place.value.as_deref().unwrap_or_default(), place.line.unwrap_or_default())
}

/// Returns the type that holds all values. Numbers are `numeric` until [`spellings`] has found them to be integers.
pub(super) fn sql_type(profile: &Profile, name: &str, notes: &mut Vec<String>) -> Result<SqlType> {
    let is_number = profile.has_finite_number && !profile.has_codes && profile.other_currency.is_none();
    let is_date_name = name
        .to_lowercase()
        .split(['_', ' '])
        .any(|word| ["date", "at", "timestamp", "datum"].contains(&word));
    Ok(match &profile.families[..] {
        [(Family::Number, _)]
            if is_number
                && !profile.has_amounts
                && let Some(place) = &profile.grouped =>
        {
            let hint = format!("Set --type to {name}=bigint or {name}=text.");
            return Err(at(place, "the value could be one number or a list").settled_by("types", hint));
        }
        [(Family::Number, tally)] if is_number && is_date_name && !profile.has_non_serial => {
            let hint = format!("Set --type to {name}=date, {name}=timestamp or {name}=numeric.");
            return Err(
                at(&tally.first, "the numbers could be a spreadsheet's dates").settled_by("types", hint)
            );
        }
        [(Family::Number, _)] if is_number => SqlType::new("numeric", Class::Number),
        [(Family::Date, _)] if profile.has_time => SqlType::new("timestamp", Class::Timestamp),
        [(Family::Date, _)] => SqlType::new("date", Class::Date),
        [(Family::ZonedDate, _)] => SqlType::new("timestamptz", Class::Timestamptz),
        [(Family::Time, _)] => SqlType::new("time", Class::Time),
        [(Family::Boolean, _)] if profile.booleans == [true; 2] => SqlType::new("boolean", Class::Boolean),
        [(Family::Uuid, _)] => SqlType::new("uuid", Class::Uuid),
        families if families.iter().any(|(family, _)| *family == Family::Json) => {
            SqlType::new("jsonb", Class::Json)
        }
        families => {
            let usual = families.iter().max_by_key(|(family, tally)| (tally.count, *family != Family::Text));
            let usual = usual.map(|(family, _)| *family).filter(|family| *family != Family::Text);
            let odd = usual.and_then(|usual| families.iter().find(|(family, _)| *family != usual));
            if let Some(place) = odd.map(|(_, tally)| &tally.first).or(profile.other_currency.as_ref()) {
                notes.push(format!("The column {name} is text because of {}.", example(place)));
            }
            SqlType::new("text", Class::Text)
        }
    })
}

impl<const N: usize> Candidates<N> {
    /// Returns the convention if only one fits.
    fn proven(&self) -> Option<usize> {
        self.fit.iter().position(|fits| *fits).filter(|first| !self.fit[first + 1..].contains(&true))
    }

    /// Chooses a convention, or returns the value that prevents it.
    fn choose(&self, preferred: Option<usize>, what: &str) -> Result<usize> {
        if let Some(place) = &self.conflict {
            return Err(at(place, &format!("{what} differs from that of the values above")));
        }
        let ambiguous = self.ambiguous.iter().find(|([a, b], _)| self.fit[*a] && self.fit[*b]);
        match (preferred.filter(|at| self.fit[*at]), ambiguous) {
            (Some(at), _) => Ok(at),
            (None, Some((_, place))) => Err(at(place, &format!("{what} is ambiguous"))),
            (None, None) => Ok(self.fit.iter().position(|fits| *fits).unwrap_or(0)),
        }
    }
}

fn unanimous(mut votes: impl Iterator<Item = usize>) -> Option<usize> {
    votes.next().filter(|first| votes.all(|vote| vote == *first))
}

/// Sets the decimal mark and the date order of each column.
pub(super) fn spellings(
    columns: &mut [Column],
    profiles: &[Profile],
    given: &Options,
    findings: &mut Findings,
) -> Result<()> {
    let of_class = |is_wanted: fn(Class) -> bool| {
        columns
            .iter()
            .filter(move |column| is_wanted(column.conversion.class))
            .map(|column| &profiles[column.field])
    };
    let marks = || of_class(Class::is_number).filter_map(|profile| profile.marks.proven());
    let (mark, has_commas) = (unanimous(marks()), marks().any(|mark| number::MARKS[mark] == Decimal::Comma));
    let order = unanimous(of_class(Class::is_date).filter_map(|profile| profile.orders.proven()));
    // Programs that separate fields with commas, or write JSON or Parquet, mean a fraction by 1.234.
    let trusts_points = !has_commas && !findings.may_be_localized;
    findings.options.decimal = given.decimal.or(mark.map(|at| number::MARKS[at]));
    findings.options.date_order = given.date_order.or(order.map(|at| date::ORDERS[at]));
    for column in columns {
        let (profile, Conversion { class, .. }) = (&profiles[column.field], column.conversion);
        let hint = |choice: &str| format!("Set {choice}, or --type to {}=text.", column.name);
        if class.is_number() {
            if let Some(place) = &profile.other_currency {
                return Err(at(place, "the currency differs from that of the values above"));
            }
            let has_points = profile
                .marks
                .ambiguous
                .iter()
                .all(|(_, place)| place.value.iter().all(|text| text.contains('.')));
            let preferred = mark.or((trusts_points && has_points).then_some(0));
            let found = profile.marks.choose(preferred, "the decimal separator").map(|at| number::MARKS[at]);
            column.conversion.mark = given
                .decimal
                .map_or(found, Ok)
                .map_err(|error| error.settled_by("decimal", hint("--decimal to point or comma")))?;
            if column.is_inferred && !profile.exceeds_bigint[column.conversion.mark as usize] {
                (column.type_name, column.conversion.class) = ("bigint".to_owned(), Class::Integer);
            }
        } else if class.is_date() {
            let found =
                profile.orders.choose(order, "the order of day, month and year").map(|at| date::ORDERS[at]);
            column.conversion.order = given
                .date_order
                .map_or(found, Ok)
                .map_err(|error| error.settled_by("date_order", hint("--date-order to dmy, mdy or ymd")))?;
        }
        note_changes(column, profile, &mut findings.notes);
    }
    Ok(())
}

/// Tells what the conversion drops or adds.
fn note_changes(column: &Column, profile: &Profile, notes: &mut Vec<String>) {
    let Column { name, conversion, is_inferred, .. } = column;
    if let Some(place) = profile.grouped.as_ref().filter(|_| *is_inferred && conversion.class.is_number()) {
        notes
            .push(format!("In the column {name}, values such as {} are read as one number.", example(place)));
    }
    if let Some(missing) = profile.missing.as_ref().filter(|_| conversion.class.is_scalar()) {
        notes.push(format!(
            "In the column {name}, values such as {} become NULL ({} in all).",
            example(&missing.first),
            missing.count
        ));
    }
    if let Some(sign) = profile.currency.filter(|_| conversion.class.is_number()) {
        notes.push(format!("In the column {name}, the sign {sign} is dropped."));
    }
    let zoned = profile.families.iter().find(|(family, _)| *family == Family::ZonedDate);
    if let Some((_, tally)) = zoned.filter(|_| matches!(conversion.class, Class::Date | Class::Timestamp)) {
        notes.push(format!(
            "In the column {name}, values such as {} lose their offset.",
            example(&tally.first)
        ));
    }
    if profile.has_short_year && conversion.class.is_date() {
        notes.push(format!("In the column {name}, years of two digits are between 1970 and 2069."));
    }
}
