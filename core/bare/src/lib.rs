//! Build test: a program without std that links only `weft-core`.
//!
//! The program is never run. Its panic handler conflicts with that of std, so the compiler rejects
//! any dependency of `weft-core` that links std. `cargo xtask clippy` builds the program, and
//! verifies with the feature `std-on-purpose` that the conflict is detected.

#![no_std]

use core::alloc::{GlobalAlloc, Layout};
use core::panic::PanicInfo;
use core::ptr;
use core::sync::atomic::{AtomicUsize, Ordering};

// Named here, so that the feature `std-on-purpose` affects a library that is really linked.
use bytes as _;
use weft_core::codec::Decode as _;
use weft_core::committee::Committee;
use weft_core::keys::DeviceVerifier;
use weft_core::proof::Proof;
use weft_core::tx::{NetworkId, Transaction};

/// Decodes a transaction and writes its id to `id`. Returns whether decoding succeeded.
///
/// Links codec, digest and allocation like a device.
///
/// # Safety
///
/// `data` must be readable for `length` bytes, `id` writable for 32.
// SAFETY: no other symbol of this name exists in a program that holds nothing but this library.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_bare(data: *const u8, length: usize, id: *mut [u8; 32]) -> bool {
    // SAFETY: the caller promises so.
    let data = unsafe { core::slice::from_raw_parts(data, length) };
    let Ok(transaction) = Transaction::from_bytes(data) else {
        return false;
    };
    // SAFETY: the caller promises so.
    unsafe { id.write(*transaction.id().as_bytes()) };
    true
}

/// Verifies a proof file with a committee's keys.
///
/// # Safety
///
/// `proof` and `committee` must be readable for their lengths, `network` for 4 bytes.
// SAFETY: no other symbol of this name exists in a program that holds nothing but this library.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_bare_proof(
    proof: *const u8,
    proof_length: usize,
    committee: *const u8,
    committee_length: usize,
    network: *const [u8; 4],
) -> bool {
    // SAFETY: the caller promises so.
    let proof = unsafe { core::slice::from_raw_parts(proof, proof_length) };
    // SAFETY: the caller promises so.
    let committee = unsafe { core::slice::from_raw_parts(committee, committee_length) };
    // SAFETY: the caller promises so.
    let network = NetworkId(unsafe { *network });
    let (Ok(proof), Ok(committee)) = (Proof::from_bytes(proof), Committee::from_bytes(committee))
    else {
        return false;
    };
    proof.verify(&committee, network, &DeviceVerifier, None).is_ok()
}

#[panic_handler]
fn stop(_: &PanicInfo<'_>) -> ! {
    loop {
        core::hint::spin_loop();
    }
}

const HEAP_BYTES: usize = 64 * 1024;

/// Bump allocator over a fixed heap that never frees memory.
///
/// `alloc` needs a global allocator, whose interface is `unsafe`. This package is therefore
/// separate from `weft-core`, which forbids `unsafe`.
struct Bump {
    heap: core::cell::UnsafeCell<[u8; HEAP_BYTES]>,
    used: AtomicUsize,
}

// SAFETY: every byte of the heap is allocated once, by an atomic step, and has one owner.
unsafe impl Sync for Bump {}

// SAFETY: `alloc` returns null or exclusive memory of the requested size and alignment.
unsafe impl GlobalAlloc for Bump {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let base = self.heap.get().cast::<u8>();
        // The size plus the largest possible alignment gap.
        let Some(room) = layout.size().checked_add(layout.align()) else {
            return ptr::null_mut();
        };
        let take = |used: usize| used.checked_add(room).filter(|end| *end <= HEAP_BYTES);
        match self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, take) {
            Ok(start) => {
                let free = base.wrapping_add(start);
                free.wrapping_add(free.align_offset(layout.align()))
            }
            Err(_) => ptr::null_mut(),
        }
    }

    unsafe fn dealloc(&self, _: *mut u8, _: Layout) {}
}

#[global_allocator]
static HEAP: Bump =
    Bump { heap: core::cell::UnsafeCell::new([0; HEAP_BYTES]), used: AtomicUsize::new(0) };
