//! `perPacket: false` for a whole network.

use super::IntendedNetwork;

impl IntendedNetwork {
    /// Returns `true` if any path has `perPacket: false`.
    pub fn has_whole_segments(&self) -> bool {
        self.paths.values().any(|path| path.all.whole_segments)
    }
}
