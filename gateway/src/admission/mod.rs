//! Admission of devices by their state on the ledger: logins, and blocks of claimed devices.

pub(crate) mod ledger;
pub(crate) mod login;
