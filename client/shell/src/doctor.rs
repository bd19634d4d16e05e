//! `phantomdb doctor`. The server runs the checks (`pg_checks`), and this prints one status for each of their topics.

use crate::print::say;
use crate::{Client, Command, Exit};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;
use transfer::Result;

/// The text shows this many findings of a topic. JSON has all.
const SHOWN_FINDINGS: usize = 10;
/// In seconds. A lone node has no other clock to compare with than that of this machine.
const MAX_CLOCK_DIFFERENCE: f64 = 10.0;

/// A topic has the greatest status of its checks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Ok,
    /// The role may not run the check. Unlike `Unknown`, this does not make the command fail.
    NotPermitted,
    Warning,
    Unknown,
    Problem,
}

impl Status {
    fn of(status: &str, permitted: &str) -> Status {
        match status {
            _ if permitted == "f" => Status::NotPermitted,
            "ok" => Status::Ok,
            "warning" => Status::Warning,
            "problem" => Status::Problem,
            _ => Status::Unknown,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Status::Ok => "ok",
            Status::Warning => "warning",
            Status::NotPermitted | Status::Unknown => "unknown",
            Status::Problem => "problem",
        }
    }
}

struct Topic {
    name: String,
    status: Status,
    findings: Vec<String>,
    advice: Vec<String>,
}

impl Topic {
    fn text(&self) -> String {
        let hidden = self.findings.len().saturating_sub(SHOWN_FINDINGS);
        let more = (hidden > 0).then(|| format!("and {hidden} more"));
        let lines = self.findings.iter().take(SHOWN_FINDINGS).chain(&more).chain(&self.advice);
        lines.fold(format!("{:8} {}", self.status.name(), self.name), |text, line| {
            format!("{text}\n{:11}{line}", "")
        })
    }

    fn json(&self) -> Value {
        let advice = (!self.advice.is_empty()).then(|| self.advice.join(" "));
        json!({ "check": self.name, "status": self.status.name(), "findings": self.findings, "advice": advice })
    }
}

/// The topics are in the order of their first row.
#[derive(Default)]
struct Report(Vec<Topic>);

impl Report {
    /// Empty and repeated texts are left out.
    fn add(&mut self, name: &str, status: Status, finding: &str, advice: &str) {
        let at = self.0.iter().position(|topic| topic.name == name).unwrap_or_else(|| {
            self.0.push(Topic { name: name.to_owned(), status, findings: vec![], advice: vec![] });
            self.0.len() - 1
        });
        let topic = &mut self.0[at];
        topic.status = topic.status.max(status);
        for (texts, text) in [(&mut topic.findings, finding), (&mut topic.advice, advice)] {
            if !text.is_empty() && !texts.iter().any(|known| known == text) {
                texts.push(text.to_owned());
            }
        }
    }
}

#[derive(clap::Args)]
pub struct Doctor {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Command for Doctor {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (mut connection, mut report) = (client.connect_to_catalog()?, Report::default());
        // The server bounds each check. This covers a leader that is lost meanwhile.
        connection.query("SET statement_timeout = '30s'")?;
        let own_clock = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let session = connection.query(&format!(
            "SELECT quote_ident(current_user), round(extract(epoch FROM statement_timestamp()) - {own_clock})"
        ))?;
        let checks = connection.query("SELECT topic, status, permitted, finding, advice FROM pg_checks")?;
        let [role, difference] = session.texts::<2>().next().unwrap_or_default();

        report.add("privileges", Status::Ok, "", "");
        for [topic, status, permitted, finding, advice] in checks.texts::<5>() {
            let status = Status::of(status, permitted);
            report.add(topic, status, finding, advice);
            if status == Status::NotPermitted {
                let finding = format!("{role} may not see all sessions and sagas");
                report.add("privileges", Status::Warning, &finding, "Run this command as a superuser.");
            }
        }
        if difference.parse::<f64>().is_ok_and(|seconds| seconds.abs() > MAX_CLOCK_DIFFERENCE) {
            let finding = format!("the time of the server is {difference} s off the clock of this machine");
            report.add("clocks", Status::Warning, &finding, "Synchronize the clocks, for example with NTP.");
        }

        let Report(topics) = report;
        match self.json {
            true => say(&format!("{:#}", Value::from_iter(topics.iter().map(Topic::json))))?,
            false => topics.iter().try_for_each(|topic| say(&topic.text()))?,
        }
        let has_failed = topics.iter().any(|topic| topic.status >= Status::Unknown);
        Ok(if has_failed { Exit::Failure } else { Exit::Success })
    }
}
