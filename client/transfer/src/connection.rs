//! The client side of the wire protocol. Unlike a driver, it shows command tags, and takes COPY in any statement.

use crate::{Cause, Error, Result};
use bytes::{Buf, BufMut, BytesMut};
use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::{DataRowBody, Message, RowDescriptionBody};
use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::runtime::Handle;

const READ_BYTES: usize = 64 << 10;
/// A wait for the server notices an interrupt within this time.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A column of a query's result.
#[derive(Clone, Debug)]
pub struct ResultColumn {
    pub name: String,
    pub type_oid: u32,
    pub type_modifier: i32,
}

impl ResultColumn {
    pub fn text(name: &str) -> ResultColumn {
        ResultColumn { name: name.to_owned(), type_oid: crate::export::oid::TEXT, type_modifier: -1 }
    }

    pub fn list(body: &RowDescriptionBody) -> Result<Vec<ResultColumn>> {
        let columns = body.fields().map(|field| {
            let name = field.name().to_owned();
            Ok(ResultColumn { name, type_oid: field.type_oid(), type_modifier: field.type_modifier() })
        });
        Ok(columns.collect()?)
    }
}

/// Fails if a value is not UTF-8.
pub fn row_values(body: &DataRowBody) -> Result<Vec<Option<&str>>> {
    let text =
        |range| str::from_utf8(&body.buffer()[range]).map_err(|_| io::Error::other("a value is not UTF-8"));
    Ok(body.ranges().map(|range| range.map(text).transpose()).collect()?)
}

/// The last result of a query, in memory.
#[derive(Default)]
pub struct Rows {
    pub columns: Vec<ResultColumn>,
    pub values: Vec<Vec<Option<String>>>,
    error: Option<Error>,
}

impl Rows {
    pub fn new(columns: Vec<ResultColumn>, values: Vec<Vec<Option<String>>>) -> Rows {
        Rows { columns, values, error: None }
    }

    /// Returns the first value of the first row.
    pub fn scalar(&self) -> Option<&str> {
        self.values.first()?.first()?.as_deref()
    }

    /// Returns the first `N` values of each row, with NULL as the empty string.
    pub fn texts<const N: usize>(&self) -> impl Iterator<Item = [&str; N]> {
        self.values
            .iter()
            .map(|row| std::array::from_fn(|at| row.get(at).and_then(Option::as_deref).unwrap_or("")))
    }

    /// Returns whether the query has ended. Its error is held back until then.
    fn collect(&mut self, message: Message) -> Result<bool> {
        match message {
            Message::RowDescription(body) => {
                (self.columns, self.values) = (ResultColumn::list(&body).map_err(Error::connection)?, vec![]);
            }
            Message::DataRow(body) => match row_values(&body) {
                Ok(row) => self.values.push(row.iter().map(|value| value.map(str::to_owned)).collect()),
                Err(error) => self.error = Some(error),
            },
            Message::ErrorResponse(body) => self.error = Some(Error::from_fields(body.fields())),
            Message::ReadyForQuery(_) => return self.error.take().map_or(Ok(true), Err),
            _ => {}
        }
        Ok(false)
    }
}

/// A stream of messages. It reads while it writes, because a server may send any number of notices during COPY.
pub struct Wire {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// These messages are sent during the next wait.
    pub output: BytesMut,
    /// The server has reported these settings.
    pub parameters: HashMap<String, String>,
    /// The last ReadyForQuery had this status: `I`, `T` or `E`.
    pub status: u8,
    /// A longer message fails before memory is reserved for it.
    pub max_message_bytes: usize,
}

impl Wire {
    pub fn new(stream: Box<dyn Stream>) -> Wire {
        Wire {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            parameters: HashMap::new(),
            status: b'I',
            max_message_bytes: i32::MAX as usize,
        }
    }

    /// Returns the next message. A fatal error of the server is returned as an error.
    pub async fn receive(&mut self) -> Result<Message> {
        unless_fatal(self.receive_any().await?)
    }

    /// Returns the next message, even a fatal error. A call that is dropped loses nothing.
    pub async fn receive_any(&mut self) -> Result<Message> {
        poll_fn(|cx| self.poll_exchange(cx)).await
    }

    pub async fn query(&mut self, sql: &str) -> Result<Rows> {
        self.queue_query(sql.as_bytes())?;
        let mut rows = Rows::default();
        while !rows.collect(self.receive().await?)? {}
        Ok(rows)
    }

    /// Queues a simple query, whose text is in the client encoding.
    pub fn queue_query(&mut self, sql: &[u8]) -> Result<()> {
        if sql.contains(&0) {
            return Err(Error::input("the statement contains a NUL character"));
        }
        self.queue(b'Q', &[sql, b"\0"].concat())
    }

    pub fn queue(&mut self, tag: u8, body: &[u8]) -> Result<()> {
        let length = i32::try_from(body.len() + 4).map_err(|_| Error::input("the message is too long"))?;
        self.output.put_u8(tag);
        self.output.put_i32(length);
        self.output.put_slice(body);
        Ok(())
    }

    /// After a failed write, the reason is left to be read.
    fn poll_exchange(&mut self, cx: &mut Context<'_>) -> Poll<Result<Message>> {
        let _ = self.poll_send(cx);
        self.poll_receive(cx)
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.output.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.output.advance(written),
            }
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Message>> {
        loop {
            if let Some(message) = self.buffered()? {
                return Poll::Ready(Ok(message));
            }
            self.input.reserve(READ_BYTES);
            if ready!(pin!(self.stream.read_buf(&mut self.input)).poll(cx)).map_err(Error::connection)? == 0 {
                return Poll::Ready(Err(Error::connection("the server closed the connection")));
            }
        }
    }

    fn buffered(&mut self) -> Result<Option<Message>> {
        if let [tag, a, b, c, d, ..] = &mut self.input[..] {
            let (length, max) = (u32::from_be_bytes([*a, *b, *c, *d]) as usize, self.max_message_bytes);
            if length > max {
                return Err(Error::connection(format!(
                    "a message of {length} bytes exceeds the limit of {max}"
                )));
            }
            // The parser lacks CopyBothResponse, which has the fields of CopyOutResponse.
            if *tag == b'W' {
                *tag = b'H';
            }
        }
        let message = Message::parse(&mut self.input).map_err(Error::connection)?;
        match &message {
            Some(Message::ReadyForQuery(body)) => self.status = body.status(),
            Some(Message::ParameterStatus(body)) => {
                if let (Ok(name), Ok(value)) = (body.name(), body.value()) {
                    self.parameters.insert(name.to_owned(), value.to_owned());
                }
            }
            _ => {}
        }
        Ok(message)
    }
}

fn unless_fatal(message: Message) -> Result<Message> {
    let Message::ErrorResponse(body) = &message else { return Ok(message) };
    let error = Error::from_fields(body.fields());
    if error.cause == Cause::Connection { Err(error) } else { Ok(message) }
}

impl Drop for Wire {
    /// Sends Terminate if that needs no wait, so that the server logs no lost connection.
    fn drop(&mut self) {
        if self.output.is_empty() && self.queue(b'X', &[]).is_ok() {
            let _ = self.poll_send(&mut Context::from_waker(std::task::Waker::noop()));
        }
    }
}

/// With these `keyword=value` strings of libpq, another client logs in as a session did.
#[derive(Default)]
pub struct Conninfo {
    pub with_password: String,
    pub without_password: String,
    pub password: Option<String>,
    /// These are the hosts with their ports. There are none if `hostaddr` replaces the lookup of their names.
    pub hosts: Vec<(String, u16)>,
}

/// A session with blocking calls, for a thread outside the runtime.
pub struct Connection {
    pub wire: Wire,
    /// Setting this cancels the running statement, and ends an import or export.
    pub interrupt: Arc<AtomicBool>,
    pub conninfo: Conninfo,
    runtime: Handle,
    cancel: Box<dyn Fn() + Send>,
    is_canceled: bool,
}

impl Connection {
    /// `wire` is logged in and belongs to `runtime`. `cancel` sends a cancel request, and waits until it is handled.
    pub fn new(wire: Wire, runtime: Handle, cancel: Box<dyn Fn() + Send>) -> Connection {
        Connection {
            wire,
            interrupt: Arc::default(),
            conninfo: Conninfo::default(),
            runtime,
            cancel,
            is_canceled: false,
        }
    }

    pub fn check_interrupt(&self) -> Result<()> {
        if self.interrupt.load(Relaxed) { Err(Error::canceled()) } else { Ok(()) }
    }

    pub fn query(&mut self, sql: &str) -> Result<Rows> {
        self.wire.queue_query(sql.as_bytes())?;
        self.finish()
    }

    /// Reads the rest of the running query.
    pub(crate) fn finish(&mut self) -> Result<Rows> {
        let mut rows = Rows::default();
        while !rows.collect(self.receive()?)? {}
        Ok(rows)
    }

    pub fn receive(&mut self) -> Result<Message> {
        unless_fatal(self.wire.buffered()?.map_or_else(|| self.wait(Wire::poll_exchange), Ok)?)
    }

    /// Sends a part of the data of COPY. It fails if the server has given up, whose ReadyForQuery is then still to be read.
    pub fn copy_data(&mut self, data: &[u8], notice: &mut dyn FnMut(Error)) -> Result<()> {
        self.wire.queue(b'd', data)?;
        self.wait(|wire, cx| {
            while let Poll::Ready(message) = wire.poll_receive(cx)? {
                match message {
                    Message::ErrorResponse(body) => {
                        return Poll::Ready(Err(Error::from_fields(body.fields())));
                    }
                    Message::NoticeResponse(body) => notice(Error::from_fields(body.fields())),
                    _ => {}
                }
            }
            wire.poll_send(cx).map_err(Error::connection)
        })
    }

    fn wait<T>(&mut self, mut poll: impl FnMut(&mut Wire, &mut Context<'_>) -> Poll<T>) -> T {
        loop {
            let is_interrupted = self.interrupt.load(Relaxed);
            if is_interrupted && !self.is_canceled {
                (self.cancel)();
            }
            self.is_canceled = is_interrupted;
            let ready = poll_fn(|cx| poll(&mut self.wire, cx));
            match self.runtime.block_on(async { tokio::time::timeout(INTERRUPT_CHECK_INTERVAL, ready).await })
            {
                Ok(result) => return result,
                // A request that overtakes its statement has no effect, so it is repeated.
                Err(_) => self.is_canceled = false,
            }
        }
    }
}
