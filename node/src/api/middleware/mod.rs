//! Layers around each handler: CORS, then the guard, then access control.

pub(crate) mod access;
pub(super) mod classes;
pub(super) mod cors;
pub(super) mod guard;
