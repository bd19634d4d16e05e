//! What ALTER SYSTEM stores belongs to the cluster.

use super::nodes::{INSECURE, Nodes};
use crate::process::harness::value;

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_has_the_settings() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let client = nodes.client(a).await;
    value(&client, "ALTER SYSTEM SET lock_timeout = '2s'").await;
    value(&client, "SELECT pg_reload_conf()").await;
    value(&client, "ALTER SYSTEM SET timezone = 'Asia/Tokyo'").await;
    let both = "SELECT current_setting('lock_timeout') || ' ' || current_setting('timezone')";
    assert_eq!(value(&client, both).await, "2s UTC");
    nodes.running.remove(&leader).unwrap().stop();
    assert_eq!(nodes.value(b, both).await, "2s Asia/Tokyo");
    assert_eq!(value(&client, both).await, "2s Asia/Tokyo", "a session that has moved");
    value(&client, "ALTER SYSTEM RESET ALL").await;
    value(&client, "SELECT pg_reload_conf()").await;
    assert_eq!(value(&client, both).await, "0 UTC");
}
