//! Dates, times and intervals as text are cut into fields first: numbers, times, dates, words.

use super::word::Word;

/// Maximum number of fields of a text.
const MAX_FIELDS: usize = 25;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Field {
    Number(String),
    Time(String),
    Date(String),
    Word(String),
    /// A sign and digits.
    Zone(String),
    /// A sign and a word: `-infinity`.
    Signed(String),
}

/// Cuts a text of at most `max_bytes` bytes into fields, in lower case; `None` if it has no such form.
pub(super) fn split(text: &str, max_bytes: usize) -> Option<Vec<Field>> {
    if text.len() > max_bytes || !text.is_ascii() {
        return None;
    }
    let lower = text.to_ascii_lowercase();
    let bytes = lower.as_bytes();
    let mut fields = Vec::new();
    let mut at = 0;
    let run = |mut at: usize, accept: &dyn Fn(u8) -> bool| {
        while at < bytes.len() && accept(bytes[at]) {
            at += 1;
        }
        at
    };
    let digit = |b: u8| b.is_ascii_digit();
    while at < bytes.len() {
        let start = at;
        match bytes[at] {
            b if b.is_ascii_whitespace() || b == 0x0b => at += 1,
            b'0'..=b'9' => {
                at = run(at, &digit);
                let next = bytes.get(at).copied().unwrap_or(b' ');
                if next == b':' {
                    at = run(at, &|b| digit(b) || b == b':' || b == b'.');
                    fields.push(Field::Time(lower[start..at].to_owned()));
                } else if matches!(next, b'-' | b'/' | b'.') {
                    let mut is_date = true;
                    if bytes.get(at + 1).is_some_and(|b| digit(*b)) {
                        at = run(at + 1, &digit);
                        is_date = next != b'.';
                        if bytes.get(at) == Some(&next) {
                            is_date = true;
                            at = run(at, &|b| digit(b) || b == next);
                        }
                    } else {
                        at = run(at, &|b| b.is_ascii_alphanumeric() || b == next);
                    }
                    let field = lower[start..at].to_owned();
                    fields.push(if is_date { Field::Date(field) } else { Field::Number(field) });
                } else {
                    fields.push(Field::Number(lower[start..at].to_owned()));
                }
            }
            b'.' => {
                at = run(at + 1, &digit);
                fields.push(Field::Number(lower[start..at].to_owned()));
            }
            b if b.is_ascii_alphabetic() => {
                at = run(at, &|b| b.is_ascii_alphabetic());
                let next = bytes.get(at).copied().unwrap_or(b' ');
                let is_date = matches!(next, b'-' | b'/' | b'.')
                    || ((next == b'+' || digit(next)) && Word::named(&lower[start..at]).is_none());
                if is_date {
                    at = run(at, &|b| {
                        b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'/' | b'_' | b'.' | b':')
                    });
                    fields.push(Field::Date(lower[start..at].to_owned()));
                } else {
                    fields.push(Field::Word(lower[start..at].to_owned()));
                }
            }
            b'+' | b'-' => {
                let sign = bytes[at];
                at = run(at + 1, &|b| b.is_ascii_whitespace());
                let body = at;
                match bytes.get(at) {
                    Some(b) if digit(*b) => {
                        at = run(at, &|b| digit(b) || matches!(b, b':' | b'.' | b'-'));
                        fields.push(Field::Zone(format!("{}{}", char::from(sign), &lower[body..at])));
                    }
                    Some(b) if b.is_ascii_alphabetic() => {
                        at = run(at, &|b| b.is_ascii_alphabetic());
                        fields.push(Field::Signed(format!("{}{}", char::from(sign), &lower[body..at])));
                    }
                    _ => return None,
                }
            }
            b if b.is_ascii_punctuation() => at += 1,
            _ => return None,
        }
    }
    (fields.len() <= MAX_FIELDS).then_some(fields)
}
