//! Checks the counts in a Parquet footer, which is in Thrift's compact protocol.
//!
//! The parser reserves memory for as many row groups and children as the footer declares, and a failed allocation ends the process.

/// These field IDs lead to `FileMetaData.schema` and then to `SchemaElement.num_children`.
const CHILDREN_PATH: [u64; 2] = [2, 5];
const MAX_DEPTH: usize = 32;

const STOP: u8 = 0;
const TRUE: u8 = 1;
const FALSE: u8 = 2;
const BYTE: u8 = 3;
const I16: u8 = 4;
const I64: u8 = 6;
const DOUBLE: u8 = 7;
const BINARY: u8 = 8;
const LIST: u8 = 9;
const STRUCT: u8 = 12;

/// Returns whether the footer is long enough for all that it declares.
pub(super) fn holds_its_counts(footer: &[u8]) -> bool {
    let mut walk = Walk { rest: footer, path: vec![], children: 0 };
    walk.value(STRUCT, MAX_DEPTH).is_some() && walk.children <= footer.len() as u64
}

struct Walk<'f> {
    rest: &'f [u8],
    path: Vec<u64>,
    children: u64,
}

impl Walk<'_> {
    /// Returns the upper and the lower half of the next byte, which are a number and a type.
    fn header(&mut self) -> Option<(u64, u8)> {
        self.rest.split_off_first().map(|byte| (u64::from(byte >> 4), byte & 0xf))
    }

    fn varint(&mut self) -> Option<u64> {
        let last = self.rest.iter().take(10).position(|byte| *byte < 0x80)?;
        let bytes = self.rest.split_off(..=last)?;
        Some(bytes.iter().rev().fold(0, |number, byte| (number << 7) | u64::from(byte & 0x7f)))
    }

    /// The lowest bit of an integer is its sign.
    fn magnitude(&mut self) -> Option<u64> {
        Some(self.varint()? >> 1)
    }

    fn skip(&mut self, bytes: u64) -> Option<()> {
        self.rest = self.rest.get(usize::try_from(bytes).ok()?..)?;
        Some(())
    }

    fn value(&mut self, kind: u8, levels: usize) -> Option<()> {
        let levels = levels.checked_sub(1)?;
        match kind {
            I16..=I64 if self.path == CHILDREN_PATH => {
                self.children = self.magnitude()?.checked_add(self.children)?;
                Some(())
            }
            I16..=I64 => self.varint().map(drop),
            TRUE | FALSE | BYTE => self.skip(1),
            DOUBLE => self.skip(8),
            BINARY => self.varint().and_then(|length| self.skip(length)),
            LIST => {
                let (short_count, kind) = self.header()?;
                let count = if short_count == 0xf { self.varint()? } else { short_count };
                (0..count).try_for_each(|_| self.value(kind, levels))
            }
            STRUCT => self.fields(levels),
            _ => None,
        }
    }

    fn fields(&mut self, levels: usize) -> Option<()> {
        let mut id = 0;
        loop {
            let (delta, kind) = self.header()?;
            if kind == STOP {
                return Some(());
            }
            id = if delta == 0 { self.magnitude()? } else { id + delta };
            // The type of a boolean field is also its value.
            if !matches!(kind, TRUE | FALSE) {
                self.path.push(id);
                self.value(kind, levels)?;
                self.path.pop();
            }
        }
    }
}
