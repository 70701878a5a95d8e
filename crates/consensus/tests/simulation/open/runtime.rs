//! A single-threaded runtime for openraft, with a manual clock and seeded random numbers.
//!
//! Each task belongs to a node, its *owner*, and a spawned task has the same owner as its parent.
//! When a node crashes, all of its tasks are dropped.

use crate::environment::Id;
use foldhash::fast::FixedState;
use rand::rngs::StdRng;
use rand::{RngCore as _, SeedableRng as _};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tachometer::{Clock as _, ManualClock};
use tokio::sync::oneshot;

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
/// The IDs of the tasks that are ready to be polled.
type Queue = Arc<Mutex<VecDeque<u64>>>;

struct Task {
    owner: Id,
    future: Boxed<()>,
    waker: Waker,
}

struct Executor {
    clock: ManualClock,
    random: StdRng,
    tasks: HashMap<u64, Task, FixedState>,
    woken: Queue,
    /// The wakers of sleeping tasks, by the deadline and sequence number of their [`Sleep`].
    timers: BTreeMap<(Duration, u64), Waker>,
    /// The nodes whose tasks do not run, each with the tasks that have been woken meanwhile.
    held: BTreeMap<Id, Vec<u64>>,
    /// The owner of the running task.
    owner: Id,
    /// The last number that was given to a task (as its ID) or to a timer.
    sequence: u64,
}

thread_local!(static EXECUTOR: RefCell<Option<Executor>> = const { RefCell::new(None) });

fn with_executor<T>(action: impl FnOnce(&mut Executor) -> T) -> T {
    EXECUTOR.with_borrow_mut(|executor| action(executor.as_mut().expect("the runtime has started")))
}

/// Adds the ID of a task to the queue of woken tasks.
struct TaskWaker(Queue, u64);

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.lock().unwrap().push_back(self.1);
    }
}

/// Installs a new executor on the calling thread.
pub fn start(clock: &ManualClock, seed: u64) {
    let (clock, random) = (clock.clone(), StdRng::seed_from_u64(seed));
    let (tasks, woken, timers, held) = Default::default();
    EXECUTOR.set(Some(Executor {
        clock,
        random,
        tasks,
        woken,
        timers,
        held,
        owner: 0,
        sequence: 0,
    }));
}

/// Returns the time since the start of the run.
pub fn now() -> Duration {
    with_executor(|executor| executor.clock.elapsed())
}

/// Spawns a task that belongs to the node `owner`. The receiver gets the task's output, or an error
/// if the node crashes first.
pub fn spawn_on<T: Send + 'static>(
    owner: Id,
    task: impl Future<Output = T> + Send + 'static,
) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    let future = Box::pin(async move { drop(sender.send(task.await)) });
    with_executor(|executor| {
        executor.sequence += 1;
        let waker = Waker::from(Arc::new(TaskWaker(executor.woken.clone(), executor.sequence)));
        executor.tasks.insert(executor.sequence, Task { owner, future, waker });
        executor.woken.lock().unwrap().push_back(executor.sequence);
    });
    receiver
}

/// Drops all tasks of `node`.
pub fn crash(node: Id) {
    let tasks: BTreeMap<_, _> =
        with_executor(|executor| executor.tasks.extract_if(|_, task| task.owner == node).collect());
    // Drop the tasks outside the borrow, because their destructors use the executor.
    drop(tasks);
}

/// Keeps the tasks of `node` from running, or lets them run again.
pub fn hold(node: Id, is_held: bool) {
    with_executor(|executor| {
        if is_held {
            executor.held.entry(node).or_default();
        } else if let Some(tasks) = executor.held.remove(&node) {
            executor.woken.lock().unwrap().extend(tasks);
        }
    });
}

/// Runs all tasks up to and including the time `end`.
pub fn run_until(end: Duration) {
    let woken = with_executor(|executor| executor.woken.clone());
    loop {
        let next = woken.lock().unwrap().pop_front();
        if let Some(id) = next {
            let Some(mut task) = with_executor(|executor| executor.tasks.remove(&id)) else {
                continue;
            };
            let is_held = with_executor(|executor| {
                executor.owner = task.owner;
                executor.held.get_mut(&task.owner).map(|tasks| tasks.push(id)).is_some()
            });
            if is_held
                || task.future.as_mut().poll(&mut Context::from_waker(&task.waker)).is_pending()
            {
                with_executor(|executor| executor.tasks.insert(id, task));
            }
            continue;
        }
        // No task is ready. Advance the clock to the next timer, but no further than `end`.
        let timer = with_executor(|executor| {
            let timer = executor.timers.first_entry().filter(|timer| timer.key().0 <= end);
            let until = timer.as_ref().map_or(end, |timer| timer.key().0);
            executor.clock.advance(until.saturating_sub(executor.clock.elapsed()));
            timer.map(|timer| timer.remove())
        });
        let Some(waker) = timer else { return };
        waker.wake();
    }
}

/// A timer: its deadline, and a sequence number that orders equal deadlines.
pub struct Sleep(Duration, u64);

pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(Instant::now() + duration)
}

fn sleep_until(deadline: Instant) -> Sleep {
    with_executor(|executor| {
        executor.sequence += 1;
        Sleep(deadline.0.saturating_sub(ORIGIN), executor.sequence)
    })
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if now() >= self.0 {
            return Poll::Ready(());
        }
        with_executor(|executor| executor.timers.insert((self.0, self.1), context.waker().clone()));
        Poll::Pending
    }
}

/// The [`Instant`] at which a run starts. It is not zero, because openraft subtracts durations from
/// the current instant, which must not underflow.
const ORIGIN: Duration = Duration::from_secs(1 << 20);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(Duration);

impl Instant {
    fn now() -> Instant {
        Instant(ORIGIN + now())
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, duration: Duration) -> Instant {
        Instant(self.0 + duration)
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    fn sub(self, duration: Duration) -> Instant {
        Instant(self.0 - duration)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Instant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

/// A future that fails if the timer expires before the inner future completes.
pub struct Timeout<F>(Pin<Box<F>>, Sleep);

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.0.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(&mut self.1).poll(context).map(|()| Err("timed out")),
        }
    }
}

pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    Timeout(Box::pin(future), sleep(duration))
}

fn next_seed() -> u64 {
    with_executor(|executor| executor.random.next_u64())
}

/// The type through which openraft uses this runtime.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Simulated;

impl openraft::Instant for Instant {
    fn now() -> Instant {
        Instant::now()
    }
}

impl openraft_0_10::Instant for Instant {
    fn now() -> Instant {
        Instant::now()
    }

    fn checked_add(&self, duration: Duration) -> Option<Instant> {
        self.0.checked_add(duration).map(Instant)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Instant> {
        self.0.checked_sub(duration).map(Instant)
    }
}

/// Implements the runtime of one version of openraft. The items in braces are those that differ
/// between versions.
macro_rules! implement_runtime {
    ($library:ident { $($item:tt)* }) => {
        impl $library::AsyncRuntime for Simulated {
            type JoinError = oneshot::error::RecvError;
            type JoinHandle<T: $library::OptionalSend + 'static> = oneshot::Receiver<T>;
            type Sleep = Sleep;
            type Instant = Instant;
            type TimeoutError = &'static str;
            type Timeout<R, T: Future<Output = R> + $library::OptionalSend> = Timeout<T>;

            fn spawn<T>(future: T) -> oneshot::Receiver<T::Output>
            where
                T: Future + $library::OptionalSend + 'static,
                T::Output: $library::OptionalSend + 'static,
            {
                spawn_on(with_executor(|executor| executor.owner), future)
            }

            fn sleep(duration: Duration) -> Sleep {
                sleep(duration)
            }

            fn sleep_until(deadline: Instant) -> Sleep {
                sleep_until(deadline)
            }

            fn timeout<R, F: Future<Output = R> + $library::OptionalSend>(duration: Duration, future: F) -> Timeout<F> {
                timeout(duration, future)
            }

            fn timeout_at<R, F: Future<Output = R> + $library::OptionalSend>(deadline: Instant, future: F) -> Timeout<F> {
                Timeout(Box::pin(future), sleep_until(deadline))
            }

            fn is_panic(_: &Self::JoinError) -> bool {
                false
            }

            $($item)*
        }
    };
}

implement_runtime!(openraft {
    type ThreadLocalRng = StdRng;
    type OneshotSender<T: openraft::OptionalSend> = <openraft::TokioRuntime as openraft::AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiverError = oneshot::error::RecvError;
    type OneshotReceiver<T: openraft::OptionalSend> = oneshot::Receiver<T>;

    fn thread_rng() -> StdRng {
        StdRng::seed_from_u64(next_seed())
    }

    fn oneshot<T: openraft::OptionalSend>() -> (Self::OneshotSender<T>, oneshot::Receiver<T>) {
        <openraft::TokioRuntime as openraft::AsyncRuntime>::oneshot()
    }
});

// Reuse tokio's channels and mutex, which work without a tokio runtime.
implement_runtime!(openraft_0_10 {
    type ThreadLocalRng = rand_0_10::rngs::StdRng;
    type Mpsc = <openraft_0_10::TokioRuntime as openraft_0_10::AsyncRuntime>::Mpsc;
    type Watch = <openraft_0_10::TokioRuntime as openraft_0_10::AsyncRuntime>::Watch;
    type Oneshot = <openraft_0_10::TokioRuntime as openraft_0_10::AsyncRuntime>::Oneshot;
    type Mutex<T: openraft_0_10::OptionalSend + 'static> = <openraft_0_10::TokioRuntime as openraft_0_10::AsyncRuntime>::Mutex<T>;

    fn thread_rng() -> Self::ThreadLocalRng {
        rand_0_10::SeedableRng::seed_from_u64(next_seed())
    }

    fn new(_threads: usize) -> Simulated {
        Simulated
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        unreachable!("the simulation runs its tasks with `run_until`")
    }
});
