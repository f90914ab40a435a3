//! Layers around each handler: CORS, then the guard, then access control.

pub(super) mod access;
pub(super) mod classes;
pub(super) mod cors;
pub(super) mod guard;
