//! A running lab.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::{fmt, io, process, thread};

use crate::broker::{self, Broker};
use crate::network::{self, NetworkState};
use crate::verification::{self, VerificationSettings};
use crate::{Builder, Error, Impairment, Node, Verification, reexec};
use longhaul_core::message::Role;
use longhaul_core::sync::lock;
use longhaul_core::topology::{self, NodeIndex};
use longhaul_netns::{Lab as Connection, LabHealthChecker, LabOptions, TestStage};
use longhaul_network::intended::{IntendedNetwork, Partition, RuleChange};
use longhaul_testbed::Testbed;
use longhaul_testbed::evidence::JobCriteria;
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_verify::apply_intended;

/// Nodes with impaired paths between them.
///
/// A lab can be shared between threads. Dropping it kills the programs in its nodes and removes its
/// network. Sockets that are still open then receive nothing more from other nodes.
///
/// # Panics
///
/// Dropping a lab panics if its test proves nothing: delays were missing or late, or the delays or
/// a fault met no traffic. [`finish`](Self::finish) returns an error instead.
pub struct Lab {
    name: String,
    nodes: Vec<topology::Node>,
    settings: VerificationSettings,
    criteria: JobCriteria,
    /// `None` once the lab has been judged.
    health_checker: Mutex<Option<LabHealthChecker>>,
    // The fields are dropped in this order: first prevent new programs from starting, then kill the
    // running ones, then remove the network.
    alive: Arc<()>,
    access: Mutex<NodeAccess>,
    control: Mutex<ControlConnection>,
}

/// The connections used to open sockets and namespaces in nodes. They stay usable while
/// [`ControlConnection`] is busy with a verification.
struct NodeAccess {
    broker: Option<Broker>,
    connection: Connection,
}

/// The connection used to change and measure the network. Closing it stops the lab.
struct ControlConnection {
    connection: Connection,
    network: NetworkState,
}

impl Lab {
    /// Returns a builder for a new lab.
    pub fn builder() -> Builder {
        Builder::default()
    }

    pub(crate) fn start(
        intended: IntendedNetwork,
        settings: VerificationSettings,
        criteria: JobCriteria,
    ) -> Result<Self, Error> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        reexec::install()?;
        longhaul_netns::check_nesting(true).map_err(Error::testbed)?;
        let intended = intended.for_lab();
        // Commands without `--name` ignore labs whose names begin with `run-`.
        let name = format!(
            "run-test-{}-{}",
            process::id(),
            COUNT.fetch_add(1, Ordering::Relaxed)
        );
        let names = intended.matrix().names();
        let options = LabOptions {
            is_for_test: true,
            watches_sockets: true,
            ..LabOptions::from_intended(&intended)
        };
        let environment = reexec::agent_environment(names.len())?;
        let mut connection =
            Connection::start_with_options(&name, names, "longhaul-lab", environment, options)
                .map_err(Error::testbed)?;
        apply_intended(&mut connection, &intended, &[]).map_err(Error::testbed)?;
        Ok(Self {
            nodes: connection.nodes().to_vec(),
            settings,
            criteria,
            health_checker: Mutex::new(Some(
                LabHealthChecker::connect(&name).map_err(Error::testbed)?,
            )),
            alive: Arc::default(),
            access: Mutex::new(NodeAccess {
                broker: None,
                connection: Connection::connect(&name).map_err(Error::testbed)?,
            }),
            control: Mutex::new(ControlConnection {
                network: NetworkState::new(intended, connection.nodes()),
                connection,
            }),
            name,
        })
    }

    /// Returns the name by which the `longhaul` command finds this lab, as in
    /// `longhaul watch --name NAME`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the node with this name.
    ///
    /// # Panics
    ///
    /// Panics if the lab has no such node.
    #[track_caller]
    pub fn node(&self, name: &str) -> Node<'_> {
        match self.find(name) {
            Ok(index) => Node::new(self, index),
            Err(error) => panic!("{error}"),
        }
    }

    /// Returns all nodes, in the order in which they were named.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = Node<'_>> {
        (0..self.nodes.len()).map(|index| Node::new(self, index))
    }

    /// Changes the paths between `a` and `b` in both directions. Existing connections stay open.
    ///
    /// Each of `a` and `b` is a node, a pattern such as `eu-*` or `*`, a region of the lab's file,
    /// or several of these separated by commas. On error, the network is left unchanged.
    pub fn impair(&self, a: &str, b: &str, impairment: &Impairment) -> Result<(), Error> {
        let rule = impairment.rule([a, b], true)?;
        self.change(&RuleChange::Set(rule))
    }

    /// Changes the paths from `from` to `to` only. A loss of 100 % cuts that direction.
    pub fn impair_one_way(
        &self,
        from: &str,
        to: &str,
        impairment: &Impairment,
    ) -> Result<(), Error> {
        let rule = impairment.rule([from, to], false)?;
        self.change(&RuleChange::Set(rule))
    }

    /// Silently drops all packets between two groups of nodes, until [`heal`](Self::heal).
    ///
    /// Partitions accumulate. Nodes in neither group still reach both groups. Packets that are
    /// already in flight still arrive.
    pub fn partition(
        &self,
        left: impl IntoIterator<Item = impl AsRef<str>>,
        right: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(), Error> {
        let left = self.find_all(left)?;
        let right = self.find_all(right)?;
        let partition = network::partition(&self.nodes, &left, &right)?;
        self.change(&RuleChange::Partition(partition))
    }

    /// Holds the replies of the TCP servers in two groups of nodes to the other group, until
    /// [`heal`](Self::heal). A client then needs a read timeout, not only one for connecting.
    ///
    /// Requests, TLS handshakes and other packets pass. The replies arrive after the end.
    pub fn hang(
        &self,
        left: impl IntoIterator<Item = impl AsRef<str>>,
        right: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(), Error> {
        let partition =
            network::partition(&self.nodes, &self.find_all(left)?, &self.find_all(right)?)?;
        self.change(&network::hang(partition))
    }

    /// Like [`hang`](Self::hang), but holds all data that `from` sends to `to`, whether as a
    /// server or as a client.
    pub fn hang_one_way(
        &self,
        from: impl IntoIterator<Item = impl AsRef<str>>,
        to: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(), Error> {
        let partition =
            network::partition(&self.nodes, &self.find_all(from)?, &self.find_all(to)?)?;
        self.change(&network::hang(Partition {
            one_way: true,
            ..partition
        }))
    }

    /// Removes all partitions. Impairments are kept, including those that were set during a
    /// partition.
    pub fn heal(&self) -> Result<(), Error> {
        self.change(&RuleChange::Heal(None))
    }

    /// Restores the network to its state when the lab started.
    pub fn reset(&self) -> Result<(), Error> {
        self.change(&network::reset())
    }

    /// Measures every path and compares it with the configured impairments.
    ///
    /// A partitioned path passes if nothing arrives. Rate limits are checked by saturating a link
    /// of each node for some seconds, which disturbs other traffic on it. Paths that a busy machine
    /// has disturbed are measured up to three times. Changes to the lab wait until this returns.
    pub fn verify(&self) -> Result<Verification, Error> {
        let mut control = lock(&self.control);
        let intended = control.network.intended()?;
        verification::run(&mut control.connection, &intended, self.settings)
    }

    /// Lets the faults that `start` causes meet no traffic, without failing the test.
    ///
    /// ```
    /// # let lab = longhaul_lab::Lab::builder().nodes(["app", "standby"]).start()?;
    /// lab.allow_idle(|lab| lab.partition(["app"], ["standby"]))?;
    /// # Ok::<(), longhaul_lab::Error>(())
    /// ```
    pub fn allow_idle<T>(&self, start: impl FnOnce(&Self) -> Result<T, Error>) -> Result<T, Error> {
        let earlier = lock(&self.control).connection.faults();
        let first = earlier.map_err(Error::testbed)?.len();
        let outcome = start(self)?;
        let marked = lock(&self.control).connection.allow_idle(first);
        marked.map_err(Error::testbed)?;
        Ok(outcome)
    }

    /// Removes the lab, and returns [`Error::Void`] where dropping it would panic.
    pub fn finish(self) -> Result<(), Error> {
        self.judge()
    }

    fn judge(&self) -> Result<(), Error> {
        let Some(mut health_checker) = lock(&self.health_checker).take() else {
            return Ok(());
        };
        let advice = "use the sockets and commands of `Lab::node`";
        let verdict = health_checker.judge(TestStage::Finished { advice }, self.criteria);
        for remark in verdict
            .remarks
            .iter()
            .filter(|remark| remark.role == Role::Warning)
        {
            eprintln!("{remark}");
        }
        if verdict.failures.is_empty() {
            return Ok(());
        }
        let opt_out = "use `Lab::allow_idle` or `Builder::require_traffic`";
        Err(Error::Void(verdict.lines(opt_out)))
    }

    fn change(&self, change: &RuleChange) -> Result<(), Error> {
        let control = &mut *lock(&self.control);
        control.network.change(&mut control.connection, change)
    }

    pub(crate) fn topology(&self) -> &[topology::Node] {
        &self.nodes
    }

    /// Returns a weak reference for checking whether the lab still exists: upgrading fails once the
    /// lab is dropped.
    pub(crate) fn liveness(&self) -> Weak<()> {
        Arc::downgrade(&self.alive)
    }

    /// Calls `request` with a node's namespaces and the broker (the helper process that opens
    /// sockets in them), which is started on first use.
    pub(crate) fn with_broker<T>(
        &self,
        node: NodeIndex,
        request: impl FnOnce(&mut Broker, NodeNamespaces) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut access = lock(&self.access);
        let namespaces = access
            .connection
            .namespaces(node)
            .map_err(io::Error::other)?;
        let broker = match &mut access.broker {
            Some(broker) => broker,
            empty => {
                let command = reexec::command(broker::COMMAND);
                empty.insert(Broker::start(command, namespaces.user.as_ref())?)
            }
        };
        request(broker, namespaces)
    }

    pub(crate) fn find(&self, name: &str) -> Result<NodeIndex, Error> {
        longhaul_testbed::port::node_matching::find(&self.nodes, name).ok_or_else(|| {
            Error::UnknownNode {
                name: name.to_owned(),
                known: self.nodes().map(|node| node.name().to_owned()).collect(),
            }
        })
    }

    fn find_all(
        &self,
        names: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Vec<NodeIndex>, Error> {
        names
            .into_iter()
            .map(|name| self.find(name.as_ref()))
            .collect()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // A test that has failed keeps its own message.
        if !thread::panicking()
            && let Err(error) = self.judge()
        {
            panic!("{error}");
        }
    }
}

impl fmt::Debug for Lab {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lab")
            .field("name", &self.name)
            .field("nodes", &self.nodes().collect::<Vec<_>>())
            .finish_non_exhaustive()
    }
}
