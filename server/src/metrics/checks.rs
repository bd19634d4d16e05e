//! The outcomes of the checks. Each node reports its own checks, and the meta leader also those of the cluster.

use super::page::{Labels, Page};
use crate::checks::Check;
use cluster::proto::history::CheckOutcome;
use std::collections::BTreeMap;

const LABEL: &str = "check";

pub(super) fn write(page: &mut Page, outcomes: &[CheckOutcome]) {
    let mut counts = BTreeMap::<Labels, f64>::new();
    for outcome in outcomes.iter().filter(|outcome| outcome.unknown.is_none()) {
        let (name, label) =
            ((LABEL, outcome.name.clone()), Check::named(&outcome.name).and_then(|it| it.label));
        if outcome.findings.is_empty() {
            counts.insert(vec![name.clone()], 0.0);
        }
        for finding in &outcome.findings {
            let labels = std::iter::once(name.clone()).chain(label.zip(finding.subject.clone()));
            *counts.entry(Vec::from_iter(labels)).or_default() += 1.0;
        }
    }
    let help = "Findings of the health check `check`, some by `node`, `slot`, `schedule` or `sqlstate`; 0 if it passes, absent while it is unknown";
    page.labeled_gauges("phantomdb_check_findings", help, counts.into_iter().collect());
    let unknown = outcomes.iter().map(|outcome| (&outcome.name, f64::from(outcome.unknown.is_some())));
    page.gauges(
        "phantomdb_check_unknown",
        "1 if the health check `check` could not run, else 0",
        LABEL,
        unknown,
    );
}
