//! One case on one server, and what can be seen of it.
//!
//! A case is steps with `;;` between them, in a transaction that is rolled back. Comments in a step control it:
//!
//! | Comment | Meaning |
//! |---|---|
//! | `/*other*/` | a second session runs the step, outside the transaction |
//! | `/*unordered*/` | the order of rows and notices depends on the plan: they are compared sorted |

use std::time::Duration;

use launcher::wire::{Target, Wire, WireError, frontend};

/// A statement that takes longer hangs.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(300);

/// The result of a step.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Outcome {
    /// Rows and command tags.
    pub(super) results: Vec<String>,
    pub(super) notices: Vec<String>,
    pub(super) sqlstate: Option<String>,
}

/// Two sessions of a server.
pub(super) struct Sessions {
    pub(super) main: Wire,
    other: Wire,
    /// The message of the last error; it is shown, not compared.
    pub(super) last_error: String,
}

impl Sessions {
    pub(super) fn connect(target: &Target, settings: &str) -> Result<Sessions, WireError> {
        let connect = || Wire::connect(target, STATEMENT_TIMEOUT);
        let (mut main, mut other) = (connect()?, connect()?);
        main.simple(settings)?;
        other.simple(settings)?;
        Ok(Sessions { main, other, last_error: String::new() })
    }

    /// The steps up to the first that fails.
    pub(super) fn run(&mut self, case: &str) -> Result<Vec<Outcome>, WireError> {
        self.main.simple("BEGIN")?;
        let mut outcomes: Vec<Outcome> = vec![];
        for step in case.split(";;") {
            if outcomes.last().is_none_or(|last| last.sqlstate.is_none()) {
                outcomes.push(self.step(step)?);
            }
        }
        self.main.simple("ROLLBACK")?;
        Ok(outcomes)
    }

    fn step(&mut self, sql: &str) -> Result<Outcome, WireError> {
        let wire = if sql.contains("/*other*/") { &mut self.other } else { &mut self.main };
        wire.send(&frontend::query(sql))?;
        let mut outcome = Outcome::default();
        loop {
            let message = wire.receive()?;
            match message.tag {
                b'D' => {
                    let values =
                        message.text_row()?.into_iter().map(|it| it.unwrap_or_else(|| "NULL".into()));
                    outcome.results.push(values.collect::<Vec<_>>().join("|"));
                }
                b'C' => outcome.results.push(message.command_tag()?),
                b'N' => outcome.notices.push(message.error()?.field(b'M').to_owned()),
                b'E' => {
                    let error = message.error()?;
                    error.field(b'M').clone_into(&mut self.last_error);
                    // How far a statement came before it failed leaves no trace in the data.
                    outcome = Outcome { sqlstate: Some(error.field(b'C').to_owned()), ..Outcome::default() };
                }
                b'Z' => break,
                _ => {}
            }
        }
        if sql.contains("/*unordered*/") {
            outcome.results.sort();
            outcome.notices.sort();
        }
        Ok(outcome)
    }
}
