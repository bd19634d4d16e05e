//! Copies of a location with a damaged, missing or foreign file.

use super::{Checkpoint, restore_cluster};
use crate::process::backups::{Workspace, schedule};
use crate::process::harness::run;
use rand::prelude::*;
use std::fs;
use std::path::Path;
use std::process::Command;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    Flipped,
    Truncated,
    Replaced,
    Missing,
    ForeignFile,
    ForeignBackup,
    Stray,
}

pub(super) async fn check(whole: &Workspace, history: &[Checkpoint], random: &mut StdRng) {
    use Damage::*;
    let other = whole.start("other");
    schedule(&other.client().await, &whole.path("foreign")).await;
    other.stop();
    for damage in [Flipped, Truncated, Replaced, Missing, Missing, ForeignFile, ForeignBackup, Stray] {
        let workspace = Workspace::new();
        let location = workspace.path("backups");
        shell(&whole.path(""), &["cp", "-r", "backups", &location]);
        let file = apply(damage, &location, &whole.path("foreign"), random);
        let verified = run(&["backup", "verify", &location]);
        let case = format!("{damage:?} {file}: {verified:?}");
        assert!(matches!(damage, Missing | ForeignFile) || verified.is_ok() == (damage == Stray), "{case}");

        match restore_cluster(&workspace, None).await {
            Ok(newest) => {
                let next = history.partition_point(|checkpoint| checkpoint.time <= newest.time);
                let mut around = history.iter().take(next + 1).skip(next.saturating_sub(1));
                assert!(around.any(|checkpoint| checkpoint.state == newest.state), "{case}");
            }
            Err(error) => assert!(verified.is_err() && damage != ForeignBackup, "{case}: {error}"),
        }
        let wanted = history.choose(random).unwrap();
        match restore_cluster(&workspace, Some(wanted.time)).await {
            Ok(restored) => assert_eq!(restored.state, wanted.state, "{case}"),
            Err(error) => assert!(verified.is_err(), "{case}: {error}"),
        }
    }
}

/// Returns the file that it has chosen.
fn apply(damage: Damage, location: &str, foreign: &str, random: &mut StdRng) -> String {
    let [own, other] = [location, foreign].map(|directory| {
        let mut files: Vec<_> =
            shell(directory, &["find", ".", "-type", "f"]).lines().map(str::to_owned).collect();
        files.sort_unstable();
        files.choose(random).unwrap().clone()
    });
    let path = Path::new(location).join(&own);
    let mut bytes = fs::read(&path).unwrap();
    let at = random.random_range(0..bytes.len());
    bytes[at] ^= 1;
    match damage {
        Damage::Flipped => fs::write(path, bytes).unwrap(),
        Damage::Truncated => fs::write(path, &bytes[..at]).unwrap(),
        Damage::Replaced => drop(fs::copy(Path::new(foreign).join(&other), path).unwrap()),
        Damage::Missing => fs::remove_file(path).unwrap(),
        Damage::ForeignFile => drop(shell(foreign, &["cp", "--parents", &other, location])),
        Damage::ForeignBackup => drop(shell(foreign, &["cp", "-r", "manifests", "backups", location])),
        Damage::Stray => fs::write(path.with_extension("orig"), bytes).unwrap(),
    }
    if damage == Damage::ForeignFile { other } else { own }
}

fn shell(directory: &str, words: &[&str]) -> String {
    let output = Command::new(words[0]).args(&words[1..]).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}
