//! Flash of the journal, as C functions of the firmware.

use core::ffi::{c_int, c_void};

use weft_client::tiny::journal::{Geometry, JournalError, JournalFlash};

/// NOR flash that belongs to the journal alone. Offsets count from its first page, and buffers are
/// aligned to 4. The functions return 0 on success. No byte is written twice between two erasures.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct WeftJournalFlash {
    /// Passed to each function unchanged.
    pub context: *mut c_void,
    /// Reads 16 bytes at a multiple of 16. A word that fails the error correction of the hardware
    /// may return an error or any bytes. Only its own content is lost.
    pub read: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            offset: u32,
            bytes: *mut u8,
            count: usize,
        ) -> c_int,
    >,
    /// Writes 16 bytes at a multiple of 16, or 32 at a multiple of 32 if `write_bytes` is 32.
    /// Returns once the bytes survive a power cut.
    pub write: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            offset: u32,
            bytes: *const u8,
            count: usize,
        ) -> c_int,
    >,
    /// Sets all bytes of the page that begins at `offset` to 0xff.
    pub erase: Option<unsafe extern "C" fn(context: *mut c_void, offset: u32) -> c_int>,
    /// Number of pages: 4 to 65,535, with less than 4 GiB in total.
    pub pages: u32,
    /// Unit of erasing: a multiple of 32, from 256 bytes to 512 KiB.
    pub page_bytes: u32,
    /// Unit of writing: 1, 2, 4, 8, 16 or 32.
    pub write_bytes: u32,
}

impl WeftJournalFlash {
    pub(super) const fn has_functions(&self) -> bool {
        self.read.is_some() && self.write.is_some() && self.erase.is_some()
    }
}

impl JournalFlash for WeftJournalFlash {
    fn geometry(&self) -> Geometry {
        Geometry::new(self.pages, self.page_bytes, self.write_bytes)
    }

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), JournalError> {
        let start = bytes.as_mut_ptr();
        let count = bytes.len();
        // SAFETY: the header requires a function with these arguments.
        check(self.read.map(|read| unsafe { read(self.context, offset, start, count) }))
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), JournalError> {
        let start = bytes.as_ptr();
        let count = bytes.len();
        // SAFETY: the header requires a function with these arguments.
        check(self.write.map(|write| unsafe { write(self.context, offset, start, count) }))
    }

    fn erase(&mut self, offset: u32) -> Result<(), JournalError> {
        // SAFETY: the header requires a function with these arguments.
        check(self.erase.map(|erase| unsafe { erase(self.context, offset) }))
    }
}

const fn check(status: Option<c_int>) -> Result<(), JournalError> {
    if matches!(status, Some(0)) { Ok(()) } else { Err(JournalError::Flash) }
}
