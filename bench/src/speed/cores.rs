//! CPUs of their own for two groups of processes, by util-linux's `taskset`.

use std::process::Command;

/// The CPUs that this process may use, in two halves; the first gets the odd one.
pub fn halves() -> Result<(Vec<u32>, Vec<u32>), String> {
    let status = std::fs::read_to_string("/proc/self/status").map_err(|error| format!("/proc: {error}"))?;
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    let mut first = list.and_then(parse).ok_or("/proc/self/status does not list the CPUs")?;
    if first.len() < 2 {
        return Err("one CPU cannot be divided".into());
    }
    let second = first.split_off(first.len().div_ceil(2));
    Ok((first, second))
}

/// Binds all threads of a process, and what they start from now on.
pub fn pin(pid: u32, cores: &[u32]) -> Result<(), String> {
    let list = cores.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
    let output = Command::new("taskset")
        .args(["--all-tasks", "--cpu-list", "--pid", &list, &pid.to_string()])
        .output();
    match output.map_err(|error| format!("running taskset: {error}"))? {
        output if output.status.success() => Ok(()),
        output => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
    }
}

/// `0-2,5`.
fn parse(list: &str) -> Option<Vec<u32>> {
    let mut cores = Vec::new();
    for part in list.trim().split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        cores.extend(first.parse::<u32>().ok()?..=last.parse().ok()?);
    }
    Some(cores)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_have_ranges_and_single_ones() {
        assert_eq!(parse("\t0-2,5"), Some(vec![0, 1, 2, 5]));
        assert_eq!(parse("0-"), None);
    }
}
