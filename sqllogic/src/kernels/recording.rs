//! A file of statements, inputs and PostgreSQL's results.
//!
//! A line `= name <tab> statement <tab> type OIDs` begins a callable; each further line is one input: its values, then the
//! result, tabs between. A result is `v` and the value, or `e`, the SQLSTATE, a blank and the message. In every field `\t`,
//! `\n`, `\r` and `\\` stand for those characters; a value that is `\N` is NULL.

use super::{Callable, Input, Outcome};
use std::io::{self, BufRead, Write};

/// One callable with its inputs and results.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub callable: Callable,
    pub cases: Vec<(Input, Outcome)>,
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\t', "\\t").replace('\n', "\\n").replace('\r', "\\r")
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => out.extend(chars.next().map(|c| match c {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                other => other,
            })),
            c => out.push(c),
        }
    }
    out
}

/// Appends a callable.
pub fn write(out: &mut impl Write, record: &Record) -> io::Result<()> {
    let types: Vec<String> = record.callable.types.iter().map(u32::to_string).collect();
    writeln!(
        out,
        "= {}\t{}\t{}",
        escape(&record.callable.name),
        escape(&record.callable.sql),
        types.join(" ")
    )?;
    for (input, outcome) in &record.cases {
        for value in input {
            write!(out, "{}\t", value.as_deref().map_or_else(|| "\\N".to_owned(), escape))?;
        }
        match outcome {
            Outcome::Value(value) => writeln!(out, "v{}", escape(value))?,
            Outcome::Error(code, message) => writeln!(out, "e{code} {}", escape(message))?,
        }
    }
    Ok(())
}

/// Reads a whole file. A malformed line is an error: the file is our own.
pub fn read(lines: impl BufRead) -> io::Result<Vec<Record>> {
    let malformed =
        |line: &str| io::Error::new(io::ErrorKind::InvalidData, format!("not a recorded case: {line}"));
    let mut records: Vec<Record> = Vec::new();
    for line in lines.lines() {
        let line = line?;
        if let Some(head) = line.strip_prefix("= ") {
            let mut fields = head.split('\t').map(unescape);
            let (Some(name), Some(sql), Some(types)) = (fields.next(), fields.next(), fields.next()) else {
                return Err(malformed(&line));
            };
            let types = types.split_whitespace().filter_map(|word| word.parse().ok()).collect();
            let callable = Callable { name, sql, types, places: Vec::new() };
            records.push(Record { callable, cases: Vec::new() });
            continue;
        }
        let mut fields: Vec<&str> = line.split('\t').collect();
        let result = fields.pop().ok_or_else(|| malformed(&line))?;
        let input = fields.iter().map(|field| (*field != "\\N").then(|| unescape(field))).collect();
        let outcome = match (result.get(..1), result.get(1..)) {
            (Some("v"), Some(value)) => Outcome::Value(unescape(value)),
            (Some("e"), Some(rest)) => {
                let (code, message) = rest.split_once(' ').ok_or_else(|| malformed(&line))?;
                Outcome::Error(code.to_owned(), unescape(message))
            }
            _ => return Err(malformed(&line)),
        };
        records.last_mut().ok_or_else(|| malformed(&line))?.cases.push((input, outcome));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_comes_back_as_it_went() {
        let callable = Callable {
            name: "function f(text)".into(),
            sql: "SELECT f($1)".into(),
            types: vec![25],
            places: vec![],
        };
        let cases = vec![
            (vec![Some("a\tb\\N\n".into())], Outcome::Value("x\ny\\".into())),
            (vec![None], Outcome::Value("\\N".into())),
            (vec![Some("\\N".into())], Outcome::Error("22003".into(), "out of range".into())),
        ];
        let record = Record { callable, cases };
        let mut file = Vec::new();
        write(&mut file, &record).expect("memory");
        assert_eq!(read(&file[..]).expect("our own form"), vec![record]);
        assert!(read(&b"stray\n"[..]).is_err());
    }
}
