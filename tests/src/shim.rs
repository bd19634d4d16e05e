//! Small C libraries that are preloaded into the real binary. They are compiled when a harness needs them; a C compiler is
//! needed to build the database anyway.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles `source` to `dir/NAME.so`.
pub fn compile(dir: &Path, name: &str, source: &str) -> Result<PathBuf, String> {
    let (file, library) = (dir.join(format!("{name}.c")), dir.join(format!("{name}.so")));
    std::fs::write(&file, source).map_err(|error| format!("{}: {error}", file.display()))?;
    let output = Command::new("cc")
        .args(["-std=gnu23", "-shared", "-fPIC", "-O2", "-w", "-pthread", "-o"])
        .args([&library, &file])
        .output()
        .map_err(|error| format!("running cc: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    Ok(library)
}

/// Adds the environment of a shim to that of a process, which may preload another shim already.
pub fn add(environment: &mut Vec<(String, String)>, of_shim: Vec<(String, String)>) {
    for (name, value) in of_shim {
        match environment.iter_mut().find(|(known, _)| *known == name && name == "LD_PRELOAD") {
            Some((_, libraries)) => *libraries = format!("{libraries}:{value}"),
            None => environment.push((name, value)),
        }
    }
}
