//! WebAssembly entry of the template `shock`.
#![no_std]

use weft_templates::shock::{describe_extended, extended_rule};

weft_module::module!(extended_rule, describe_extended);
