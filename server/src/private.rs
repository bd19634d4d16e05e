//! The data directory is for its owner alone: directories have mode 0700, files 0600.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

/// What other accounts may do with a file.
const OTHERS: u32 = 0o077;

/// Creates the directory if needed, and removes any permissions that an earlier start left to other accounts. New files are
/// private by the process's umask.
pub(crate) fn make_private(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    if let Err(error) = close(dir).and_then(|()| close_below(dir)) {
        // The volume may belong to somebody else, who has to see to it.
        tracing::warn!(%error, dir = %dir.display(), "other accounts of the machine may be able to read the data");
    }
    Ok(())
}

fn close(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & OTHERS == 0 {
        Ok(())
    } else {
        fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))
    }
}

/// Follows no links: what they lead to may be somebody else's.
fn close_below(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if !kind.is_symlink() {
            close(&entry.path())?;
        }
        if kind.is_dir() {
            close_below(&entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_directory_is_closed() {
        let dir = tempfile::tempdir().unwrap();
        let outside = dir.path().join("outside");
        let data = dir.path().join("data");
        fs::create_dir_all(data.join("lsm")).unwrap();
        for file in [&outside, &data.join("lsm/1.sst")] {
            fs::write(file, "").unwrap();
            fs::set_permissions(file, Permissions::from_mode(0o644)).unwrap();
        }
        fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
        std::os::unix::fs::symlink(&outside, data.join("link")).unwrap();
        make_private(&data).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&data), 0o700);
        assert_eq!(mode(&data.join("lsm")), 0o700);
        assert_eq!(mode(&data.join("lsm/1.sst")), 0o600);
        assert_eq!(mode(&outside), 0o644);
        make_private(&dir.path().join("a/new/one")).unwrap();
        assert_eq!(mode(&dir.path().join("a/new/one")), 0o700);
    }
}
