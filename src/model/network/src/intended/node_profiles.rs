//! Adds access profiles to a network that no impairment file describes.

use std::collections::BTreeMap;

use super::{AccessProfile, ImpairmentFileErrorKind, IntendedNetwork};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;
use longhaul_shaping::{AccessLink, QueueConfig};

impl IntendedNetwork {
    /// Gives nodes their profiles, like `profile` under `nodes` in a file. The network must have no
    /// rules for services.
    pub fn with_access_profiles(
        mut self,
        profiles: &BTreeMap<NodeIndex, AccessProfile>,
    ) -> Result<Self, ImpairmentFileErrorKind> {
        let nodes = self.matrix.len();
        let mut delays = self.matrix.delays().to_vec();
        for (&node, &profile) in profiles {
            let [up, down] = profile.rates().map(|rate| AccessLink {
                rate,
                queue: QueueConfig::DEFAULT,
            });
            self.downlinks.insert(node, down);
            self.profiles
                .insert(self.matrix.names()[node].clone(), profile);
            let peers = (0..nodes).filter(|peer| *peer != node);
            for (from, to) in peers.flat_map(|peer| [(node, peer), (peer, node)]) {
                let mut path = self.path_intent(from, to);
                let added = profile.one_way().as_nanos();
                path.all.delay = Delay::from_nanos(path.all.delay.as_nanos().saturating_add(added));
                profile.disturb(&mut path.all);
                if from == node {
                    path.all.uplink = Some(up);
                }
                delays[from * nodes + to] = path.all.delay;
                self.paths.insert((from, to), path);
            }
        }
        self.set_matrix(delays)?;
        Ok(self)
    }
}
