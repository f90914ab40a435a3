//! WebAssembly entry of the template `cold-chain`.
#![no_std]

use weft_templates::cold_chain::{describe_extended, extended_rule};

weft_module::module!(extended_rule, describe_extended);
