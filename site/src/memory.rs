//! Memory of a site's process, which shares a small machine and sees little traffic.

/// Asks the system for small pages. The allocator would otherwise take huge ones, of which each
/// idle thread keeps its own: with them, a site of 30 sensors needs almost three times the memory.
pub fn use_small_pages() {
    // A system that refuses this only costs memory.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
