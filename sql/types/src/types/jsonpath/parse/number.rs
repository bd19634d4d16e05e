//! Numeric literals, as in ECMAScript: decimal, `0x`, `0o` or `0b`, with single underscores between digits.

use super::{Lexer, Token, is_word, wrong};
use crate::types::Numeric;
use crate::{Result, SqlError, SqlState};

impl Lexer<'_> {
    /// The token has the number in plain decimal notation.
    pub(super) fn number(&mut self) -> Result<Token> {
        let rest = &self.text[self.at..];
        let radix = match rest.as_bytes() {
            [b'0', b'x' | b'X', ..] => 16,
            [b'0', b'o' | b'O', ..] => 8,
            [b'0', b'b' | b'B', ..] => 2,
            _ => 10,
        };
        let prefixed = if radix == 10 { 0 } else { digits(&rest[2..], radix) };
        let (number, behind) = rest.split_at(if prefixed > 0 { 2 + prefixed } else { decimal_length(rest) });
        if let Some(junk) = behind.chars().next().filter(|c| is_word(*c)) {
            let message = format!(
                "trailing junk after numeric literal at or near \"{number}{junk}\" of jsonpath input"
            );
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        if matches!(number.as_bytes(), [b'0', b'0'..=b'9' | b'_', ..]) {
            return Err(wrong(Some(number)));
        }
        self.at += number.len();
        if prefixed == 0 {
            return Ok(Token::Number(number.replace('_', "")));
        }
        let base = Numeric::from_i64(radix.into());
        let mut digits = number[2..].chars().filter_map(|digit| digit.to_digit(radix));
        let value = digits.try_fold(Numeric::zero(0), |value, digit| {
            value.mul(&base)?.add(&Numeric::from_i64(digit.into()))
        })?;
        Ok(Token::Number(value.to_string()))
    }
}

/// The length of the digits that a text begins with.
fn digits(text: &str, radix: u32) -> usize {
    let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(|byte| char::from(*byte).is_digit(radix));
    let mut end = 0;
    while is_digit(end) || end > 0 && text[end..].starts_with('_') && is_digit(end + 1) {
        end += 1;
    }
    end
}

fn decimal_length(text: &str) -> usize {
    let mut end = digits(text, 10);
    if text[end..].starts_with('.') {
        end += 1 + digits(&text[end + 1..], 10);
    }
    if let Some(exponent) = text[end..].strip_prefix(['e', 'E']) {
        let sign = usize::from(exponent.starts_with(['+', '-']));
        match digits(&exponent[sign..], 10) {
            0 => {}
            length => end += 1 + sign + length,
        }
    }
    end
}
