//! Injected bugs for the tests to find: a checker that has never caught anything proves nothing. `testing::injected_bugs` injects one of
//! them at a time and demands that random transactions show it, `testing::rules` that a script does; those of a cluster are
//! listed in docs/internals/debugging.md. Outside of the tests none of them exists: there `InjectedBug::has` is `false`, always.

/// Each variant disables one safeguard, in the order in which a transaction meets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A transaction does not see what it wrote itself.
    OwnWritesUnseen,
    /// Above READ COMMITTED each statement has a snapshot of its own.
    SnapshotMoves,
    /// A point read does not wait for a commit below its snapshot.
    ReadsPassCommits,
    /// Nor does a scan.
    ScansPassCommits,
    /// A reader of the change log does not wait for the latches of pending heads.
    PendingHeadsPassed,
    /// A snapshot steps below a commit in progress instead of waiting for it.
    SnapshotStepsBack,
    /// The row cache keeps a row that a commit has replaced.
    StaleRows,
    /// A scan fills its cache though it has passed versions above its snapshot.
    OldRowsCached,
    /// The same though a committed large transaction has yet to bring its rows.
    UnresolvedRowsUncached,
    /// What came after a savepoint stays.
    SavepointsKeepWrites,
    /// What a transaction has read since a savepoint is forgotten with it.
    RollbackForgetsReads,
    /// An index is built before the transactions that do not know it have ended.
    WritersNotAwaited,
    /// Two commits of a key that is not their first one do not exclude each other.
    OneLatch,
    /// A row may be replaced that is newer than the snapshot.
    SnapshotUnchecked,
    /// Nor may one under READ COMMITTED.
    ReadCommittedFails,
    /// A key that has to be new may be taken.
    TakenKeysUnchecked,
    /// Locks are believed: that the rows written did not change meanwhile is not checked.
    LocksBelieved,
    /// The same for locked rows that are not written.
    OtherLocksBelieved,
    /// A leader proposes a part without checking the rows that its commit refers to.
    ReferencesBelieved,
    /// That nobody has written into a span is not checked.
    SpansUnchecked,
    /// SERIALIZABLE does not validate what it read.
    ReadsForgotten,
    /// Validation looks at a key before a commit below it has ended.
    ValidationHurries,
    /// A commit may land below a read that has been served.
    HighWaterIgnored,
    /// A commit takes another timestamp when it has validated what it read.
    TimestampMoves,
    /// A commit is seen when it is in transit to the log.
    SeenBeforeDurable,
    /// All keys go to one range if the first and the last one lie there.
    MiddleKeysMisrouted,
    /// A part of a parallel commit counts before the others are there.
    PartsShowEarly,
    /// Readers wait until the locks of a parallel commit are gone, though it has happened.
    CommittedLocksBlock,
    /// The locks of a parallel commit go while its record still says "staged".
    LocksGoFirst,
    /// The record of a commit that does not happen goes before what the commit has written.
    RecordGoesFirst,
    /// So do its locks.
    LocksGoBeforeVersions,
    /// What it has written is deleted, though older versions may have gone for it.
    TakenBackVanishes,
    /// A staged commit counts whether or not all its parts are there.
    IntentsUncounted,
    /// A committed large transaction is not seen before it is resolved.
    LargeUnseen,
    /// The row cache outlives the commit of a large transaction.
    LargeKeepsCache,
    /// A large transaction lets small ones commit its keys while it validates.
    LargeUnfenced,
    /// A large transaction commits whatever the others did.
    LargeUnchecked,
    /// What a large transaction spilled before a rollback to a savepoint counts.
    LargeRollsNothingBack,
    /// Old versions go while somebody reads them.
    PinsIgnored,
    /// The spans of versions in transit to the data space are not exempt from the safe point.
    UnmovedIgnored,
    /// The safe point stands still while a range is unavailable.
    GcWaitsForLostRanges,
    /// A commit waits until its shard of the change log has merged into its range, which needs every replica.
    ShardsAwaitMerges,
    /// A reader of the change log needs the shards of all databases.
    StreamsWaitForLostRanges,
    /// A new leader looks for the spill areas of lost transactions when its own have begun.
    LeftoversSoughtLate,
    /// A prepared transaction comes back without the locks of its tables.
    RestoredWithoutTables,
    /// What a replica remembers does not hear of the batches that it applies.
    ReplicaNotNotified,
    /// A replica knows only of changes since its start, and takes all snapshots without one for the same.
    ReplicaStartsInformed,
    /// A statement takes its node's snapshot for ranges that other nodes lead.
    StaleSnapshots,
    /// A gateway that another one asks for a fresh snapshot closes that one's own.
    DirectSnapshotsStale,
    /// Such ranges are read without a word from their leaders.
    RemoteRangesUnclosed,
    /// A commit, or a range that leaves, does not recall the read leases of its indexes.
    LeasesNotRecalled,
    /// The coordinator of a commit latches its keys only on its own node.
    LeadersNotLatched,
    /// Readers pass a commit whose timestamp is on its way.
    UnstampedCommitsPassed,
    /// A part counts as written when its leader has died.
    LostPartsCount,
    /// A range leaves a node that is still committing there.
    MovesWithoutDraining,
    /// Its row locks do not go with it.
    LocksStayBehind,
    /// Nor do the latches of the commits that are writing there.
    LatchesStayBehind,
    /// A reader does not look for latches again when a range has arrived.
    ArrivingLatchesMissed,
    /// A gateway's SERIALIZABLE commit passes the reads that prepared transactions have reserved.
    ReservedReadsUnchecked,
    /// A prepared transaction has its row locks only at the meta leader.
    PreparedLocksStayHome,
    /// A gateway lets small commits write the keys of a large one.
    GatewaysUnfenced,
    /// A large transaction takes its timestamp before the gateways make their readers wait.
    LargeUnrequested,
    /// A replica keeps its cached rows when it gets spilled writes after their commit.
    LateSpillsKeepCache,
    /// A gateway stops reading a spill area before it has the moved writes.
    RetiredUnreached,
    /// A leader takes entries for a spill area that has been removed.
    LateSpillsTaken,
    /// A gateway may read an index before it has the entries of its backfill.
    IngestsUnreached,
    /// A coordinator queues at all participants at once.
    LatchesAwaitedAtOnce,
    /// A participant shows its part as soon as it is applied.
    PartsUnlatchThemselves,
    /// A commit takes its timestamp from a request that had left before it came.
    LateRequestsJoin,
    /// A session answers its client before other nodes have released its locks.
    UnlocksNotAwaited,
    /// A gateway takes parts and cleanup from an epoch that has ended.
    EpochNotFenced,
    /// A new leader serves the parts of an ended epoch before they are decided.
    OrphansNotLatched,
    /// The meta leader does not hear of a failed link between two gateways.
    LostLinksUnreported,
    /// A gateway's ranges and locks are taken while it may still answer clients.
    EpochNotWaitedOut,
    /// Nobody looks for deadlocks over several nodes.
    DeadlocksStayLocal,
    /// A gateway resumes its epoch without the locks of its sessions.
    LocksEndWithTheirTerm,
    /// A new meta leader serves before the gateways have resumed.
    EpochsNotAwaited,
    /// An epoch whose locks have gone to others can resume under the next meta leader.
    EndOfEpochUnstored,
    /// A gateway keeps read leases that the next meta leader does not know of.
    ReadLeasesOutliveTheirTerm,
    /// A new meta leader removes the spill areas of transactions that go on.
    OpenSpillAreasRemoved,
    /// A commit that a failover has interrupted is sent again, whether or not it has happened.
    CommitsInDoubtRepeated,
    /// A gateway that cannot apply keeps its epoch.
    SickGatewayRenews,
}

/// The injected bug of a node, if there is one.
#[derive(Default)]
pub(crate) struct InjectedBug {
    #[cfg(test)]
    bug: parking_lot::Mutex<Option<Bug>>,
    /// The next thread that comes to a `preemption_point` calls this.
    #[cfg(test)]
    preemption: parking_lot::Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl InjectedBug {
    #[cfg(not(test))]
    #[inline(always)]
    pub(crate) fn has(&self, _: Bug) -> bool {
        false
    }

    #[cfg(test)]
    pub(crate) fn has(&self, bug: Bug) -> bool {
        *self.bug.lock() == Some(bug)
    }

    #[cfg(test)]
    pub(crate) fn inject(&self, bug: Option<Bug>) {
        *self.bug.lock() = bug;
    }

    /// A test can stop a thread here with `preempt`.
    #[inline(always)]
    pub(crate) fn preemption_point(&self) {
        #[cfg(test)]
        {
            let stop = self.preemption.lock().take();
            if let Some(stop) = stop {
                stop();
            }
        }
    }

    /// Runs `work` on another thread up to its first `preemption_point`, then `meanwhile`, and then the rest of `work`.
    #[cfg(test)]
    pub(crate) fn preempt<T: Send>(&self, work: impl FnOnce() -> T + Send, meanwhile: impl FnOnce()) -> T {
        use std::sync::mpsc::sync_channel;
        let ((stop, stopped), (resume, resumed)) = (sync_channel(1), sync_channel::<()>(1));
        *self.preemption.lock() = Some(Box::new(move || _ = (stop.send(()), resumed.recv())));
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| (work(), self.preemption.lock().take()).0);
            stopped.recv().expect("the work comes to a preemption point");
            meanwhile();
            drop(resume);
            thread.join().expect("the work does not panic")
        })
    }
}
