//! `perPacket: false` for a whole network.

use super::IntendedNetwork;

impl IntendedNetwork {
    /// Returns `true` if any path has `perPacket: false`.
    pub fn has_whole_segments(&self) -> bool {
        self.paths.values().any(|path| path.all.whole_segments)
    }

    /// Sets `perPacket: false` wherever it is unset and makes a difference.
    pub fn default_to_whole_segments(&mut self) {
        for path in self.paths.values_mut() {
            let services = path.ports.iter_mut().map(|(_, impairment)| impairment);
            for impairment in services.chain([&mut path.all]) {
                impairment.whole_segments |= impairment.splits_on_hit();
            }
        }
    }
}
