//! An array of JSON objects, or objects one after another. Numbers keep their text, so none is rounded.

use super::Pass;
use super::record::{Kind, MAX_COLUMNS, Record, too_wide};
use super::text::Text;
use crate::{Error, Format, Result};
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::collections::HashMap;
use std::fmt;

/// A syntax error shows this many bytes before its position.
const CONTEXT_BYTES: usize = 30;

pub(super) fn read(mut text: Text<'_>, format: Format, pass: &mut Pass<'_>) -> Result<()> {
    let mut objects = Objects::default();
    if pass.options.collection {
        pass.add_field("doc", None)?;
    }
    if let Some(key) = &pass.options.records {
        objects.read_member(key, &mut text, pass)?;
    } else if peek(&mut text)? == Some(b'[') {
        objects.read_array(&mut text, pass)?;
    } else {
        if format == Format::Json && !pass.options.collection {
            check_not_wrapped(&mut text)?;
        }
        objects.read_sequence(&mut text, format, pass)?;
    }
    peek(&mut text)?.map_or(Ok(()), |_| Err(expected("the end of the file", &text)))
}

/// Skips white space, and returns the next byte.
fn peek(text: &mut Text<'_>) -> Result<Option<u8>> {
    loop {
        let rest = text.rest();
        let next = rest.trim_ascii_start().bytes().next();
        if next.is_some() || text.is_complete {
            text.consume(rest.len() - rest.trim_ascii_start().len());
            return Ok(next);
        }
        text.extend()?;
    }
}

/// Consumes the next byte if it is this one.
fn accept(byte: u8, text: &mut Text<'_>) -> Result<bool> {
    let is_next = peek(text)? == Some(byte);
    text.consume(is_next.into());
    Ok(is_next)
}

fn expected(what: &str, text: &Text<'_>) -> Error {
    let found = text.rest().lines().next().unwrap_or_default();
    Error::input(format!("invalid JSON: expected {what}")).at_line(text.line).with_value(found)
}

fn invalid(error: &serde_json::Error, json: &str, first_line: u64) -> Error {
    let (message, below) = (error.to_string(), error.line().saturating_sub(1));
    let line = json.lines().nth(below).unwrap_or_default();
    let start = line.floor_char_boundary(error.column().saturating_sub(CONTEXT_BYTES));
    let reason = message.rsplit_once(" at line ").map_or(message.as_str(), |parts| parts.0);
    let error = Error::input(format!("invalid JSON: {}", crate::error::excerpt(reason)))
        .at_line(first_line + below as u64);
    error.with_value(line[start..].trim())
}

/// Brings the next value into the window, and returns its length or its syntax error.
fn measure(text: &mut Text<'_>) -> Result<Result<usize>> {
    peek(text)?;
    loop {
        let rest = text.rest();
        match <&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(rest)) {
            Ok(value) if text.is_complete || value.get().len() < rest.len() => {
                return Ok(Ok(value.get().len()));
            }
            // The window's end can cut a number in a way that looks like a syntax error.
            Err(error) if text.is_complete || (!error.is_eof() && !is_at_end(&error, rest)) => {
                return Ok(Err(invalid(&error, rest, text.line)));
            }
            _ => text.extend()?,
        }
    }
}

fn is_at_end(error: &serde_json::Error, text: &str) -> bool {
    let above: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    above + error.column() >= text.len()
}

/// A lone object around an array of objects is usually the response of an API, and the array is meant.
fn check_not_wrapped(text: &mut Text<'_>) -> Result<()> {
    let length = measure(text)??;
    let (object, after) = text.rest().split_at(length);
    let members = serde_json::from_str::<Members<'_>>(object).map_or(vec![], |members| members.0);
    let has_objects =
        |json: &str| json.strip_prefix('[').is_some_and(|items| items.trim_start().starts_with('{'));
    match members.iter().find(|(_, value)| has_objects(value.get())) {
        Some((key, _)) if text.is_complete && after.trim().is_empty() => {
            Err(Error::input("the file is one object with an array of objects in it").settled_by(
                "records",
                format!("Set --records to {key} to load the array, or --format to jsonl to load one row."),
            ))
        }
        _ => Ok(()),
    }
}

#[derive(Default)]
struct Objects {
    positions: HashMap<String, usize>,
    record: Record,
}

impl Objects {
    fn read_member(&mut self, key: &str, text: &mut Text<'_>, pass: &mut Pass<'_>) -> Result<()> {
        let (mut is_found, mut separator) = (false, b'{');
        while accept(std::mem::replace(&mut separator, b','), text)? {
            let length = measure(text)??;
            let is_wanted =
                serde_json::from_str::<String>(&text.rest()[..length]).is_ok_and(|name| name == key);
            text.consume(length);
            if !accept(b':', text)? {
                return Err(expected("a colon", text));
            } else if is_wanted {
                is_found = true;
                self.read_array(text, pass)?;
            } else {
                let length = measure(text)??;
                text.consume(length);
            }
        }
        if !is_found {
            return Err(Error::input(format!("the file has no key \"{key}\""))
                .settled_by("records", "Check --records."));
        }
        if accept(b'}', text)? { Ok(()) } else { Err(expected("the end of the object", text)) }
    }

    fn read_array(&mut self, text: &mut Text<'_>, pass: &mut Pass<'_>) -> Result<()> {
        if !accept(b'[', text)? {
            return Err(expected("an array", text));
        }
        while !accept(b']', text)? {
            let length = measure(text)??;
            self.read_object(text, length, pass)?;
            if !accept(b',', text)? && peek(text)? != Some(b']') {
                return Err(expected("a comma or the end of the array", text));
            }
        }
        Ok(())
    }

    fn read_sequence(&mut self, text: &mut Text<'_>, format: Format, pass: &mut Pass<'_>) -> Result<()> {
        while peek(text)?.is_some() {
            let length = match measure(text)? {
                Ok(length) => length,
                // The line alone is read, and becomes a malformed row.
                Err(_) if format == Format::Jsonl => {
                    while !text.is_complete && !text.rest().contains(['\n', '\r']) {
                        text.extend()?;
                    }
                    text.rest().find(['\n', '\r']).unwrap_or(text.rest().len())
                }
                Err(error) => return Err(error),
            };
            self.read_object(text, length, pass)?;
        }
        Ok(())
    }

    fn read_object(&mut self, text: &mut Text<'_>, length: usize, pass: &mut Pass<'_>) -> Result<()> {
        let json = &text.rest()[..length];
        self.record.reset(text.line);
        let fault = if pass.options.collection {
            serde_json::from_str::<&RawValue>(json).err()
        } else {
            self.split(json, pass)?.err()
        };
        if pass.options.collection || fault.is_some() {
            self.record.reset(text.line);
            self.record.set(0, Kind::Json, json)?;
            self.record.fault = fault.map(|error| invalid(&error, json, text.line));
        }
        text.consume(length);
        pass.row(&mut self.record)
    }

    /// Makes a cell of each member. The inner error concerns only this object.
    fn split(&mut self, json: &str, pass: &mut Pass<'_>) -> Result<serde_json::Result<()>> {
        let members = match serde_json::from_str::<Members<'_>>(json) {
            Ok(members) => members.0,
            Err(error) => return Ok(Err(error)),
        };
        for (key, value) in members {
            let (value, count) = (value.get(), self.positions.len());
            let at = self.positions.get(&key).copied().unwrap_or(count);
            if at == count {
                pass.add_field(&key, None)?;
                self.positions.insert(key, at);
            } else if self.record.get(at).0 != Kind::Null {
                return Ok(Err(de::Error::custom(format!("the key \"{key}\" occurs twice"))));
            }
            match value.bytes().next() {
                Some(b'n') => {}
                Some(b'{' | b'[') => self.record.set(at, Kind::Json, value)?,
                Some(b'"') => match serde_json::from_str::<String>(value) {
                    Ok(text) => self.record.set(at, Kind::String, &text)?,
                    Err(error) => return Ok(Err(error)),
                },
                _ => self.record.set(at, Kind::Literal, value)?,
            }
        }
        Ok(Ok(()))
    }
}

/// The members of an object in their order, which a map would lose.
struct Members<'j>(Vec<(String, &'j RawValue)>);

impl<'j> Deserialize<'j> for Members<'j> {
    fn deserialize<D: Deserializer<'j>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        deserializer.deserialize_map(Members(vec![]))
    }
}

impl<'j> Visitor<'j> for Members<'j> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object for each row")
    }

    fn visit_map<A: MapAccess<'j>>(mut self, mut map: A) -> std::result::Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            if self.0.len() >= MAX_COLUMNS {
                return Err(de::Error::custom(too_wide()));
            }
            self.0.push(member);
        }
        Ok(self)
    }
}
