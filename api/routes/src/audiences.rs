//! Audiences of the routes of the node and the gateway, some of which the site shares.
//!
//! They apply at the ports of a site. A separate node or gateway checks only its own credentials.

use crate::{
    Audience,
    Principal::{
        Buyer, CommandSender, Device, FullReader, Inside, Local, Operator, Outsider, Owner,
        QueryHolder, Reader, Viewer,
    },
};

/// Probes that tell nothing about the site.
pub const HEALTH: Audience =
    Audience { subject: "health and descriptions of the API", open_to: &[Outsider] };

/// Pages, which fetch their data from other routes.
pub const PAGES: Audience = Audience {
    subject: "the pages of the console, of guests and of the explorer, without their data",
    open_to: &[Outsider],
};

/// What a page needs before anybody has logged in, also at the buyers' port.
pub const PAGE_FILES: Audience = Audience {
    subject: "the files of all pages, the genesis, and readiness",
    open_to: &[Outsider, Buyer],
};

/// What a buyer reads to pay for readings.
pub const PURCHASES: Audience = Audience {
    subject: "offers, balances, and the state of a purchase",
    open_to: &[Buyer, Local, Reader, Viewer],
};

/// The money that an account has locked.
pub const LOCKS: Audience = Audience {
    subject: "the bonds and deposits of an account; without a credential, those of the market",
    open_to: &[Buyer, Local, FullReader, Viewer],
};

/// The statement of an account.
pub const STATEMENTS: Audience = Audience {
    subject: "statements; a buyer gets only its own, with an account token",
    open_to: &[Buyer, FullReader, Owner],
};

/// Submissions to the ledger.
pub const POSTING: Audience = Audience {
    subject: "posting transactions; without a login, with a funded key and within a budget",
    open_to: &[Buyer, Local, Owner],
};

/// Objects that the caller must name.
pub const LEDGER_OBJECTS: Audience = Audience {
    subject: "single devices, Grants and modules on the ledger",
    open_to: &[Reader, Viewer],
};

/// Monitoring.
pub const METRICS: Audience = Audience {
    subject: "the clock, and metrics; without a credential, those name no device",
    open_to: &[Local, FullReader, Viewer],
};

/// Lists that show the size and the activity of a site.
pub const INVENTORY: Audience = Audience {
    subject: "peers, the recent throughput, and all devices and Grants",
    open_to: &[FullReader, Viewer],
};

/// Routes that check the key of the node or its market token.
pub const NODE_OPERATION: Audience = Audience {
    subject: "decisions of the node's operator, which also need the node's key or token",
    open_to: &[Local, Owner],
};

/// What a device sends and fetches.
pub const DEVICE_TRAFFIC: Audience = Audience {
    subject: "sending a device's readings, and taking its commands and receipts",
    open_to: &[Device],
};

/// What a device or its owner sends in the name of the device.
pub const PAIRING: Audience = Audience {
    subject: "pairing, and the supply-chain events of a device",
    open_to: &[Device, Inside, Owner],
};

/// The broker.
pub const MQTT: Audience = Audience {
    subject: "MQTT over WebSocket, with the rules of MQTT",
    open_to: &[Device, Reader, CommandSender],
};

/// Commands that their sender signs.
pub const GRANTED_COMMANDS: Audience =
    Audience { subject: "commands under a Grant", open_to: &[CommandSender] };

/// Queries of series.
pub const QUERIES: Audience =
    Audience { subject: "queries", open_to: &[QueryHolder, Reader, Viewer] };

/// Routes that the node limits to the streams of a token.
pub const READINGS: Audience =
    Audience { subject: "readings and their proofs", open_to: &[Reader, Viewer] };

/// Routes that show the content of all members.
pub const WHOLE_LEDGER: Audience = Audience {
    subject: "the rest of the ledger: transactions, statements and agreements",
    open_to: &[FullReader, Owner],
};

/// Reading the registry of the gateway.
pub const DEVICE_SETTINGS: Audience =
    Audience { subject: "the settings of devices", open_to: &[Inside, Viewer] };

/// Changing an entry in the registry of the gateway.
pub const DEVICE_CHANGES: Audience = Audience {
    subject: "changing a device, within the limits of an operator",
    open_to: &[Inside, Operator],
};

/// Adding an entry to the registry of the gateway.
pub const DEVICE_ADDITION: Audience =
    Audience { subject: "adding a device without an owner", open_to: &[Inside, Owner] };
