//! The tasks of a process. They run one poll after the other, and end with the process.
//!
//! The seed picks the next task from the *set* of those that are woken. The order of the wakeups must not count: tokio's `watch`
//! wakes its receivers in an order that differs from thread to thread.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use cluster::{Node, NodeId};
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::channels::Sockets;
use crate::processors::Work;
use crate::world::{Due, MS, Pid, Verdict, World};

/// So many polls at one instant are a loop that never waits.
const MAX_POLLS: u32 = 100_000;

/// Makes the first task of a process.
pub type Program = Box<dyn Fn(Arc<Node>) -> BoxFuture<'static, ()>>;

type Woken = Arc<Mutex<BTreeSet<u64>>>;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Runtime>>> = const { RefCell::new(None) };
}

/// What tasks ask of their process; it holds the requests until the world takes them.
#[derive(Default)]
pub struct Runtime {
    spawned: Mutex<Vec<BoxFuture<'static, ()>>>,
    sleeps: Mutex<Vec<(Duration, oneshot::Sender<()>)>>,
    statements: AtomicU64,
    pub(crate) sockets: Sockets,
}

/// Restores the runtime that was current before, also after a panic.
struct Entered(Option<Arc<Runtime>>);

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

impl Runtime {
    /// That of the simulated process whose code is running.
    pub fn current() -> Option<Arc<Runtime>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Runs code as part of this process.
    pub fn enter<T>(self: &Arc<Self>, code: impl FnOnce() -> T) -> T {
        let _entered = Entered(CURRENT.replace(Some(self.clone())));
        code()
    }

    pub fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.spawned.lock().push(task);
    }

    /// Charges the process for the SQL that a real node would run.
    pub fn note_statement(&self) {
        self.statements.fetch_add(1, Relaxed);
    }

    /// Ends when the host's clock has advanced so far.
    pub fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send + use<> {
        let (alarm, rung) = oneshot::channel();
        self.sleeps.lock().push((time, alarm));
        rung.map(drop)
    }
}

struct TaskWaker(Woken, u64);

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.0.lock().insert(self.1);
    }
}

#[derive(Default)]
pub struct Tasks {
    pub runtime: Arc<Runtime>,
    /// How many sleeps they have begun.
    pub sleeps: usize,
    running: BTreeMap<u64, (BoxFuture<'static, ()>, Waker)>,
    woken: Woken,
    last: u64,
}

impl Tasks {
    /// Those that can go on, new ones included.
    fn runnable(&mut self) -> Vec<u64> {
        let mut woken = self.woken.lock();
        for task in self.runtime.spawned.lock().drain(..) {
            self.last += 1;
            self.running.insert(self.last, (task, Arc::new(TaskWaker(self.woken.clone(), self.last)).into()));
            woken.insert(self.last);
        }
        woken.retain(|id| self.running.contains_key(id));
        woken.iter().copied().collect()
    }

    fn poll(&mut self, id: u64) {
        let (task, waker) = self.running.get_mut(&id).expect("it is runnable");
        if self.runtime.enter(|| task.poll_unpin(&mut Context::from_waker(waker))).is_ready() {
            self.runtime.enter(|| self.running.remove(&id).map(drop));
        }
    }
}

impl Drop for Tasks {
    /// What is dropped may spawn more, which never runs.
    fn drop(&mut self) {
        self.runtime.clone().enter(|| {
            self.runtime.sockets.close_all();
            while !self.runnable().is_empty() || !self.running.is_empty() {
                self.running.clear();
            }
        });
    }
}

impl World {
    /// Polls tasks until all of them wait.
    pub fn run_tasks(&mut self) -> Verdict {
        if self.program.is_none() {
            return Ok(());
        }
        if self.processors.is_timed {
            self.send_envelopes();
        }
        for _ in 0..MAX_POLLS {
            let awake = self.processes().filter(|process| {
                process.paused_until <= self.now && self.processors.busy_for(process.pid.node, self.now) == 0
            });
            let mut has_run = false;
            for pid in Vec::from_iter(awake.map(|process| process.pid)) {
                self.wake_loop(pid)?;
                self.set_alarms(pid);
                self.connect(pid);
                has_run |= self.run_task(pid);
            }
            if !self.processors.is_timed || !has_run {
                self.send_envelopes();
            }
            if !has_run {
                self.close_rounds();
                return Ok(());
            }
        }
        Err("some task never waits".to_owned())
    }

    /// Runs a future as a task of a node, for so long at most; `None`: it still waits. It is polled only during this call.
    pub fn run_future<T>(
        &mut self,
        node: NodeId,
        micros: u64,
        mut future: Pin<&mut impl Future<Output = T>>,
    ) -> Verdict<Option<T>> {
        let process = self.host(node).process.as_ref().ok_or("the node is down")?;
        let (pid, runtime, until) = (process.pid, process.tasks.runtime.clone(), self.now + micros);
        let woken = Woken::default();
        let waker = Waker::from(Arc::new(TaskWaker(woken.clone(), 0)));
        waker.wake_by_ref();
        loop {
            let now = self.now;
            if self.process(pid).is_some_and(|it| it.paused_until <= now) && woken.lock().remove(&0) {
                let poll = runtime.enter(|| future.as_mut().poll(&mut Context::from_waker(&waker)));
                self.run_tasks()?;
                if let Poll::Ready(output) = poll {
                    return Ok(Some(output));
                }
            } else if !self.step(until)? {
                return Ok(None);
            }
        }
    }

    /// `false`: none can go on.
    fn run_task(&mut self, pid: Pid) -> bool {
        let runnable = self.process(pid).map(|process| process.tasks.runnable()).unwrap_or_default();
        let Some(id) = self.pick(&runnable) else { return false };
        let is_delayed = self.chance(self.task_delays);
        let tasks = &mut self.process(pid).expect("it has a task").tasks;
        tasks.woken.lock().remove(&id);
        if is_delayed {
            let waker = tasks.running[&id].1.clone();
            self.within(10..3 * MS, Due::Wake(waker));
        } else {
            tasks.poll(id);
        }
        true
    }

    fn set_alarms(&mut self, pid: Pid) {
        let Some(process) = self.process(pid) else { return };
        let sleeps = std::mem::take(&mut *process.tasks.runtime.sleeps.lock());
        process.tasks.sleeps += sleeps.len();
        let statements = process.tasks.runtime.statements.swap(0, Relaxed);
        if statements > 0 {
            self.processors.charge(pid.node, Work::Statement, statements);
        }
        for (time, alarm) in sleeps {
            let micros = time.as_micros() as u64 * 1000 / self.host(pid.node).rate + 2;
            self.after(micros, Due::Alarm(alarm));
        }
    }
}
