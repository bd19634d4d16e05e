//! Compares results and counts.

use launcher::wire::DbError;

use super::{Input, Outcome};

/// Examples shown for each callable.
const EXAMPLES: usize = 3;

/// What a whole run found.
#[derive(Debug, Default)]
pub struct Report {
    /// Callables whose statement was accepted.
    pub covered: usize,
    /// Callables that the server rejected, with its SQLSTATE.
    pub rejected: Vec<(String, String, String)>,
    pub inputs: usize,
    /// Inputs whose value or SQLSTATE differs.
    pub different: usize,
    /// Inputs with the same SQLSTATE and another message.
    pub messages: usize,
    /// Callables with differences, and the text that shows them.
    pub findings: Vec<(String, usize, String)>,
}

#[derive(PartialEq)]
enum Verdict {
    Same,
    Message,
    Different,
}

fn reference(wanted: &Outcome, got: &Outcome) -> Verdict {
    match (wanted, got) {
        (Outcome::Error(a, x), Outcome::Error(b, y)) if a == b && x != y => Verdict::Message,
        (a, b) if a == b => Verdict::Same,
        _ => Verdict::Different,
    }
}

impl Report {
    /// Counts a statement that the server does not take.
    pub fn reject(&mut self, name: &str, error: &DbError) {
        self.rejected.push((name.to_owned(), error.field(b'C').to_owned(), error.field(b'M').to_owned()));
    }

    /// Compares the results to one callable's inputs, in order.
    pub fn compare<'a>(
        &mut self,
        name: &str,
        cases: impl Iterator<Item = (&'a Input, &'a Outcome, &'a Outcome)>,
    ) {
        self.covered += 1;
        let (mut different, mut examples) = (0, Vec::new());
        let mut messages = Vec::new();
        for (input, wanted, got) in cases {
            self.inputs += 1;
            let example = || {
                let values: Vec<&str> = input.iter().map(|v| v.as_deref().unwrap_or("NULL")).collect();
                format!(
                    "    ({})\n      wanted {}\n      got    {}",
                    values.join(" | "),
                    shown(wanted),
                    shown(got)
                )
            };
            match reference(wanted, got) {
                Verdict::Same => {}
                Verdict::Message => {
                    self.messages += 1;
                    messages.push(example());
                }
                Verdict::Different => {
                    different += 1;
                    examples.push(example());
                }
            }
        }
        self.different += different;
        if !examples.is_empty() || !messages.is_empty() {
            let spread = |all: &[String]| -> Vec<String> {
                let step = all.len().div_ceil(EXAMPLES).max(1);
                all.iter().step_by(step).cloned().collect()
            };
            let mut text = spread(&examples);
            text.extend(spread(&messages).into_iter().take(2));
            self.findings.push((name.to_owned(), different, text.join("\n")));
        }
    }
}

fn shown(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Value(value) => value.replace('\n', "\\n"),
        Outcome::Error(code, message) => format!("ERROR {code} {message}"),
    }
}
