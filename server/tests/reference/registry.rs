//! The metrics that a leader describes on its page.

use crate::support;

/// Prometheus gives this label to the targets of one cluster. It is no metric.
const CLUSTER_LABEL: &str = "phantomdb_cluster";

pub(super) struct Metric {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) help: String,
}

pub(super) struct Registry(Vec<Metric>);

impl Registry {
    pub(super) async fn of_a_server() -> Registry {
        let dir = tempfile::tempdir().unwrap();
        let server = support::start(support::options(dir.path())).await;
        let page = support::metrics(&server).await;
        server.shutdown().await.unwrap();
        Registry::of(&page)
    }

    fn of(page: &str) -> Registry {
        let lines = |start| page.lines().filter_map(move |line| line.strip_prefix(start)?.split_once(' '));
        let metric = |((name, help), (typed, kind)): ((&str, &str), (&str, &str))| {
            assert_eq!(name, typed);
            Metric { name: name.to_owned(), kind: kind.to_owned(), help: help.to_owned() }
        };
        Registry(lines("# HELP ").zip(lines("# TYPE ")).map(metric).collect())
    }

    pub(super) fn all(&self) -> &[Metric] {
        &self.0
    }

    /// The metrics that a query or a text names; `Err`: a name that no sample can have.
    pub(super) fn named_in<'t>(&self, text: &'t str) -> Result<Vec<&Metric>, &'t str> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let find = |word: &'t str| self.0.iter().find(|metric| metric.has_sample(word)).ok_or(word);
        words.filter(|word| word.starts_with("phantomdb_") && *word != CLUSTER_LABEL).map(find).collect()
    }
}

impl Metric {
    fn has_sample(&self, name: &str) -> bool {
        let endings: &[&str] = if self.kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        name.strip_prefix(&self.name).is_some_and(|ending| endings.contains(&ending))
    }
}

#[test]
fn a_name_that_no_sample_has_is_found() {
    let page = "# HELP phantomdb_a A\n# TYPE phantomdb_a gauge\n# HELP phantomdb_t T\n# TYPE phantomdb_t histogram\n";
    let registry = Registry::of(page);
    let count = |query| registry.named_in(query).map(|found| found.len());
    assert_eq!(count("phantomdb_a / rate(phantomdb_t_count[1m])"), Ok(2));
    assert_eq!(count("rate(phantomdb_a_count[1m])"), Err("phantomdb_a_count"));
    assert_eq!(count("phantomdb_a > phantomdb_t"), Err("phantomdb_t"));
}
