//! The resources of this process: memory and processors, within the limits of its control groups, and open files.

use crate::os;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The memory assumed when the machine does not report its own.
const UNKNOWN_MEMORY: u64 = 4 << 30;

/// Bytes of memory: the machine's, or less if the process is in a container that has less.
pub(crate) fn memory() -> u64 {
    let read = |file: &str| os::kernel_file(file).unwrap_or_default();
    let all = bytes_in(&read("/proc/meminfo"), "MemTotal:").or_else(os::physical_memory);
    let limit = cgroup_memory(&read("/proc/self/cgroup"), &read("/proc/self/mountinfo"), Path::new("/"));
    all.into_iter().chain(limit).min().unwrap_or(UNKNOWN_MEMORY)
}

/// How many processors the process can keep busy: those of its affinity mask, or the fraction that a quota allows.
pub(crate) fn processors() -> f64 {
    let read = |file: &str| os::kernel_file(file).unwrap_or_default();
    let quota = cgroup_processors(&read("/proc/self/cgroup"), &read("/proc/self/mountinfo"), Path::new("/"));
    let allowed = allowed_processors(&read("/proc/self/status"))
        .unwrap_or_else(|| std::thread::available_parallelism().map_or(1.0, |count| count.get() as f64));
    quota.map_or(allowed, |quota| quota.min(allowed))
}

/// From a line like `Cpus_allowed:  ff,00000003`.
fn allowed_processors(status: &str) -> Option<f64> {
    let mask = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed:"))?;
    let count: u32 = mask.chars().filter_map(|digit| digit.to_digit(16)).map(u32::count_ones).sum();
    (count > 0).then_some(count.into())
}

/// The CPU time of all threads since the process began.
pub(crate) fn cpu_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the kernel writes one `timespec`. Every process has this clock.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    Duration::new(time.tv_sec.try_into().unwrap_or(0), time.tv_nsec.try_into().unwrap_or(0))
}

/// Bytes of memory that the process holds now.
pub(crate) fn resident_memory() -> Option<u64> {
    bytes_in(&os::kernel_file("/proc/self/status")?, "VmRSS:")
}

/// From a line like `MemTotal:  8192 kB`.
fn bytes_in(text: &str, key: &str) -> Option<u64> {
    let kib = text
        .lines()
        .find_map(|line| line.strip_prefix(key)?.split_whitespace().next()?.parse::<u64>().ok())?;
    Some(kib * 1024)
}

/// The smallest memory limit around the process.
fn cgroup_memory(groups: &str, mounts: &str, root: &Path) -> Option<u64> {
    let files = |group: PathBuf| ["memory.max", "memory.limit_in_bytes"].map(|file| group.join(file));
    let files = control_groups("memory", groups, mounts, root).into_iter().flat_map(files);
    // `max`, no limit, is no number.
    files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

/// The smallest CPU quota around the process, in processors.
fn cgroup_processors(groups: &str, mounts: &str, root: &Path) -> Option<f64> {
    let quota = |group: PathBuf| {
        let files = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"];
        let text = files.map(|file| fs::read_to_string(group.join(file)).unwrap_or_default()).join(" ");
        // No limit is `max` in version 2, and -1 in version 1.
        let mut numbers = text.split_whitespace().map(|word| word.parse::<u32>().ok().filter(|n| *n > 0));
        Some(f64::from(numbers.next()??) / f64::from(numbers.next()??))
    };
    control_groups("cpu", groups, mounts, root).into_iter().filter_map(quota).reduce(f64::min)
}

/// The directories of the process's control group and those around it, of either version (cgroups(7)). `groups` and `mounts` are
/// `/proc/self/cgroup` and `/proc/self/mountinfo`; the directories lie below `root`.
fn control_groups(controller: &str, groups: &str, mounts: &str, root: &Path) -> Vec<PathBuf> {
    let mounts = || mounts.lines().filter_map(Mount::read);
    let around = |line: &str| {
        let (_, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(':')?;
        // Version 2 names no controllers.
        let mount = match controllers {
            "" => mounts().find(|mount| mount.kind == "cgroup2")?,
            _ if !has_word(controllers, controller) => return None,
            _ => mounts().find(|mount| mount.kind == "cgroup" && has_word(mount.options, controller))?,
        };
        let top = root.join(mount.place.trim_start_matches('/'));
        // From inside a container the group's path may be hidden: then the mount shows the group itself.
        let group_path =
            Path::new(group).strip_prefix(mount.shows).map_or_else(|_| PathBuf::new(), Path::to_path_buf);
        let own = top.join(group_path);
        Some(
            own.ancestors()
                .take_while(|group| group.starts_with(&top))
                .map(Path::to_owned)
                .collect::<Vec<_>>(),
        )
    };
    groups.lines().filter_map(around).flatten().collect()
}

fn has_word(list: &str, word: &str) -> bool {
    list.split(',').any(|item| item == word)
}

/// A line of `mountinfo`.
struct Mount<'a> {
    /// The directory of the file system that is mounted.
    shows: &'a str,
    place: &'a str,
    kind: &'a str,
    options: &'a str,
}

impl<'a> Mount<'a> {
    fn read(line: &'a str) -> Option<Mount<'a>> {
        let (mount, system) = line.split_once(" - ")?;
        let mut mount = mount.split(' ').skip(3);
        let mut system = system.split(' ');
        let (shows, place) = (mount.next()?, mount.next()?);
        Some(Mount { shows, place, kind: system.next()?, options: system.nth(1)? })
    }
}

/// Lets the process have as many open files as it may. The usual limit, 1,024, is for programs that cannot do without it.
pub fn raise_file_limit() -> io::Result<()> {
    let limit = file_limits()?;
    let raised = libc::rlimit { rlim_cur: os::highest_file_limit(limit), ..limit };
    // SAFETY: the kernel reads one `rlimit`.
    if unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raised) } == 0 {
        return Ok(());
    }
    Err(io::Error::last_os_error())
}

/// A crash writes no core file from now on.
pub(crate) fn forbid_core_dumps() -> io::Result<()> {
    // SAFETY: the kernel reads one `rlimit`.
    if unsafe { libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 }) } == 0 {
        return Ok(());
    }
    Err(io::Error::last_os_error())
}

/// Ends the process without running the destructors of C++: a thread that is still inside RocksDB would meet what they
/// have destroyed, and abort.
pub fn exit(status: i32) -> ! {
    // SAFETY: takes no pointers and does not return.
    unsafe { libc::_exit(status) }
}

/// How many files the process may have open now.
pub(crate) fn file_limit() -> io::Result<usize> {
    Ok(usize::try_from(file_limits()?.rlim_cur).unwrap_or(usize::MAX))
}

/// How many files the process has open.
pub(crate) fn open_files() -> io::Result<usize> {
    // The listing takes one itself.
    Ok(fs::read_dir(os::descriptor_directory())?.count().saturating_sub(1))
}

fn file_limits() -> io::Result<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel writes one `rlimit`.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } == 0 {
        return Ok(limit);
    }
    Err(io::Error::last_os_error())
}

/// Makes the files that the process creates from now on private to its owner.
pub fn keep_files_private() {
    // SAFETY: it cannot fail, and concerns no memory.
    unsafe { libc::umask(0o077) };
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1: &str = "32 24 0:28 /docker/ab /sys/fs/cgroup/memory ro,nosuid - cgroup cgroup rw,memory\n\
                      33 24 0:29 /docker/ab /sys/fs/cgroup/cpu ro,nosuid - cgroup cgroup rw,cpu";
    const V2: &str = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw";

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        cgroup_memory(groups, mounts, tree(files).path())
    }

    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in files {
            let path = root.path().join("sys/fs/cgroup").join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    #[test]
    fn the_smallest_limit_around_the_process_counts() {
        let nested = [
            ("pods/memory.max", "4294967296\n"),
            ("pods/one/memory.max", "max\n"),
            ("pods/one/app/memory.max", "8589934592\n"),
            ("others/memory.max", "1\n"),
        ];
        assert_eq!(limit("0::/pods/one/app\n", V2, &nested), Some(4 << 30));
        assert_eq!(limit("0::/\n", V2, &[]), None, "the machine itself");
        assert_eq!(limit("0::/../..\n", V2, &[("memory.max", "1024")]), Some(1024));
    }

    #[test]
    fn so_it_is_in_version_1() {
        let groups = "5:memory:/docker/ab/app\n4:cpu,cpuacct:/docker/ab\n0::/";
        let files = [("memory/memory.limit_in_bytes", "2048"), ("memory/app/memory.limit_in_bytes", "4096")];
        assert_eq!(limit(groups, V1, &files), Some(2048));
        assert_eq!(limit("5:memory:/elsewhere", V1, &files), Some(2048), "the path is hidden");
        assert_eq!(limit("4:cpu:/docker/ab", V1, &files), None);
    }

    #[test]
    fn quotas_and_affinity_limit_the_processors() {
        let quota = |groups, mounts, files: &[_]| cgroup_processors(groups, mounts, tree(files).path());
        let nested = [("pods/cpu.max", "40000 100000\n"), ("pods/one/cpu.max", "max 100000\n")];
        assert_eq!(quota("0::/pods/one\n", V2, &nested), Some(0.4));
        let version_1 = |quota| [("cpu/cpu.cfs_quota_us", quota), ("cpu/cpu.cfs_period_us", "10000\n")];
        assert_eq!(quota("4:cpu,cpuacct:/docker/ab", V1, &version_1("15000\n")), Some(1.5));
        assert_eq!(quota("4:cpu,cpuacct:/docker/ab", V1, &version_1("-1\n")), None);
        assert_eq!(
            allowed_processors("Name:\tx\nCpus_allowed:\t0f,00000003\nCpus_allowed_list:\t0-1"),
            Some(6.0)
        );
    }

    #[test]
    fn the_machine_has_memory_and_files() {
        assert!(memory() >= 1 << 20);
        assert!(file_limit().unwrap() >= 16);
    }
}
