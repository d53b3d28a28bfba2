//! Keeps a host's settings between commands, and ends its delays on time.

use std::time::Duration;

use super::{AgentDaemon, PendingRequest};
use crate::host_protocol::{HostSettings, MemberStatus, ROUTED_INTERFACES};
use crate::kernel_node::{sender_time, uptime};
use crate::lease::LeaseTime;
use crate::peer_routes::{Destinations, RouteError};
use crate::protocol::{Request, Response};
use longhaul_network::intended::{Expiry, NodeRules};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl AgentDaemon<'_> {
    pub(super) fn is_member(&mut self) -> bool {
        self.host.settings().membership.is_some()
    }

    /// Takes the settings from the intent of `request`, and returns those for the worker. The keeper
    /// stores them apart from the desired state, as a failed request may have changed them too.
    pub(super) fn take_settings(
        &mut self,
        request: &mut Request,
    ) -> Result<Option<Box<HostSettings>>, RouteError> {
        if let Some(settings) = request.intent_mut().and_then(|intent| intent.host.take()) {
            let is_dry_run = settings.membership.is_none();
            return Ok(Some(Box::new(self.configure(*settings, is_dry_run))));
        }
        if self.config.interface != ROUTED_INTERFACES || self.is_member() {
            return Ok(None);
        }

        let (destinations, is_addition) = match &*request {
            Request::Apply { intent, .. } | Request::Compare { intent, .. } => {
                (Destinations::of_intent(intent), intent.follows_timeline)
            }
            Request::Replay(order) => (Destinations::of_replay(order), false),
            _ => return Ok(None),
        };
        let mut settings = destinations.routes()?.settings;
        settings.is_addition = is_addition;
        if destinations.is_empty() && self.reconciler.desired.is_some() {
            settings = self.host.settings().clone();
        }
        let is_dry_run = matches!(request, Request::Compare { .. });
        Ok(Some(Box::new(self.configure(settings, is_dry_run))))
    }

    /// Stores new settings, and returns those for the worker.
    fn configure(&mut self, mut settings: HostSettings, is_dry_run: bool) -> HostSettings {
        let has_delays = self.reconciler.desired.is_some();
        if has_delays && settings.is_addition {
            settings.add(self.host.settings());
        }
        // A dry run must not disturb another command.
        if !is_dry_run || !(has_delays || self.leases.has_holder()) {
            let has_other_interfaces = settings.interfaces != self.host.settings().interfaces;
            *self.host.settings() = settings;
            if has_other_interfaces {
                self.reconciler.interface_index = self.host.index();
            }
        }
        self.host.settings().clone()
    }

    pub(super) fn add_member_status(&mut self, response: &mut Response) {
        let end = self
            .leases
            .detached_until()
            .filter(|_| !self.leases.has_holder());
        let left = end.and_then(|end| end.checked_sub(self.now()));
        let settings = self.host.settings();
        let end_ms = left.map(|left| Expiry::at(sender_time(settings).time() + left).0);
        if self.reconciler.desired.is_some()
            && settings.membership.is_some()
            && let Response::Status(status) = response
        {
            status.member = Some(MemberStatus {
                settings: settings.clone(),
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
        // A worker that lacks the intent does not know its rules.
        if self.reconciler.missing().is_some() && self.postpone_end(now) {
            return false;
        }
        if self.is_member() {
            self.send(PendingRequest::EndNetwork, Request::EndNetwork);
        } else if self.leases.wanted(now) {
            self.send(PendingRequest::EndNetwork, Request::Clear);
        } else {
            return false;
        }
        true
    }

    /// Schedules another attempt to end the network, if clearing the node would end a rule early.
    fn postpone_end(&mut self, now: LeaseTime) -> bool {
        let has_rules = self.is_member() && self.host.timer().last() > Some(uptime());
        if has_rules {
            self.leases.keep_rules_until(now + RETRY_INTERVAL);
        }
        has_rules
    }

    /// Fixes the ends of new rules, so that a new worker keeps to the same times.
    pub(super) fn note_ends(&mut self, rules: &NodeRules) {
        let rules = Some(rules.clone());
        let now = sender_time(self.host.settings());
        *self.host.timer() = self.host.timer().with_rules(rules, now, uptime());
    }

    pub(super) fn handle_network_end(&mut self, response: Response, now: LeaseTime) {
        match response {
            Response::HandedOver {
                wanted: Some(rules),
                seconds: Some(seconds),
            } => {
                self.reconciler.applied(*rules);
                self.leases
                    .keep_rules_until(now + Duration::from_secs(seconds));
            }
            Response::HandedOver { .. } | Response::Cleared { .. } => {
                self.reconciler.desired = None;
            }
            _ if self.postpone_end(now) => self.reconciler.needs_check = true,
            _ => {
                self.reconciler.desired = None;
                self.clear_without_worker();
            }
        }
        for session in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.close_if_answered(session);
        }
    }
}
