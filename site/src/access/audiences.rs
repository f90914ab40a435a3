//! Audiences of the site's own routes: each is a purpose, and the principals to which it is open.
//!
//! Refusals and the manual name the subject. What is open to a role is open to the higher ones.

use weft_routes::{
    Audience,
    Principal::{Buyer, CodeHolder, Guest, Hook, Operator, Outsider, Owner, Viewer},
};

pub(crate) const AUTHORITY: Audience =
    Audience { subject: "the site's certificate authority", open_to: &[Outsider] };

pub(crate) const OWN_PAYMENTS: Audience = Audience {
    subject: "a buyer's own payments in one commit, with an account token",
    open_to: &[Buyer],
};

pub(crate) const ENTRY: Audience =
    Audience { subject: "logging in and joining", open_to: &[CodeHolder] };

pub(crate) const GUESTS: Audience =
    Audience { subject: "the readings and commands of a link", open_to: &[Guest] };

pub(crate) const VIEWING: Audience = Audience {
    subject: "status, members, devices, private readings, received shares, alarms and reports",
    open_to: &[Viewer],
};

pub(crate) const JOURNAL: Audience = Audience {
    subject: "the journal; only an owner gets its entries about money, members and logins",
    open_to: &[Viewer],
};

pub(crate) const INCIDENTS: Audience =
    Audience { subject: "incidents, and their acknowledgement", open_to: &[Viewer] };

pub(crate) const STAMPS: Audience =
    Audience { subject: "the stored time stamps", open_to: &[Viewer] };

pub(crate) const NOTES: Audience = Audience { subject: "notes on devices", open_to: &[Operator] };

pub(crate) const OPERATING: Audience = Audience {
    subject: "sending commands, and changing alarm rules and receivers",
    open_to: &[Operator],
};

pub(crate) const DESCRIBING: Audience = Audience {
    subject: "describing values; those of a stream that is for sale need an owner",
    open_to: &[Operator],
};

pub(crate) const DEVICES: Audience = Audience {
    subject: "adding and removing devices, within the limits of an operator",
    open_to: &[Operator],
};

pub(crate) const CREDITING: Audience =
    Audience { subject: "crediting a customer's payment", open_to: &[Hook, Owner] };

pub(crate) const TIME_ZONE: Audience = Audience { subject: "the time zone", open_to: &[Owner] };

pub(crate) const MONEY: Audience = Audience { subject: "money and keys", open_to: &[Owner] };

pub(crate) const TOP_UPS: Audience =
    Audience { subject: "the payment hook, and the top-ups that wait", open_to: &[Owner] };

pub(crate) const IMPORTS: Audience =
    Audience { subject: "importing readings, which passes quotas and alarms", open_to: &[Owner] };

pub(crate) const SHARING: Audience = Audience { subject: "shares and sales", open_to: &[Owner] };

pub(crate) const REPORT_SCHEDULES: Audience = Audience {
    subject: "scheduled reports, which take readings out of the site for good",
    open_to: &[Owner],
};

pub(crate) const MEMBERS: Audience =
    Audience { subject: "changing members and validators", open_to: &[Owner] };

pub(crate) const CREDENTIALS: Audience =
    Audience { subject: "logins and other credentials", open_to: &[Owner] };

pub(crate) const CLOCK: Audience =
    Audience { subject: "the confirmation of the clock", open_to: &[Owner] };

pub(crate) const STAMPING: Audience =
    Audience { subject: "the time-stamp authority, and requests to it", open_to: &[Owner] };

pub(crate) const BACKUPS: Audience = Audience { subject: "backups", open_to: &[Owner] };

pub(crate) const RENEWAL: Audience =
    Audience { subject: "the renewal of secrets", open_to: &[Owner] };
