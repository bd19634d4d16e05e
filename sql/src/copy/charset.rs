//! The input of the text and csv formats, converted to UTF-8 before it is cut into lines: in some encodings, the second byte of a
//! character can look like a backslash or a delimiter.

use sql_types::Result;
use sql_types::types::Encoding;

pub(super) struct Converter {
    encoding: Encoding,
    /// The beginning of a character that the last chunk has cut.
    pending: Vec<u8>,
}

impl Converter {
    /// `None` if the input needs no conversion.
    pub(super) fn of(encoding: Encoding) -> Option<Converter> {
        encoding.converts().then_some(Converter { encoding, pending: vec![] })
    }

    /// The text of a chunk up to the first error, and that error.
    pub(super) fn convert(&mut self, chunk: &[u8]) -> (String, Result<()>) {
        self.pending.extend_from_slice(chunk);
        let whole = self.encoding.whole_characters(&self.pending);
        let mut text = String::with_capacity(whole);
        let outcome = self.encoding.decode_into(&self.pending[..whole], &mut text);
        self.pending.drain(..whole);
        (text, outcome)
    }

    /// Fails if the input has ended inside a character.
    pub(super) fn finish(&self) -> Result<()> {
        self.encoding.verify(&self.pending).map(drop)
    }
}
