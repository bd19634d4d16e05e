//! Makes the rows of `pg_checks` from the answers of all nodes.
//!
//! A role outside a check's audience gets the findings about its own objects, and always one row that says `unknown`. So its rows do
//! not depend on the findings that are hidden from it.

use super::checker::Answer;
use super::list::{Audience, CHECKS, Check, Scope};
use cluster::proto::history::{CheckOutcome, Finding};
use sql::Oid;
use sql::privilege::disclosure::{REDACTED, Source, Viewer};
use sql::shared::CheckRow;

const OK: &str = "ok";
const UNKNOWN: &str = "unknown";

/// Every check has at least one row.
pub(crate) fn rows(answers: &[Answer], viewer: Viewer<'_>) -> Vec<CheckRow> {
    CHECKS.iter().flat_map(|check| rows_of(check, answers, viewer)).collect()
}

fn rows_of(check: &Check, answers: &[Answer], viewer: Viewer<'_>) -> Vec<CheckRow> {
    let (name, topic) = (check.name, check.topic);
    let passed =
        CheckRow { name, topic, status: OK, is_permitted: true, database: None, finding: None, advice: None };
    let unknown = |reason: String| CheckRow { status: UNKNOWN, finding: Some(reason), ..passed.clone() };
    let (refusal, mut rows) = (refusal(check.audience, viewer), vec![]);
    for outcome in outcomes(check, answers) {
        let findings = match outcome {
            Ok(findings) => findings,
            Err(reason) => {
                rows.extend(refusal.is_none().then(|| unknown(reason)));
                continue;
            }
        };
        let shown = findings.iter().filter(|finding| refusal.is_none() || is_own(finding, viewer));
        rows.extend(shown.map(|finding| CheckRow {
            status: check.level.name(),
            database: finding.database.and_then(|oid| Some(viewer.catalog.get(Oid(oid))?.name().to_owned())),
            finding: Some(text(finding, viewer)),
            advice: Some(check.advice),
            ..passed.clone()
        }));
    }
    rows.extend(refusal.map(|reason| CheckRow { is_permitted: false, ..unknown(reason.to_owned()) }));
    if rows.is_empty() { vec![passed] } else { rows }
}

/// Returns the findings of each node that has to run the check, or the reason why they are unknown. The list is never empty.
fn outcomes<'a>(check: &Check, answers: &'a [Answer]) -> Vec<Result<&'a [Finding], String>> {
    let find = |outcomes: &'a Vec<CheckOutcome>| outcomes.iter().find(|it| it.name == check.name);
    let findings = |outcome: &'a CheckOutcome| outcome.unknown.clone().map_or(Ok(&outcome.findings[..]), Err);
    let of_node = |(node, answer): &'a Answer| -> Result<&'a [Finding], String> {
        let outcome = find(answer.as_ref().map_err(String::clone)?);
        let outcome = outcome.ok_or_else(|| format!("node {node} has not run the check"))?;
        findings(outcome).map_err(|reason| format!("on node {node}, {reason}"))
    };
    if check.scope == Scope::Node && !answers.is_empty() {
        return answers.iter().map(of_node).collect();
    }
    let of_leader = answers.iter().find_map(|(_, answer)| find(answer.as_ref().ok()?));
    vec![of_leader.map_or_else(|| Err("the leader has not run the check".to_owned()), findings)]
}

/// Returns why the viewer may not run a check, unless it may.
fn refusal(audience: Audience, viewer: Viewer<'_>) -> Option<&'static str> {
    let (source, reason) = match audience {
        Audience::Everyone => return None,
        Audience::Monitors => (Source::Cluster, "only a member of pg_read_all_stats may run this check"),
        Audience::Superusers => (Source::Unknown, "only a superuser may run this check"),
    };
    (!viewer.may_see(source)).then_some(reason)
}

/// The role may lack the right to connect to other databases, so it gets no findings from there.
fn is_own(finding: &Finding, viewer: Viewer<'_>) -> bool {
    finding.owner.is_some_and(|owner| viewer.may_see(Source::Job(Oid(owner))))
        && finding.database.is_none_or(|database| Oid(database) == viewer.catalog.database)
}

/// An error may quote a row of its owner. One without an owner may quote the location of a backup.
fn text(finding: &Finding, viewer: Viewer<'_>) -> String {
    let Some(error) = &finding.error else { return finding.text.clone() };
    let source = finding.owner.map_or(Source::Cluster, |owner| Source::Job(Oid(owner)));
    format!("{}: {}", finding.text, if viewer.may_see(source) { error.as_str() } else { REDACTED })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_nobody_has_run_is_unknown() {
        let silent = [(1, Ok(vec![])), (2, Err("node 2 did not answer".to_owned()))];
        for answers in [&silent[..], &[]] {
            for check in CHECKS {
                let outcomes = outcomes(check, answers);
                assert!(!outcomes.is_empty() && outcomes.iter().all(Result::is_err), "{}", check.name);
            }
        }
    }
}
