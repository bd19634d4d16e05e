//! Short names for the `pgwire` crate's message type bytes. The crate lacks only the function call and its response.

use pgwire::messages::{copy, data, extendedquery, response, simplequery, startup, terminate};

// A client sends these. CopyData and CopyDone go both ways.
pub(crate) const QUERY: u8 = simplequery::MESSAGE_TYPE_BYTE_QUERY;
pub(crate) const PARSE: u8 = extendedquery::MESSAGE_TYPE_BYTE_PARSE;
pub(crate) const BIND: u8 = extendedquery::MESSAGE_TYPE_BYTE_BIND;
pub(crate) const DESCRIBE: u8 = extendedquery::MESSAGE_TYPE_BYTE_DESCRIBE;
pub(crate) const EXECUTE: u8 = extendedquery::MESSAGE_TYPE_BYTE_EXECUTE;
pub(crate) const CLOSE: u8 = extendedquery::MESSAGE_TYPE_BYTE_CLOSE;
pub(crate) const SYNC: u8 = extendedquery::MESSAGE_TYPE_BYTE_SYNC;
pub(crate) const FLUSH: u8 = extendedquery::MESSAGE_TYPE_BYTE_FLUSH;
pub(crate) const TERMINATE: u8 = terminate::MESSAGE_TYPE_BYTE_TERMINATE;
pub(crate) const COPY_DATA: u8 = copy::MESSAGE_TYPE_BYTE_COPY_DATA;
pub(crate) const COPY_DONE: u8 = copy::MESSAGE_TYPE_BYTE_COPY_DONE;
pub(crate) const COPY_FAIL: u8 = copy::MESSAGE_TYPE_BYTE_COPY_FAIL;
pub(crate) const PASSWORD: u8 = startup::MESSAGE_TYPE_BYTE_PASSWORD_MESSAGE_FAMILY;
pub(crate) const FUNCTION_CALL: u8 = b'F';

// The server sends these.
pub(crate) const PARSE_COMPLETE: u8 = extendedquery::MESSAGE_TYPE_BYTE_PARSE_COMPLETE;
pub(crate) const BIND_COMPLETE: u8 = extendedquery::MESSAGE_TYPE_BYTE_BIND_COMPLETE;
pub(crate) const CLOSE_COMPLETE: u8 = extendedquery::MESSAGE_TYPE_BYTE_CLOSE_COMPLETE;
pub(crate) const NO_DATA: u8 = data::MESSAGE_TYPE_BYTE_NO_DATA;
pub(crate) const PORTAL_SUSPENDED: u8 = extendedquery::MESSAGE_TYPE_BYTE_PORTAL_SUSPENDED;
pub(crate) const EMPTY_QUERY_RESPONSE: u8 = response::MESSAGE_TYPE_BYTE_EMPTY_QUERY_RESPONSE;
pub(crate) const READY_FOR_QUERY: u8 = response::MESSAGE_TYPE_BYTE_READY_FOR_QUERY;
pub(crate) const COMMAND_COMPLETE: u8 = response::MESSAGE_TYPE_BYTE_COMMAND_COMPLETE;
pub(crate) const PARAMETER_DESCRIPTION: u8 = data::MESSAGE_TYPE_BYTE_PARAMETER_DESCRITION;
pub(crate) const ROW_DESCRIPTION: u8 = data::MESSAGE_TYPE_BYTE_ROW_DESCRITION;
pub(crate) const DATA_ROW: u8 = data::MESSAGE_TYPE_BYTE_DATA_ROW;
pub(crate) const ERROR_RESPONSE: u8 = response::MESSAGE_TYPE_BYTE_ERROR_RESPONSE;
pub(crate) const FUNCTION_CALL_RESPONSE: u8 = b'V';
