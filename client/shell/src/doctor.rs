//! `phantomdb doctor`.

use crate::print::say;
use crate::{Client, Command, Exit};
use serde_json::json;
use std::time::UNIX_EPOCH;
use transfer::{Cause, Result};

/// The text shows this many findings of a check. JSON has all.
const SHOWN_FINDINGS: usize = 10;
const INSUFFICIENT_PRIVILEGE: &str = "42501";
const OK: &str = "ok";
const WARNING: &str = "warning";
const PROBLEM: &str = "problem";
/// The check's query has failed.
const UNKNOWN: &str = "unknown";
/// In a query, this stands for the Unix time on this machine. A lone node has no other clock to compare with.
const OWN_CLOCK: &str = "$own_clock";

struct Check {
    name: &'static str,
    /// The check has this status if its query returns rows, each of which is a finding.
    status: &'static str,
    sql: &'static str,
    advice: &'static str,
}

const CHECKS: [Check; 16] = [
    Check {
        name: "privileges",
        status: WARNING,
        sql: "SELECT format('%I may not see all sessions and sagas', rolname) FROM pg_roles WHERE rolname = current_user AND NOT rolsuper",
        advice: "Run this command as a superuser.",
    },
    Check {
        name: "nodes",
        status: PROBLEM,
        sql: "SELECT format('node %s does not respond, or its disk is full', id) FROM pg_nodes WHERE state <> 'removed' AND NOT live",
        advice: "Start the node, or take it out with `phantomdb node decommission`.",
    },
    Check {
        name: "ranges",
        status: PROBLEM,
        sql: "SELECT format('range %s is unavailable: %s', id, reason) FROM pg_ranges WHERE state = 'unavailable'",
        advice: "Start the range's nodes. If they are lost, see `phantomdb cluster recover`.",
    },
    Check {
        name: "replication",
        status: WARNING,
        sql: "SELECT format('node %s cannot stop: %s', id, reason) FROM pg_nodes WHERE live AND NOT can_stop AND (SELECT count(*) FROM pg_nodes) > 1
              UNION ALL SELECT format('range %s is %s: %s', id, state, reason) FROM pg_ranges WHERE state NOT IN ('ok', 'unavailable')",
        advice: "See `phantomdb cluster status`.",
    },
    Check {
        name: "versions",
        status: WARNING,
        sql: "SELECT 'the nodes run ' || string_agg(DISTINCT version, ' and ') FROM pg_nodes WHERE live HAVING count(DISTINCT version) > 1",
        advice: "Finish the upgrade.",
    },
    Check {
        name: "clocks",
        status: WARNING,
        sql: "SELECT format('the clock of node %s is off by %s ms', id, clock_offset_ms) FROM pg_nodes WHERE live AND abs(clock_offset_ms) > 500
              UNION ALL SELECT format('the time of the server is %s s off the clock of this machine', round(difference))
              FROM (SELECT extract(epoch FROM statement_timestamp()) - $own_clock) AS t (difference) WHERE abs(difference) > 10",
        advice: "Synchronize the clocks, for example with NTP.",
    },
    Check {
        name: "disks",
        status: WARNING,
        sql: "SELECT format('node %s has %s free', node, pg_size_pretty(min(value)::bigint))
              FROM pg_metrics_history(now() - interval '1 minute', now()) WHERE metric = 'disk_free_bytes'
              GROUP BY node HAVING min(value) < pg_size_bytes('2 GB')",
        advice: "Free some space, or enlarge the disk.",
    },
    Check {
        name: "encryption",
        status: PROBLEM,
        sql: "WITH keys AS MATERIALIZED (SELECT node, master_key FROM pg_encryption_keys)
              SELECT format('node %s has no master key, though other nodes have one', node) FROM keys
              WHERE master_key IS NULL AND EXISTS (SELECT FROM keys WHERE master_key IS NOT NULL)",
        advice: "Restart the node with --encryption-key-file.",
    },
    Check {
        name: "backups",
        status: WARNING,
        sql: "SELECT 'no backup schedule is active' WHERE NOT EXISTS (SELECT FROM pg_backup_schedules WHERE NOT paused)
              UNION ALL SELECT format('the last backup of %I is from %s', name, last_backup) FROM pg_backup_schedules s
              WHERE NOT paused AND last_backup < now() - 2 * s.every",
        advice: "See CREATE BACKUP SCHEDULE and pg_backup_schedules.",
    },
    Check {
        name: "jobs",
        status: PROBLEM,
        sql: "SELECT format('job %s has failed: %s', jobid, error) FROM pg_jobs WHERE state = 'failed'
              UNION SELECT format('the backup schedule %I fails: %s', name, error) FROM pg_backup_schedules WHERE error IS NOT NULL",
        advice: "Remove the cause. `phantomdb job cancel` clears a failed job.",
    },
    Check {
        name: "sagas",
        status: PROBLEM,
        sql: "SELECT format('saga %s (%s) is stuck: %s', id, name, error) FROM pg_sagas WHERE state = 'stuck'",
        advice: "Use `phantomdb saga retry`, `skip` or `abort`.",
    },
    Check {
        name: "slots",
        status: PROBLEM,
        sql: "SELECT format('slot %s has lost its changes', slot_name) FROM pg_replication_slots WHERE wal_status = 'lost'",
        advice: "Use `phantomdb slot drop`, and start its consumer from a new snapshot.",
    },
    Check {
        name: "subscriptions",
        status: PROBLEM,
        sql: "SELECT format('subscription %I fails: %s', subname, error_message) FROM pg_subscription_progress WHERE state = 'failed'",
        advice: "Its publisher keeps WAL meanwhile. See pg_subscription_progress.",
    },
    Check {
        name: "transactions",
        status: WARNING,
        sql: "SELECT format('session %s is in a transaction since %s', pid, date_trunc('second', xact_start))
              FROM pg_stat_activity WHERE xact_start < now() - interval '10 minutes'
              UNION ALL SELECT format('session %s waits for %s', pid, pg_blocking_pids(pid))
              FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query_start < now() - interval '10 seconds'
              UNION ALL SELECT format('the transaction %L is prepared since %s', gid, date_trunc('second', prepared))
              FROM pg_prepared_xacts WHERE prepared < now() - interval '10 minutes'",
        advice: "They hold locks and old row versions. See `phantomdb session list`.",
    },
    Check {
        name: "connections",
        status: WARNING,
        sql: "SELECT format('%s of %s are in use', count(*), current_setting('max_connections')) FROM pg_stat_activity
              HAVING count(*) > 0.9 * current_setting('max_connections')::int",
        advice: "Close idle sessions, or raise --max-connections.",
    },
    Check {
        name: "sequences",
        status: WARNING,
        sql: "SELECT format('%I.%I is at %s of %s', schemaname, sequencename, last_value, max_value) FROM pg_sequences
              WHERE NOT cycle AND increment_by > 0 AND max_value::numeric - last_value < 0.1 * (max_value::numeric - min_value)",
        advice: "Change the sequence and its column to bigint.",
    },
];

#[derive(clap::Args)]
pub struct Doctor {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Command for Doctor {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (mut connection, mut results, mut exit) = (client.connect_to_catalog()?, vec![], Exit::Success);
        // A query of an unavailable range would wait for ever.
        connection.query("SET statement_timeout = '30s'")?;
        for Check { name, status, sql, advice } in CHECKS {
            connection.check_interrupt()?;
            let own_clock = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().to_string();
            let (status, findings, advice) = match connection.query(&sql.replace(OWN_CLOCK, &own_clock)) {
                Ok(rows) if rows.values.is_empty() => (OK, vec![], None),
                Ok(rows) => {
                    (status, rows.texts().map(|[finding]| finding.to_owned()).collect(), Some(advice))
                }
                Err(error) if error.code == INSUFFICIENT_PRIVILEGE => {
                    (WARNING, vec![error.message.clone()], None)
                }
                Err(error) if error.cause == Cause::Server => (UNKNOWN, vec![error.message.clone()], None),
                Err(error) => return Err(error),
            };
            if matches!(status, PROBLEM | UNKNOWN) {
                exit = Exit::Failure;
            }
            results.push(json!({ "check": name, "status": status, "findings": findings, "advice": advice }));
            if !self.json {
                let more = (findings.len() > SHOWN_FINDINGS)
                    .then(|| format!("and {} more", findings.len() - SHOWN_FINDINGS));
                let lines =
                    findings.iter().take(SHOWN_FINDINGS).chain(&more).map(String::as_str).chain(advice);
                say(&lines
                    .fold(format!("{status:8} {name}"), |text, line| format!("{text}\n{:11}{line}", "")))?;
            }
        }
        if self.json {
            say(&format!("{:#}", json!(results)))?;
        }
        Ok(exit)
    }
}
