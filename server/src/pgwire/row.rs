//! Result rows straight into the output buffer.

use super::encode::message;
use super::kind;
use sql::access::RowSink;
use sql::info::SessionInfo;
use sql::ir::OutputColumn;
use sql::session::portals::Format;
use sql::session::{Formats, run};
use sql::types::Datum;

/// Bytes of output after which rows wait for the socket.
pub(super) const FLUSH_BYTES: usize = 64 * 1024;

/// Writes DataRow messages.
pub(super) struct Rows<'a> {
    pub out: &'a mut Vec<u8>,
    pub columns: &'a [OutputColumn],
    pub formats: &'a Formats,
    pub info: &'a SessionInfo,
    /// Rows written.
    pub count: u64,
}

/// Writes the only value of a function call as FunctionCallResponse.
pub(super) struct FunctionResult<'a> {
    pub out: &'a mut Vec<u8>,
    pub column: &'a OutputColumn,
    pub format: Format,
    pub info: &'a SessionInfo,
}

impl RowSink for FunctionResult<'_> {
    fn row(&mut self, row: &[Datum]) -> sql::Result<()> {
        let value = row.first().unwrap_or(&Datum::Null);
        let mut put = Ok(());
        message(self.out, kind::FUNCTION_CALL_RESPONSE, |out| {
            put = put_value(out, value, self.column, self.format, self.info)
        });
        put
    }

    /// There is only one.
    fn is_full(&self) -> bool {
        false
    }
}

/// A length and the bytes of a value; NULL has the length -1.
fn put_value(
    out: &mut Vec<u8>,
    value: &Datum,
    column: &OutputColumn,
    format: Format,
    info: &SessionInfo,
) -> sql::Result<()> {
    if value.is_null() {
        out.extend_from_slice(&(-1i32).to_be_bytes());
        return Ok(());
    }
    let from = out.len();
    out.extend_from_slice(&[0; 4]);
    match format {
        Format::Text => {
            let _memory = sql::memory::reserve_nested_output(value)?;
            run::output(column.ty.oid, value, info, out);
            info.format.client_encoding.encode_tail(out, from + 4)?;
        }
        Format::Binary => run::send(column.ty.oid, value, info, out)?,
    }
    let length = (out.len() - from - 4) as u32;
    out[from..from + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

impl RowSink for Rows<'_> {
    fn row(&mut self, row: &[Datum]) -> sql::Result<()> {
        self.count += 1;
        let out = &mut *self.out;
        out.push(kind::DATA_ROW);
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&(row.len() as u16).to_be_bytes());
        for (at, (value, column)) in row.iter().zip(self.columns).enumerate() {
            put_value(out, value, column, self.formats.of(at), self.info)
                .inspect_err(|_| out.truncate(start - 1))?;
        }
        let length = (out.len() - start) as u32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.out.len() >= FLUSH_BYTES
    }

    fn described(&self) -> &[OutputColumn] {
        self.columns
    }
}
