//! Login log: tells the operator why a device was refused, which its client must not learn.
//!
//! Invariant: the log gets no text of the client except the name of a known device, because each
//! field of CONNECT can hold a token.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_registry::DeviceName;

use crate::device::DeviceDirectory;

/// Time in which a warning is not repeated.
const PERIOD: Duration = Duration::from_secs(60);

/// Maximum warnings in one period, for all connections together.
const WARNINGS_MAX: usize = 16;

/// The recent warnings of a broker, with their times.
#[derive(Default)]
pub(super) struct LoginLog(Mutex<BTreeMap<RefusedLogin, Instant>>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RefusedLogin {
    device: Option<DeviceName>,
    cause: &'static str,
}

impl LoginLog {
    pub(super) fn warn(&self, devices: &DeviceDirectory, user: &str, password: &[u8]) {
        self.log(&RefusedLogin::examine(devices, user, password));
    }

    pub(super) fn warn_insecure(&self) {
        let cause = "the client is outside of the site's networks; it needs the port with TLS, or \
                     the setting access.plain";
        self.log(&RefusedLogin { device: None, cause });
    }

    fn log(&self, login: &RefusedLogin) {
        if self.admit(login, Instant::now()) {
            let device = login.device.as_ref().map(DeviceName::as_str);
            tracing::warn!(device, cause = login.cause, "MQTT login refused");
        }
    }

    fn admit(&self, login: &RefusedLogin, now: Instant) -> bool {
        let mut recent = self.0.lock();
        recent.retain(|_, time| now.duration_since(*time) < PERIOD);
        let is_due = recent.len() < WARNINGS_MAX && !recent.contains_key(login);
        if is_due {
            recent.insert(login.clone(), now);
        }
        is_due
    }
}

impl RefusedLogin {
    fn examine(devices: &DeviceDirectory, user: &str, password: &[u8]) -> Self {
        if let Some(device) = devices.token_owner(user.as_bytes()) {
            let cause = "the token is in the user name; send the name of the device as user name, \
                         and the token as password";
            return Self { device: Some(device), cause };
        }
        let named = user.parse::<DeviceName>().ok().filter(|name| devices.device(name).is_some());
        let cause = match &named {
            None => "the user name is not that of a device; see `weft device list`",
            Some(name) if !devices.is_enabled(name) => "the device is disabled or blocked",
            Some(_) => "the password is not the current token; `weft device token` makes a new one",
        };
        Self { device: named.or_else(|| devices.token_owner(password)), cause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retrying_device_hides_no_other_and_all_share_one_limit() {
        let log = LoginLog::default();
        let start = Instant::now();
        let admit = |number: u32, now| {
            let device = format!("probe-{number}").parse().ok();
            log.admit(&RefusedLogin { device, cause: "wrong token" }, now)
        };
        assert!(admit(0, start));
        assert!(!admit(0, start + PERIOD / 2));
        assert_eq!((1..100).filter(|number| admit(*number, start)).count(), WARNINGS_MAX - 1);
        assert!(admit(0, start + PERIOD));
    }
}
