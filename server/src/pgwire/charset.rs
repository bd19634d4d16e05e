//! Converts the strings of a client's message from its `client_encoding`, before `decode` reads them.

use super::kind;
use sql::Result;
use sql::types::Encoding;

/// The body with its strings in UTF-8; `None` if that changes nothing. The values of Bind are converted by their types.
pub(super) fn converted(kind: u8, body: &[u8], encoding: Encoding) -> Result<Option<Vec<u8>>> {
    let (before, strings) = match kind {
        kind::QUERY | kind::EXECUTE | kind::COPY_FAIL => (0, 1),
        kind::PARSE | kind::BIND => (0, 2),
        kind::DESCRIBE | kind::CLOSE => (1, 1),
        _ => return Ok(None),
    };
    // What is malformed stays so, for `decode` to report.
    let Some((head, rest)) = body.split_at_checked(before) else { return Ok(None) };
    let parts: Vec<&[u8]> = rest.splitn(strings + 1, |byte| *byte == 0).collect();
    let Some((tail, strings)) = parts.split_last() else { return Ok(None) };
    if strings.iter().all(|string| string.is_ascii()) {
        return Ok(None);
    }
    let mut out = head.to_vec();
    for string in strings {
        out.extend_from_slice(encoding.decode(string)?.as_bytes());
        out.push(0);
    }
    out.extend_from_slice(tail);
    Ok(Some(out))
}
