//! [`Testbed`]: where the trials of a plan run.

/// A testbed that a plan can name. Adding one takes an entry in [`Testbed::all`] and an adapter in
/// `longhaul run`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Testbed {
    /// Name in plans and run directories.
    pub name: &'static str,
    /// Name of the testbed in a report's heading.
    pub place: &'static str,
    /// Phrase that starts a report's sentences about trials on this testbed, such as "In the lab".
    pub there: &'static str,
    /// Start of the report's caveat about this testbed's nodes; `None` for simulation.
    pub nodes: Option<&'static str>,
}

impl Testbed {
    pub const KUBERNETES: Self = Self {
        name: "kubernetes",
        place: "kubernetes",
        there: "On the cluster",
        nodes: Some("Nodes are those of a Kubernetes cluster, with whatever else runs there;"),
    };

    pub const HOSTS: Self = Self {
        name: "hosts",
        place: "hosts",
        there: "On the hosts",
        nodes: Some("Nodes are hosts of their own, with whatever else runs there;"),
    };

    /// A lab inside a dedicated kernel, whose clock jumps from event to event.
    pub const VIRTUAL: Self = Self {
        name: "virtual",
        place: "a lab in virtual time",
        there: "In virtual time",
        nodes: Some(
            "Real programs ran on Linux' TCP in virtual time, where computing takes no time: this measures protocols, never the \
             speed of a program. Nodes are network namespaces of one kernel, and",
        ),
    };

    /// The four testbeds that existed when this array's length became public API.
    /// [`all`](Self::all) lists every testbed.
    pub const ALL: [Self; 4] = [
        Self {
            name: "simulation",
            place: "simulation",
            there: "In simulation",
            nodes: None,
        },
        Self {
            name: "lab",
            place: "lab",
            there: "In the lab",
            nodes: Some(
                "Nodes are network namespaces of one machine: programs share its processors, and",
            ),
        },
        Self::HOSTS,
        Self::KUBERNETES,
    ];

    pub fn all() -> impl Iterator<Item = Self> {
        let [simulation, lab, hosts, kubernetes] = Self::ALL;
        [simulation, lab, Self::VIRTUAL, hosts, kubernetes].into_iter()
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|testbed| testbed.name == name)
    }

    /// Returns `true` if trials are simulated. This is `false` for [`VIRTUAL`](Self::VIRTUAL),
    /// which runs real processes.
    pub fn is_virtual(self) -> bool {
        self.nodes.is_none()
    }

    /// Returns `true` if the testbed's nodes are remote machines.
    pub fn is_elsewhere(self) -> bool {
        [Self::HOSTS, Self::KUBERNETES].contains(&self)
    }

    /// Returns `true` if the nodes are network namespaces that the run creates.
    pub(crate) fn is_lab(self) -> bool {
        !self.is_virtual() && !self.is_elsewhere()
    }
}
