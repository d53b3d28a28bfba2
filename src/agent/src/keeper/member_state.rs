//! What a keeper holds for absent commands: the host's settings, and the end of its delays.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use super::{AgentDaemon, PendingRequest};
use crate::host_protocol::{HostSettings, MemberStatus};
use crate::lease::LeaseTime;
use crate::protocol::{Request, Response};
use longhaul_network::intended::Expiry;

impl AgentDaemon<'_> {
    pub(super) fn is_member(&mut self) -> bool {
        self.host.settings().membership.is_some()
    }

    /// Stores new settings, and returns the request that passes them on to the worker.
    pub(super) fn configure(&mut self, mut settings: HostSettings) -> Value {
        let has_delays = self.reconciler.desired.is_some();
        if has_delays && settings.is_addition {
            settings.add(self.host.settings());
        }
        // A dry run must not disturb another command.
        if settings.membership.is_some() || !(has_delays || self.leases.has_holder()) {
            let has_other_interfaces = settings.interfaces != self.host.settings().interfaces;
            *self.host.settings() = settings;
            if has_other_interfaces {
                self.reconciler.interface_index = self.host.index();
            }
        }
        json!(Request::Configure(Box::new(self.host.settings().clone())))
    }

    pub(super) fn add_member_status(&mut self, response: &mut Value) {
        let end = self
            .leases
            .detached_until()
            .filter(|_| !self.leases.has_holder());
        let left = end.and_then(|end| end.checked_sub(self.now()));
        let settings = self.host.settings();
        let end_ms = left.map(|left| {
            Expiry::at(SystemTime::now() + left)
                .0
                .saturating_add_signed(settings.clock_lead_ms.saturating_neg())
        });
        if self.reconciler.desired.is_some()
            && let Some(membership) = &settings.membership
            && let Some(status) = response.get_mut("status")
        {
            status["member"] = json!(MemberStatus {
                membership: membership.clone(),
                interfaces: settings.interfaces.clone(),
                end_ms,
            });
        }
    }

    /// Ends delays that have no lease left, although observers or temporary rules may keep the
    /// keeper running. Returns `true` until that is done.
    pub(super) fn end_unleased_delays(&mut self, now: LeaseTime) -> bool {
        if self
            .pending
            .values()
            .any(|pending| *pending == PendingRequest::EndNetwork)
        {
            return true;
        }
        if self.reconciler.desired.is_none() || self.leases.keeps_delays(now) {
            return false;
        }
        if self.is_member() {
            self.send(PendingRequest::EndNetwork, json!(Request::EndNetwork));
        } else if self.leases.wanted(now) {
            self.send(PendingRequest::EndNetwork, json!(Request::Clear));
        } else {
            return false;
        }
        true
    }

    pub(super) fn handle_network_end(&mut self, response: Value, now: LeaseTime) {
        self.reconciler.desired = None;
        match longhaul_core::json::from_value(response) {
            Ok(Response::HandedOver {
                wanted: Some(rules),
                seconds: Some(seconds),
            }) => {
                self.reconciler.applied(json!(rules));
                self.leases
                    .keep_rules_until(now + Duration::from_secs(seconds));
            }
            Ok(Response::HandedOver { .. } | Response::Cleared { .. }) => {}
            _ => self.clear_without_worker(),
        }
        for session in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.close_if_answered(session);
        }
    }
}
