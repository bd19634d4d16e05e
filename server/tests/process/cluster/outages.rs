//! A table whose only replica is on a dead node stops nothing that does not need its rows.

use super::nodes::{Nodes, metric};
use super::spread::{becomes, error};
use crate::process::backups::{archived, schedule};
use crate::process::harness::{Server, comes, run, value};
use tempfile::TempDir;
use tokio_postgres::Client;

const SUMS: &str = "SELECT (SELECT sum(n) FROM lost) || ' ' || (SELECT sum(n) FROM other)";

struct Outage {
    nodes: Nodes,
    client: Client,
    workspace: TempDir,
}

impl Outage {
    /// Both tables hold a 1, and `lost` is on node 3 alone, which dies once the archive has all that.
    async fn begin() -> Outage {
        let mut nodes = Nodes::new(&["--insecure", "--gc-ttl=1s"]);
        for (id, region) in (1..).zip(["eu", "eu", "us"]) {
            nodes.start_with(id, &[&format!("--locality=region={region}")]);
        }
        nodes.have_voters(&[1, 2, 3]).await;
        let client = nodes.client(1).await;
        value(&client, "CREATE TABLESPACE us WITH (regions = 'us', replicas = 1)").await;
        value(&client, "CREATE TABLE lost (n int PRIMARY KEY) TABLESPACE us").await;
        value(&client, "CREATE TABLE other (n int PRIMARY KEY)").await;
        let is_placed = "SELECT bool_and(state = 'ok' AND voters = '{3}') FROM pg_ranges WHERE 'lost' = ANY (tables::text[])";
        becomes(&client, is_placed, "t").await;
        let mut outage = Outage { nodes, client, workspace: tempfile::tempdir().unwrap() };
        schedule(&outage.client, &outage.path("scheduled")).await;
        outage.run("INSERT INTO lost VALUES (1); INSERT INTO other VALUES (1)").await;
        archived(&outage.client).await;
        outage.nodes.kill(3);
        outage.nodes.leader().await;
        outage.client = outage.nodes.client(1).await;
        outage
    }

    fn path(&self, name: &str) -> String {
        self.workspace.path().join(name).display().to_string()
    }

    async fn run(&self, statements: &str) -> String {
        value(&self.client, statements).await
    }

    async fn fail_over(&mut self) {
        let leader = self.nodes.leader().await;
        self.nodes.kill(leader);
        self.nodes.start_with(leader, &["--locality=region=eu"]);
        self.client = self.nodes.client(self.nodes.leader().await).await;
    }

    /// Waits until garbage collection has passed all commits so far, and so the archive of the other tables has too. Returns a time
    /// in between.
    async fn collect(&self) -> String {
        self.run("SELECT pg_sleep(0.02)").await;
        let now = self.run("SELECT clock_timestamp()").await;
        let seconds: f64 =
            self.run(&format!("SELECT extract(epoch FROM '{now}'::timestamptz)")).await.parse().unwrap();
        self.run("UPDATE other SET n = n").await;
        let safe_point = |node| metric(node, "phantomdb_gc_safe_point_seconds ");
        let has_passed =
            async || self.nodes.running.values().any(|node| safe_point(node) > seconds).then_some(());
        comes("garbage collection", has_passed).await;
        now
    }

    /// The result of a query on a restore of the whole cluster.
    async fn restored(&self, location: &str, options: &[&str], query: &str) -> Result<String, String> {
        let (dir, location) = (tempfile::tempdir().unwrap(), self.path(location));
        let data = dir.path().join("data");
        run(&[&["restore", "--from", &location, "--data-dir", data.to_str().unwrap()], options].concat())?;
        let server = Server::start(&data, &["--insecure"]);
        Ok(value(&server.client().await, query).await)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn collection_and_backups_go_on_and_the_archive_has_no_gap_when_the_node_returns() {
    let mut outage = Outage::begin().await;
    outage.run("INSERT INTO other VALUES (20)").await;
    let before_failover = outage.collect().await;
    outage.fail_over().await;
    outage.run("INSERT INTO other VALUES (300); DELETE FROM other WHERE n = 20").await;
    outage.collect().await;

    let (single, scheduled) = (outage.path("single"), outage.path("scheduled"));
    assert_eq!(error(&outage.client, &format!("BACKUP CLUSTER TO '{single}'")).await, "58000");
    run(&["backup", "verify", &single]).unwrap();
    assert!(run(&["backup", "list", &single]).unwrap().contains("partial"));
    outage.restored("single", &[], SUMS).await.unwrap_err();
    assert_eq!(error(&outage.client, &format!("RESTORE TABLE lost AS copy FROM '{single}'")).await, "22023");
    for location in [&single, &scheduled] {
        outage.run(&format!("RESTORE TABLE other AS copy FROM '{location}'")).await;
        assert_eq!(outage.run("SELECT sum(n) FROM copy; DROP TABLE copy").await, "301");
    }
    assert_eq!(outage.restored("scheduled", &[], SUMS).await.unwrap(), "1 1");

    outage.nodes.start_with(3, &["--locality=region=us"]);
    becomes(&outage.client, "SELECT error IS NULL FROM pg_backup_schedules", "t").await;
    outage.run("INSERT INTO lost VALUES (4000)").await;
    archived(&outage.client).await;
    run(&["backup", "verify", &scheduled]).unwrap();
    assert_eq!(outage.restored("scheduled", &["--to", &before_failover], SUMS).await.unwrap(), "1 21");
    assert_eq!(outage.restored("scheduled", &[], SUMS).await.unwrap(), "4001 301");
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_the_archive_are_whole_again_once_the_table_is_dropped() {
    let mut outage = Outage::begin().await;
    outage.collect().await;
    outage.run("DROP TABLE lost; INSERT INTO other VALUES (20)").await;
    outage.run(&format!("BACKUP CLUSTER TO '{}'", outage.path("single"))).await;
    let sum = "SELECT sum(n) FROM other";
    assert_eq!(outage.restored("single", &[], sum).await.unwrap(), "21");

    let dropped = outage.collect().await;
    outage.fail_over().await;
    let is_whole = format!(
        "SELECT error IS NULL AND last_backup > '{dropped}' AND archived_until > '{dropped}' FROM pg_backup_schedules"
    );
    becomes(&outage.client, &is_whole, "t").await;
    outage.run("INSERT INTO other VALUES (300)").await;
    archived(&outage.client).await;
    run(&["backup", "verify", &outage.path("scheduled")]).unwrap();
    assert_eq!(outage.restored("scheduled", &[], sum).await.unwrap(), "321");
}
