//! `packaging/monitoring/alerts.yaml`: rules for Prometheus. A cluster is the targets that agree in `job` and `phantomdb_cluster`.

use super::registry::Registry;
use serde_json::Value;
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
    when: &'static str,
    /// How long that has to hold.
    lasts: &'static str,
    summary: &'static str,
    action: &'static str,
}

const ALERTS: &[Alert] = &[
    Alert {
        name: "NodeDown",
        severity: CRITICAL,
        when: r#"up{phantomdb_cluster!=""} == 0 or (up == 0 and on (job, instance) last_over_time(phantomdb_node_id[1d]))"#,
        lasts: "2m",
        summary: "{{ $labels.instance }} does not respond.",
        action: "Read the end of its log and start it again. It catches up by itself.",
    },
    Alert {
        name: "ClusterDown",
        severity: CRITICAL,
        when: "count by (job, phantomdb_cluster) (last_over_time(phantomdb_node_id[1d])) unless count by (job, phantomdb_cluster) (phantomdb_node_id)",
        lasts: "2m",
        summary: "No node of {{ or $labels.phantomdb_cluster $labels.job }} has metrics any more.",
        action: "Start its nodes, or find out why Prometheus does not discover them.",
    },
    Alert {
        name: "NodeNotScraped",
        severity: WARNING,
        when: "max by (job, phantomdb_cluster) (phantomdb_nodes) - count by (job, phantomdb_cluster) (up) > 0",
        lasts: "5m",
        summary: "Prometheus has no target for {{ $value }} members of {{ or $labels.phantomdb_cluster $labels.job }}.",
        action: "Compare phantomdb node status with the targets. Look for pods that are pending or deleted.",
    },
    Alert {
        name: "NoLeader",
        severity: CRITICAL,
        when: "max by (job, phantomdb_cluster) (phantomdb_leader) == 0",
        lasts: "1m",
        summary: "No node of {{ or $labels.phantomdb_cluster $labels.job }} leads: no statement runs.",
        action: "Bring back a majority of the voters, or the network between them. If their disks are gone: phantomdb recover.",
    },
    Alert {
        name: "RangeUnavailable",
        severity: CRITICAL,
        when: r#"max by (job, phantomdb_cluster) (phantomdb_placed_ranges{state="unavailable"}) > 0"#,
        lasts: "1m",
        summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} are unavailable: statements on them fail.",
        action: "phantomdb cluster status names their voters. Bring those back. If their disks are gone: phantomdb cluster recover.",
    },
    Alert {
        name: "RangeUnderReplicated",
        severity: WARNING,
        when: r#"max by (job, phantomdb_cluster) (phantomdb_placed_ranges{state="under-replicated"}) > 0"#,
        lasts: "15m",
        summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} have a voter that is down or behind.",
        action: "phantomdb cluster status names them. Start or replace the node. A higher --snapshot-rate shortens a repair.",
    },
    Alert {
        name: "FailureToleranceReduced",
        severity: WARNING,
        when: "min by (job, phantomdb_cluster) (phantomdb_failure_tolerance < phantomdb_failure_tolerance_nominal)",
        lasts: "15m",
        summary: "Only {{ $value }} more nodes of {{ or $labels.phantomdb_cluster $labels.job }} may fail.",
        action: "phantomdb cluster status says why. Ask phantomdb node can-stop before you stop a node.",
    },
    Alert {
        name: "MemberSilent",
        severity: WARNING,
        when: "max by (job, phantomdb_cluster) (phantomdb_nodes - phantomdb_nodes_live) > 0",
        lasts: "5m",
        summary: "The leader of {{ or $labels.phantomdb_cluster $labels.job }} does not hear {{ $value }} of its members.",
        action: "phantomdb node status names them. Start them, or decommission those that are gone for good.",
    },
    Alert {
        name: "LeaderChangesOften",
        severity: WARNING,
        when: "changes((max by (job, phantomdb_cluster) (phantomdb_lease_term) > 0)[15m:15s]) > 5",
        lasts: "0m",
        summary: "The lease of {{ or $labels.phantomdb_cluster $labels.job }} has changed more than 5 times in 15 minutes.",
        action: "Look for a disk that hangs, a machine that swaps, or lost packets between the nodes.",
    },
    Alert {
        name: "ClockWrong",
        severity: WARNING,
        when: "abs(phantomdb_clock_offset_seconds) > 1 or abs(phantomdb_clock_seconds - timestamp(phantomdb_clock_seconds)) > 30",
        lasts: "2m",
        summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off its cluster's, or that of Prometheus.",
        action: "Synchronize the clocks, for example with NTP. A lone node follows its wrong clock, and so does a majority.",
    },
    Alert {
        name: "ReplicationLags",
        severity: WARNING,
        when: "min by (job, phantomdb_cluster, node) (phantomdb_replication_caught_up) == 0",
        lasts: "5m",
        summary: "Node {{ $labels.node }} of {{ or $labels.phantomdb_cluster $labels.job }} has not caught up in all its ranges.",
        action: "Check its disk and its network. Do not restart other nodes until it has caught up.",
    },
    Alert {
        name: "SlotLags",
        severity: WARNING,
        when: "phantomdb_slot_retained_bytes / ignoring (slot) group_left phantomdb_slot_limit_bytes > 0.5",
        lasts: "5m",
        summary: "The replication slot {{ $labels.slot }} retains {{ $value | humanizePercentage }} of its limit.",
        action: "Restart its consumer, raise max_slot_wal_keep_size, or drop the slot.",
    },
    Alert {
        name: "SlotLost",
        severity: CRITICAL,
        when: "phantomdb_slot_lost == 1",
        lasts: "1m",
        summary: "The replication slot {{ $labels.slot }} is lost, so its consumer gets no more changes.",
        action: "Drop the slot, create a new one, and copy the tables again.",
    },
    Alert {
        name: "DiskAlmostFull",
        severity: CRITICAL,
        when: "phantomdb_disk_free_bytes / phantomdb_disk_total_bytes < 0.1",
        lasts: "5m",
        summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left.",
        action: "Enlarge the volume or drop tables, and end old transactions. On a full disk writes fail with 53100.",
    },
    Alert {
        name: "DiskFillsUp",
        severity: WARNING,
        when: "predict_linear(phantomdb_disk_free_bytes[6h], 86400) < 0 and phantomdb_disk_free_bytes / phantomdb_disk_total_bytes < 0.4",
        lasts: "1h",
        summary: "At this rate the disk of {{ $labels.instance }} is full within a day.",
        action: "Enlarge the volume, or find what grows: pg_total_relation_size, old transactions, other programs' files.",
    },
    Alert {
        name: "WritesRefused",
        severity: CRITICAL,
        when: "rate(phantomdb_proposals_refused_total[2m]) > 0",
        lasts: "5m",
        summary: "The log of {{ $labels.instance }} keeps rejecting writes.",
        action: "Its disk is full, or too slow for the load: make room, or write less.",
    },
    Alert {
        name: "SlowDisk",
        severity: WARNING,
        when: "histogram_quantile(0.99, rate(phantomdb_log_sync_duration_seconds_bucket[5m])) > 0.1",
        lasts: "10m",
        summary: "One fsync in 100 takes {{ $value | humanizeDuration }} or more on {{ $labels.instance }}.",
        action: "Every commit waits for one. Look for other users of the disk and for a limit of the volume's IOPS.",
    },
    Alert {
        name: "SlowCommits",
        severity: WARNING,
        when: "histogram_quantile(0.9, rate(phantomdb_txn_commit_duration_seconds_bucket[5m])) > 0.5",
        lasts: "10m",
        summary: "One commit in 10 takes {{ $value | humanizeDuration }} or more in {{ or $labels.phantomdb_cluster $labels.job }}.",
        action: "Compare the nodes' fsync times. If those are short, look at the network and for very large transactions.",
    },
    Alert {
        name: "ConnectionsNearLimit",
        severity: WARNING,
        when: "phantomdb_connections / phantomdb_connections_limit > 0.8",
        lasts: "5m",
        summary: "{{ $value | humanizePercentage }} of the connections of {{ or $labels.phantomdb_cluster $labels.job }} are taken.",
        action: "pg_stat_activity shows whose they are. Shrink their pools, set idle_session_timeout, or raise --max-connections.",
    },
    Alert {
        name: "FilesNearLimit",
        severity: WARNING,
        when: "phantomdb_open_files / phantomdb_open_files_limit > 0.9",
        lasts: "5m",
        summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open.",
        action: "Raise the hard limit (LimitNOFILE, ulimit -Hn) and restart the node.",
    },
    Alert {
        name: "MemoryAboveBudget",
        severity: WARNING,
        when: "phantomdb_memory_resident_bytes > 1.25 * phantomdb_memory_budget_bytes + 256 * 1024 * 1024",
        lasts: "15m",
        summary: "{{ $labels.instance }} holds {{ $value | humanize1024 }}B, well above --memory.",
        action: "Close idle sessions, which --memory does not count, or lower --memory before the system kills the process.",
    },
    Alert {
        name: "GarbageHeldBack",
        severity: WARNING,
        when: "changes(phantomdb_gc_safe_point_seconds[1h]) == 0 and increase(phantomdb_txn_commits_total[1h]) > 100",
        lasts: "1h",
        summary: "Old row versions of {{ or $labels.phantomdb_cluster $labels.job }} have not been released for an hour.",
        action: "End the oldest transaction of pg_stat_activity or pg_prepared_xacts. A running backup holds them too, as does a long --gc-ttl after a start.",
    },
    Alert {
        name: "InternalErrors",
        severity: WARNING,
        // The sample of a code appears with its first error, which `increase` does not see.
        when: r#"increase(phantomdb_sql_errors_total{sqlstate=~"XX.*|58.*"}[10m]) > 0 or (phantomdb_sql_errors_total{sqlstate=~"XX.*|58.*"} > 0 unless last_over_time(phantomdb_sql_errors_total[1d] offset 10m))"#,
        lasts: "0m",
        summary: "Clients of {{ $labels.instance }} got the error {{ $labels.sqlstate }}.",
        action: "Read the lines of level ERROR in its log. If they name a damaged file, replace the node or restore a backup.",
    },
    Alert {
        name: "SagasStuck",
        severity: WARNING,
        when: "phantomdb_sagas_stuck > 0",
        lasts: "5m",
        summary: "{{ $value }} sagas of {{ or $labels.phantomdb_cluster $labels.job }} wait for an operator.",
        action: "Repair what their steps fail on, then retry or resolve them (docs/using/sagas.md).",
    },
    Alert {
        name: "LogLinesDropped",
        severity: WARNING,
        when: "increase(phantomdb_stderr_dropped_lines_total[10m]) > 0",
        lasts: "0m",
        summary: "{{ $labels.instance }} drops lines of its log, perhaps of the audit.",
        action: "Make room where standard error goes, restart its reader, or log fewer statements.",
    },
    Alert {
        name: "BackupFailing",
        severity: CRITICAL,
        when: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_failing) == 1",
        lasts: "10m",
        summary: "The backup schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} fails.",
        action: "The column error of pg_backup_schedules says why. Check the location's room and the leader's credentials.",
    },
    Alert {
        name: "BackupOverdue",
        severity: CRITICAL,
        when: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_age_seconds > 2 * phantomdb_backup_interval_seconds + 600)",
        lasts: "10m",
        summary: "The last backup of {{ $labels.schedule }} is {{ $value | humanizeDuration }} old.",
        action: "See in pg_backup_schedules whether it is paused or fails, and in pg_stat_progress_backup whether one is slow.",
    },
    Alert {
        name: "BackupNeverTaken",
        severity: WARNING,
        when: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_interval_seconds unless phantomdb_backup_age_seconds)",
        lasts: "6h",
        summary: "The schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} has no backup yet.",
        action: "See in pg_stat_progress_backup how far the first one is. Nothing can be restored before it ends.",
    },
    Alert {
        name: "ArchiveLags",
        severity: CRITICAL,
        when: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_archive_lag_seconds) > 60",
        lasts: "5m",
        summary: "The archive of {{ $labels.schedule }} lacks the commits of the last {{ $value | humanizeDuration }}.",
        action: "Check that the location is reachable and fast enough; pg_backup_schedules has the last error.",
    },
];

pub(super) fn file(registry: &Registry) -> String {
    let mut file = HEAD.to_owned();
    for Alert { name, severity, when, lasts, summary, action } in ALERTS {
        let named = registry.named_in(when).unwrap_or_else(|word| panic!("{name}: there is no {word}"));
        assert!(!named.is_empty(), "{name} watches no metric of the server");
        // A string of JSON is one of YAML.
        let [when, summary, action] = [when, summary, action].map(|text| Value::from(*text));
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
