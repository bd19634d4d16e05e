//! Values that are written once and then read once: the first in memory, the rest in a temporary file.
//!
//! In the file a value is its length, u64 little-endian, and its bytes as `types::opaque` has them.

use super::error::{from_df, of_file};
use super::{Engine, HeldRows, bytes_of};
use crate::info::SessionInfo;
use crate::types::{Datum, opaque};
use crate::{Result, SqlError};
use datafusion::execution::spill_file::{SpillFile, SpillWriter};
use std::fs::File;
use std::io::{BufReader, BufWriter, Read, Write};
use std::sync::Arc;

/// Bytes of values that stay in memory: PostgreSQL's default `work_mem`.
const IN_MEMORY: usize = 4 << 20;

#[derive(Default)]
pub struct Spool {
    first: Vec<Datum>,
    bytes: usize,
    held: HeldRows,
    rest: Option<Spilled>,
}

struct Spilled {
    /// It is removed when this is dropped.
    file: Arc<dyn SpillFile>,
    writer: BufWriter<Box<dyn SpillWriter>>,
    count: u64,
    encoded: Vec<u8>,
}

impl std::fmt::Debug for Spool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Spool")
    }
}

fn failed(error: std::io::Error) -> SqlError {
    of_file(&error)
}

impl Spool {
    pub fn push(&mut self, engine: &Engine, info: &SessionInfo, value: Datum) -> Result<()> {
        if self.bytes < IN_MEMORY {
            self.held.add(engine, std::slice::from_ref(&value))?;
            self.bytes += bytes_of(&value);
            self.first.push(value);
            return Ok(());
        }
        let rest = match &mut self.rest {
            Some(rest) => rest,
            none => {
                let disk = engine.temp_files.of_session(info);
                let file = disk.create_tmp_file("the rows of a function").map_err(from_df)?;
                let writer = BufWriter::new(file.open_writer().map_err(from_df)?);
                none.insert(Spilled { file, writer, count: 0, encoded: vec![] })
            }
        };
        rest.encoded.clear();
        opaque::encode(&value, &mut rest.encoded);
        rest.count += 1;
        rest.writer.write_all(&(rest.encoded.len() as u64).to_le_bytes()).map_err(failed)?;
        rest.writer.write_all(&rest.encoded).map_err(failed)
    }

    /// All values, in their order.
    pub fn read(self) -> Result<Box<dyn Iterator<Item = Result<Datum>> + Send>> {
        let Spool { first, held, rest, .. } = self;
        let first = first.into_iter().map(move |value| {
            let _counted_until_the_end = &held;
            Ok(value)
        });
        let Some(Spilled { file, mut writer, count, mut encoded }) = rest else { return Ok(Box::new(first)) };
        writer.flush().map_err(failed)?;
        let path = file.path().ok_or_else(|| SqlError::internal("a temporary file without a path"))?;
        let mut reader = BufReader::new(File::open(path).map_err(failed)?);
        let next = move |_: u64| -> Result<Datum> {
            let (_guard, mut length) = (&file, [0; 8]);
            reader.read_exact(&mut length).map_err(failed)?;
            encoded.clear();
            reader.by_ref().take(u64::from_le_bytes(length)).read_to_end(&mut encoded).map_err(failed)?;
            opaque::decode(&encoded)
        };
        Ok(Box::new(first.chain((0..count).map(next))))
    }
}
