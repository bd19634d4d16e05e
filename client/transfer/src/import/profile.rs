//! Counts what the values of one field could be.

use crate::Error;
use crate::read::{Kind, Row};
use crate::value::{self, date, number};

/// These are the serial numbers that spreadsheets give to the years from 1954 to 2064.
const LIKELY_SERIALS: std::ops::Range<f64> = 20_000.0..60_000.0;
/// A longer value counts as text.
const MAX_SPELLED_BYTES: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    Number,
    Date,
    ZonedDate,
    Time,
    Boolean,
    Uuid,
    Json,
    Text,
}

/// A tally counts values, and keeps the place of the first in an error without a message.
pub(super) struct Tally {
    pub(super) count: u64,
    pub(super) first: Error,
}

/// This tracks which of `N` conventions, such as the orders of a date, can read all values of a field.
pub(super) struct Candidates<const N: usize> {
    pub(super) fit: [bool; N],
    /// Two conventions read this value differently. There is an entry for each such pair.
    pub(super) ambiguous: Vec<([usize; 2], Error)>,
    /// This value fits no convention that the earlier ones have left.
    pub(super) conflict: Option<Error>,
}

impl<const N: usize> Default for Candidates<N> {
    fn default() -> Self {
        Candidates { fit: [true; N], ambiguous: vec![], conflict: None }
    }
}

impl<const N: usize> Candidates<N> {
    fn observe<T: PartialEq>(&mut self, readings: [Option<T>; N], place: &dyn Fn() -> Error) {
        let fit: [bool; N] = std::array::from_fn(|at| self.fit[at] && readings[at].is_some());
        if !fit.contains(&true) {
            self.conflict.get_or_insert_with(place);
            return;
        }
        self.fit = fit;
        for (a, b) in (0..N).flat_map(|b| (0..b).map(move |a| (a, b))) {
            if fit[a]
                && fit[b]
                && readings[a] != readings[b]
                && self.ambiguous.iter().all(|known| known.0 != [a, b])
            {
                self.ambiguous.push(([a, b], place()));
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Profile {
    pub(super) families: Vec<(Family, Tally)>,
    /// These values, such as `n/a`, are NULL unless the field is text.
    pub(super) missing: Option<Tally>,
    pub(super) marks: Candidates<2>,
    pub(super) orders: Candidates<3>,
    pub(super) currency: Option<char>,
    /// This value has another currency than an earlier one.
    pub(super) other_currency: Option<Error>,
    pub(super) has_codes: bool,
    /// This value, such as `101,102,103`, could also be a list or a telephone number.
    pub(super) grouped: Option<Error>,
    /// Some value is spelled as amounts are, and not as three digits in each group.
    pub(super) has_amounts: bool,
    /// With this decimal mark, some number is no `bigint`.
    pub(super) exceeds_bigint: [bool; 2],
    pub(super) has_finite_number: bool,
    pub(super) has_non_serial: bool,
    pub(super) has_time: bool,
    pub(super) has_short_year: bool,
    /// False and true have been seen. A field with only `f` or `NO` is more likely text.
    pub(super) booleans: [bool; 2],
    readings: [String; 2],
}

impl Profile {
    pub(super) fn is_empty(&self) -> bool {
        self.families.is_empty() && self.missing.is_none()
    }

    pub(super) fn observe(&mut self, row: &Row<'_>, field: usize) {
        let ((kind, text), place) = (row.get(field), || row.blame(Error::input(""), Some(field)));
        let family = match (kind, text.trim_ascii()) {
            (Kind::Null, _) | (_, "") => return,
            (Kind::Json, _) => Family::Json,
            (_, text) if text.len() <= 4 && value::is_missing(text) => {
                self.missing.get_or_insert_with(|| Tally { count: 0, first: place() }).count += 1;
                return;
            }
            (_, text) => self.classify(kind, text, &place),
        };
        match self.families.iter_mut().find(|known| known.0 == family) {
            Some((_, tally)) => tally.count += 1,
            None => self.families.push((family, Tally { count: 1, first: place() })),
        }
    }

    fn classify(&mut self, kind: Kind, text: &str, place: &dyn Fn() -> Error) -> Family {
        if let Some(moment) = date::parse_iso(text) {
            return self.observe_moment(moment);
        }
        if let Some(truth) = value::boolean(text).filter(|_| kind != Kind::String) {
            self.booleans[usize::from(truth)] = true;
            self.booleans[usize::from(!truth)] |= text.len() >= "true".len();
            return Family::Boolean;
        }
        if number::special(text).is_some() {
            self.exceeds_bigint = [true; 2];
            return Family::Number;
        }
        if text.len() > MAX_SPELLED_BYTES
            || (text.is_ascii() && !text.bytes().take(36).any(|byte| byte.is_ascii_digit()))
        {
            return if value::is_uuid(text) { Family::Uuid } else { Family::Text };
        }
        if self.observe_number(kind, text, place) {
            return if kind == Kind::String { Family::Text } else { Family::Number };
        }
        let moments = date::ORDERS.map(|order| date::parse(text, order));
        if let Some(moment) = moments.into_iter().flatten().next() {
            self.orders.observe(moments, place);
            return self.observe_moment(moment);
        }
        match date::parse_time(text) {
            // A text such as 3:45 may be a duration or a score.
            Some(time)
                if time.zone.is_empty() && text.len() > 4 && text.is_ascii() && !text.contains(',') =>
            {
                Family::Time
            }
            _ if value::is_uuid(text) => Family::Uuid,
            _ => Family::Text,
        }
    }

    fn observe_moment(&mut self, moment: date::Moment<'_>) -> Family {
        self.has_time |= moment.time.is_some();
        self.has_short_year |= moment.has_short_year;
        if moment.time.is_some_and(|time| !time.zone.is_empty()) { Family::ZonedDate } else { Family::Date }
    }

    /// Returns whether the text is a number.
    fn observe_number(&mut self, kind: Kind, text: &str, place: &dyn Fn() -> Error) -> bool {
        let scale = number::plain_scale(text);
        let is_plain =
            kind == Kind::Literal || scale == Some(0) || (scale.is_some() && self.marks.fit == [true, false]);
        let mut reading = text;
        if !is_plain {
            let spellings = [0, 1].map(|at| number::parse(text, number::MARKS[at], &mut self.readings[at]));
            let Some(spelling) = spellings[0].or(spellings[1]) else { return false };
            self.marks.observe([0, 1].map(|at| spellings[at].map(|_| &self.readings[at])), place);
            self.has_codes |= spelling.is_code;
            if self.grouped.is_none() && number::has_many_groups(text) {
                self.grouped = Some(place());
            }
            self.has_amounts = self.has_amounts || !number::has_equal_groups(text);
            if spelling.currency.is_some_and(|sign| *self.currency.get_or_insert(sign) != sign) {
                self.other_currency.get_or_insert_with(place);
            }
            reading = &self.readings[usize::from(spellings[0].is_none())];
        }
        for at in [0, 1] {
            let reading = if is_plain { text } else { &self.readings[at] };
            self.exceeds_bigint[at] =
                self.exceeds_bigint[at] || (scale != Some(0) && reading.parse::<i64>().is_err());
        }
        self.has_non_serial =
            self.has_non_serial || !reading.parse().is_ok_and(|days| LIKELY_SERIALS.contains(&days));
        self.has_finite_number = true;
        true
    }
}
