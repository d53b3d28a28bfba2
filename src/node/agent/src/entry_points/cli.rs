//! The command line of `longhaul-agent`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use super::outcome;
use crate::host_kernel::LinuxHostKernel;
use crate::host_protocol::ROUTED_INTERFACES;
use crate::keeper::DaemonConfig;
use crate::network_namespace::enter_network;
use crate::observer::Observer;
use crate::panic_command::{self, PanicArgs};
use crate::process_control::keep_freed_memory;
use crate::protocol::ALL_INTERFACES;
use crate::{interface_lock, orphan_cleanup, pod_namespaces, session_client};
use longhaul_core::program::{finish, time};
use longhaul_core::units::Span;
use longhaul_measure::targets::slowest_handshake;
use longhaul_tc::netlink::Connection;
use longhaul_tc::netlink::route_lookup::{self, InterfaceDetectionError};

/// Node agent of longhaul: delays and measures packets, controlled over standard input.
#[derive(Debug, Parser)]
#[command(name = "longhaul-agent", version = longhaul_core::program::version())]
struct AgentCli {
    /// Run in the network namespace of the pod with this IP address (looked up in /run/netns)
    #[arg(long, value_name = "ADDRESS")]
    pod: Option<IpAddr>,
    #[command(subcommand)]
    command: AgentCommand,
}

#[derive(Debug, Subcommand)]
enum AgentCommand {
    /// Serve one session on standard input and output: one JSON request or response per line
    #[command(after_help = "\
Example:
  echo '{\"id\":1,\"request\":\"hello\"}' | longhaul-agent session --interface eth0

The session ends when standard input closes. Delays end with the last session that applied any.")]
    Session(SessionArgs),
    Panic(AgentPanicArgs),
    /// Continuously remove delays left behind by killed agents; runs as a sidecar container
    Guard(GuardArgs),
    /// Remove all network delays and devices that longhaul set up in this node's pods
    SweepPods,
    /// Time TCP handshakes until one takes long enough, and print the longest in nanoseconds
    #[command(hide = true)]
    Handshakes {
        address: SocketAddr,
        enough_ns: u64,
    },
    /// Print what this user can do here without sudo: `change`, `measure` or `none`
    #[command(hide = true)]
    Rights,
}

#[derive(Debug, Args)]
struct GuardArgs {
    /// Clean up in the network namespaces of this node's pods, not in the current namespace
    #[arg(long)]
    pods: bool,
}

/// The `--interface` value that selects the interface from the routing table.
const AUTO: &str = "auto";

#[derive(Debug, Args)]
struct SessionArgs {
    /// Network interface on which to delay packets. `auto` picks the one that leads to the other
    /// nodes, and `all` uses every interface of a container
    #[arg(long, value_name = "NAME|auto|all")]
    interface: String,
    /// IP address of another node, whose route `--interface auto` looks up (repeatable)
    #[arg(long, value_name = "ADDRESS")]
    toward: Vec<IpAddr>,
    /// With `--interface auto`, let the client choose any number of interfaces from the routes
    #[arg(long, conflicts_with = "toward")]
    by_route: bool,
    /// Testbed that the session belongs to; an interface belongs to one testbed at a time
    #[arg(long, value_name = "NAME", default_value = "default")]
    testbed: String,
    /// End the session if the client sends no request or heartbeat for this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = lease)]
    lease: Duration,
    /// Enter this network namespace first, such as /proc/PID/ns/net of a container's process
    #[arg(long, value_name = "FILE")]
    netns: Option<PathBuf>,
    /// First replace the interface's running agent daemon, for example to upgrade it; the delays
    /// stay in place
    #[arg(long)]
    renew: bool,
    /// Keep the CPUs from idling while packets are delayed, so that timers fire on time. This
    /// lasts until the agent daemon exits
    #[arg(long)]
    keep_awake: bool,
}

#[derive(Debug, Args)]
struct AgentPanicArgs {
    #[command(flatten)]
    panic: PanicArgs,
    /// Enter this network namespace first, such as /proc/PID/ns/net of a container's process
    #[arg(long, value_name = "FILE")]
    netns: Option<PathBuf>,
}

fn enter(netns: Option<&Path>) -> io::Result<()> {
    netns
        .map_or(Ok(()), enter_network)
        .map_err(io::Error::other)
}

/// Parses a lease duration. Below 100 ms, a busy machine would look like a lost session.
fn lease(text: &str) -> Result<Duration, String> {
    time(Span::from_millis(100), Span::from_secs(3600))(text).map(Span::as_duration)
}

/// Runs the `longhaul-agent` command line.
pub fn command() -> ExitCode {
    keep_freed_memory();
    let cli = AgentCli::parse();
    let own_interface = match cli.pod.map(pod_namespaces::enter).transpose() {
        Ok(interface) => interface,
        Err(error) => return outcome(Err(io::Error::other(format!("{error:#}")))),
    };
    let args = match cli.command {
        AgentCommand::Session(args) => args,
        AgentCommand::Panic(args) => {
            return finish(|out| {
                enter(args.netns.as_deref())?;
                panic_command::run(&args.panic, out)
            });
        }
        AgentCommand::Guard(args) => {
            return finish(|_| orphan_cleanup::run(args.pods).map(|never| match never {}));
        }
        AgentCommand::Rights => {
            return finish(|out| {
                writeln!(out, "{}", crate::observer::rights()?)?;
                Ok(ExitCode::SUCCESS)
            });
        }
        AgentCommand::Handshakes { address, enough_ns } => {
            return finish(|out| {
                if let Some(time) = slowest_handshake(address, Duration::from_nanos(enough_ns))? {
                    writeln!(out, "{}", time.as_nanos())?;
                }
                Ok(ExitCode::SUCCESS)
            });
        }
        AgentCommand::SweepPods => return finish(panic_command::sweep_pods),
    };
    if let Err(error) = enter(args.netns.as_deref()) {
        return outcome(Err(error));
    }
    let interface = choose_interface(&args, own_interface);
    let is_chosen = [AUTO, ALL_INTERFACES].contains(&args.interface.as_str());
    let code = interface.and_then(|interface| {
        let input = io::stdin().as_fd().try_clone_to_owned()?;
        if let Some(observer) = Observer::if_unprivileged(&interface, args.lease) {
            return observer.run(input).map(|()| 0);
        }
        let interface = join_keeper(interface);
        let config = DaemonConfig {
            interface: interface.clone(),
            testbed: args.testbed,
            lease: args.lease,
            ends_with_interface: args.netns.is_some() && is_chosen,
        };
        session_client::run(
            &config,
            session_client::SessionOptions {
                renew: args.renew,
                keep_awake: args.keep_awake,
            },
            cli.pod,
            &mut LinuxHostKernel::new(interface),
            input,
            &mut io::stdout(),
        )
    });
    match code {
        Ok(code) => ExitCode::from(code),
        Err(error) => outcome(Err(error)),
    }
}

/// Returns the interface that a session uses. `pod_interface` is the interface of the entered pod,
/// if any.
fn choose_interface(args: &SessionArgs, pod_interface: Option<String>) -> io::Result<String> {
    if args.interface != AUTO {
        return Ok(args.interface.clone());
    }
    if let Some(interface) = pod_interface {
        return Ok(interface);
    }
    if args.by_route {
        return Ok(ROUTED_INTERFACES.to_owned());
    }
    let mut kernel = Connection::open().map_err(io::Error::other)?;
    let found = match route_lookup::interface_toward(&mut kernel, &args.toward) {
        Err(InterfaceDetectionError::NoAddress) => route_lookup::only_interface(&mut kernel),
        // A container in an internal network has no route to the other nodes.
        Err(error @ InterfaceDetectionError::NoRoute { .. }) if args.netns.is_some() => {
            route_lookup::only_interface(&mut kernel).map_err(|_| error)
        }
        found => found,
    };
    found.map(|link| link.name).or_else(|error| {
        // Delays must remain removable after the routes have changed.
        let held = interface_lock::all()?
            .into_iter()
            .find(|held| held.listening);
        held.map(|held| held.interface)
            .ok_or_else(|| io::Error::other(error))
    })
}

/// Returns the interface name of the keeper (the agent's daemon) that a session should connect to.
/// A keeper of several interfaces cannot coexist with another keeper, so an existing keeper takes
/// precedence.
fn join_keeper(interface: String) -> String {
    // Errors are ignored, as the socket list is readable on any system that runs containers.
    interface_lock::all()
        .unwrap_or_default()
        .into_iter()
        .map(|held| held.interface)
        .find(|kept| {
            [ALL_INTERFACES, ROUTED_INTERFACES]
                .iter()
                .any(|several| interface == *several || kept == several)
        })
        .unwrap_or(interface)
}
