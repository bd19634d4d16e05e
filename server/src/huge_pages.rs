//! Maps the program's code with huge pages, where Linux can do that for its file. A short statement runs thousands of functions
//! that lie all over 100 MB, and misses the TLB for many of them. The pages stay in the page cache: processes share them, the
//! kernel may evict them, and profilers find their symbols.

use crate::os;
use std::ops::Range;
use std::{io, thread};

/// With a smaller memory budget, keeping all code resident is not worth it.
const MIN_MEMORY: u64 = 2 << 30;
/// From madvise(2). The `libc` crate has them only for some targets.
const MADV_POPULATE_READ: libc::c_int = 22;
const MADV_COLLAPSE: libc::c_int = 25;

/// Returns at once: the whole file may have to be read.
pub(crate) fn map_code(memory: u64) {
    let policy = os::kernel_file("/sys/kernel/mm/transparent_hugepage/enabled");
    if memory < MIN_MEMORY || policy.is_none_or(|policy| policy.contains("[never]")) {
        return;
    }
    let report = |error: io::Error| tracing::debug!(%error, "the program's code keeps its small pages");
    let spawned =
        thread::Builder::new().name("huge-pages".to_owned()).spawn(move || collapse().map_err(report));
    spawned.map(drop).unwrap_or_else(report);
}

fn collapse() -> io::Result<()> {
    let code = own_code()?;
    for advice in [MADV_COLLAPSE, MADV_POPULATE_READ] {
        // SAFETY: the range is mapped for as long as the process runs, and neither advice changes its contents.
        if unsafe { libc::madvise(code.start as *mut libc::c_void, code.len(), advice) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

fn own_code() -> io::Result<Range<usize>> {
    let inside = own_code as *const () as usize;
    mapping_of(&os::kernel_file("/proc/self/maps").unwrap_or_default(), inside)
        .ok_or(io::ErrorKind::NotFound.into())
}

/// Among lines like `55f4f8740000-55f4fe6c6000 r-xp …`.
fn mapping_of(maps: &str, address: usize) -> Option<Range<usize>> {
    let range = |line: &str| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
    };
    maps.lines().filter_map(range).find(|range| range.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mapping_around_an_address_is_found() {
        let maps = "1000-a000 r--p 00000000 fe:00 9 /opt/a-b c\na000-f000 r-xp 00009000 fe:00 9 /opt/a-b c\n";
        assert_eq!(mapping_of(maps, 0xa000), Some(0xa000..0xf000));
        assert_eq!(mapping_of(maps, 0xf000), None);
    }
}
