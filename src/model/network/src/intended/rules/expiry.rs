//! The ends of temporary rules. Each agent ends them by itself, so the version stays the same.

use super::link_rules::LinkRules;
use super::{Expiry, Rules};
use longhaul_shaping::Topology;

impl Rules {
    /// Returns the end of each temporary rule.
    pub fn expiries(&self) -> impl Iterator<Item = Expiry> {
        let settings = self.settings.iter().map(|setting| setting.until);
        let cuts = self.cuts.iter().map(|cut| cut.until);
        settings.chain(cuts).flatten().chain(self.links.expiries())
    }

    pub fn next_expiry(&self) -> Option<Expiry> {
        self.expiries().min()
    }

    pub fn last_expiry(&self) -> Option<Expiry> {
        self.expiries().max()
    }

    /// Removes the rules that have ended by `now`. `topology` has the links of the base.
    pub fn expire(&mut self, now: Expiry, topology: Option<&Topology>) {
        self.end_rules(|until| until <= now, topology);
    }

    /// Removes the rules whose end `is_due`.
    pub fn end_rules(&mut self, is_due: impl Fn(Expiry) -> bool, topology: Option<&Topology>) {
        self.settings
            .retain(|setting| !setting.until.is_some_and(&is_due));
        self.cuts.retain(|cut| !cut.until.is_some_and(&is_due));
        self.links.expire(is_due, topology);
    }

    /// Makes routes take notice of the failure or repair of these links.
    pub fn converge(&mut self, links: &[String]) {
        self.links.converge(links);
    }

    /// Returns the time at which the agents remove the applied network.
    pub const fn network_end(&self) -> Option<Expiry> {
        self.network_end
    }

    /// Keeps only the rules that outlast the applied network: those of paths with their own end.
    pub fn end_network(&mut self) {
        self.settings.retain(|setting| setting.until.is_some());
        self.cuts.retain(|cut| cut.until.is_some());
        self.links = LinkRules::default();
        self.profiles.clear();
        self.network_end = None;
        self.refresh = None;
        self.is_standalone = true;
    }
}
