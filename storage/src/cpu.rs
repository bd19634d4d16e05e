//! Hints to the scheduler and the processor.

use std::sync::LazyLock;

/// How far a thread yields to clients. It still uses every idle core.
#[derive(Clone, Copy, Debug)]
pub enum Background {
    /// A quarter of a core that a normal thread wants too, for work whose backlog slows reads.
    Steady = 5,
    /// A tenth. With less, a thread that is interrupted inside the store's short locks would keep commits waiting for long.
    Spare = 10,
}

impl Background {
    /// Puts the calling thread below the process's first one, for good. Only Linux keeps a nice value for each thread.
    pub fn enter(self) {
        if let Err(error) = crate::os::lower_thread_priority(self as i32) {
            static WARNED: std::sync::Once = std::sync::Once::new();
            WARNED
                .call_once(|| tracing::warn!(%error, "background work runs at the priority of transactions"));
        }
    }
}

/// How many threads share one step of a load: one a core, up to where its sequential steps dominate.
pub fn load_threads() -> usize {
    static CORES: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    (*CORES).min(8)
}

/// The first of these bytes will be read soon.
#[inline]
pub fn prefetch(bytes: &[u8]) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: every such processor has the instruction, and it accesses no memory as far as the program can tell.
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(bytes.as_ptr().cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    std::hint::black_box(bytes.first().copied());
}
