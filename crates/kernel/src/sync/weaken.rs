//! Mutation testing for the loom models: breaks one step of a protocol on purpose, to show that a
//! model detects the bug.
//!
//! A model that passes proves little until the same model fails on broken code. Each step that a
//! protocol depends on is a [`Site`]. To *weaken* a site is to skip the step, or to make its
//! ordering relaxed. A mutation test in `loom-tests` weakens one site and expects the model to
//! fail. In a real build every function here is a constant that the optimizer removes.
//!
//! The [crate documentation](crate) defines the terms that the sites use.

use super::Ordering;

/// An ordering, a fence or another step that a protocol depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(tachometer_loom), allow(dead_code))]
pub enum Site {
    /// Nothing is weakened.
    None,
    /// The cut's half of the asymmetric barrier.
    HeavyBarrier,
    /// The fence between the flip and the wait.
    FlipFence,
    /// Closing the gates before the flip.
    CloseGates,
    /// Keeping the gates closed throughout an epoch that the cut will end without the heavy
    /// barrier.
    KeepClosed,
    /// The release store that ends an update or a group.
    Leave,
    /// Checking that the epoch is unchanged after a thread has entered its buffer by the slow path.
    Recheck,
    /// The release store that returns a drained buffer to its thread.
    FreeBuffer,
    /// The release and acquire by which a shard passes to another thread.
    HandOver,
    /// The release that links a new shard into the list.
    Register,
    /// Checking that the epoch is unchanged after a shardless writer has entered it.
    ShardlessRecheck,
    /// The release by which a shardless writer leaves.
    ShardlessLeave,
    /// The dirty mark from which the cut finds the scalars that changed.
    Mark,
    /// The release store that publishes journal entries.
    JournalHead,
    /// The release store that frees journal entries.
    JournalTail,
    /// The release that publishes a histogram's newly allocated descriptor or block of buckets.
    BlockPublish,
    /// Saving a gauge's value before the first write of a new epoch.
    SaveGauge,
    /// Amending the saved value of a gauge for a staged group that is closing.
    AmendGauge,
    /// Reporting a group that was open across a flip.
    ReportTorn,
    /// Staging the groups that open during a cut.
    Stage,
    /// Allocating a large staging log for a thread whose group was too large to be staged.
    LargeStaging,
    /// Adding to a float cell of a shared buffer in one atomic step.
    SharedFloat,
    /// Reading the buffers that earlier cuts could not drain.
    EarlierBuffers,
    /// Undoing the deltas that an earlier cut added provisionally from undrained buffers.
    RollBack,
    /// Adding the deltas of float cells provisionally, like those of other counters.
    PeekFloat,
    /// Adding all values that were read from journals before a cut ends.
    Flush,
    /// Updating both the current and the saved counts of a histogram when another histogram is
    /// merged into it. After an incomplete cut, the next cut restores the saved counts.
    MergeSaved,
    /// Discarding the buckets that threads keep for a histogram whose slot is freed.
    DiscardBuckets,
    /// Making a drained bucket that has a split refuse values again.
    CloseSplit,
    /// The extra flip by which a cut reaches a shared buffer that an earlier cut could not drain.
    SharedPending,
    /// Revoking a lease.
    Lease,
    /// The release that publishes an entry of a lookup table.
    TablePublish,
    /// Checking that a counter's version is unchanged after reading the counter directly, outside a
    /// cut.
    ReadVersion,
    /// The release and acquire by which a new snapshot is published.
    Publish,
    /// Taking the lock between publishing a snapshot and waking its waiters.
    WakeLock,
    /// The release store that gives a handle its slot.
    BindingPublish,
    /// The acquire load by which an update learns its slot.
    BindingLoad,
    /// The release store that publishes a record of a ring.
    RingPublish,
    /// The fence before a ring's writer reuses a slot.
    RingReuse,
    /// The release store that raises the limit of a running clock.
    RunningLimit,
    /// The release store of a published word.
    PublishedStore,
    /// The fence before a record's words are replaced.
    RecordFence,
    /// The release store of a record's key.
    RecordPublish,
    /// Leaving a record alone while another thread writes it.
    RecordClaim,
    /// Keeping earlier numbers in their records when the slots grow.
    RecordsKept,
    /// The release store that publishes a grown value.
    GrowingPublish,
    /// Taking a busy clock back from the thread that it was lent to.
    BusyTakeBack,
    /// Numbering the loans of a busy clock.
    BusyLoanNumber,
    /// Counting a waiting request in one atomic step.
    WaitingCount,
    /// The compare-and-swap by which an operation claims its slot.
    OperationClaim,
    /// The fence before a reader checks that a table of operations is idle.
    OperationFence,
    /// The bit that makes other readers read the slots during that check.
    OperationChecking,
    /// The release by which a thread drops a reference that it has taken itself.
    RefDropHere,
    /// The release by which a thread drops another thread's reference.
    RefDropElsewhere,
    /// Assigning only an entry without references to another key.
    RefIdle,
    /// The release store of an entry's new key.
    RefKey,
    /// Loading the dropped references before the taken ones.
    RefOrder,
    /// Checking that an entry still has its key after its counts were loaded.
    RefRecheck,
    /// Keeping a retired slot that has a reference.
    RefKeepsSlot,
    /// Retiring a slot only after the updates that may still take a reference to it.
    RefAfterLookup,
    /// Keeping a value that has a reference when its owner is dropped.
    RefKeepsValue,
    /// The release by which a thread lists a part of its shard in a roster.
    RosterListing,
    /// The release by which a thread closes its table of references.
    RefClose,
    /// Keeping a part that a thread has listed again while a cut checked it.
    RosterChecking,
    /// The release by which a cut removes a part from a roster.
    RosterRemoval,
    /// The release by which a cut reports that it has freed a batch of retired memory.
    BatchFreed,
    /// Ending a cohort only by a census that began after its batch was freed.
    CensusBatch,
    /// Keeping a closed cohort until a cut has waited for the requests that are joining it.
    CohortBatch,
    /// The swap that publishes the record of a slow operation.
    SlowestPublish,
    /// Advancing the interval number in the table of slowest operations, which keeps one interval's
    /// minimum duration from applying to the next.
    SlowestInterval,
    /// Keeping even an overdue thread from becoming busy while the gate is closed for a fork.
    ForkClosed,
    /// Letting a thread become busy after a fork has kept it waiting for long enough.
    ForkOverdue,
    /// The release by which a thread stops being busy.
    ForkLeave,
    /// The release that opens the gate after a fork.
    ForkOpen,
    /// The release by which a comparison of the clocks publishes its time after its lead.
    ComparedAt,
    /// The fence between recording a refused update and looking for its series again.
    RefusalFence,
    /// Leaving the count alone when a refused guard ends that a clearing has forgotten.
    RefusalUncount,
    /// The mark that tells a refusal that its series is being created.
    CreationMark,
    /// The fence between storing that mark and reading the records of refusals.
    CreationFence,
    /// The release and acquire by which clearing that mark publishes the series.
    CreationEnd,
    /// Keeping a refused addition that has made a series NaN from cancelling a later one.
    SpoiledChange,
    /// Keeping a refused guard from subtracting from a series that was created after a clearing.
    HeirGeneration,
    /// Keeping a refused guard from subtracting from the second series of its life.
    HeirTickets,
    /// Noting that the heir of a live guard may have been pruned.
    HeirPruned,
}

#[cfg(tachometer_loom)]
thread_local! {
    static WEAKENED_SITE: std::cell::Cell<Site> = const { std::cell::Cell::new(Site::None) };
}

/// Weakens one site for the models that this thread runs from now on. Loom runs all threads of a
/// model on the calling thread.
#[cfg(tachometer_loom)]
pub fn set(site: Site) {
    WEAKENED_SITE.set(site);
}

/// Whether `site` is to be weakened now.
#[inline(always)]
pub(crate) fn is_weakened(site: Site) -> bool {
    #[cfg(tachometer_loom)]
    return WEAKENED_SITE.get() == site;
    #[cfg(not(tachometer_loom))]
    {
        let _ = site;
        false
    }
}

/// The ordering `strong`, or `Relaxed` if a mutation test has weakened `site`.
#[inline(always)]
pub(crate) fn order(site: Site, strong: Ordering) -> Ordering {
    if is_weakened(site) { Ordering::Relaxed } else { strong }
}
