//! Flash of the journal, as C functions of the firmware.

use core::ffi::{c_int, c_void};

use weft_client::tiny::journal::{Geometry, JournalError, JournalFlash};

/// NOR flash. Each function receives `context` unchanged, and returns 0 on success.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct WeftJournalFlash {
    /// Any pointer, or null.
    pub context: *mut c_void,
    /// Reads `count` bytes.
    pub read: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            offset: u32,
            bytes: *mut u8,
            count: usize,
        ) -> c_int,
    >,
    /// Writes `count` erased bytes durably.
    pub write: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            offset: u32,
            bytes: *const u8,
            count: usize,
        ) -> c_int,
    >,
    /// Erases the page that begins at `offset`.
    pub erase: Option<unsafe extern "C" fn(context: *mut c_void, offset: u32) -> c_int>,
    /// Number of pages.
    pub pages: u32,
    /// Unit of erasing, in bytes.
    pub page_bytes: u32,
    /// Unit of writing, in bytes.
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
