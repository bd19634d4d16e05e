//! The bounds of this crate.

use std::time::Duration;

/// Bytes of one proposed batch: above the largest row, which has to reach the followers. Large transactions spill and
/// commit by reference.
pub const MAX_BATCH_BYTES: usize = 65 << 20;
/// Bytes of batches proposed and not yet applied, a node. Above it proposals are rejected; a single batch is always let in when
/// nothing else waits.
pub const MAX_QUEUED_BYTES: usize = 32 << 20;
/// Events taken from the mailbox in one iteration: bounds the latency of the first one.
pub const MAX_ITERATION_EVENTS: usize = 4096;
/// Bytes of proposals taken in one iteration: bounds the log record and the engine batch.
pub const MAX_ITERATION_BYTES: usize = 8 << 20;
/// Committed entries handed out at once: bounds the memory of one engine batch.
pub const MAX_COMMITTED_BYTES: u64 = 8 << 20;
/// Entries read from the log at once when it is replayed.
pub const REPLAY_CHUNK_BYTES: usize = 4 << 20;
/// Applied bytes after which the engine is checkpointed: bounds replay after a crash to about a
/// second, and the log to a few segments.
pub const CHECKPOINT_BYTES: u64 = 128 << 20;
/// A checkpoint is made at least this often while there is something to make durable, so that a
/// quiet node restarts without replay.
pub const CHECKPOINT_EVERY: Duration = Duration::from_secs(60);
/// How far ahead the limit of the timestamp oracle is stored.
pub const TSO_AHEAD: Duration = Duration::from_secs(2);
/// Room for values above the last one that a stored limit leaves at least: 26 million.
pub const TSO_ROOM: Duration = Duration::from_millis(100);
/// How long a caller waits for a timestamp while the limit cannot be moved on.
pub const TSO_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before an engine that reports a full device is retried.
pub const ENGINE_FULL_PAUSE: Duration = Duration::from_millis(200);
/// How long proposals are rejected after the log's device was full, before it is retried.
pub const LOG_FULL_PAUSE: Duration = Duration::from_millis(200);
/// How often the free space of the disk is measured at least, while anything happens.
pub const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often a node whose disk is low tries a checkpoint, while its log has segments to release.
pub const LOW_DISK_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// How long a leader's disk is low before it transfers its leadership: releasing log may be enough.
pub const LOW_DISK_TRANSFER_DELAY: Duration = Duration::from_secs(1);
/// How long it keeps log for a live follower that has fallen behind: above the 5 s that RocksDB stops for when a compaction has
/// filled the disk briefly.
pub const LOW_DISK_KEEP_LOG_FOR: Duration = Duration::from_secs(15);
/// Minimum interval between log messages about a full disk.
pub const DISK_FULL_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Quiet time after which the last record of the log is sealed.
pub const SEAL_AFTER: Duration = Duration::from_millis(20);

/// How often loop and liveness of a node with a network look at the clock: the grain of all times below.
pub const TICK: Duration = Duration::from_millis(20);
/// How often a leader requests lease acknowledgements, and looks after followers that are behind.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node that has acknowledged a heartbeat votes for nobody: what a failover takes at least. It is the default and the
/// minimum, since version 0.2.0 assumes it. The times that detect a failure [scale](crate::liveness::Timeouts::scale) with it.
pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
/// The election timeout that an operator may choose: a stalled disk must be noticed before `ITERATION_STALL`.
pub const MAX_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// A leader whose lease has not been valid for this long steps down. Until then its clients wait.
pub const LAPSE: Duration = Duration::from_secs(1);
/// A leader whose disk has not responded for this long stops sending heartbeats.
pub const SYNC_STALL: Duration = Duration::from_millis(250);
/// A node whose loop has been in one iteration for this long counts as dead: above what the engine stalls under load.
pub const ITERATION_STALL: Duration = Duration::from_secs(10);
/// A gateway whose loop has waited this long for its disk ends its epoch. Its sessions end with that, so it waits longer than a leader.
pub const GATEWAY_STALL: Duration = Duration::from_secs(2);
/// A node that has not been heard for this long is not live.
pub const SILENCE: Duration = Duration::from_secs(1);
/// A connection that has shown no sign of carrying what is sent for this long is recreated.
pub const LINK_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for one that carries clients, whose transactions end with it.
pub const CLIENT_LINK_TIMEOUT: Duration = Duration::from_secs(8);
/// A leader steps down when voters that it needs have acknowledged its heartbeats and taken none of its entries for this long:
/// above `LINK_TIMEOUT`, since a new connection may help.
pub const REPLICATION_STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// It waits a second longer for each so many bytes that are not committed: a slow link is not a broken one.
pub const SLOWEST_LINK_BYTES: usize = 1 << 20;
/// A disk counts as full for this long after it has rejected something: above the pauses before it is retried.
pub const FULL_FOR: Duration = Duration::from_secs(1);
/// Time between the candidacies of two ranks: above what an election takes.
pub const RANK_DELAY: Duration = Duration::from_millis(80);
/// Pause before a candidate retries a pre-vote that got no response. A pre-vote writes nothing.
pub const PRE_VOTE_RETRY_INTERVAL: Duration = Duration::from_millis(40);
/// How long a node that has voted leaves the election alone; doubled with each that fails, up to three times.
pub const ELECTION: Duration = Duration::from_millis(250);
/// Extra campaign delay of a node that should not lead: it is draining, or has just stepped down.
pub const RELUCTANCE: Duration = Duration::from_millis(600);
/// How long that delay applies after a node has stepped down.
pub const RELUCTANT_FOR: Duration = Duration::from_secs(5);
/// The leader of the meta group steps down when it has not won all ranges by then.
pub const GATHER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a leader that hands over waits for a follower to hold all of its log.
pub const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a gateway waits to win a range.
pub const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the meta leader waits for a range that it reclaims from a gateway.
pub const RECALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two snapshots for one node.
pub const SNAPSHOT_PAUSE: Duration = Duration::from_millis(500);
/// Bytes of one chunk of a snapshot, in memory and on the wire.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
/// Timeout of a wait for a node to reach given applied indexes.
pub const REACH_TIMEOUT: Duration = Duration::from_secs(2);
/// A follower is in sync while it holds what was committed so many heartbeats ago: about what a commit would wait for it.
pub const IN_SYNC_HEARTBEATS: usize = 3;
/// A follower counts as caught up for this long after it was last in sync: one large commit or slow fsync changes nothing.
pub const CAUGHT_UP_FOR: Duration = Duration::from_secs(1);
/// Entries travel in messages of about this size, so that a follower on a slow link keeps acknowledging them.
pub const APPEND_MESSAGE_BYTES: usize = 256 << 10;
/// Bytes of log that are retained for a live follower. For a dead one, the log's own size is the bound.
pub const MAX_RETAINED_BYTES: u64 = 4 << 30;
/// Bytes of frames that wait to go to one node, and that wait for this node's loop: three of the largest entries.
pub const MAX_FRAME_QUEUE_BYTES: usize = 3 * MAX_BATCH_BYTES;
/// Nodes of a cluster, without the removed ones.
pub const MAX_MEMBERS: usize = 256;
/// A voter that has not been heard for this long loses its vote to a spare node, unless the node is configured otherwise.
pub const REPLACE_AFTER: Duration = Duration::from_secs(60);

/// How long a node tries to win a range that is assigned to it, and then again to commit its fence.
pub const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A placed range gets a new assignment when its leader has answered no proposal for this long.
pub const FORWARD_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a read or a proposal waits for a placed range that no node serves: above a failover.
pub const UNAVAILABLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A range that lacks a majority counts as unavailable sooner, because no election can help it. Until then its commits hold up the
/// readers of their indexes in other ranges too.
pub const LOST_MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a reader waits for one replica of a placed range, on this node or another, before it turns to the next one.
pub const REPLICA_WAIT: Duration = Duration::from_millis(250);

/// A replica that cannot apply its next entry for this long is replaced by a snapshot.
pub const BLOCKED_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the meta leader tells each node who is live, and which assignments it should have.
pub const SURVEY_INTERVAL: Duration = Duration::from_secs(1);

/// The next survey comes this soon while a node or a range is new: about what a commit would wait for a follower that is in sync.
pub const EARLY_SURVEY_INTERVAL: Duration = Duration::from_millis(300);

/// Another voter must reach the majorities of more placed ranges for this long before the meta leader hands over to it. When a node
/// returns, its links to the others do not all come back at once.
pub const BETTER_CONNECTED_FOR: Duration = Duration::from_millis(800);

/// How long a report on the replicas of a placed range counts, so that one lost report changes nothing.
pub const PROGRESS_LIFETIME: Duration = Duration::from_secs(3);

/// Entries that a learner may lack when it gets its vote.
pub const MAX_PROMOTION_LAG: u64 = 256;

/// Bytes a second at which a node fetches the snapshots of placed ranges, unless it is configured otherwise.
pub const SNAPSHOT_RATE: u64 = 64 << 20;
