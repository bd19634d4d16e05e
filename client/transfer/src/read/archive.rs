//! Opens the ZIP archive of a workbook.
//!
//! Some streaming writers give an entry's local header other flags or times than the central directory has. Spreadsheets go by the
//! directory, but `calamine` refuses such a file. So it is copied, with headers that agree (APPNOTE 4.3.7, 4.3.12 and 4.3.16).

use super::Input;
use super::file::InputFile;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};

const DATA_DESCRIPTOR_FLAG: u8 = 8;
const MAX_DIRECTORY_BYTES: usize = 1 << 20;

/// A file that cannot be repaired is returned as it is, so that its reader reports the damage.
pub(super) fn open(input: &Input) -> io::Result<InputFile> {
    let archive = zip::ZipArchive::new(BufReader::new(input.rewound()?));
    if archive.is_ok_and(|mut archive| archive.validate_header_consistency().is_ok()) {
        return input.rewound();
    }
    repair(input).or_else(|_| input.rewound())
}

fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number * 256 + u64::from(*byte))
}

fn record<const N: usize>(file: &InputFile, offset: u64, signature: &[u8]) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, offset)?;
    if bytes.starts_with(signature) { Ok(bytes) } else { Err(io::ErrorKind::InvalidData.into()) }
}

fn repair(input: &Input) -> io::Result<InputFile> {
    let (mut file, mut copy, mut directory) = (input.rewound()?, input.file.temporary()?, Vec::<u8>::new());
    let field = |number: u64| u32::try_from(number).map(u32::to_le_bytes).map_err(io::Error::other);
    let mut end: [u8; 22] = record(&file, input.size.saturating_sub(22), b"PK\x05\x06")?;
    let mut next = little_endian(&end[16..20]);
    for _ in 0..little_endian(&end[10..12]) {
        let mut central: [u8; 46] = record(&file, next, b"PK\x01\x02")?;
        let [name_length, extra_length, comment_length] =
            [28, 30, 32].map(|at| little_endian(&central[at..at + 2]));
        let (size, start) = (little_endian(&central[20..24]), little_endian(&central[42..]));
        let mut name = vec![0; name_length as usize];
        file.read_exact_at(&mut name, next + 46)?;
        next += 46 + name_length + extra_length + comment_length;

        let (local, position) = (record::<30>(&file, start, b"PK\x03\x04")?, copy.stream_position()?);
        // Only entries that overlap can make the copy larger than the original.
        if position + size > input.size || directory.len() > MAX_DIRECTORY_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        central[8] &= !DATA_DESCRIPTOR_FLAG;
        central[30..34].fill(0);
        central[42..].copy_from_slice(&field(position)?);
        directory.extend(central.iter().chain(&name));
        copy.write_all(&[&local[..4], &central[6..32], &name[..]].concat())?;
        file.seek(SeekFrom::Start(start + 30 + little_endian(&local[26..28]) + little_endian(&local[28..])))?;
        io::copy(&mut (&mut file).take(size), &mut copy)?;
    }
    end[12..16].copy_from_slice(&field(directory.len() as u64)?);
    end[16..20].copy_from_slice(&field(copy.stream_position()?)?);
    copy.write_all(&[&directory[..], &end[..]].concat())?;
    Ok(copy)
}
