//! Replication commands, and the CopyBoth stream of START_REPLICATION.

use super::connection::{Connection, Sql};
use super::encode::{self, message};
use super::input::Frame;
use super::row::Rows;
use super::{decode, kind};
use crate::proxy::session_migration::send;
use futures::FutureExt;
use sql::access::RowSink;
use sql::ir::OutputColumn;
use sql::replication::{Backlog, Sender};
use sql::session::{Formats, Reply, Step};
use sql::types::Datum;
use sql::{SqlError, SqlState};
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

/// While the consumer reads nothing, its feedback is still read this often.
const BLOCKED_INTERVAL: Duration = Duration::from_millis(200);
/// A stream that ends, even by termination, may take this long to save its position.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a stream ends.
enum Stop {
    /// The consumer has sent CopyDone.
    Done,
    Failed(SqlError),
    /// The consumer has left, or the output ends inside a message.
    Closed(io::Error),
}

impl From<SqlError> for Stop {
    fn from(error: SqlError) -> Stop {
        Stop::Failed(error)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        Stop::Closed(error)
    }
}

impl Connection {
    /// Runs a Query up to its ReadyForQuery. Returns `false`, with nothing sent, if it is SQL.
    pub(super) async fn replication_query(&mut self, frame: &Frame) -> io::Result<bool> {
        let Ok(text) = decode::text(self.input.body(frame)) else { return Ok(false) };
        // `statement_timeout` does not apply to commands. For SQL, `query` starts it again.
        let text = text.to_owned();
        self.end_time();
        let tag = match self.session.replication_command(&text).await {
            Ok(None) => return Ok(false),
            Ok(Some(Reply::Done { tag })) => Ok(tag),
            Ok(Some(Reply::Row { tag, columns, values })) => self.single_row(&columns, &values).map(|()| tag),
            Ok(Some(Reply::Stream(sender))) => self.copy_both(sender).await?.map(|()| "START_REPLICATION"),
            Err(error) => Err(error),
        };
        match tag {
            Ok(tag) => self.complete(Step::Done(tag.to_owned())),
            Err(error) if ends_session(&error) => self.fatal(&error),
            Err(error) => self.error(&error, Some(&text)),
        }
        self.sync_and_ready().await.map(|()| true)
    }

    fn single_row(&mut self, columns: &[OutputColumn], values: &[Datum]) -> Sql<()> {
        let (formats, info, encoding) = (Formats::default(), self.session.info()?, self.encoding());
        encode::row_description(&mut self.out, encoding, columns, &formats)?;
        Rows { out: &mut self.out, columns, formats: &formats, info: &info, count: 0 }.row(values)
    }

    async fn copy_both(&mut self, mut sender: Box<Sender>) -> io::Result<Sql<()>> {
        encode::copy_both_response(&mut self.out);
        let stop = loop {
            if let Err(stop) = self.stream_batch(&mut sender).await {
                break stop;
            }
        };
        let unsaved =
            |_| Err(SqlError::new(SqlState::QUERY_CANCELED, "the slot's position was not saved in time"));
        let saved = timeout(SAVE_TIMEOUT, sender.finish()).await.unwrap_or_else(unsaved);
        match stop {
            Stop::Done => Ok(saved.map(|()| {
                encode::copy_done(&mut self.out);
                encode::command_complete(&mut self.out, "COPY 0");
            })),
            Stop::Failed(error) => Ok(Err(error)),
            Stop::Closed(error) => Err(error),
        }
    }

    async fn stream_batch(&mut self, sender: &mut Sender) -> Result<(), Stop> {
        let (session, mut bodies) = (self.session.handle().clone(), vec![]);
        let backlog = session.or_interrupt(pin!(sender.next_batch(&mut bodies))).await??;
        for body in bodies {
            message(&mut self.out, kind::COPY_DATA, |out| out.extend_from_slice(&body));
        }
        self.send_batch(sender).await?;
        if backlog == Backlog::Empty {
            let woken = async {
                tokio::select! {
                    read = self.input.read(&mut self.socket) => read.map(drop),
                    () = sender.wait() => Ok(()),
                }
            };
            session.or_interrupt(pin!(woken)).await??;
        }
        self.take_feedback(sender).await
    }

    /// A slow consumer keeps its connection by sending feedback, so a full socket must not keep that from being read.
    async fn send_batch(&mut self, sender: &mut Sender) -> Result<(), Stop> {
        // Sending nothing checks the lease.
        send(&mut self.socket, &mut vec![], self.session.handle()).await?;
        let (batch, mut outcome) = (std::mem::take(&mut self.out), Ok(()));
        let mut unsent = &batch[..];
        loop {
            let write = async {
                self.socket.write_all_buf(&mut unsent).await?;
                self.socket.flush().await
            };
            if let Ok(written) = timeout(BLOCKED_INTERVAL, write).await {
                return written.map_err(Stop::Closed).and(outcome);
            }
            let alive = match outcome {
                Ok(()) => self.take_feedback(sender).await,
                Err(_) => self.check_stream(sender).await,
            };
            match alive {
                Ok(()) => {}
                Err(Stop::Done) => outcome = Err(Stop::Done),
                Err(Stop::Failed(error)) => {
                    // Only the log gets the error.
                    self.fatal(&error);
                    return Err(Stop::Closed(io::ErrorKind::ConnectionAborted.into()));
                }
                closed @ Err(Stop::Closed(_)) => return closed,
            }
        }
    }

    /// Handles the messages that have arrived, without waiting for more.
    async fn take_feedback(&mut self, sender: &mut Sender) -> Result<(), Stop> {
        let left = || Stop::Closed(io::ErrorKind::UnexpectedEof.into());
        let read = tokio::task::unconstrained(self.input.read(&mut self.socket)).now_or_never();
        while let Some(frame) = self.input.frame()? {
            match frame.kind {
                kind::COPY_DATA => sender.receive(self.input.body(&frame))?,
                kind::COPY_DONE => return Err(Stop::Done),
                kind::TERMINATE => return Err(left()),
                other => {
                    let message = format!("invalid standby message type \"{}\"", char::from(other));
                    return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, message).into());
                }
            }
        }
        if read.transpose()? == Some(0) {
            return Err(left());
        }
        self.check_stream(sender).await
    }

    async fn check_stream(&mut self, sender: &mut Sender) -> Result<(), Stop> {
        let session = self.session.handle();
        // A stream never becomes idle, so a node that drains its sessions would wait for it in vain.
        if self.services.is_leaving() || !self.services.is_open() {
            session.terminate();
        }
        session.cancel.check()?;
        Ok(session.or_interrupt(pin!(sender.tick())).await??)
    }
}

fn ends_session(error: &SqlError) -> bool {
    [SqlState::PROTOCOL_VIOLATION, SqlState::CONNECTION_FAILURE].contains(&error.code())
}
