//! One scrape: the layers' counters are read into a `prometheus-client` registry, which encodes them in the Prometheus
//! text format 0.0.4.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::fmt;
use std::time::Duration;

pub(crate) use prometheus_text::CONTENT_TYPE;

/// The library writes bucket bounds below 0.0001 with an exponent. Prometheus 2 compares `le` as text, so the released
/// series need their decimal spelling.
const DECIMAL_BOUNDS: [(&str, &str); 2] =
    [(r#"{le="2.5e-05"}"#, r#"{le="0.000025"}"#), (r#"{le="5e-05"}"#, r#"{le="0.00005"}"#)];

pub(super) type Labels = Vec<(&'static str, String)>;

#[derive(Debug)]
enum Sample {
    Gauge(f64),
    Counter(u64),
    Seconds(f64),
    Histogram { sum: f64, count: u64, buckets: Vec<(f64, u64)> },
}

impl Sample {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        match self {
            // Scripts compare whole numbers as text: `1`, not `1.0`.
            Sample::Gauge(value) if *value == (*value as i64) as f64 => {
                encoder.encode_gauge(&(*value as i64))
            }
            Sample::Gauge(value) => encoder.encode_gauge(value),
            Sample::Counter(value) => encoder.encode_counter::<NoLabelSet, _, f64>(value, None),
            Sample::Seconds(value) => encoder.encode_counter::<NoLabelSet, _, f64>(value, None),
            Sample::Histogram { sum, count, buckets } => {
                encoder.encode_histogram::<NoLabelSet>(*sum, *count, buckets, None)
            }
        }
    }
}

/// A metric is described even while it has no samples, because the reference page is generated from a scrape.
#[derive(Debug)]
struct Metric {
    name: String,
    help: String,
    kind: MetricType,
    samples: Vec<(Labels, Sample)>,
}

impl Collector for Metric {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut encoder = encoder.encode_descriptor(&self.name, &self.help, None, self.kind)?;
        self.samples.iter().try_for_each(|(labels, sample)| sample.encode(encoder.encode_family(labels)?))
    }
}

/// Names and help texts are the program's own; values of labels may be anybody's.
#[derive(Default)]
pub(super) struct Page(Registry);

impl Page {
    pub(super) fn text(self) -> String {
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.0).expect("writing to a String cannot fail");
        DECIMAL_BOUNDS.iter().fold(text, |text, (exponent, decimal)| text.replace(exponent, decimal))
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.known_gauge(name, help, Some(value));
    }

    /// Without a value the metric is described and has no sample.
    pub(super) fn known_gauge(&mut self, name: &str, help: &str, value: Option<f64>) {
        self.register(name, help, MetricType::Gauge, value.map(|value| (vec![], Sample::Gauge(value))));
    }

    /// One sample for each value of `label`.
    pub(super) fn gauges<L: AsRef<str>>(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        values: impl IntoIterator<Item = (L, f64)>,
    ) {
        let sample = |(of, value): (L, _)| (vec![(label, of.as_ref().to_owned())], Sample::Gauge(value));
        self.register(name, help, MetricType::Gauge, values.into_iter().map(sample));
    }

    /// One sample for each set of labels.
    pub(super) fn labeled_gauges(&mut self, name: &str, help: &str, values: Vec<(Labels, f64)>) {
        let samples = values.into_iter().map(|(labels, value)| (labels, Sample::Gauge(value)));
        self.register(name, help, MetricType::Gauge, samples);
    }

    /// The page shows the name of a counter with `_total` behind it.
    pub(super) fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.register(name, help, MetricType::Counter, [(vec![], Sample::Counter(value))]);
    }

    pub(super) fn counters<L: AsRef<str>>(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        values: impl IntoIterator<Item = (L, u64)>,
    ) {
        let sample = |(of, value): (L, _)| (vec![(label, of.as_ref().to_owned())], Sample::Counter(value));
        self.register(name, help, MetricType::Counter, values.into_iter().map(sample));
    }

    /// A counter of time.
    pub(super) fn seconds(&mut self, name: &str, help: &str, nanos: u64) {
        let sample = Sample::Seconds(Duration::from_nanos(nanos).as_secs_f64());
        self.register(name, help, MetricType::Counter, [(vec![], sample)]);
    }

    /// A counter of seconds for each value of `label`.
    pub(super) fn seconds_by<L: AsRef<str>>(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        values: impl IntoIterator<Item = (L, Duration)>,
    ) {
        let sample = |(of, time): (L, Duration)| {
            (vec![(label, of.as_ref().to_owned())], Sample::Seconds(time.as_secs_f64()))
        };
        self.register(name, help, MetricType::Counter, values.into_iter().map(sample));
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
        let buckets = bounds.iter().map(Duration::as_secs_f64).zip(counts.iter().copied()).collect();
        let sample = Sample::Histogram { sum: sum.as_secs_f64(), count: counts.iter().sum(), buckets };
        self.register(name, help, MetricType::Histogram, [(vec![], sample)]);
    }

    fn register(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        samples: impl IntoIterator<Item = (Labels, Sample)>,
    ) {
        let (name, help, samples) = (name.to_owned(), help.to_owned(), samples.into_iter().collect());
        self.0.register_collector(Box::new(Metric { name, help, kind, samples }));
    }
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
