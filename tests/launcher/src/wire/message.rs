//! Messages from the server. Each read checks its bounds: the bytes come from outside.

use bytes::{Buf, TryGetError};
use std::ffi::CStr;
use std::fmt;

use super::WireError;

/// One message: its type byte and its body without the length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// Type byte.
    pub tag: u8,
    /// Everything after the length.
    pub body: Vec<u8>,
}

/// One column of a RowDescription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// Name as the client sees it.
    pub name: String,
    /// Table OID and column number, zero if it is not a table's column.
    pub origin: (u32, i16),
    /// Type OID.
    pub type_oid: u32,
    /// Length of the type in bytes, negative if variable.
    pub type_len: i16,
    /// Type modifier, -1 for none.
    pub typmod: i32,
    /// 0 text, 1 binary.
    pub format: i16,
}

/// An ErrorResponse or NoticeResponse: its fields in the server's order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DbError {
    /// Field code and value.
    pub fields: Vec<(u8, String)>,
}

impl DbError {
    /// A field by its code (`C` SQLSTATE, `M` message, ...); empty if it was not sent.
    pub fn field(&self, code: u8) -> &str {
        self.fields.iter().find(|(found, _)| *found == code).map_or("", |(_, value)| value)
    }
}

/// SQLSTATE on the first line, the message on the second, a detail on the third: the form of the suites.
impl fmt::Display for DbError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}", self.field(b'C'), self.field(b'M'))?;
        if !self.field(b'D').is_empty() {
            write!(f, "\nDETAIL: {}", self.field(b'D'))?;
        }
        Ok(())
    }
}

impl std::error::Error for DbError {}

impl Message {
    /// A big-endian i32 at `at`.
    pub fn i32_at(&self, at: usize) -> Result<i32, WireError> {
        Ok(self.body.get(at..).unwrap_or_default().try_get_i32()?)
    }

    /// BackendKeyData: process id and secret.
    pub fn backend_key(&self) -> Result<(i32, i32), WireError> {
        Ok((self.i32_at(0)?, self.i32_at(4)?))
    }

    /// ParameterStatus: name and value.
    pub fn parameter_status(&self) -> Result<(String, String), WireError> {
        let mut rest = &self.body[..];
        Ok((string(&mut rest)?, string(&mut rest)?))
    }

    /// NotificationResponse's payload, which follows the sender's process id and the channel.
    pub fn notification_payload(&self) -> Result<String, WireError> {
        let mut rest = &self.body[..];
        rest.try_get_i32()?;
        string(&mut rest)?;
        string(&mut rest)
    }

    /// CommandComplete's tag.
    pub fn command_tag(&self) -> Result<String, WireError> {
        string(&mut &self.body[..])
    }

    /// RowDescription's columns.
    pub fn columns(&self) -> Result<Vec<Column>, WireError> {
        let mut rest = &self.body[..];
        let count = rest.try_get_i16()?;
        (0..count)
            .map(|_| {
                Ok(Column {
                    name: string(&mut rest)?,
                    origin: (rest.try_get_u32()?, rest.try_get_i16()?),
                    type_oid: rest.try_get_u32()?,
                    type_len: rest.try_get_i16()?,
                    typmod: rest.try_get_i32()?,
                    format: rest.try_get_i16()?,
                })
            })
            .collect()
    }

    /// DataRow's values as bytes.
    pub fn row(&self) -> Result<Vec<Option<Vec<u8>>>, WireError> {
        let mut rest = &self.body[..];
        let count = rest.try_get_i16()?;
        (0..count)
            .map(|_| match rest.try_get_i32()? {
                -1 => Ok(None),
                length => {
                    let value = rest.split_off(..length as u32 as usize);
                    Ok(Some(value.ok_or_else(|| malformed("a value that ends early"))?.to_vec()))
                }
            })
            .collect()
    }

    /// DataRow's values as text.
    pub fn text_row(&self) -> Result<Vec<Option<String>>, WireError> {
        let text = |bytes| String::from_utf8(bytes).map_err(|_| malformed("a value that is not UTF-8"));
        self.row()?.into_iter().map(|value| value.map(text).transpose()).collect()
    }

    /// ErrorResponse or NoticeResponse.
    pub fn error(&self) -> Result<DbError, WireError> {
        let mut rest = &self.body[..];
        let mut fields = Vec::new();
        loop {
            match rest.try_get_u8()? {
                0 => return Ok(DbError { fields }),
                code => fields.push((code, string(&mut rest)?)),
            }
        }
    }
}

fn string(rest: &mut &[u8]) -> Result<String, WireError> {
    let text = CStr::from_bytes_until_nul(rest).map_err(|_| malformed("a string without end"))?;
    *rest = &rest[text.count_bytes() + 1..];
    // PostgreSQL cuts a character in half in some messages.
    Ok(text.to_string_lossy().into_owned())
}

impl From<TryGetError> for WireError {
    fn from(_: TryGetError) -> WireError {
        malformed("a message that ends early")
    }
}

fn malformed(what: &str) -> WireError {
    WireError::Protocol(format!("the server sent {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_fields_in_order() {
        let message = Message { tag: b'E', body: b"SERROR\0C42P01\0Mno table\0Dwhy\0\0".to_vec() };
        let error = message.error().expect("well-formed");
        assert_eq!(error.field(b'C'), "42P01");
        assert_eq!(error.to_string(), "42P01\nno table\nDETAIL: why");
    }

    #[test]
    fn a_cut_message_is_an_error() {
        let cut = Message { tag: b'E', body: b"SERROR\0C42P".to_vec() };
        assert!(matches!(cut.error(), Err(WireError::Protocol(_))));
        let lying = Message { tag: b'D', body: vec![0, 1, 0x7f, 0xff, 0xff, 0xff] };
        assert!(matches!(lying.row(), Err(WireError::Protocol(_))));
    }
}
