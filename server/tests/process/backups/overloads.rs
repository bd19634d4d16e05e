//! What commit 0b71ab0 wrote (`older/overloads/make.sh`): keys of functions that are prefixes of each other, and a location
//! without an owner.

use super::owner::is_rejected;
use super::{Workspace, archived, schedule};
use crate::process::harness::{code, run, value};
use std::process::Command;
use tokio_postgres::Client;

const STATE: &str =
    "SELECT concat_ws(' ', f(), f(1, 1), f(1, 1, 1), length(gen_salt('bf', 4)), sum(n)) FROM t";

fn unpack() -> Workspace {
    let (workspace, archive) =
        (Workspace::new(), concat!(env!("CARGO_MANIFEST_DIR"), "/tests/older/overloads/fixture.tar.gz"));
    assert!(
        Command::new("tar").args(["-xzf", archive, "-C", &workspace.path("")]).status().unwrap().success()
    );
    workspace
}

fn create(name: &str, arguments: &str, result: u32) -> String {
    format!("CREATE FUNCTION {name}({arguments}) RETURNS int LANGUAGE sql AS 'SELECT {result}'")
}

/// Checks the old functions and changes them in a transaction that spills, under an archive.
async fn goes_on(workspace: &Workspace, client: &Client) {
    assert_eq!(value(client, STATE).await, "0 2 3 29 111");
    schedule(client, &workspace.path("backups")).await;
    for duplicate in [create("f", "", 9), create("g", "", 9) + "; ALTER FUNCTION g RENAME TO f"] {
        assert_eq!(code(&client.batch_execute(&duplicate).await.unwrap_err()), "42723");
    }
    let changes = [
        "DROP EXTENSION pgcrypto; CREATE EXTENSION pgcrypto; DROP FUNCTION f()",
        &create("f", "", 7),
        &create("f", "int", 1),
        "CREATE TABLE large AS SELECT lpad('', 1000) FROM generate_series(1, 6000)",
    ];
    value(client, &changes.join("; ")).await;
    archived(client).await;
    value(client, &format!("BACKUP CLUSTER TO '{}' WITH (incremental)", workspace.path("backups"))).await;
    run(&["backup", "verify", &workspace.path("backups")]).unwrap();
    assert_eq!(workspace.restored("later", &[], STATE).await, "7 2 3 29 111");
    super::random::assert_prefix_free(workspace.path("backups")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backups_restore_and_the_restored_cluster_succeeds_its_source() {
    let workspace = unpack();
    run(&["backup", "verify", &workspace.path("backups")]).unwrap();
    workspace.restore("restored", &[]).unwrap();
    let server = workspace.start("restored");
    goes_on(&workspace, &server.client().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_directory_opens_and_another_cluster_only_reads_its_location() {
    let workspace = unpack();
    let (other, location) = (workspace.start("other"), workspace.path("backups"));
    let client = other.client().await;
    is_rejected(&client, &location).await;
    value(&client, &format!("RESTORE DATABASE postgres AS back FROM '{location}'")).await;
    assert_eq!(value(&super::random::session(&other, "back").await, STATE).await, "0 2 3 29 111");
    let server = workspace.start("data");
    goes_on(&workspace, &server.client().await).await;
}
