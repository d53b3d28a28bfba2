//! Replaces the matrix of a testbed on the nodes that answer, and leaves its rules in force.

use std::time::{Duration, SystemTime};

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::port::{UnresolvedDelays, this_command};
use crate::real_delays::RealDelays;
use crate::refresh::RefreshOutcome;
use crate::transaction::{MatrixRefresh, RuleEditOutcome, refuse_replay};
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_network::intended::{IntendedNetwork, NameScope, Rules};

/// The token under which refreshes hold remote nodes together. The nodes' lock orders them.
const SHARED_TOKEN: &str = "refresh";

impl ConnectedTestbed {
    /// Gives the nodes the network `intended`, which is `delays` matched to them, for the time
    /// `stay`. Fails with [`ErrorKind::Held`](crate::ErrorKind::Held) while another command holds
    /// the nodes, they play a timeline, or they have another's matrix.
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

        // These steps come before the claim, which stops the process that follows containers.
        let survey = self.survey()?;
        refuse_replay(&self.identity, self.testbed.statuses()?.iter().flatten())?;
        let owner = MatrixOwner::this_command(&delays.place, true);
        self.take_over(owner.clone(), Some(&matrix.rows))?;
        let mut holder = this_command("apply --refresh");
        if !self.facts.is_local {
            SHARED_TOKEN.clone_into(&mut holder.token);
        }
        self.claim_to_detach(&holder)?;
        self.fit_tcp_buffers(intended)?;

        let edit = if self.has_real_network() {
            // Another refresh must not add delays while the hosts' own latency is measured, and may
            // have brought its matrix since the first check.
            self.testbed.reserve()?;
            let edit = self
                .take_over(owner, Some(&matrix.rows))
                .and_then(|_| RealDelays::record(self))
                .and_then(|()| self.replace_matrix(delays, &matrix));
            self.testbed.release();
            edit?
        } else {
            self.replace_matrix(delays, &matrix)?
        };

        let mut outcome = RefreshOutcome::new(self.identity.clone(), &edit, self.scope());
        outcome.miss(survey.absent.into_iter().chain(survey.stopped));
        outcome.until = stay.map(|stay| SystemTime::now() + stay);
        let states = (0..self.nodes().len()).map(|node| self.testbed.state(node).connectivity);
        outcome.connectivity = self.names().into_iter().zip(states).collect();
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
