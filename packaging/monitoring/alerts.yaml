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
        expr: "max by (job, phantomdb_cluster) (phantomdb_check_findings{check=\"range_unavailable\"}) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} are unavailable: statements on them fail."
          action: "Start the voters that `phantomdb cluster status` names. If their disks are gone, see `phantomdb cluster recover`."
      - alert: PhantomDBRangeUnderReplicated
        expr: "max by (job, phantomdb_cluster) (phantomdb_check_findings{check=\"range_under_replicated\"}) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} have a voter that is down or behind."
          action: "Start or replace the node. A higher --snapshot-rate shortens a repair."
      - alert: PhantomDBPlacementUnmet
        expr: "max by (job, phantomdb_cluster) (phantomdb_check_findings{check=\"placement_unmet\"}) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} ranges of {{ or $labels.phantomdb_cluster $labels.job }} are not placed as asked, so rows may be outside their regions."
          action: "Add nodes in the regions, or change the tablespace."
      - alert: PhantomDBFailureToleranceReduced
        expr: "max by (job, phantomdb_cluster) (phantomdb_check_findings{check=\"failure_tolerance_reduced\"}) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Fewer nodes of {{ or $labels.phantomdb_cluster $labels.job }} may fail than usual."
          action: "`phantomdb cluster status` says why."
      - alert: PhantomDBMemberSilent
        expr: "max by (job, phantomdb_cluster, node) (phantomdb_check_findings{check=\"node_down\"}) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The leader of {{ or $labels.phantomdb_cluster $labels.job }} does not hear node {{ $labels.node }}."
          action: "Start the node, or take it out with `phantomdb node decommission` if it is gone for good."
      - alert: PhantomDBLeaderChangesOften
        expr: "max by (job, phantomdb_cluster) (phantomdb_check_findings{check=\"leader_changes\"}) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "The lease of {{ or $labels.phantomdb_cluster $labels.job }} keeps changing."
          action: "Look for a disk that hangs, a machine that swaps, or lost packets between the nodes."
      - alert: PhantomDBClockWrong
        expr: "phantomdb_check_findings{check=\"clock_wrong\"} > 0 or abs(phantomdb_clock_seconds - timestamp(phantomdb_clock_seconds)) > 30"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is off its cluster's, or that of Prometheus."
          action: "Synchronize the clocks, for example with NTP. A lone node follows its wrong clock, and so does a majority."
      - alert: PhantomDBReplicationLags
        expr: "max by (job, phantomdb_cluster, node) (phantomdb_check_findings{check=\"replication_lags\"}) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} of {{ or $labels.phantomdb_cluster $labels.job }} has not caught up in all its ranges."
          action: "Check the node's disk and network. Do not restart other nodes until it has caught up."
      - alert: PhantomDBSlotLags
        expr: "phantomdb_check_findings{check=\"slot_lags\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The replication slot {{ $labels.slot }} is on its way to being lost."
          action: "Restart its consumer, raise max_slot_wal_keep_size, or drop the slot."
      - alert: PhantomDBSlotLost
        expr: "phantomdb_check_findings{check=\"slot_lost\"} > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The replication slot {{ $labels.slot }} is lost, so its consumer gets no more changes."
          action: "Drop the slot, create a new one, and copy the tables again."
      - alert: PhantomDBFallbackStopped
        expr: "max by (job, phantomdb_cluster, slot) (phantomdb_check_findings{check=\"fallback_stopped\"}) > 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The fallback of slot {{ $labels.slot }} has stopped, so the old server lacks changes."
          action: "The old server's log has the cause. Remove that, or give up the fallback with `phantomdb import --detach`."
      - alert: PhantomDBDiskAlmostFull
        expr: "phantomdb_check_findings{check=\"disk_almost_full\"} > 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full."
          action: "Enlarge the volume or drop tables, and end old transactions. On a full disk writes fail with 53100."
      - alert: PhantomDBDiskFillsUp
        expr: "phantomdb_check_findings{check=\"disk_fills_up\"} > 0"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "At this rate the disk of {{ $labels.instance }} is full within a day."
          action: "Enlarge the volume, or find what grows: pg_total_relation_size, old transactions, other programs' files."
      - alert: PhantomDBWritesRefused
        expr: "phantomdb_check_findings{check=\"writes_refused\"} > 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The log of {{ $labels.instance }} keeps rejecting writes."
          action: "The disk is full, or too slow for the load. Make room, or write less."
      - alert: PhantomDBSlowDisk
        expr: "phantomdb_check_findings{check=\"slow_disk\"} > 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Many fsyncs of {{ $labels.instance }} are slow."
          action: "Every commit waits for an fsync. Look for other users of the disk and for a limit of the volume's IOPS."
      - alert: PhantomDBSlowCommits
        expr: "phantomdb_check_findings{check=\"slow_commits\"} > 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Many commits in {{ or $labels.phantomdb_cluster $labels.job }} are slow."
          action: "Compare the nodes' fsync times. If those are short, look at the network and for very large transactions."
      - alert: PhantomDBConnectionsNearLimit
        expr: "phantomdb_check_findings{check=\"connections_near_limit\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Most connections of {{ or $labels.phantomdb_cluster $labels.job }} are taken."
          action: "pg_stat_activity shows whose they are. Shrink their pools, set idle_session_timeout, or raise --max-connections."
      - alert: PhantomDBFilesNearLimit
        expr: "phantomdb_check_findings{check=\"files_near_limit\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors."
          action: "Raise the hard limit (LimitNOFILE, ulimit -Hn) and restart the node."
      - alert: PhantomDBMemoryAboveBudget
        expr: "phantomdb_check_findings{check=\"memory_above_budget\"} > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} holds much more memory than --memory."
          action: "Close idle sessions, which --memory does not count, or lower --memory before the system kills the process."
      - alert: PhantomDBGarbageHeldBack
        expr: "phantomdb_check_findings{check=\"garbage_held_back\"} > 0"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Old row versions of {{ or $labels.phantomdb_cluster $labels.job }} have not been released for an hour."
          action: "End the oldest transaction of pg_stat_activity or pg_prepared_xacts. A running backup holds them too, as does a long --gc-ttl after a start."
      - alert: PhantomDBInternalErrors
        expr: "phantomdb_check_findings{check=\"internal_errors\"} > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Clients of {{ $labels.instance }} got the error {{ $labels.sqlstate }}."
          action: "Read the lines of level ERROR in the node's log. If they name a damaged file, replace the node or restore a backup."
      - alert: PhantomDBSagasStuck
        expr: "phantomdb_check_findings{check=\"saga_stuck\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} sagas of {{ or $labels.phantomdb_cluster $labels.job }} wait for an operator."
          action: "Repair what the step fails on, then use `phantomdb saga retry`, `skip` or `abort`."
      - alert: PhantomDBLogLinesDropped
        expr: "phantomdb_check_findings{check=\"log_lines_dropped\"} > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} drops lines of its log, perhaps of the audit."
          action: "Make room where standard error goes, restart its reader, or log fewer statements."
      - alert: PhantomDBBackupFailing
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_check_findings{check=\"backup_failing\"}) > 0"
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The backup schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} fails."
          action: "The column error of pg_backup_schedules says why. Check the location's room and the leader's credentials."
      - alert: PhantomDBBackupPaused
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_check_findings{check=\"backup_paused\"}) > 0"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The backup schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} is paused."
          action: "It takes no backups until you resume it with `phantomdb job resume`."
      - alert: PhantomDBBackupOverdue
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_check_findings{check=\"backup_overdue\"}) > 0"
        for: 20m
        labels:
          severity: critical
        annotations:
          summary: "The schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} has missed its backups."
          action: "See in pg_backup_schedules whether it is paused or fails, and in pg_stat_progress_backup whether one is slow."
      - alert: PhantomDBBackupNeverTaken
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_check_findings{check=\"backup_never_taken\"}) > 0"
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: "The schedule {{ $labels.schedule }} of {{ or $labels.phantomdb_cluster $labels.job }} has no backup yet."
          action: "See in pg_stat_progress_backup how far the first one is. Nothing can be restored before it ends."
      - alert: PhantomDBArchiveLags
        expr: "max by (job, phantomdb_cluster, schedule) (phantomdb_check_findings{check=\"archive_lags\"}) > 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The archive of {{ $labels.schedule }} lacks the latest commits."
          action: "Check that the location is reachable and fast enough; pg_backup_schedules has the last error."
      - alert: PhantomDBCheckUnknown
        expr: "phantomdb_check_unknown == 1"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot run the check {{ $labels.check }}."
          action: "The view pg_checks says why. The alert of that check cannot fire meanwhile."
