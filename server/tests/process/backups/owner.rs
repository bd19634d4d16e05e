//! One cluster writes to a location.

use super::{Workspace, archived, schedule};
use crate::process::harness::{Server, code, comes, run, value};
use tokio_postgres::Client;

/// A cluster with a schedule, and one that was restored from it.
async fn source_and_copy(workspace: &Workspace) -> [(Server, Client); 2] {
    let source = workspace.start("source");
    let first = source.client().await;
    value(&first, "CREATE TABLE t AS SELECT 'source' v").await;
    schedule(&first, &workspace.path("backups")).await;
    workspace.restore("copy", &[]).unwrap();
    let copy = workspace.start("copy");
    let second = copy.client().await;
    value(&second, "UPDATE t SET v = 'copy'").await;
    [(source, first), (copy, second)]
}

pub(super) async fn is_rejected(client: &Client, location: &str) {
    for statement in ["BACKUP CLUSTER", "BACKUP DATABASE postgres"] {
        let rejected = client.batch_execute(&format!("{statement} TO '{location}'")).await.unwrap_err();
        assert_eq!(code(&rejected), "55006", "{rejected:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_writer_is_rejected_until_it_takes_over_and_then_the_first_is() {
    let workspace = Workspace::new();
    let ([(_source, first), (_copy, second)], location) =
        (source_and_copy(&workspace).await, workspace.path("backups"));
    archived(&first).await;
    is_rejected(&second, &location).await;
    let rejected = second.batch_execute(&format!("CREATE BACKUP SCHEDULE s TO '{location}'")).await;
    assert_eq!(code(&rejected.unwrap_err()), "55006");
    assert_eq!(workspace.restored("before", &[], "TABLE t").await, "source");

    value(&second, &format!("BACKUP CLUSTER TO '{location}' WITH (take_over)")).await;
    is_rejected(&first, &location).await;
    value(&first, "DELETE FROM t").await;
    let error = "SELECT error FROM pg_backup_schedules";
    comes("the error", async || value(&first, error).await.contains("another cluster").then_some(())).await;
    assert_eq!(workspace.restored("after", &[], "TABLE t").await, "copy");
    run(&["backup", "verify", &location]).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_waits_for_the_heartbeat_of_an_idle_source() {
    let workspace = Workspace::new();
    let [_source, (_copy, second)] = source_and_copy(&workspace).await;
    is_rejected(&second, &workspace.path("backups")).await;
}
