//! `packaging/monitoring/alerts.yaml`: rules for Prometheus. A cluster is the targets that agree in `job` and `phantomdb_cluster`.

use super::registry::Registry;
use serde_json::Value;
use server::checks::Check;
use std::fmt::Write;

const HEAD: &str = "\
# Alert rules for Prometheus (README.md). A test makes this file from server/tests/reference/alerts.rs.
groups:
  - name: phantomdb
    rules:
";

const CRITICAL: &str = "critical";
const WARNING: &str = "warning";

struct Alert {
    name: &'static str,
    severity: &'static str,
    cause: Cause,
    /// How long that has to hold.
    lasts: &'static str,
    summary: &'static str,
}

/// The server's checks have the thresholds and the advice. An alert adds only how long a check must fail, and how urgent that is.
enum Cause {
    /// The check with this name fails, and the alert names the instance that says so.
    OnInstance(&'static str),
    /// The check with this name fails, and the alert stays the same if another node takes over.
    InCluster(&'static str),
    /// Only Prometheus can see this, for example that a node does not respond to it.
    Query { when: &'static str, action: &'static str },
}

impl Cause {
    /// Returns the alert's expression and its action.
    fn rule(&self) -> (String, &'static str) {
        let check = |name: &str| Check::named(name).unwrap_or_else(|| panic!("there is no check {name}"));
        let findings = |name: &str| format!("phantomdb_check_findings{{check=\"{name}\"}}");
        match *self {
            Cause::OnInstance(name) => (format!("{} > 0", findings(name)), check(name).advice),
            Cause::InCluster(name) => {
                let label = check(name).label.map(|label| format!(", {label}")).unwrap_or_default();
                (
                    format!("max by (job, phantomdb_cluster{label}) ({}) > 0", findings(name)),
                    check(name).advice,
                )
            }
            Cause::Query { when, action } => (when.to_owned(), action),
        }
    }
}

/// Returns the name of the alert that watches a check.
pub(super) fn of_check(check: &str) -> Option<String> {
    let selector = format!("{{check=\"{check}\"}}");
    let alert = ALERTS.iter().find(|alert| alert.cause.rule().0.contains(&selector))?;
    Some(format!("PhantomDB{}", alert.name))
}

const ALERTS: &[Alert] = &[
    Alert {
        name: "NodeDown",
        severity: CRITICAL,
        cause: Cause::Query {
            when: r#"up{phantomdb_cluster!=""} == 0 or (up == 0 and on (job, instance) last_over_time(phantomdb_node_id[1d]))"#,
            action: "Read the end of its log and start it again. It catches up by itself.",
        },
        lasts: "2m",
        summary: "{{ $labels.instance }} does not respond.",
    },
    Alert {
        name: "ClusterDown",
        severity: CRITICAL,
        cause: Cause::Query {
            when: "count by (job, phantomdb_cluster) (last_over_time(phantomdb_node_id[1d])) unless count by (job, phantomdb_cluster) (phantomdb_node_id)",
            action: "Start its nodes, or find out why Prometheus does not discover them.",
        },
        lasts: "2m",
        summary: "No node of {{ or $labels.phantomdb_cluster $labels.job }} has metrics any more.",
    },
    Alert {
        name: "NodeNotScraped",
        severity: WARNING,
        cause: Cause::Query {
            when: "max by (job, phantomdb_cluster) (phantomdb_nodes) - count by (job, phantomdb_cluster) (up) > 0",
            action: "Compare phantomdb node status with the targets. Look for pods that are pending or deleted.",
        },
        lasts: "5m",
        summary: "Prometheus has no target for {{ $value }} members of {{ or $labels.phantomdb_cluster $labels.job }}.",
    },
    Alert {
        name: "NoLeader",
        severity: CRITICAL,
        cause: Cause::Query {
            when: "max by (job, phantomdb_cluster) (phantomdb_leader) == 0",
            action: "Bring back a majority of the voters, or the network between them. If their disks are gone: phantomdb recover.",
        },
        lasts: "1m",
        summary: "No node of {{ or $labels.phantomdb_cluster $labels.job }} leads: no statement runs.",
    },
    Alert {
        name: "RangeUnavailable",
        severity: CRITICAL,
        cause: Cause::InCluster("range_unavailable"),
        lasts: "1m",
        summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} are unavailable: statements on them fail.",
    },
    Alert {
        name: "RangeUnderReplicated",
        severity: WARNING,
        cause: Cause::InCluster("range_under_replicated"),
        lasts: "15m",
        summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} have a voter that is down or behind.",
    },
    Alert {
        name: "PlacementUnmet",
        severity: WARNING,
        cause: Cause::InCluster("placement_unmet"),
        lasts: "15m",
        summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} are not placed as asked, so rows may be outside their regions.",
    },
    Alert {
        name: "FailureToleranceReduced",
        severity: WARNING,
        cause: Cause::InCluster("failure_tolerance_reduced"),
        lasts: "15m",
        summary: "Fewer nodes of {{ or $labels.phantomdb_cluster $labels.job }} may fail than usual.",
    },
    Alert {
        name: "MemberSilent",
        severity: WARNING,
        cause: Cause::InCluster("node_down"),
        lasts: "5m",
        summary: "The leader of {{ or $labels.phantomdb_cluster $labels.job }} does not hear node {{ $labels.node }}.",
    },
    Alert {
        name: "LeaderChangesOften",
        severity: WARNING,
        cause: Cause::InCluster("leader_changes"),
        lasts: "0m",
        summary: "The lease of {{ or $labels.phantomdb_cluster $labels.job }} keeps changing.",
    },
    Alert {
        name: "ClockWrong",
        severity: WARNING,
        cause: Cause::Query {
            when: r#"phantomdb_check_findings{check="clock_wrong"} > 0 or abs(phantomdb_clock_seconds - timestamp(phantomdb_clock_seconds)) > 30"#,
            action: "Synchronize the clocks, for example with NTP. A lone node follows its wrong clock, and so does a majority.",
        },
        lasts: "2m",
        summary: "The clock of {{ $labels.instance }} is off its cluster's, or that of Prometheus.",
    },
    Alert {
        name: "ReplicationLags",
        severity: WARNING,
        cause: Cause::InCluster("replication_lags"),
        lasts: "5m",
        summary: "Node {{ $labels.node }} of {{ or $labels.phantomdb_cluster $labels.job }} has not caught up in all its ranges.",
    },
    Alert {
        name: "SlotLags",
        severity: WARNING,
        cause: Cause::OnInstance("slot_lags"),
        lasts: "5m",
        summary: "The replication slot {{ $labels.slot }} is on its way to being lost.",
    },
    Alert {
        name: "SlotLost",
        severity: CRITICAL,
        cause: Cause::OnInstance("slot_lost"),
        lasts: "1m",
        summary: "The replication slot {{ $labels.slot }} is lost, so its consumer gets no more changes.",
    },
    Alert {
        name: "FallbackStopped",
        severity: CRITICAL,
        cause: Cause::InCluster("fallback_stopped"),
        lasts: "5m",
        summary: "The fallback of slot {{ $labels.slot }} has stopped, so the old server lacks changes.",
    },
    Alert {
        name: "DiskAlmostFull",
        severity: CRITICAL,
        cause: Cause::OnInstance("disk_almost_full"),
        lasts: "5m",
        summary: "The disk of {{ $labels.instance }} is almost full.",
    },
    Alert {
        name: "DiskFillsUp",
        severity: WARNING,
        cause: Cause::OnInstance("disk_fills_up"),
        lasts: "1h",
        summary: "At this rate the disk of {{ $labels.instance }} is full within a day.",
    },
    Alert {
        name: "WritesRefused",
        severity: CRITICAL,
        cause: Cause::OnInstance("writes_refused"),
        lasts: "5m",
        summary: "The log of {{ $labels.instance }} keeps rejecting writes.",
    },
    Alert {
        name: "SlowDisk",
        severity: WARNING,
        cause: Cause::OnInstance("slow_disk"),
        lasts: "10m",
        summary: "Many fsyncs of {{ $labels.instance }} are slow.",
    },
    Alert {
        name: "SlowCommits",
        severity: WARNING,
        cause: Cause::OnInstance("slow_commits"),
        lasts: "10m",
        summary: "Many commits in {{ or $labels.phantomdb_cluster $labels.job }} are slow.",
    },
    Alert {
        name: "ConnectionsNearLimit",
        severity: WARNING,
        cause: Cause::OnInstance("connections_near_limit"),
        lasts: "5m",
        summary: "Most connections of {{ or $labels.phantomdb_cluster $labels.job }} are taken.",
    },
    Alert {
        name: "FilesNearLimit",
        severity: WARNING,
        cause: Cause::OnInstance("files_near_limit"),
        lasts: "5m",
        summary: "{{ $labels.instance }} is running out of file descriptors.",
    },
    Alert {
        name: "MemoryAboveBudget",
        severity: WARNING,
        cause: Cause::OnInstance("memory_above_budget"),
        lasts: "15m",
        summary: "{{ $labels.instance }} holds much more memory than --memory.",
    },
    Alert {
        name: "GarbageHeldBack",
        severity: WARNING,
        cause: Cause::OnInstance("garbage_held_back"),
        lasts: "1h",
        summary: "Old row versions of {{ or $labels.phantomdb_cluster $labels.job }} have not been released for an hour.",
    },
    Alert {
        name: "InternalErrors",
        severity: WARNING,
        cause: Cause::OnInstance("internal_errors"),
        lasts: "0m",
        summary: "Clients of {{ $labels.instance }} got the error {{ $labels.sqlstate }}.",
    },
    Alert {
        name: "SagasStuck",
        severity: WARNING,
        cause: Cause::OnInstance("saga_stuck"),
        lasts: "5m",
        summary: "{{ $value }} sagas of {{ or $labels.phantomdb_cluster $labels.job }} wait for an operator.",
    },
    Alert {
        name: "LogLinesDropped",
        severity: WARNING,
        cause: Cause::OnInstance("log_lines_dropped"),
        lasts: "0m",
        summary: "{{ $labels.instance }} drops lines of its log, perhaps of the audit.",
    },
    Alert {
        name: "BackupFailing",
        severity: CRITICAL,
        cause: Cause::InCluster("backup_failing"),
        lasts: "10m",
        summary: "The backup schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} fails.",
    },
    Alert {
        name: "BackupPaused",
        severity: WARNING,
        cause: Cause::InCluster("backup_paused"),
        lasts: "1h",
        summary: "The backup schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} is paused.",
    },
    Alert {
        name: "BackupOverdue",
        severity: CRITICAL,
        cause: Cause::InCluster("backup_overdue"),
        lasts: "20m",
        summary: "The schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} has missed its backups.",
    },
    Alert {
        name: "BackupNeverTaken",
        severity: WARNING,
        cause: Cause::InCluster("backup_never_taken"),
        lasts: "6h",
        summary: "The schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} has no backup yet.",
    },
    Alert {
        name: "ArchiveLags",
        severity: CRITICAL,
        cause: Cause::InCluster("archive_lags"),
        lasts: "5m",
        summary: "The archive of {{ $labels.schedule }} lacks the latest commits.",
    },
    Alert {
        name: "CheckUnknown",
        severity: WARNING,
        cause: Cause::Query {
            when: "phantomdb_check_unknown == 1",
            action: "The view pg_checks says why. The alert of that check cannot fire meanwhile.",
        },
        lasts: "15m",
        summary: "{{ $labels.instance }} cannot run the check {{ $labels.check }}.",
    },
];

pub(super) fn file(registry: &Registry) -> String {
    let mut file = HEAD.to_owned();
    for Alert { name, severity, cause, lasts, summary } in ALERTS {
        let (when, action) = cause.rule();
        let named = registry.named_in(&when).unwrap_or_else(|word| panic!("{name}: there is no {word}"));
        assert!(!named.is_empty(), "{name} watches no metric of the server");
        // A string of JSON is one of YAML.
        let [when, summary, action] = [when.as_str(), *summary, action].map(Value::from);
        let _ = write!(
            file,
            "      - alert: PhantomDB{name}
        expr: {when}
        for: {lasts}
        labels:
          severity: {severity}
        annotations:
          summary: {summary}
          action: {action}
"
        );
    }
    file
}
