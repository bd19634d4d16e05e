//! Prometheus' text format, version 0.0.4: the one that its server, `promtool` and other collectors all read alike.

use std::fmt::{Display, Write};
use std::time::Duration;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Names and help texts are the program's own; values of labels may be anybody's.
#[derive(Default)]
pub(super) struct Page(String);

impl Page {
    pub(super) fn text(self) -> String {
        self.0
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.known_gauge(name, help, Some(value));
    }

    /// Without a value the metric is described and has no sample.
    pub(super) fn known_gauge(&mut self, name: &str, help: &str, value: Option<f64>) {
        self.describe(name, "gauge", help);
        value.into_iter().for_each(|value| self.sample(name, None, value));
    }

    /// One sample for each value of `label`.
    pub(super) fn gauges<L: AsRef<str>>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (L, f64)>,
    ) {
        self.describe(name, "gauge", help);
        values.into_iter().for_each(|(of, value)| self.sample(name, Some((label, of.as_ref())), value));
    }

    /// The page shows the name of a counter with `_total` behind it.
    pub(super) fn counter(&mut self, name: &str, help: &str, value: u64) {
        let name = self.describe_counter(name, help);
        self.sample(&name, None, value);
    }

    pub(super) fn counters<L: AsRef<str>>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (L, u64)>,
    ) {
        let name = self.describe_counter(name, help);
        values.into_iter().for_each(|(of, value)| self.sample(&name, Some((label, of.as_ref())), value));
    }

    /// A counter of time.
    pub(super) fn seconds(&mut self, name: &str, help: &str, nanos: u64) {
        let name = self.describe_counter(name, help);
        self.sample(&name, None, Duration::from_nanos(nanos).as_secs_f64());
    }

    /// `counts` has each time once, in the first bucket whose bound it does not exceed; what follows the last bound's count took
    /// longer than all. `sum` is that of all times.
    pub(super) fn histogram(
        &mut self,
        name: &str,
        help: &str,
        bounds: &[Duration],
        counts: &[u64],
        sum: Duration,
    ) {
        self.describe(name, "histogram", help);
        let (bucket, all) = (format!("{name}_bucket"), counts.iter().sum::<u64>());
        let mut up_to_here = 0;
        for (bound, count) in bounds.iter().zip(counts) {
            up_to_here += count;
            self.sample(&bucket, Some(("le", &bound.as_secs_f64().to_string())), up_to_here);
        }
        self.sample(&bucket, Some(("le", "+Inf")), all);
        self.sample(&format!("{name}_sum"), None, sum.as_secs_f64());
        self.sample(&format!("{name}_count"), None, all);
    }

    fn describe_counter(&mut self, name: &str, help: &str) -> String {
        let name = format!("{name}_total");
        self.describe(&name, "counter", help);
        name
    }

    fn describe(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn sample(&mut self, name: &str, label: Option<(&str, &str)>, value: impl Display) {
        let _ = match label {
            Some((label, text)) => writeln!(self.0, "{name}{{{label}=\"{}\"}} {value}", escaped(text)),
            None => writeln!(self.0, "{name} {value}"),
        };
    }
}

fn escaped(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_add_up() {
        let mut page = Page::default();
        let bounds = [Duration::from_micros(250), Duration::from_secs(1)];
        page.histogram("t_seconds", "Times", &bounds, &[2, 3, 1], Duration::from_millis(4_500));
        let text = r#"# HELP t_seconds Times
# TYPE t_seconds histogram
t_seconds_bucket{le="0.00025"} 2
t_seconds_bucket{le="1"} 5
t_seconds_bucket{le="+Inf"} 6
t_seconds_sum 4.5
t_seconds_count 6
"#;
        assert_eq!(page.text(), text);
    }

    #[test]
    fn a_label_cannot_end_its_line() {
        let mut page = Page::default();
        page.counters("n", "Count", "of", [("a\\\"} 1\nup 0", 7)]);
        let text = r#"# HELP n_total Count
# TYPE n_total counter
n_total{of="a\\\"} 1\nup 0"} 7
"#;
        assert_eq!(page.text(), text);
    }
}
