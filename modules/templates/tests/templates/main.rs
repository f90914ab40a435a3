//! Tests of the templates, natively and as compiled modules.
#![cfg(test)]

mod compiled;
mod descriptions;
mod models;
mod omissions;
mod vectors;
