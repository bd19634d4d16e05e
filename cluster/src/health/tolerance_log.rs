//! Decides which changes of the failure tolerance the meta leader logs.

use super::FailureTolerance;

/// A change is logged when so many consecutive checks have seen it. A split or a new leader lowers the tolerance more briefly.
const STABLE_CHECKS: u8 = 3;

/// The state of one lease.
#[derive(Default)]
pub(crate) struct ToleranceLog {
    placement_warning: Option<String>,
    logged: Option<u64>,
    last_seen: u64,
    checks: u8,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    Warning(String),
    Info(String),
}

impl ToleranceLog {
    pub(crate) fn check(&mut self, tolerance: &FailureTolerance) {
        for line in self.lines(tolerance) {
            match line {
                Line::Warning(text) => tracing::warn!("{text}"),
                Line::Info(text) => tracing::info!("{text}"),
            }
        }
    }

    pub(super) fn lines(&mut self, tolerance: &FailureTolerance) -> Vec<Line> {
        let (mut lines, warning, current) = (vec![], tolerance.placement_warning(), tolerance.current);
        if self.placement_warning != warning {
            lines.extend(warning.clone().map(Line::Warning));
            self.placement_warning = warning;
        }
        self.checks = if self.last_seen == current { self.checks.saturating_add(1) } else { 1 };
        self.last_seen = current;
        if self.checks < STABLE_CHECKS {
            return lines;
        }
        let before = self.logged.replace(current).unwrap_or(tolerance.nominal);
        let text =
            |verb: &str| format!("the number of nodes that may fail has {verb} from {before} to {current}");
        if current < before {
            let cause = tolerance.limited_by.as_deref().unwrap_or("see phantomdb node status");
            lines.push(Line::Warning(format!("{} ({cause})", text("fallen"))));
        } else if current > before {
            lines.push(Line::Info(text("risen")));
        }
        lines
    }
}
