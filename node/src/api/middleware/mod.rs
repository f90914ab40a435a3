//! Layers around each handler: CORS, then the guard, access control, and the end of a rest.

pub(crate) mod access;
pub(super) mod classes;
pub(super) mod cors;
pub(super) mod guard;
pub(crate) mod rest;
