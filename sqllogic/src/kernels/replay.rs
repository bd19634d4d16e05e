//! One prepared statement over many inputs: the messages of a batch go out in one write, each input with a Sync of its
//! own, so that an error ends that input and nothing else.

use launcher::wire::{DbError, Message, Wire, WireError, frontend};

use super::{Callable, Input};

/// Inputs in one write: their results must fit into the socket's buffers while we write.
const BATCH: usize = 64;

/// What one input gave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The rows, a line each, values with tabs between, NULL as `\N`; bytes of a binary result as hex.
    Value(String),
    /// SQLSTATE and message.
    Error(String, String),
}

/// The format of the results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Text,
    Binary,
}

/// Prepares the statement and runs it over the inputs. The inner error is the server's rejection of the statement.
pub fn run(
    wire: &mut Wire,
    callable: &Callable,
    inputs: &[Input],
    format: Format,
) -> Result<Result<Vec<Outcome>, DbError>, WireError> {
    let mut out = frontend::close(b'S', "k");
    out.extend(frontend::parse("k", &callable.sql, &callable.types));
    out.extend(frontend::sync());
    wire.send(&out)?;
    if let Err(rejected) = wire.results() {
        return match rejected {
            WireError::Db(error) => Ok(Err(*error)),
            other => Err(other),
        };
    }
    let results = [if format == Format::Binary { 1 } else { 0 }];
    let mut outcomes = Vec::with_capacity(inputs.len());
    for batch in inputs.chunks(BATCH) {
        let mut out = Vec::new();
        for input in batch {
            let values: Vec<Option<&str>> = input.iter().map(Option::as_deref).collect();
            out.extend(frontend::bind("", "k", &[], &values, &results));
            out.extend(frontend::execute("", 0));
            out.extend(frontend::sync());
        }
        wire.send(&out)?;
        for _ in batch {
            outcomes.push(outcome(wire, format)?);
        }
    }
    Ok(Ok(outcomes))
}

/// Reads up to ReadyForQuery.
fn outcome(wire: &mut Wire, format: Format) -> Result<Outcome, WireError> {
    let mut rows = Vec::new();
    let mut error = None;
    loop {
        let message = wire.receive()?;
        match message.tag {
            b'D' => rows.push(row(&message, format)?),
            b'E' => error = Some(message.error()?),
            b'Z' => break,
            _ => {}
        }
    }
    Ok(match error {
        Some(error) => Outcome::Error(error.field(b'C').to_owned(), error.field(b'M').to_owned()),
        None => Outcome::Value(rows.join("\n")),
    })
}

fn row(message: &Message, format: Format) -> Result<String, WireError> {
    let shown = |value: Option<Vec<u8>>| match (value, format) {
        (None, _) => "\\N".to_owned(),
        (Some(bytes), Format::Text) => String::from_utf8_lossy(&bytes).into_owned(),
        (Some(bytes), Format::Binary) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    };
    Ok(message.row()?.into_iter().map(shown).collect::<Vec<_>>().join("\t"))
}
