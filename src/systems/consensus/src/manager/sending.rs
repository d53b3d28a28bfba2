//! Encodes and sends the packets of a manager.

use super::{DomainManager, ManagerOutput};
use crate::DomainIndex;
use crate::wire_format::ManagerPacket;

impl DomainManager {
    pub(super) fn send_all(&mut self, packet: &ManagerPacket, out: &mut Vec<ManagerOutput>) {
        let others = (0..self.round_trips.len()).filter(|domain| *domain != self.settings.own);
        for other in others.collect::<Vec<_>>() {
            self.send(other, packet, out);
        }
    }

    pub(super) fn send(
        &mut self,
        to: DomainIndex,
        packet: &ManagerPacket,
        out: &mut Vec<ManagerOutput>,
    ) {
        let datagrams = self.codec.encode(to, packet, &self.settings.domains);
        if datagrams.is_empty() {
            let name = &self.settings.domains.names[to];
            let message = format!(
                "the manager of {name} needs a snapshot to catch up, but its older version of \
                 longhaul cannot receive one; upgrade longhaul there"
            );
            self.warn(message, out);
        }
        out.extend(
            datagrams
                .into_iter()
                .map(|bytes| ManagerOutput::Send(to, bytes)),
        );
    }
}
