//! Files of generated rows in COPY's text format. A row depends on its number and the size of the table alone, so a file is the
//! same on every machine and is cached for the next run.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;

/// Rows that a thread makes at a time.
const CHUNK: u64 = 20_000;

/// Random numbers that follow from a key (SplitMix64): the same visitor, page or phrase is drawn alike wherever it comes up.
pub struct Dice(u64);

impl Dice {
    /// `subject` keeps apart the dice of things that have the same number.
    pub fn of(subject: &str, number: u64) -> Dice {
        let subject = subject.bytes().fold(0, |key: u64, letter| key.rotate_left(8) ^ u64::from(letter));
        Dice(Dice(subject).bits() ^ Dice(number).bits())
    }

    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    /// One of `0..count`, all alike.
    pub fn below(&mut self, count: u64) -> u64 {
        self.bits() % count
    }

    pub fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// One of `0..count`, the low ones more often: a share `s` of them gets the `power`th root of `s` of all draws.
    pub fn skewed(&mut self, count: u64, power: u32) -> u64 {
        let fraction = u128::from(self.bits());
        (0..power).fold(u128::from(count), |rank, _| (rank * fraction) >> 64) as u64
    }
}

/// Writes the rows `0..rows` to a file, unless it is there. It gets its name when it is whole.
pub fn file(
    path: &Path,
    rows: u64,
    row: impl Fn(u64, &mut String) -> fmt::Result + Sync,
) -> Result<(), String> {
    if path.exists() {
        return Ok(());
    }
    let chunk = |numbers: Range<u64>| {
        let mut text = String::new();
        numbers.into_iter().try_for_each(|number| row(number, &mut text)).expect("a String takes everything");
        text
    };
    write(path, rows, &chunk).map_err(|error| format!("{}: {error}", path.display()))
}

fn write(path: &Path, rows: u64, chunk: &(impl Fn(Range<u64>) -> String + Sync)) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let partial = path.with_extension("partial");
    let mut file = File::create(&partial)?;
    let starts: Vec<u64> = (0..rows).step_by(CHUNK as usize).collect();
    for starts in starts.chunks(std::thread::available_parallelism().map_or(1, usize::from)) {
        std::thread::scope(|scope| {
            let spawn = |&start: &u64| scope.spawn(move || chunk(start..rows.min(start + CHUNK)));
            let threads: Vec<_> = starts.iter().map(spawn).collect();
            let mut texts =
                threads.into_iter().map(|thread| thread.join().expect("a generator does not panic"));
            texts.try_for_each(|text| file.write_all(text.as_bytes()))
        })?;
    }
    fs::rename(partial, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hundredth_of_the_values_gets_a_tenth_of_the_draws() {
        let draws: Vec<u64> = (0..10_000).map(|number| Dice::of("test", number).skewed(10_000, 2)).collect();
        assert!(draws.iter().all(|rank| *rank < 10_000));
        assert!((900..1100).contains(&draws.iter().filter(|rank| **rank < 100).count()));
    }
}
