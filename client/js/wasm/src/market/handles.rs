//! Handles: the numbers by which a caller names its state machines.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{Answer, json::Argument};

/// The machines of one kind. No handle is used twice.
pub(super) struct Handles<T> {
    machines: BTreeMap<u64, Box<T>>,
    count: u64,
}

impl<T> Handles<T> {
    pub(super) const fn new() -> Self {
        Self { machines: BTreeMap::new(), count: 0 }
    }

    pub(super) fn insert(&mut self, machine: T) -> Value {
        self.count += 1;
        self.machines.insert(self.count, Box::new(machine));
        self.count.into()
    }

    pub(super) fn find(&mut self, handle: u64) -> Answer<&mut T> {
        Ok(self.machines.get_mut(&handle).ok_or("unknown handle")?)
    }

    pub(super) fn remove(&mut self, handle: Argument<'_>) -> Answer {
        self.machines.remove(&handle.number()?);
        Ok(Value::Null)
    }
}
