//! Reads a Parquet file or a workbook in a child process.
//!
//! Their parsers allocate what a file declares, and a failed allocation or a stack overflow ends the process.
//!
//! The child's standard input is the file, and its standard output is a socket. The parent sends a `Request`, and the child
//! answers with `Message`s. Each is a line of JSON. Both ends are the same build.

use super::file::Key;
use super::record::{Kind, MAX_ROW_BYTES, Record};
use super::{Event, Findings, Input, Pass};
use crate::value::date::Epoch;
use crate::{Diagnostic, Error, Options, Result};
use clap::Args;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind::{Interrupted, WouldBlock};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// This is enough for the longest names of the most columns.
const MAX_MESSAGE_BYTES: u64 = 8 << 20;
/// The parent of a silent child looks for an interrupt this often.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const STACK_BYTES: usize = 8 << 20;

/// The isolation says in which process a Parquet file or a workbook is decoded.
#[derive(Clone, Copy)]
pub(super) enum Isolation {
    None,
    /// The function returns the child's command.
    Parent(fn() -> io::Result<Command>),
    Child,
}

#[derive(Deserialize, Serialize)]
struct Request {
    options: Options,
    columns: Vec<String>,
    key: Option<Key>,
}

#[derive(Deserialize, Serialize)]
enum Message {
    /// It comes once, before any row. A field is a name and a declared type.
    Findings {
        options: Options,
        fields: Vec<(String, Option<String>)>,
        sheets: Vec<String>,
        notes: Vec<String>,
        epoch: Epoch,
    },
    /// The cells have their lengths here, and their texts follow the line unescaped.
    Row {
        line: u64,
        cells: Vec<(Kind, usize)>,
        fault: Option<Failure>,
    },
    Skipped {
        line: u64,
        reason: String,
        text: String,
    },
    End(Option<Failure>),
}

#[derive(Deserialize, Serialize)]
struct Failure {
    diagnostic: Box<Diagnostic>,
    option: Option<String>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure { option: error.option.map(str::to_owned), diagnostic: error.0 }
    }
}

impl Failure {
    fn into_error(self) -> Error {
        static FLAGS: LazyLock<clap::Command> =
            LazyLock::new(|| Options::augment_args(clap::Command::default()));
        let mut names = FLAGS.get_arguments().map(|flag| flag.get_id().as_str());
        let option = names.find(|name| Some(*name) == self.option.as_deref());
        Error(Box::new(Diagnostic { option, file: None, ..*self.diagnostic }))
    }
}

/// The running child, which is killed when this is dropped.
struct Decoder<'d> {
    process: Child,
    socket: UnixStream,
    interrupt: &'d AtomicBool,
}

impl<'d> Decoder<'d> {
    /// It drops the command, whose copy of the socket would hide the child's death.
    fn start(mut command: Command, input: &Input, pass: &Pass<'d>) -> io::Result<Decoder<'d>> {
        let (socket, other_end) = UnixStream::pair()?;
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        command
            .stdin(input.rewound()?.file.try_clone()?)
            .stdout(OwnedFd::from(other_end))
            .stderr(Stdio::null());
        Ok(Decoder { process: command.spawn()?, socket, interrupt: pass.interrupt })
    }
}

impl Drop for Decoder<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Read for Decoder<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.interrupt.load(Relaxed) {
            match self.socket.read(buffer) {
                Err(error) if matches!(error.kind(), WouldBlock | Interrupted) => {}
                result => return result,
            }
        }
        Err(io::Error::other(Error::canceled()))
    }
}

/// Reports an answer that breaks off or exceeds its limits, unless an interrupt is the cause.
fn refusal(error: io::Error) -> Error {
    error.downcast().unwrap_or_else(|_| {
        let mut error =
            Error::input("the file is damaged, or needs more memory than the server gives to an upload");
        error.hint = Some("If the file is sound, use the command phantomdb import.".to_owned());
        error
    })
}

pub(super) fn read(command: fn() -> io::Result<Command>, input: &Input, pass: &mut Pass<'_>) -> Result<()> {
    let request = Request {
        options: pass.findings.options.clone(),
        columns: pass.columns.to_vec(),
        key: input.file.key,
    };
    let not_started =
        |error| Error::connection(format!("cannot start the process that reads the file: {error}"));
    let decoder = command().and_then(|command| Decoder::start(command, input, pass)).map_err(not_started)?;
    send(&mut &decoder.socket, &request).map_err(not_started)?;
    let (mut answer, mut buffer, mut record) = (BufReader::new(decoder), vec![], Record::default());
    loop {
        match receive(&mut answer, &mut buffer).map_err(refusal)? {
            Message::Findings { options, fields, sheets, notes, epoch } => {
                (pass.findings.options, pass.findings.sheets, pass.findings.epoch) = (options, sheets, epoch);
                notes.into_iter().for_each(|note| pass.note(note));
                fields.into_iter().try_for_each(|(name, declared)| pass.add_field(&name, declared))?;
            }
            Message::Row { line, cells, fault } => {
                record.reset(line);
                record.fault = fault.map(Failure::into_error);
                for (at, (kind, length)) in cells.into_iter().enumerate() {
                    record.set(at, kind, receive_text(&mut answer, length, &mut buffer).map_err(refusal)?)?;
                }
                pass.row(&mut record)?;
            }
            Message::Skipped { line, reason, text } => pass.skip(line, &reason, &text)?,
            Message::End(failure) => return failure.map(Failure::into_error).map_or(Ok(()), Err),
        }
    }
}

fn send(out: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    out.write_all(&serde_json::to_vec(message)?)?;
    out.write_all(b"\n")
}

fn receive<'b, T: Deserialize<'b>>(from: impl BufRead, buffer: &'b mut Vec<u8>) -> io::Result<T> {
    buffer.clear();
    from.take(MAX_MESSAGE_BYTES).read_until(b'\n', buffer)?;
    Ok(serde_json::from_slice(buffer.strip_suffix(b"\n").ok_or(io::ErrorKind::UnexpectedEof)?)?)
}

fn receive_text(mut from: impl Read, length: usize, buffer: &mut Vec<u8>) -> io::Result<&str> {
    if length > MAX_ROW_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }
    buffer.resize(length, 0);
    from.read_exact(buffer)?;
    std::str::from_utf8(buffer).map_err(io::Error::other)
}

/// Does the work of the child of [`Input::isolated`]. It returns when the parent is gone, and the process must then exit.
pub fn decode_for_parent() -> io::Result<()> {
    let mut input = Input::new(String::new(), io::stdin().as_fd().try_clone_to_owned()?.into())?;
    input.isolation = Isolation::Child;
    let socket = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
    let mut parent = BufReader::new(socket.try_clone()?);
    let request: Request = receive(&mut parent, &mut vec![])?;
    input.file.key = request.key;
    std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
        // After any failure the parent misses `Message::End`.
        let _ = std::panic::catch_unwind(|| decode(input, &request, &mut BufWriter::new(&socket)));
        socket.shutdown(Shutdown::Write)
    })?;
    io::copy(&mut parent, &mut io::sink()).map(drop)
}

fn decode(input: Input, request: &Request, out: &mut impl Write) -> io::Result<()> {
    let (interrupt, mut has_rows) = (AtomicBool::new(false), false);
    let result = Pass::run(&[input], &request.options, &request.columns, &interrupt, &mut |event| {
        match event {
            Event::Row(row) => {
                if !std::mem::replace(&mut has_rows, true) {
                    send_findings(out, row.findings)?;
                }
                send_row(out, row.record)?;
            }
            Event::Skipped(super::Skipped { line, reason, text, .. }) => {
                send(out, &Message::Skipped { line, reason, text })?
            }
        }
        Ok(true)
    });
    if !has_rows && let Ok(findings) = &result {
        send_findings(out, findings)?;
    }
    send(out, &Message::End(result.err().map(Failure::from)))?;
    out.flush()
}

fn send_findings(out: &mut impl Write, findings: &Findings) -> io::Result<()> {
    let message = Message::Findings {
        options: findings.options.clone(),
        fields: findings.fields.iter().map(|field| (field.name.clone(), field.declared.clone())).collect(),
        sheets: findings.sheets.clone(),
        notes: findings.notes.clone(),
        epoch: findings.epoch,
    };
    send(out, &message)
}

fn send_row(out: &mut impl Write, record: &Record) -> io::Result<()> {
    let cells = record.cells.iter().map(|(kind, range)| (*kind, range.len())).collect();
    send(out, &Message::Row { line: record.line, cells, fault: record.fault.clone().map(Failure::from) })?;
    (0..record.cells.len()).try_for_each(|at| out.write_all(record.get(at).1.as_bytes()))
}
