//! `phantomdb backup`. All but `create` work on the location itself, and need no server.

use super::{client, dropped_spans};
use crate::admin::{columns, json};
use crate::cli::{BackupCommand, BackupPlace};
use crate::start::{StartError, failed, print};
use backup::{Contents, Manifest, Repository, RepositoryConfig, Work, time};
use cluster::{Env, SystemEnv};
use storage::Ts;

pub async fn run(command: BackupCommand) -> Result<(), StartError> {
    match command {
        BackupCommand::Create(create) => client::create(create).await,
        BackupCommand::List { place, json } => {
            let contents = with(place, |work, repository| Contents::read(work, &repository)).await?;
            print(&if json { as_json(&contents)? } else { as_text(&contents) });
            all_of(&contents.unreadable)
        }
        BackupCommand::Verify { place, json: as_json } => {
            let verify = |work: &Work, repository| {
                backup::verify(work, repository, &dropped_spans(), &std::env::temp_dir())
            };
            let backup::Verified { backups, files, entries, faults } = with(place, verify).await?;
            let descriptions: Vec<String> = faults.iter().map(ToString::to_string).collect();
            print(&match as_json {
                true => json(
                    &serde_json::json!({ "backups": backups, "files": files, "entries": entries, "faults": descriptions }),
                )?,
                false => format!(
                    "backups {backups}, files {files}, rows and index entries {entries}, faults {}\n",
                    descriptions.len()
                ),
            });
            all_of(&faults)
        }
        BackupCommand::Prune { place, keep } => {
            let keep = crate::config::time("keep", &keep).map_err(failed)?;
            let now = Ts::from_millis(SystemEnv::default().wall_millis());
            let pruned =
                with(place, move |work, repository| backup::prune(work, &repository, now, keep)).await?;
            print(&format!(
                "removed: backups {}, files {}, {}\n",
                pruned.backups,
                pruned.files,
                size(pruned.bytes)
            ));
            all_of(&pruned.faults)
        }
    }
}

async fn with<T: Send + 'static>(
    place: BackupPlace,
    then: impl FnOnce(&Work, Repository) -> backup::Result<T> + Send + 'static,
) -> Result<T, StartError> {
    let place = here(place.location, place.passphrase_file)?;
    Work::run(move |work| then(work, Repository::open(work, &place)?)).await.map_err(failed)
}

/// A directory may be named from the current one.
pub(super) fn here(
    location: String,
    passphrase_file: Option<String>,
) -> Result<RepositoryConfig, StartError> {
    if location.contains("://") {
        return Ok(RepositoryConfig { location, passphrase_file });
    }
    let path = std::fs::canonicalize(&location)
        .map_err(|error| failed(format!("{}: {error}", location.escape_debug())))?;
    Ok(RepositoryConfig { location: path.display().to_string(), passphrase_file })
}

fn all_of(faults: &[backup::Error]) -> Result<(), StartError> {
    let lines: Vec<String> = faults.iter().map(ToString::to_string).collect();
    if lines.is_empty() { Ok(()) } else { Err(failed(lines.join("\nphantomdb: "))) }
}

fn kind(backup: &Manifest) -> &'static str {
    if backup.parent.is_some() { "incremental" } else { "full" }
}

fn as_text(contents: &Contents) -> String {
    let row = |backup: &Manifest| {
        let scope = match &backup.database {
            None => "cluster".to_owned(),
            Some(_) if backup.is_partial() => "cluster, partial".to_owned(),
            Some(name) => format!("database {name}"),
        };
        let cluster = backup.cluster.map_or("unknown".to_owned(), |id| id.to_string());
        [
            backup.id.to_string(),
            time(contents.time_of(backup.ts)),
            kind(backup).to_owned(),
            scope,
            size(backup.bytes()),
            cluster,
        ]
    };
    let mut text =
        columns(["backup", "taken", "kind", "of", "size", "cluster"], contents.backups.iter().map(row));
    text += &format!("\narchive     {}\n", size(contents.archive_bytes()));
    text.extend(contents.owner().map(|id| format!("owner       cluster {id}\n")));
    for (from, to) in contents.restorable_times().into_iter().filter(|(from, to)| from != to) {
        text += &format!("any second  from {} to {}\n", time(from), time(to));
    }
    text
}

fn as_json(contents: &Contents) -> Result<String, StartError> {
    let row = |backup: &Manifest| {
        serde_json::json!({
            "backup": backup.id, "taken_at": time(contents.time_of(backup.ts)), "kind": kind(backup), "parent": backup.parent,
            "database": backup.database, "entries": backup.entries(), "bytes": backup.bytes(), "version": backup.version,
            "cluster": backup.cluster.map(|id| id.to_string()),
        })
    };
    let span = |(from, to)| serde_json::json!({ "from": time(from), "to": time(to) });
    json(&serde_json::json!({
        "backups": contents.backups.iter().map(row).collect::<Vec<_>>(),
        "owner": contents.owner().map(|id| id.to_string()),
        "archive_bytes": contents.archive_bytes(),
        "restorable": contents.restorable_times().into_iter().map(span).collect::<Vec<_>>(),
    }))
}

pub(super) fn size(bytes: u64) -> String {
    let units = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match units.into_iter().find(|(unit, _)| bytes >= *unit) {
        Some((unit, name)) => format!("{:.1} {name}", bytes as f64 / unit as f64),
        None => format!("{bytes} bytes"),
    }
}
