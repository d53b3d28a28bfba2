//! The kernel operations that the keeper (the agent's daemon) performs.

use std::io::BufReader;
use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixStream;

use super::kernel_node::{Exemptions, KernelNode, RuleTimer, links};
use crate::host_protocol::{HostSettings, ROUTED_INTERFACES};
use crate::keeper::{CleanupError, HostKernel};
use crate::privilege;
use crate::prober::{NodeProber, interrupt};
use crate::protocol::ALL_INTERFACES;
use crate::session::serve;
use longhaul_core::log::OrLog;
use longhaul_core::units::Delay;
use longhaul_measure::StopSignal;
use longhaul_shaping::{KernelCapabilities, Row};
use longhaul_tc::netlink::Connection;
use longhaul_tc::netlink::link::Link;
use longhaul_tc::netlink::link_monitor::LinkMonitor;
use longhaul_tc::{self as tc, InterimLine, KernelTc, TcError};

/// The network devices that longhaul creates. Like changes to the impaired interface, changes to
/// them can break the delays.
const OWN_DEVICES: [&str; 2] = ["lh0", "lh1"];

pub(super) struct LinuxHostKernel {
    interface: String,
    /// The kernel's features, if they were probed in advance.
    probed: Option<KernelCapabilities>,
    abilities: Option<KernelCapabilities>,
    monitor: Option<LinkMonitor>,
    /// The interface's index at the last lookup, used to detect a rename.
    index: Option<u32>,
    settings: HostSettings,
    timer: RuleTimer,
}

impl LinuxHostKernel {
    pub(super) fn new(interface: String) -> Self {
        Self {
            interface,
            probed: None,
            abilities: None,
            monitor: None,
            index: None,
            settings: HostSettings::default(),
            timer: RuleTimer::default(),
        }
    }

    fn is_several(&self) -> bool {
        self.interface == ALL_INTERFACES || self.interface == ROUTED_INTERFACES
    }

    fn links(&self, settings: &HostSettings) -> Vec<Link> {
        let found = Connection::open().and_then(|mut kernel| {
            let mut found = links(&mut kernel, &self.interface)?;
            if self.interface == ROUTED_INTERFACES {
                for name in &settings.interfaces {
                    found.extend(links(&mut kernel, name)?);
                }
            }
            Ok(found)
        });
        found.unwrap_or_default()
    }
}

impl HostKernel for LinuxHostKernel {
    fn probe_early(&mut self) {
        self.probed = Some(tc::abilities::probe());
    }

    fn settings(&mut self) -> &mut HostSettings {
        &mut self.settings
    }

    fn timer(&mut self) -> &mut RuleTimer {
        &mut self.timer
    }

    fn prepare(&mut self) -> anyhow::Result<()> {
        // Probing needs privileges that are dropped below.
        let abilities = self.probed.take().unwrap_or_else(tc::abilities::probe);
        self.abilities = Some(
            self.links(&self.settings)
                .iter()
                .fold(abilities, |abilities, link| {
                    tc::beside_others(&link.name, abilities)
                }),
        );
        // Without a monitor, changes are detected at the next status request.
        self.monitor = LinkMonitor::open_with_traffic_control().ok();
        privilege::reduce()
    }

    fn work(&mut self, stream: UnixStream) -> i32 {
        // Remove any state left by an earlier keeper before serving the first request.
        self.sweep()
            .or_log("cannot remove an earlier keeper's state");
        let (Ok(stop), Ok(input)) = (StopSignal::new(), stream.try_clone()) else {
            return 2;
        };
        let prober = NodeProber { stop: stop.clone() };
        let mut node = KernelNode::new(self.interface.clone(), self.abilities.clone())
            .with_settings(self.settings.clone(), &self.timer);
        i32::from(
            serve(
                BufReader::new(input),
                stream,
                &mut node,
                prober,
                move |why| interrupt(&stop, why),
            )
            .is_err(),
        )
    }

    fn sweep(&mut self) -> Result<(), CleanupError> {
        // Try a regular clear first, which lets a delay line send the packets that it holds.
        if let Some(mut kernel) =
            KernelTc::open(&self.interface).or_log("cannot open the interface")
        {
            tc::clear(&mut kernel).or_log("cannot clear the interface");
        }
        // Then remove the rest: partial state, rules mixed with those of other programs, and rules
        // under another interface name would redirect packets to a deleted device.
        let only = (!self.is_several()).then_some(self.interface.as_str());
        let removal = tc::remove_all(only, false)?;
        if removal.stuck.is_empty() {
            Ok(())
        } else {
            Err(CleanupError::Stuck(removal.stuck))
        }
    }

    fn stand_in(
        &mut self,
        row: &Row,
        settings: &HostSettings,
        meanwhile: &mut dyn FnMut(Delay),
    ) -> Result<(), TcError> {
        let mut lines = Vec::new();
        for link in self.links(settings) {
            let row = Exemptions::new(&link.name, settings).apply(row.clone());
            lines.push(InterimLine::start(&link.name, &row)?);
        }
        meanwhile(
            lines
                .iter()
                .map(InterimLine::longest)
                .max()
                .unwrap_or_default(),
        );
        InterimLine::end_all(lines)
    }

    fn tidy(&mut self, settings: &HostSettings) -> Result<(), TcError> {
        let links = self.links(settings);
        links.iter().try_for_each(|link| tc::tidy(&link.name))
    }

    fn index(&mut self) -> Option<u32> {
        // Combines the indexes of several interfaces, so that the result changes when one is added
        // or removed.
        let indexes = self
            .links(&self.settings)
            .into_iter()
            .map(|link| link.index);
        self.index = indexes.reduce(|sum, index| sum.rotate_left(11) ^ index);
        self.index
    }

    fn events(&self) -> Option<BorrowedFd<'_>> {
        self.monitor.as_ref().map(LinkMonitor::as_fd)
    }

    fn changed(&mut self) -> bool {
        let Some(changes) = self.monitor.as_mut().map(LinkMonitor::changes) else {
            return false;
        };
        changes.is_none_or(|changes| {
            changes.iter().any(|change| {
                self.is_several()
                    // A removed qdisc or filter may have been on one of the own devices.
|| change.name.is_empty()
|| change.name == self.interface
                    || OWN_DEVICES.contains(&change.name.as_str())
                    || Some(change.index) == self.index
            })
        })
    }
}
