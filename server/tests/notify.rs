//! Notifications belong to the commit of their transaction.

use crate::support;
use futures::{StreamExt, stream};
use server::start::Server;
use tokio::sync::mpsc;
use tokio_postgres::{AsyncMessage, Client, NoTls};

/// A client, and the payloads that it hears.
async fn connect(server: &Server) -> (Client, mpsc::UnboundedReceiver<String>) {
    let address = server.sql_addr;
    let login = format!("host={} port={} user=postgres dbname=postgres", address.ip(), address.port());
    let (client, mut connection) = tokio_postgres::connect(&login, NoTls).await.unwrap();
    let (heard, hears) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut messages = stream::poll_fn(move |cx| connection.poll_message(cx));
        while let Some(Ok(message)) = messages.next().await {
            if let AsyncMessage::Notification(notification) = message {
                let _ = heard.send(notification.payload().to_owned());
            }
        }
    });
    (client, hears)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_procedure_sends_only_committed_notifications() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let ((client, _), (listener, mut hears)) = (connect(&server).await, connect(&server).await);
    listener.batch_execute("listen c").await.unwrap();
    let work = "do $$ begin
        perform pg_notify('c', 'first'), pg_notify('c', 'first'); commit;
        perform pg_notify('c', 'taken back'); rollback;
        perform pg_notify('c', 'second'); commit;
        perform pg_notify('c', 'failed'); raise 'enough';
    end $$";
    assert!(client.batch_execute(work).await.is_err());
    client.batch_execute("notify c, 'last'").await.unwrap();
    let mut heard = vec![];
    while heard.last().is_none_or(|payload| payload != "last") {
        heard.push(hears.recv().await.unwrap());
    }
    assert_eq!(heard, ["first", "second", "last"]);
    drop((client, listener));
    server.shutdown().await.unwrap();
}
