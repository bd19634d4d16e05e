//! The leader's log reports the clients of other nodes.

use super::nodes::Nodes;
use crate::process::harness::comes;
use tokio_postgres::NoTls;

#[tokio::test(flavor = "multi_thread")]
async fn lines_name_the_client_and_not_the_node_that_relays_it() {
    let nodes = Nodes::three(&["--insecure", "--set", "log_connections=on"]).await;
    let [leader, follower, _] = nodes.parts().await;
    let socket = tokio::net::TcpStream::connect(nodes.running[&follower].sql).await.unwrap();
    let from = format!(" client={} ", socket.local_addr().unwrap());
    let (client, connection) = nodes.running[&follower].login().connect_raw(socket, NoTls).await.unwrap();
    tokio::spawn(connection);
    let error = client.batch_execute("DROP TABLE nothing").await.unwrap_err();
    let trace = error.as_db_error().unwrap().file().unwrap();
    let log =
        comes("the line", async || Some(nodes.running[&leader].log()).filter(|log| log.contains(trace)))
            .await;
    for part in ["connection authorized", " audit: ", trace] {
        assert!(log.lines().any(|line| line.contains(part) && line.contains(&from)), "{part}");
    }
}
