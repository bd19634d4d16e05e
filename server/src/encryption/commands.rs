//! `phantomdb encryption`: reads the data directory of a running or stopped node.

use super::open::{Unlocked, unlock};
use crate::admin::columns;
use crate::cli::{DataDir, EncryptionCommand};
use serde_json::json;
use std::error::Error;
use std::io::Write;
use std::path::{Component, Path};
use storage::vfs::{KeyUsage, RealVfs, Vfs};

const READ_BYTES: usize = 1 << 20;

pub(crate) fn run(command: &EncryptionCommand) -> Result<(), Box<dyn Error>> {
    match command {
        EncryptionCommand::Status { dir, json } => {
            let unlocked = unlock(&dir.data_dir, &dir.keys)?;
            let unlocked = unlocked
                .ok_or_else(|| format!("{} is not an encrypted data directory", dir.data_dir.display()))?;
            let text = if *json { status_json(&unlocked) } else { status_table(&unlocked) }?;
            Ok(std::io::stdout().write_all(text.as_bytes())?)
        }
        EncryptionCommand::Cat { file, dir } => cat(dir, file),
    }
}

fn status_json(Unlocked { dir, masters }: &Unlocked) -> storage::Result<String> {
    let key = |it: KeyUsage| {
        let key = it.key.map(|key| key.to_string());
        json!({ "key": key, "state": it.state.name(), "files": it.files, "bytes": it.bytes })
    };
    let (master, keys) = (dir.keyring().master.id(), Vec::from_iter(dir.usage()?.into_iter().map(key)));
    let is_newest = master == masters.newest().id();
    let status = json!({ "master_key": master.to_string(), "is_newest_master_key": is_newest, "keys": keys });
    Ok(format!("{status:#}\n"))
}

fn status_table(Unlocked { dir, masters }: &Unlocked) -> storage::Result<String> {
    let row = |it: KeyUsage| {
        let key = it.key.map(|key| key.to_string()).unwrap_or_default();
        [key, it.state.name().to_owned(), it.files.to_string(), it.bytes.to_string()]
    };
    let table = columns(["data key", "state", "files", "bytes"], dir.usage()?.into_iter().map(row));
    let master = dir.keyring().master.id();
    let rank = if master == masters.newest().id() { "the newest" } else { "not the newest" };
    Ok(format!("master key {master}, {rank} of the given keys\n{table}"))
}

fn cat(dir: &DataDir, file: &Path) -> Result<(), Box<dyn Error>> {
    if !file.components().all(|part| matches!(part, Component::Normal(_))) {
        return Err("name the file relative to the data directory, such as join-token".into());
    }
    unlock(&dir.data_dir, &dir.keys)?;
    let (file, mut bytes, mut offset) = (RealVfs.open(&dir.data_dir.join(file))?, vec![0; READ_BYTES], 0);
    while let read @ 1.. = file.read_at(offset, &mut bytes)? {
        std::io::stdout().write_all(&bytes[..read])?;
        offset += read as u64;
    }
    Ok(())
}
