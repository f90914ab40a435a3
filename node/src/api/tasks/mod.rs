//! Background tasks that submit transactions as the handlers do.

pub(crate) mod first_upgrade;
pub(crate) mod reattach;
