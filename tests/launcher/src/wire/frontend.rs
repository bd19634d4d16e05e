//! Each function returns the bytes of the message to the server that it is named after.
//!
//! Unlike those of `postgres-protocol`, they check nothing, so that a test can send a zero byte in a string or a count that wraps.

use super::Target;

const PROTOCOL_3_0: i32 = 3 << 16;
const CANCEL_REQUEST: i32 = 80_877_102;

/// Frames any body with a type byte and a length.
pub fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag], &packet(body)[..]].concat()
}

fn packet(body: &[u8]) -> Vec<u8> {
    let length = i32::try_from(body.len() + 4).expect("test messages are below 2 GiB");
    [&length.to_be_bytes(), body].concat()
}

fn string(text: &str) -> Vec<u8> {
    [text.as_bytes(), &[0]].concat()
}

fn list<T, B: IntoIterator<Item = u8>>(items: &[T], encode: impl Fn(&T) -> B) -> Vec<u8> {
    (items.len() as u16).to_be_bytes().into_iter().chain(items.iter().flat_map(encode)).collect()
}

pub fn startup(target: &Target) -> Vec<u8> {
    let options = (!target.options.is_empty()).then_some(["options", &target.options]);
    let texts =
        ["user", &target.user, "database", &target.database].into_iter().chain(options.into_iter().flatten());
    packet(&Vec::from_iter(PROTOCOL_3_0.to_be_bytes().into_iter().chain(texts.flat_map(string)).chain([0])))
}

/// A CancelRequest is sent on a connection of its own.
pub fn cancel(pid: i32, secret: i32) -> Vec<u8> {
    packet([CANCEL_REQUEST, pid, secret].map(i32::to_be_bytes).as_flattened())
}

pub fn password(password: &str) -> Vec<u8> {
    message(b'p', &string(password))
}

pub fn query(sql: &str) -> Vec<u8> {
    message(b'Q', &string(sql))
}

pub fn parse(name: &str, sql: &str, types: &[u32]) -> Vec<u8> {
    message(b'P', &[string(name), string(sql), list(types, |oid| oid.to_be_bytes())].concat())
}

/// The values are text unless `formats` says otherwise.
pub fn bind(
    portal: &str,
    statement: &str,
    formats: &[i16],
    values: &[Option<&str>],
    results: &[i16],
) -> Vec<u8> {
    let [formats, results] = [formats, results].map(|codes| list(codes, |code| code.to_be_bytes()));
    let values = list(values, |value| {
        let length = value.map_or(-1, |text| text.len() as i32);
        [&length.to_be_bytes(), value.unwrap_or_default().as_bytes()].concat()
    });
    message(b'B', &[string(portal), string(statement), formats, values, results].concat())
}

/// The kind is `S` for a statement and `P` for a portal.
pub fn describe(kind: u8, name: &str) -> Vec<u8> {
    message(b'D', &[vec![kind], string(name)].concat())
}

/// The kind is `S` for a statement and `P` for a portal.
pub fn close(kind: u8, name: &str) -> Vec<u8> {
    message(b'C', &[vec![kind], string(name)].concat())
}

/// A limit of 0 asks for all rows.
pub fn execute(portal: &str, max_rows: i32) -> Vec<u8> {
    message(b'E', &[&string(portal)[..], &max_rows.to_be_bytes()].concat())
}

pub fn sync() -> Vec<u8> {
    message(b'S', &[])
}

pub fn flush() -> Vec<u8> {
    message(b'H', &[])
}

pub fn terminate() -> Vec<u8> {
    message(b'X', &[])
}

pub fn copy_data(data: &[u8]) -> Vec<u8> {
    message(b'd', data)
}

pub fn copy_done() -> Vec<u8> {
    message(b'c', &[])
}

pub fn copy_fail(reason: &str) -> Vec<u8> {
    message(b'f', &string(reason))
}
