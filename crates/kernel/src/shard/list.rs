//! All shards of the process, and how one goes from thread to thread.
//!
//! A list that only grows: a thread that records for the first time takes a free shard, or reserves one and links it in
//! front. At its end it marks the shard free, counts and all: the next thread goes on counting in the same cells, so no
//! step exists in which a count could be folded twice or lost, and memory is bounded by the largest number of threads
//! that were alive at once.
//!
//! Without locks, so that a forked child can use it whatever the parent's other threads were doing.

use super::arena::{Arena, Cells};
use super::sizes::seal_arena_bytes;
use crate::limits::FRUGAL_SHARDS;
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicPtr, AtomicU32, Ordering};

/// In the place of an owner.
const FREE: u32 = 0;

/// A shard's place in the list. Never freed.
#[derive(Debug)]
pub struct Node {
    pub arena: Arena,
    /// Position in order of creation, from zero: the cutter keeps notes by it.
    pub id: usize,
    /// The number that the system gave the thread which owns it, or which ended with a group open.
    owner: AtomicU32,
    next: *const Node,
}

// SAFETY: `next` is written before the node is linked and never after; the nodes it leads to are never freed.
unsafe impl Sync for Node {}
// SAFETY: as above.
unsafe impl Send for Node {}

impl Node {
    /// The shard's cells.
    pub fn cells(&self) -> Cells {
        self.arena.cells
    }

    fn claim(&self, thread: u32) -> bool {
        // Acquire on success, partner `release`: takes over the cells from the thread that ended. The relaxed look
        // first spares the exchange where it must fail.
        self.owner.load(Ordering::Relaxed) == FREE
            && self
                .owner
                .compare_exchange(
                    FREE,
                    thread,
                    order(Site::HandOver, Ordering::Acquire),
                    Ordering::Relaxed,
                )
                .is_ok()
    }

    /// Marks the shard free for the next thread. The owner calls it, outside any entry, and never touches it again.
    pub fn release(&self) {
        // Release, partner `claim`: hands the cells over.
        self.owner.store(FREE, order(Site::HandOver, Ordering::Release));
    }

    /// The number that the system gave the thread which owns the shard; zero if it is free.
    pub fn owner(&self) -> u32 {
        // Relaxed: only told.
        self.owner.load(Ordering::Relaxed)
    }

    /// Whether a thread owns the shard now.
    pub fn is_taken(&self) -> bool {
        self.owner() != FREE
    }
}

/// The list.
#[derive(Debug)]
pub struct List {
    head: AtomicPtr<Node>,
}

impl List {
    #[cfg(not(tachometer_loom))]
    pub const fn new() -> Self {
        List { head: AtomicPtr::new(std::ptr::null_mut()) }
    }

    #[cfg(tachometer_loom)]
    pub fn new() -> Self {
        List { head: AtomicPtr::new(std::ptr::null_mut()) }
    }

    /// A shard for the calling thread: a free one, or a new one; `None` at the limit or without memory.
    pub(crate) fn take(&self, limit: usize) -> Option<&'static Node> {
        let thread = thread_number();
        self.iter().find(|node| node.claim(thread)).or_else(|| self.link(thread, limit))
    }

    fn link(&self, thread: u32, limit: usize) -> Option<&'static Node> {
        let shards = self.len();
        if shards >= limit {
            return None;
        }
        let arena = Arena::reserve(seal_arena_bytes(), 1)?;
        if shards >= FRUGAL_SHARDS && !arena.open_whole() {
            return None;
        }
        let owner = AtomicU32::new(thread);
        let node = Box::leak(Box::new(Node { arena, id: 0, owner, next: std::ptr::null() }));
        // Acquire, partner the exchange below in another thread: the node's id is read.
        let mut head = self.head.load(Ordering::Acquire);
        loop {
            node.next = head;
            // SAFETY: null, or a linked node (acquire above and below), which is initialised and never freed.
            node.id = unsafe { head.as_ref() }.map_or(0, |newest| newest.id + 1);
            if node.id >= limit {
                // Others came first: the reservation stays behind, address space without memory, once for such a race.
                return None;
            }
            let linked = self.head.compare_exchange(
                head,
                node,
                // Release, partner `iter`: publishes the node. That it comes before the thread's first load of the
                // epoch (claim 5 of the protocol) is the business of the barrier in that first `entry::enter`.
                order(Site::Register, Ordering::Release),
                Ordering::Acquire,
            );
            match linked {
                Ok(_) => return Some(node),
                Err(other) => head = other,
            }
        }
    }

    /// How many shards there are.
    pub fn len(&self) -> usize {
        self.iter().next().map_or(0, |newest| newest.id + 1)
    }

    /// All shards, newest first.
    pub fn iter(&self) -> impl Iterator<Item = &'static Node> + use<> {
        // Acquire, partner `link`: the nodes behind the head are initialised. Each head's exchange read the one before
        // it, and nodes are immutable once linked, so the whole chain is covered by release sequences.
        let mut next = self.head.load(Ordering::Acquire) as *const Node;
        std::iter::from_fn(move || {
            // SAFETY: null, or a linked node, which is initialised (acquire above) and never freed.
            let node = unsafe { next.as_ref() }?;
            next = node.next;
            Some(node)
        })
    }

    /// In a forked child: every shard but the calling thread's belonged to a thread that is not here, and that one has another number.
    #[cfg(not(tachometer_loom))]
    pub(crate) fn free_all_but(&self, mine: Option<&'static Node>) {
        self.iter().for_each(Node::release);
        if let Some(own) = mine {
            // Relaxed: one thread.
            own.owner.store(thread_number(), Ordering::Relaxed);
        }
    }
}

/// The number that the system gave the calling thread; never zero.
fn thread_number() -> u32 {
    #[cfg(target_os = "linux")]
    // SAFETY: it takes nothing.
    return unsafe { libc::syscall(libc::SYS_gettid) } as u32;
    #[cfg(not(target_os = "linux"))]
    1
}
