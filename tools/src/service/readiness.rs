//! Readiness: tells systemd that a start has succeeded, so that `systemctl start` can report a
//! failed one.
//!
//! A service is ready once its files and ports are open. It does not wait for peers, because the
//! validators of a network would then wait for each other.

use crate::output::Output;

/// Does nothing unless a unit with `Type=notify` runs this process.
#[cfg(target_os = "linux")]
pub(crate) fn report(output: Output) {
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        output.note(&format!(
            "warning: cannot report the start to the service manager: {error}; check NOTIFY_SOCKET"
        ));
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) const fn report(_: Output) {}
