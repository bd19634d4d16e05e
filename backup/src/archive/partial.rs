//! A partial epoch omits the indexes of unavailable ranges. It continues a complete epoch, has no successor, and serves only the
//! restore of a table or database that needs none of those indexes. Versions that do not know its name ignore it.
//!
//! Each of its segments begins with a header, a version that lies before all tables:
//!
//! | part | bytes |
//! |---|---|
//! | key | `0x01 · "omitted"`, at the segment's `to` |
//! | row | JSON: the omitted spans, each a pair of keys in hexadecimal digits |

use cluster::SpanSet;
use storage::Ts;
use storage::engine::Span;
use storage::mvcc::{self, TxnTag, Version};

use super::read::{Changes, read};
use crate::manifest::Hex;
use crate::{Repository, Result, Work};

const HEADER_KEY: &[u8] = b"\x01omitted";

/// Returns its engine key and its value.
pub(super) fn header(omitted: &SpanSet, to: Ts) -> (Vec<u8>, Vec<u8>) {
    let spans = Vec::from_iter(omitted.iter().map(|span| (Hex(span.lo.clone()), Hex(span.hi.clone()))));
    let row = serde_json::to_vec(&spans).expect("spans are plain data");
    let (mut key, mut value) = (HEADER_KEY.to_vec(), vec![]);
    mvcc::push_suffix(&mut key, to);
    mvcc::push_version(&mut value, Version { tag: TxnTag(0), row: Some(&row) });
    (key, value)
}

fn parse_header(key: &[u8], value: &[u8]) -> Option<SpanSet> {
    let row = mvcc::read_version(value).ok()?.row.filter(|_| key.starts_with(HEADER_KEY))?;
    let spans: Vec<(Hex, Hex)> = serde_json::from_slice(row).ok()?;
    Some(spans.into_iter().map(|(Hex(lo), Hex(hi))| Span { lo, hi }).collect())
}

/// The keys whose commits the files of a plan omit.
pub(crate) fn omitted(work: &Work, repository: &Repository, changes: &[Changes]) -> Result<SpanSet> {
    let Some(first) = changes.iter().find(|changes| changes.file.epoch.is_partial) else {
        return Ok(SpanSet::default());
    };
    let mut omitted: Option<SpanSet> = None;
    read(work, repository, std::slice::from_ref(first), |_, file| {
        let file = file?;
        let mut cursor = file.cursor();
        if omitted.is_none() && cursor.advance()? {
            omitted = parse_header(cursor.key(), cursor.value());
        }
        Ok(())
    })?;
    omitted.ok_or_else(|| repository.damaged(&first.file.name(), "it does not say what it omits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_as_documented() {
        let omitted = SpanSet::from(Span { lo: vec![3, 0x64], hi: vec![3, 0x65] });
        let (key, value) = header(&omitted, Ts(7));
        assert_eq!(mvcc::split(&key).unwrap(), (&b"\x01omitted"[..], Ts(7)));
        assert_eq!(mvcc::read_version(&value).unwrap().row.unwrap(), br#"[["0364","0365"]]"#);
        assert_eq!(parse_header(&key, &value), Some(omitted));
        assert_eq!(parse_header(b"\x03row", &value), None);
    }
}
