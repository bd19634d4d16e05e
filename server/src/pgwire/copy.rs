//! The COPY sub-protocols: CopyData both ways around a session's COPY.

use super::connection::client_encoding;
use super::decode;
use super::encode::{self, message};
use super::input::Input;
use super::kind;
use super::row::FLUSH_BYTES;
use super::socket::Socket;
use crate::proxy::session_migration::{send, send_response};
use sql::copy::{CopyDirection, CopyOut, CopyPlan, CopyRows, CopyStep};
use sql::session::{Session, Step};
use sql::{SqlError, SqlState};
use std::io;
use std::pin::pin;
use std::sync::Arc;

/// libpq and `pgwire` limit a CopyOutResponse to 30,000 bytes: 7 for its header, and 2 for each column.
const MAX_COLUMNS: usize = (30_000 - 7) / 2;

/// Runs a COPY to its command tag.
pub(super) async fn copy(
    session: &mut Session,
    socket: &mut Socket,
    input: &mut Input,
    out: &mut Vec<u8>,
    plan: Arc<CopyPlan>,
) -> io::Result<Result<Step, SqlError>> {
    if plan.columns() > MAX_COLUMNS {
        let text = format!("COPY can have at most {MAX_COLUMNS} columns");
        return Ok(Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, text)));
    }
    let rows = match plan.direction() {
        CopyDirection::In => copy_in(session, socket, input, out, plan).await?,
        CopyDirection::Out => copy_out(session, socket, out, plan).await?,
    };
    Ok(rows.map(|rows| Step::Done(format!("COPY {rows}"))))
}

async fn copy_in(
    session: &mut Session,
    socket: &mut Socket,
    input: &mut Input,
    out: &mut Vec<u8>,
    plan: Arc<CopyPlan>,
) -> io::Result<Result<u64, SqlError>> {
    let mut copy = match session.copy_in(plan.clone()).await {
        Ok(copy) => copy,
        Err(error) => return Ok(Err(error)),
    };
    encode::copy_response(out, &plan);
    send(socket, out, session.handle()).await?;
    loop {
        let mut frame = match input.frame() {
            Ok(Some(frame)) => frame,
            Ok(None) => {
                let handle = session.handle().clone();
                match handle.or_interrupt(pin!(input.read(socket))).await {
                    Ok(Ok(0)) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Ok(read) => drop(read?),
                    Err(error) => return Ok(Err(error)),
                }
                continue;
            }
            Err(error) => return Ok(Err(error)),
        };
        match frame.kind {
            kind::COPY_DATA => {
                input.join_copy_data(&mut frame);
                if let Err(error) = session.copy_push(&mut copy, input.body(&frame)).await {
                    return Ok(Err(error));
                }
            }
            kind::COPY_DONE => return Ok(session.copy_finish(copy).await),
            kind::COPY_FAIL => {
                let converted = input.convert(&mut frame, client_encoding(session));
                let words = converted.and_then(|()| decode::text(input.body(&frame)));
                return Ok(Err(words.map_or_else(|error| error, |words| copy.failed(words))));
            }
            // A client may have sent these before it knew that a COPY begins.
            kind::FLUSH | kind::SYNC => {}
            kind::TERMINATE => return Err(io::ErrorKind::UnexpectedEof.into()),
            other => {
                return Ok(Err(SqlError::new(
                    SqlState::PROTOCOL_VIOLATION,
                    format!("unexpected message type 0x{other:02X} during COPY from stdin"),
                )));
            }
        }
    }
}

async fn copy_out(
    session: &mut Session,
    socket: &mut Socket,
    out: &mut Vec<u8>,
    plan: Arc<CopyPlan>,
) -> io::Result<Result<u64, SqlError>> {
    encode::copy_response(out, &plan);
    let mut copy = CopyOut::new(plan);
    let mut rows = CopyRows::default();
    loop {
        let step = session.copy_next(&mut copy, &mut rows).await;
        for row in rows.messages() {
            message(out, kind::COPY_DATA, |out| out.extend_from_slice(row));
        }
        rows.clear();
        let step = match step {
            Ok(step) => step,
            Err(error) => return Ok(Err(error)),
        };
        if out.len() >= FLUSH_BYTES {
            send_response(session.response_needs_lease(), socket, out, session.handle()).await?;
        }
        if let CopyStep::Done(count) = step {
            encode::copy_done(out);
            return Ok(Ok(count));
        }
    }
}
