//! [`TestbedKind`]: where the trials of a plan run.

/// A testbed that a plan can name. Adding one takes a variant and an adapter in `longhaul run`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TestbedKind {
    #[default]
    Simulation,
    Lab,
    /// A lab inside a dedicated kernel, whose clock jumps from event to event.
    Virtual,
    Hosts,
    Kubernetes,
}

/// The words for a testbed in plans and reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TestbedLabels {
    /// Name in plans and run directories.
    pub name: &'static str,
    /// Name of the testbed in a report's heading.
    pub place: &'static str,
    /// Phrase that starts a report's sentences about trials on this testbed, such as "In the lab".
    pub there: &'static str,
    /// Start of the report's caveat about this testbed's nodes; `None` for simulation.
    pub nodes: Option<&'static str>,
}

impl TestbedKind {
    pub const ALL: &[Self] = &[
        Self::Simulation,
        Self::Lab,
        Self::Virtual,
        Self::Hosts,
        Self::Kubernetes,
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|testbed| testbed.labels().name == name)
    }

    pub const fn labels(self) -> TestbedLabels {
        match self {
            Self::Simulation => TestbedLabels {
                name: "simulation",
                place: "simulation",
                there: "In simulation",
                nodes: None,
            },
            Self::Lab => TestbedLabels {
                name: "lab",
                place: "lab",
                there: "In the lab",
                nodes: Some(
                    "Nodes are network namespaces on one machine, so programs share its CPUs.",
                ),
            },
            Self::Virtual => TestbedLabels {
                name: "virtual",
                place: "a lab in virtual time",
                there: "In virtual time",
                nodes: Some(
                    "Real programs ran on Linux TCP in virtual time, where computation takes no \
                     time. This measures protocols, never the speed of a program. Nodes are \
                     network namespaces in one kernel.",
                ),
            },
            Self::Hosts => TestbedLabels {
                name: "hosts",
                place: "hosts",
                there: "On the hosts",
                nodes: Some("Nodes are separate hosts, which may also run other workloads."),
            },
            Self::Kubernetes => TestbedLabels {
                name: "kubernetes",
                place: "kubernetes",
                there: "On the cluster",
                nodes: Some(
                    "Nodes belong to a Kubernetes cluster, which may also run other workloads.",
                ),
            },
        }
    }

    /// Returns `true` if trials are computed by the simulator, without real programs.
    pub const fn is_simulated(self) -> bool {
        matches!(self, Self::Simulation)
    }

    /// Returns `true` if trials take as long as their plan says, and differ from run to run.
    pub const fn is_real_time(self) -> bool {
        !matches!(self, Self::Simulation | Self::Virtual)
    }

    /// Returns `true` if the nodes are network namespaces that the run creates.
    pub const fn is_lab(self) -> bool {
        matches!(self, Self::Lab | Self::Virtual)
    }

    /// Returns `true` if the nodes are other machines.
    pub const fn is_remote(self) -> bool {
        matches!(self, Self::Hosts | Self::Kubernetes)
    }
}

impl From<TestbedLabels> for TestbedKind {
    /// Labels with an unknown name stand for a lab if they describe nodes, and else for simulation.
    fn from(labels: TestbedLabels) -> Self {
        Self::named(labels.name).unwrap_or(labels.nodes.map_or(Self::Simulation, |_| Self::Lab))
    }
}
