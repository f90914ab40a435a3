//! Arena allocator over memory of the caller, installed for the duration of one check.
//!
//! Blocks are stacked. Only the top block is freed or grown in place, which covers the growing
//! lists and temporary encodings of a check.
//!
//! Invariant: no allocation outlives [`with_memory`], and nothing allocates outside of it. A failed
//! allocation cannot be reported, so callers require enough memory for the worst input beforehand.

#[cfg(target_has_atomic = "ptr")]
use core::sync::atomic::AtomicPtr;
use core::{
    alloc::{GlobalAlloc, Layout},
    ffi::c_int,
    ptr,
    sync::atomic::{AtomicUsize, Ordering},
};

#[cfg(not(target_has_atomic = "ptr"))]
use portable_atomic::AtomicPtr;

use super::error::WEFT_BUSY;

/// Sizes are multiples of this, so that no padding separates a block from the one below.
pub(super) const ALIGNMENT: usize = 8;

/// The allocator that a program without a heap installs. Allocates only during a check.
pub struct ArenaAllocator;

static ARENA: Arena = Arena {
    base: AtomicPtr::new(ptr::null_mut()),
    capacity: AtomicUsize::new(0),
    used: AtomicUsize::new(0),
};

/// `base` is also the lock: null while no check runs. Only its holder uses the other fields.
struct Arena {
    base: AtomicPtr<u8>,
    capacity: AtomicUsize,
    used: AtomicUsize,
}

/// Runs `check` with all its allocations in `memory`.
///
/// # Safety
///
/// `check` stores no value that owns an allocation.
pub(super) unsafe fn with_memory(
    memory: &mut [u8],
    check: impl FnOnce() -> Result<(), c_int>,
) -> Result<(), c_int> {
    let capacity = memory.len();
    let base = memory.as_mut_ptr();
    let free = ptr::null_mut();
    let locked = ARENA.base.compare_exchange(free, base, Ordering::Acquire, Ordering::Relaxed);
    locked.map_err(|_| WEFT_BUSY)?;
    ARENA.capacity.store(capacity, Ordering::Relaxed);
    ARENA.used.store(0, Ordering::Relaxed);
    let result = check();
    ARENA.capacity.store(0, Ordering::Relaxed);
    ARENA.base.store(free, Ordering::Release);
    result
}

impl Arena {
    /// Makes `size` bytes at the offset `start` the top block. Null if they do not fit.
    fn place(&self, start: usize, size: usize) -> *mut u8 {
        let end = start.saturating_add(size.next_multiple_of(ALIGNMENT));
        if end > self.capacity.load(Ordering::Relaxed) {
            return ptr::null_mut();
        }
        self.used.store(end, Ordering::Relaxed);
        self.base.load(Ordering::Relaxed).wrapping_add(start)
    }

    /// The offset of `block`, if it is the top block.
    fn top_offset(&self, block: *mut u8, layout: Layout) -> Option<usize> {
        let start = block.addr() - self.base.load(Ordering::Relaxed).addr();
        let end = start + layout.size().next_multiple_of(ALIGNMENT);
        (end == self.used.load(Ordering::Relaxed)).then_some(start)
    }
}

// SAFETY: each block lies within the memory, is aligned, and overlaps no other live block. Only the
// thread that holds the lock allocates.
unsafe impl GlobalAlloc for ArenaAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let used = ARENA.used.load(Ordering::Relaxed);
        let top = ARENA.base.load(Ordering::Relaxed).wrapping_add(used);
        ARENA.place(used.saturating_add(top.align_offset(layout.align())), layout.size())
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if let Some(start) = ARENA.top_offset(block, layout) {
            ARENA.used.store(start, Ordering::Relaxed);
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if let Some(start) = ARENA.top_offset(block, layout) {
            return ARENA.place(start, size);
        }
        // SAFETY: the caller promises a valid size for this alignment.
        let moved = unsafe { self.alloc(Layout::from_size_align_unchecked(size, layout.align())) };
        if !moved.is_null() {
            // SAFETY: both blocks are live and distinct, and have at least this size.
            unsafe { ptr::copy_nonoverlapping(block, moved, layout.size().min(size)) };
        }
        moved
    }
}
