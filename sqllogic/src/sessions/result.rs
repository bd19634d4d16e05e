//! The outcome of a statement, as lines. Numbers that differ from run to run get a stable form.

use std::collections::BTreeMap;

use launcher::wire::{DbError, QueryResult, WireError};

/// Names of sessions by process id.
pub type Processes = BTreeMap<i32, String>;

pub fn lines(result: &Result<Vec<QueryResult>, WireError>, processes: &Processes) -> Vec<String> {
    match result {
        Ok(results) => results.iter().flat_map(of_result).collect(),
        Err(WireError::Db(error)) => of_error(error, processes),
        Err(error) => vec![format!("connection lost: {error}")],
    }
}

fn of_result(result: &QueryResult) -> Vec<String> {
    let value = |value: &Option<String>| match value.as_deref() {
        None => "NULL".to_owned(),
        Some("") => "(empty)".to_owned(),
        Some(text) => text.replace('\n', "\\n"),
    };
    let row = |row: &Vec<Option<String>>| row.iter().map(value).collect::<Vec<_>>().join(" | ");
    let mut lines: Vec<String> = result.rows.iter().map(row).collect();
    lines.push(result.tag.clone());
    lines
}

fn of_error(error: &DbError, processes: &Processes) -> Vec<String> {
    let mut lines = vec![format!("ERROR {}: {}", error.field(b'C'), error.field(b'M'))];
    for (field, name) in [(b'D', "DETAIL"), (b'H', "HINT")] {
        let text = error.field(field);
        lines.extend(text.lines().map(|line| format!("{name}: {}", stable(line, processes))));
    }
    lines
}

/// Process ids become sessions' names; numbers of transactions, tables and databases an N. The reason code of a serialization
/// failure describes PostgreSQL's algorithm, not the conflict.
fn stable(line: &str, processes: &Processes) -> String {
    if line.starts_with("Reason code: ") {
        return "Reason code: …".to_owned();
    }
    let name = |pid: &str| {
        pid.parse()
            .ok()
            .and_then(|pid| processes.get(&pid))
            .map_or("N".to_owned(), |name| format!("<{name}>"))
    };
    let mut line = replace_number(line, "rocess ", &name);
    for before in ["transaction ", "transaction N/", "relation ", "database ", "advisory lock ["] {
        line = replace_number(&line, before, &|_| "N".to_owned());
    }
    line
}

/// Replaces every number that is right behind `before`.
fn replace_number(text: &str, before: &str, with: &dyn Fn(&str) -> String) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(before) {
        let (head, tail) = rest.split_at(at + before.len());
        let digits = tail.bytes().take_while(u8::is_ascii_digit).count();
        out.push_str(head);
        if digits > 0 {
            out.push_str(&with(&tail[..digits]));
        }
        rest = &tail[digits..];
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_from_run_to_run_is_made_stable() {
        let processes = Processes::from([(4711, "a".to_owned())]);
        let line = "Process 4711 waits for ShareLock on transaction 739; blocked by process 12.";
        assert_eq!(
            stable(line, &processes),
            "Process <a> waits for ShareLock on transaction N; blocked by process N."
        );
        let line = "waits for ExclusiveLock on advisory lock [16384,0,1,1] of relation x";
        assert_eq!(
            stable(line, &processes),
            "waits for ExclusiveLock on advisory lock [N,0,1,1] of relation x"
        );
    }
}
