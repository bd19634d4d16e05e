//! A generated script: DDL, and many statements that use it. Unlike the steps of a case, its statements commit, and an error
//! does not end it.
//!
//! `;;` separates statements, and `;; [name]` begins a section. The statements before the first section are the prelude; a
//! section depends on nothing else. A statement that ends with `\bind 'text' \bind NULL` has these parameters.

use launcher::wire::{QueryResult, Wire, WireError};

/// PostgreSQL's `FirstNormalObjectId`: the OIDs from here on differ between servers.
const FIRST_USER_OID: u32 = 16384;

pub(super) struct Section<'s> {
    pub(super) name: &'s str,
    pub(super) statements: Vec<&'s str>,
}

/// The sections of a script, of which the first is the prelude.
pub(super) fn parse(script: &str) -> Vec<Section<'_>> {
    let mut sections = vec![Section { name: "prelude", statements: vec![] }];
    for part in script.split(";;").map(str::trim).filter(|part| !part.is_empty()) {
        match part.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(name) => sections.push(Section { name, statements: vec![] }),
            None => sections.last_mut().expect("the prelude is a section").statements.push(part),
        }
    }
    sections
}

/// What a server answers to a statement.
pub(super) enum Answer {
    /// The rows, the command tags and the types of the columns. The rows are sorted if the statement has `/*unordered*/`.
    Lines(Vec<String>),
    Error {
        sqlstate: String,
        message: String,
    },
}

impl Section<'_> {
    /// Runs the statements. A `CREATE` that fails ends the section, since the rest needs its object.
    pub(super) fn run(&self, wire: &mut Wire) -> Result<Vec<Answer>, String> {
        let mut answers = vec![];
        for statement in &self.statements {
            match send(wire, statement) {
                Ok(results) => {
                    answers.push(Answer::Lines(results.iter().flat_map(|it| lines(statement, it)).collect()));
                }
                Err(WireError::Db(error)) => {
                    let (sqlstate, message) = (error.field(b'C').to_owned(), error.field(b'M').to_owned());
                    answers.push(Answer::Error { sqlstate, message });
                    if statement.starts_with("CREATE") {
                        break;
                    }
                }
                Err(error) => return Err(format!("{}  {error}", self.replay(answers.len()))),
            }
        }
        Ok(answers)
    }

    /// The statement at `last`, after the earlier ones that are no queries.
    pub(super) fn replay(&self, last: usize) -> String {
        let is_query = |sql: &str| ["SELECT", "EXPLAIN"].iter().any(|word| sql.starts_with(word));
        let numbered = self.statements.iter().enumerate().take(last + 1);
        let needed = numbered.filter(|(at, sql)| *at == last || !is_query(sql));
        needed.flat_map(|(_, sql)| [*sql, ";\n"]).collect()
    }
}

fn send(wire: &mut Wire, statement: &str) -> Result<Vec<QueryResult>, WireError> {
    let Some((sql, values)) = statement.split_once("\\bind") else { return wire.simple(statement) };
    let values = values.split("\\bind").map(str::trim);
    let values: Vec<_> =
        values.map(|it| (it != "NULL").then(|| it.trim_matches('\'').replace("''", "'"))).collect();
    Ok(vec![wire.extended(sql, &values.iter().map(Option::as_deref).collect::<Vec<_>>())?])
}

fn lines(statement: &str, result: &QueryResult) -> Vec<String> {
    let line = |row: &Vec<Option<String>>| {
        row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join("|")
    };
    let mut lines: Vec<String> = result.rows.iter().map(line).collect();
    if statement.contains("/*unordered*/") {
        lines.sort();
    }
    let types: Vec<u32> = result.columns.iter().flatten().map(|it| it.type_oid.min(FIRST_USER_OID)).collect();
    lines.push(format!("{} {types:?}", result.tag));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_omits_earlier_queries() {
        let sections = parse("SET a = 1 ;; [view] ;; CREATE v ;; SELECT 1 ;; ;; SELECT 2 ;; DROP v");
        assert!(sections.iter().map(|it| it.name).eq(["prelude", "view"]));
        assert_eq!(sections[1].replay(2), "CREATE v;\nSELECT 2;\n");
    }
}
