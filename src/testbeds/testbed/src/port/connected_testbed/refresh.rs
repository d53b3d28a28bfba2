//! Replaces the matrix of a testbed on the nodes that answer, and leaves its rules in force.

use std::time::Duration;

use super::ConnectedTestbed;
use super::leases::earliest_end;
use crate::TestbedError;
use crate::port::{UnresolvedDelays, this_command};
use crate::real_delays::RealDelays;
use crate::refresh::RefreshOutcome;
use crate::transaction::{MatrixRefresh, RuleEditOutcome, refuse_replay};
use longhaul_network::intended::{IntendedNetwork, NameScope, Rules};

/// The token under which refreshes hold remote nodes together. The nodes' lock orders them.
const SHARED_TOKEN: &str = "refresh";

impl ConnectedTestbed {
    /// Gives the nodes the network `intended`, which is `delays` matched to them, for the time
    /// `stay`. Fails with [`ErrorKind::Held`](crate::ErrorKind::Held) while another command holds
    /// the nodes, or they play a timeline.
    pub fn refresh(
        &mut self,
        delays: &UnresolvedDelays,
        intended: &IntendedNetwork,
        stay: Option<Duration>,
    ) -> Result<RefreshOutcome, TestbedError> {
        let names = NameScope::new(self.nodes(), intended.regions());
        let matrix = MatrixRefresh {
            rows: intended.to_rows(self.nodes()),
            backends: delays.backends.choices(&self.scope(), intended)?,
            definitions: Rules::for_file(intended, &names),
            stay,
        };

        // Both steps come before the claim, which stops the process that follows containers.
        let survey = self.survey()?;
        refuse_replay(&self.identity, self.testbed.statuses()?.iter().flatten())?;
        let mut holder = this_command("apply --refresh");
        if !self.facts.is_local {
            SHARED_TOKEN.clone_into(&mut holder.token);
        }
        self.claim_to_detach(&holder)?;

        let edit = if self.has_real_network() {
            // Another refresh must not add delays while the hosts' own latency is measured.
            self.testbed.reserve()?;
            let edit = RealDelays::record(self).and_then(|()| self.replace_matrix(delays, &matrix));
            self.testbed.release();
            edit?
        } else {
            self.replace_matrix(delays, &matrix)?
        };

        let mut outcome = RefreshOutcome::new(self.identity.clone(), &edit, self.scope());
        outcome.miss(survey.absent.into_iter().chain(survey.stopped));
        outcome.until = stay
            .map(|stay| earliest_end(&mut *self.testbed, stay))
            .transpose()?;
        Ok(outcome)
    }

    fn replace_matrix(
        &mut self,
        delays: &UnresolvedDelays,
        matrix: &MatrixRefresh,
    ) -> Result<RuleEditOutcome, TestbedError> {
        self.adapter
            .refresh(&mut *self.testbed, &self.identity, delays, matrix)
    }
}
