//! The call `changes`.

use crate::text;
use phantomdb_client::changes::ChangeStream;
use phantomdb_client::documents::Collection;
use phantomdb_client::{Client, Error};
use serde_json::{Value, json};

pub async fn call(client: &Client, step: &Value) -> Result<Value, Error> {
    let (args, slot) = (&step["args"], text(&step["args"]["slot"]));
    if args["rows"] == true {
        return take(client.changes(slot), args, |row| json!([row.schema, row.table, row.old, row.new]))
            .await;
    }
    let stream = Collection::<Value>::new(text(&step["collection"]))?.changes(client, slot);
    take(stream, args, |change| json!([change.id, change.document.map(crate::documents::show)])).await
}

async fn take<C>(mut stream: ChangeStream<C>, args: &Value, show: fn(C) -> Value) -> Result<Value, Error> {
    if let Some(names) = args["publications"].as_array() {
        stream = stream.publications(&Vec::from_iter(names.iter().map(text)));
    }
    let mut events = vec![];
    while args["limit"] != events.len() {
        let event = stream.next().await?;
        events.push(json!([format!("{:?}", event.operation).to_lowercase(), show(event.change)]));
    }
    if args["acknowledge"] == true {
        stream.acknowledge().await?;
    }
    Ok(events.into())
}
