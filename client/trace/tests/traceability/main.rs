//! Tests of the public interface.

#![cfg(test)]

mod documents;
mod events;
mod files;
mod identifiers;
mod memory;
mod model;
mod queries;
mod random;
mod rules;
