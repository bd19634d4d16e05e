//! The file `metrics-history`: two rings of fixed-size records. A record's time determines its slot, so there is no header or cursor.
//!
//! | Bytes of a record | Content |
//! |---|---|
//! | 8 | Unix time in seconds, u64 LE |
//! | 4 × 64 | the values of a `Sample`, f32 LE |
//! | 4 | CRC-32C of the above, u32 LE |
//!
//! The file is never synced. A record with another time or a wrong checksum reads as missing.

use super::sample::{Sample, VALUES};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

const RECORD_BYTES: usize = 8 + 4 * VALUES + 4;

/// Every 5 seconds for a day.
pub(super) const FINE: Ring = Ring { step: 5, slots: 17_280, first_slot: 0 };
/// Every 5 minutes for 30 days.
pub(super) const COARSE: Ring = Ring { step: 300, slots: 8_640, first_slot: FINE.slots };

#[derive(Clone, Copy)]
pub(super) struct Ring {
    /// Seconds between records.
    pub(super) step: u64,
    slots: u64,
    first_slot: u64,
}

impl Ring {
    /// Seconds.
    pub(super) const fn retention(self) -> u64 {
        self.step * self.slots
    }

    fn offset(self, time: u64) -> u64 {
        (self.first_slot + time / self.step % self.slots) * RECORD_BYTES as u64
    }

    /// Rounds the time down to a step.
    pub(super) fn write(self, file: &File, time: u64, sample: &Sample) -> io::Result<()> {
        let mut record = (time - time % self.step).to_le_bytes().to_vec();
        record.extend(sample.0.iter().flat_map(|value| value.to_le_bytes()));
        record.extend(crc32c::crc32c(&record).to_le_bytes());
        file.write_all_at(&record, self.offset(time))
    }

    /// The samples that exist for these times, which begin at a step.
    pub(super) fn read(self, file: &File, times: Range<u64>) -> io::Result<Vec<Sample>> {
        let (mut samples, mut record) = (vec![], [0; RECORD_BYTES]);
        for time in times.step_by(self.step as usize) {
            match file.read_exact_at(&mut record, self.offset(time)) {
                Ok(()) => samples.extend(decode(&record, time)),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                Err(error) => return Err(error),
            }
        }
        Ok(samples)
    }
}

fn decode(record: &[u8; RECORD_BYTES], time: u64) -> Option<Sample> {
    let (body, checksum) = record.split_last_chunk()?;
    let (values, _) = body.strip_prefix(&time.to_le_bytes())?.as_chunks();
    let is_intact = crc32c::crc32c(body) == u32::from_le_bytes(*checksum);
    is_intact.then(|| Sample(std::array::from_fn(|at| f32::from_le_bytes(values[at]))))
}
