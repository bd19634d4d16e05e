//! What the log records (`docs/operating/logs.md`), read as an operator's tools would: as JSON.

mod audit;
mod errors;
mod statements;
mod unread;

use super::harness::{Server, TIMEOUT};
use serde_json::{Map, Value};
use std::time::Duration;
use tempfile::TempDir;
use tokio_postgres::Client;

/// The fields of a line, with its `target` and `level`.
type Line = Map<String, Value>;

fn start(options: &[&str]) -> (Server, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    (Server::start(dir.path(), &[&["--log-format", "json"], options].concat()), dir)
}

fn lines(server: &Server) -> Vec<Line> {
    let read = |text: &str| {
        let whole: Line = serde_json::from_str(text).unwrap_or_else(|_| panic!("not JSON: {text}"));
        let mut line = whole["fields"].as_object().unwrap().clone();
        line.extend(["target", "level"].map(|name| (name.to_owned(), whole[name].clone())));
        line
    };
    server.log().split_inclusive('\n').filter(|text| text.ends_with('\n')).map(read).collect()
}

/// Waits for a line with this value.
async fn line_with(server: &Server, field: &str, value: &str) -> Line {
    let found = async {
        loop {
            match lines(server).into_iter().find(|line| line.get(field).is_some_and(|it| it == value)) {
                Some(line) => return line,
                None => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    tokio::time::timeout(TIMEOUT, found).await.unwrap_or_else(|_| panic!("no line has {field} = {value}"))
}

fn trace(error: &tokio_postgres::Error) -> &str {
    error.as_db_error().and_then(|error| error.file()).expect("the error has a trace")
}

/// All lines up to now: they are written in their order, so an error's line comes after them.
async fn all_lines(server: &Server, client: &Client) -> Vec<Line> {
    let error = client.batch_execute("the end").await.unwrap_err();
    let last = line_with(server, "trace", trace(&error)).await;
    lines(server).into_iter().take_while(|line| *line != last).collect()
}

/// These fields with ` | ` between them, `-` for one that is not there.
fn shown(line: &Line, fields: &[&str]) -> String {
    let one = |name: &&str| match line.get(*name) {
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
        None => "-".to_owned(),
    };
    fields.iter().map(one).collect::<Vec<_>>().join(" | ")
}

fn of_target(lines: &[Line], target: &str, fields: &[&str]) -> Vec<String> {
    lines.iter().filter(|line| line["target"] == target).map(|line| shown(line, fields)).collect()
}
