//! Tests of the public interface.

#![cfg(test)]

mod chains;
mod documents;
mod doubts;
mod events;
mod files;
mod identifiers;
mod meaning;
mod memory;
mod model;
mod queries;
mod random;
mod restated;
mod rules;
