//! Item methods and their arguments.

use super::{Parser, Token};
use crate::types::Numeric;
use crate::types::jsonpath::{Method, Step, TemporalType};
use crate::{Result, SqlError, SqlState};

const METHODS: [Method; 12] = [
    Method::Type,
    Method::Size,
    Method::Abs,
    Method::Floor,
    Method::Ceiling,
    Method::Double,
    Method::KeyValue,
    Method::Bigint,
    Method::Boolean,
    Method::Integer,
    Method::Number,
    Method::String,
];

const TEMPORAL_TYPES: [TemporalType; 5] = [
    TemporalType::Date,
    TemporalType::Time,
    TemporalType::TimeTz,
    TemporalType::Timestamp,
    TemporalType::TimestampTz,
];

impl Parser<'_> {
    /// Reads from the parenthesis behind the name on.
    pub(super) fn method(&mut self, name: &str) -> Result<Step> {
        let name = name.to_ascii_lowercase();
        let plain = METHODS.into_iter().find(|method| method.name() == name);
        let temporal = TEMPORAL_TYPES.into_iter().find(|ty| ty.method() == name);
        self.expect("(")?;
        let step = match (plain, temporal, name.as_str()) {
            (Some(method), ..) => Step::Method(method),
            (_, Some(ty), _) if ty == TemporalType::Date || self.sign(")") => Step::Temporal(ty, None),
            (_, Some(ty), _) => Step::Temporal(ty, Some(self.integer()?)),
            (.., "datetime") => Step::DateTime(self.template()),
            (.., "decimal") => Step::Decimal(self.modifiers()?),
            _ => {
                self.at -= 1;
                return Err(self.unexpected());
            }
        };
        self.expect(")")?;
        Ok(step)
    }

    fn template(&mut self) -> Option<String> {
        let Some(Token::Text(template)) = self.peek().cloned() else { return None };
        self.at += 1;
        Some(template)
    }

    fn integer(&mut self) -> Result<Numeric> {
        let number = match self.peek() {
            Some(Token::Number(digits)) if digits.bytes().all(|b| b.is_ascii_digit()) => {
                Numeric::parse(digits)?
            }
            _ => return Err(self.unexpected()),
        };
        self.at += 1;
        Ok(number)
    }

    /// The precision and scale of `.decimal()`.
    fn modifiers(&mut self) -> Result<Vec<Numeric>> {
        let mut modifiers = vec![];
        while if modifiers.is_empty() { !self.sign(")") } else { self.eat(",") } {
            let is_negative = !self.eat("+") && self.eat("-");
            let number = self.integer()?;
            modifiers.push(if is_negative { number.negate() } else { number });
        }
        if modifiers.len() > 2 {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid input syntax for type jsonpath")
                .with_detail(".decimal() can only have an optional precision[,scale]."));
        }
        Ok(modifiers)
    }
}
