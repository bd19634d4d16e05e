# Alert rules for Prometheus (README.md). A test makes this file from server/tests/reference/alerts.rs.
groups:
  - name: phantomdb
    rules:
      - alert: PhantomDBNodeDown
        expr: "up{phantomdb_cluster!=\"\"} == 0 or (up == 0 and on (job, instance) last_over_time(phantomdb_node_id[1d]))"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not respond."
          action: "Read the end of its log and start it again. It catches up by itself."
      - alert: PhantomDBClusterDown
        expr: "count by (job, phantomdb_cluster) (last_over_time(phantomdb_node_id[1d])) unless count by (job, phantomdb_cluster) (phantomdb_node_id)"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ or $labels.phantomdb_cluster $labels.job }} has metrics any more."
          action: "Start its nodes, or find out why Prometheus does not discover them."
      - alert: PhantomDBNodeNotScraped
        expr: "max by (job, phantomdb_cluster) (phantomdb_nodes) - count by (job, phantomdb_cluster) (up) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus has no target for {{ $value }} members of {{ or $labels.phantomdb_cluster $labels.job }}."
          action: "Compare phantomdb node status with the targets. Look for pods that are pending or deleted."
      - alert: PhantomDBNoLeader
        expr: "max by (job, phantomdb_cluster) (phantomdb_leader) == 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ or $labels.phantomdb_cluster $labels.job }} leads: no statement runs."
          action: "Bring back a majority of the voters, or the network between them. If their disks are gone: phantomdb recover."
      - alert: PhantomDBRangeUnavailable
        expr: "max by (job, phantomdb_cluster) (phantomdb_placed_ranges{state=\"unavailable\"}) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} are unavailable: statements on them fail."
          action: "phantomdb cluster status names their voters. Bring those back. If their disks are gone: phantomdb cluster recover."
      - alert: PhantomDBRangeUnderReplicated
        expr: "max by (job, phantomdb_cluster) (phantomdb_placed_ranges{state=\"under-replicated\"}) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} have a voter that is down or behind."
          action: "phantomdb cluster status names them. Start or replace the node. A higher --snapshot-rate shortens a repair."
      - alert: PhantomDBFailureToleranceReduced
        expr: "min by (job, phantomdb_cluster) (phantomdb_failure_tolerance < phantomdb_failure_tolerance_nominal)"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Only {{ $value }} more nodes of {{ or $labels.phantomdb_cluster $labels.job }} may fail."
          action: "phantomdb cluster status says why. Ask phantomdb node can-stop before you stop a node."
      - alert: PhantomDBMemberSilent
        expr: "max by (job, phantomdb_cluster) (phantomdb_nodes - phantomdb_nodes_live) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The leader of {{ or $labels.phantomdb_cluster $labels.job }} does not hear {{ $value }} of its members."
          action: "phantomdb node status names them. Start them, or decommission those that are gone for good."
      - alert: PhantomDBLeaderChangesOften
        expr: "changes((max by (job, phantomdb_cluster) (phantomdb_lease_term) > 0)[15m:15s]) > 5"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "The lease of {{ or $labels.phantomdb_cluster $labels.job }} has changed more than 5 times in 15 minutes."
          action: "Look for a disk that hangs, a machine that swaps, or lost packets between the nodes."
      - alert: PhantomDBClockWrong
        expr: "abs(phantomdb_clock_offset_seconds) > 1 or abs(phantomdb_clock_seconds - timestamp(phantomdb_clock_seconds)) > 30"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off its cluster's, or that of Prometheus."
          action: "Synchronize the clocks, for example with NTP. A lone node follows its wrong clock, and so does a majority."
      - alert: PhantomDBReplicationLags
        expr: "min by (job, phantomdb_cluster, node) (phantomdb_replication_caught_up) == 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} of {{ or $labels.phantomdb_cluster $labels.job }} has not caught up in all its ranges."
          action: "Check its disk and its network. Do not restart other nodes until it has caught up."
      - alert: PhantomDBSlotLags
        expr: "phantomdb_slot_retained_bytes / ignoring (slot) group_left phantomdb_slot_limit_bytes > 0.5"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The replication slot {{ $labels.slot }} retains {{ $value | humanizePercentage }} of its limit."
          action: "Restart its consumer, raise max_slot_wal_keep_size, or drop the slot."
      - alert: PhantomDBSlotLost
        expr: "phantomdb_slot_lost == 1"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The replication slot {{ $labels.slot }} is lost, so its consumer gets no more changes."
          action: "Drop the slot, create a new one, and copy the tables again."
      - alert: PhantomDBDiskAlmostFull
        expr: "phantomdb_disk_free_bytes / phantomdb_disk_total_bytes < 0.1"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left."
          action: "Enlarge the volume or drop tables, and end old transactions. On a full disk writes fail with 53100."
      - alert: PhantomDBDiskFillsUp
        expr: "predict_linear(phantomdb_disk_free_bytes[6h], 86400) < 0 and phantomdb_disk_free_bytes / phantomdb_disk_total_bytes < 0.4"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "At this rate the disk of {{ $labels.instance }} is full within a day."
          action: "Enlarge the volume, or find what grows: pg_total_relation_size, old transactions, other programs' files."
      - alert: PhantomDBWritesRefused
        expr: "rate(phantomdb_proposals_refused_total[2m]) > 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The log of {{ $labels.instance }} keeps rejecting writes."
          action: "Its disk is full, or too slow for the load: make room, or write less."
      - alert: PhantomDBSlowDisk
        expr: "histogram_quantile(0.99, rate(phantomdb_log_sync_duration_seconds_bucket[5m])) > 0.1"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One fsync in 100 takes {{ $value | humanizeDuration }} or more on {{ $labels.instance }}."
          action: "Every commit waits for one. Look for other users of the disk and for a limit of the volume's IOPS."
      - alert: PhantomDBSlowCommits
        expr: "histogram_quantile(0.9, rate(phantomdb_txn_commit_duration_seconds_bucket[5m])) > 0.5"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One commit in 10 takes {{ $value | humanizeDuration }} or more in {{ or $labels.phantomdb_cluster $labels.job }}."
          action: "Compare the nodes' fsync times. If those are short, look at the network and for very large transactions."
      - alert: PhantomDBConnectionsNearLimit
        expr: "phantomdb_connections / phantomdb_connections_limit > 0.8"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the connections of {{ or $labels.phantomdb_cluster $labels.job }} are taken."
          action: "pg_stat_activity shows whose they are. Shrink their pools, set idle_session_timeout, or raise --max-connections."
      - alert: PhantomDBFilesNearLimit
        expr: "phantomdb_open_files / phantomdb_open_files_limit > 0.9"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open."
          action: "Raise the hard limit (LimitNOFILE, ulimit -Hn) and restart the node."
      - alert: PhantomDBMemoryAboveBudget
        expr: "phantomdb_memory_resident_bytes > 1.25 * phantomdb_memory_budget_bytes + 256 * 1024 * 1024"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanize1024 }}B, well above --memory."
          action: "Close idle sessions, which --memory does not count, or lower --memory before the system kills the process."
      - alert: PhantomDBGarbageHeldBack
        expr: "changes(phantomdb_gc_safe_point_seconds[1h]) == 0 and increase(phantomdb_txn_commits_total[1h]) > 100"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Old row versions of {{ or $labels.phantomdb_cluster $labels.job }} have not been released for an hour."
          action: "End the oldest transaction of pg_stat_activity or pg_prepared_xacts. A running backup holds them too, as does a long --gc-ttl after a start."
      - alert: PhantomDBInternalErrors
        expr: "increase(phantomdb_sql_errors_total{sqlstate=~\"XX.*|58.*\"}[10m]) > 0 or (phantomdb_sql_errors_total{sqlstate=~\"XX.*|58.*\"} > 0 unless last_over_time(phantomdb_sql_errors_total[1d] offset 10m))"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Clients of {{ $labels.instance }} got the error {{ $labels.sqlstate }}."
          action: "Read the lines of level ERROR in its log. If they name a damaged file, replace the node or restore a backup."
      - alert: PhantomDBSagasStuck
        expr: "phantomdb_sagas_stuck > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} sagas of {{ or $labels.phantomdb_cluster $labels.job }} wait for an operator."
          action: "Repair what their steps fail on, then retry or resolve them (docs/using/sagas.md)."
      - alert: PhantomDBLogLinesDropped
        expr: "increase(phantomdb_stderr_dropped_lines_total[10m]) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} drops lines of its log, perhaps of the audit."
          action: "Make room where standard error goes, restart its reader, or log fewer statements."
      - alert: PhantomDBBackupFailing
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_failing) == 1"
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The backup schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} fails."
          action: "The column error of pg_backup_schedules says why. Check the location's room and the leader's credentials."
      - alert: PhantomDBBackupOverdue
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_age_seconds > 2 * phantomdb_backup_interval_seconds + 600)"
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The last backup of {{ $labels.schedule }} is {{ $value | humanizeDuration }} old."
          action: "See in pg_backup_schedules whether it is paused or fails, and in pg_stat_progress_backup whether one is slow."
      - alert: PhantomDBBackupNeverTaken
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_interval_seconds unless phantomdb_backup_age_seconds)"
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: "The schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} has no backup yet."
          action: "See in pg_stat_progress_backup how far the first one is. Nothing can be restored before it ends."
      - alert: PhantomDBArchiveLags
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_backup_archive_lag_seconds) > 60"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The archive of {{ $labels.schedule }} lacks the commits of the last {{ $value | humanizeDuration }}."
          action: "Check that the location is reachable and fast enough; pg_backup_schedules has the last error."
