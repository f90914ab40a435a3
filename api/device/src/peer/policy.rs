//! Policy of a responder: the initiators and requests that it serves beyond the defaults.

use alloc::vec::Vec;

use weft_core::device::{Actions, Grant, Scope};

use super::Request;
use crate::offline::is_from_agreement;

/// The choices of a responder. The default serves Devices, and gives a tenant no command.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Policy {
    /// Whether an account that is no Device can make a request, with its state proof.
    pub plain_accounts: bool,
    /// Whether the responder reads ids of requests, so that rights cover [`Request::plain_name`].
    pub request_ids: bool,
    /// The commands that the Grant of an agreement covers. Its own scope has every name, also that
    /// of a command that sets a PIN.
    pub tenant_commands: Vec<Scope>,
}

impl Policy {
    pub(super) const DEFAULT: Self =
        Self { plain_accounts: false, request_ids: false, tenant_commands: Vec::new() };

    /// The name that a Grant must cover.
    pub(super) fn name_of<'a>(&self, request: &'a Request) -> &'a str {
        if self.request_ids { request.plain_name() } else { request.name.as_str() }
    }

    /// Whether `request` is outside of what the owner allows the holder of `grant` as a tenant.
    pub(super) fn excludes(&self, grant: &Grant, request: &Request) -> bool {
        let is_marked = |scope: &Scope| scope.matches(self.name_of(request));
        request.action.includes(Actions::COMMAND)
            && is_from_agreement(grant)
            && !self.tenant_commands.iter().any(is_marked)
    }
}
