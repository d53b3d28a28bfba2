//! `longhaul reject`: makes a server reset and refuse TCP connections, or lose those that are open.

use std::io::Write;
use std::num::NonZeroU16;
use std::process::ExitCode;
use std::time::SystemTime;

use anyhow::{Context, ensure};
use clap::Args;
use serde_json::json;

use super::json_option::JsonOutputArgs;
use super::output_formatting::json_instead;
use super::partition::{names, undo};
use super::selector_options::SelectorOptions;
use super::shell_completion;
use super::testbed_selection::TestbedSelectionArgs;
use super::timed_change::{ChangeDurationArgs, change_notes, closing};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_jobs::wrap::SavedSelection;
use longhaul_netns::wrapper_lab::{CLIENT, SERVER};
use longhaul_network::intended::{Expiry, PortFilter, Rejection, RejectionSettings, RuleChange};
use longhaul_shaping::{PortRange, Protocol, ProtocolPorts, TransportProtocol};
use longhaul_testbed::port::{ConnectedTestbed, RejectOutcome};

const ALL: &str = "*";

/// Reset and refuse TCP connections, for a time or until `heal`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul reject 6379 --for 5s            # this port of all servers
  longhaul reject paris:80
  longhaul reject paris --client tokyo     # all its ports
  longhaul reject paris:80 --drop-open     # as a NAT that has lost its state
  longhaul reject --hosts web1,db1 db1:5432 --for 1m

Resets reach the client after the path's delay. UDP, ping and the server's
outgoing connections are not affected.")]
pub(super) struct RejectArgs {
    /// PORT, NODE or NODE:PORT, with nodes as in `longhaul partition`. Inside `longhaul wrap`, a
    /// host takes the place of the node, and the default is all servers
    #[arg(value_name = "SERVER", add = shell_completion::nodes())]
    server: Option<String>,
    /// Reject only the connections from these nodes
    #[arg(long = "client", value_name = "NODE", add = shell_completion::nodes())]
    from: Option<String>,
    /// Drop all packets of the open connections without a reset, and accept new connections
    #[arg(long)]
    drop_open: bool,
    /// Undo only the `reject` with the same arguments
    #[arg(long, conflicts_with = "stay")]
    clear: bool,
    #[command(flatten)]
    selectors: SelectorOptions,
    #[command(flatten)]
    duration: ChangeDurationArgs,
    #[command(flatten)]
    target: TestbedSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

impl RejectArgs {
    /// Splits the argument into the servers and their port. The name of a node goes first.
    fn split_server(&self, testbed: &mut ConnectedTestbed) -> anyhow::Result<(&str, Option<u16>)> {
        let text = self.server.as_deref().unwrap_or(ALL);
        if testbed.rules()?.select(text, &testbed.scope()).is_ok() {
            return Ok((text, None));
        }

        let (servers, port) = match text.rsplit_once(':') {
            Some(("" | "tcp", port)) => (ALL, port),
            Some(("udp", _)) => anyhow::bail!(ONLY_TCP),
            Some(parts) => parts,
            None if text.bytes().all(|byte| byte.is_ascii_digit()) => (ALL, text),
            None => return Ok((text, None)),
        };
        let number: NonZeroU16 = port.parse().ok().with_context(|| {
            format!(
                "invalid port `{port}`; expected a number from 1 to 65535, or several with --only"
            )
        })?;
        Ok((servers, Some(number.get())))
    }

    fn ports(&self, port: Option<u16>) -> anyhow::Result<PortFilter> {
        let mut ports = self.selectors.ports(&self.target)?;
        if let Some(range) = port.and_then(|port| PortRange::new(port, port)) {
            ensure!(
                ports.is_empty(),
                "the server has a port already; remove it, or --only and --except"
            );
            ports.only = vec![ProtocolPorts::Port(TransportProtocol::Tcp, range)];
        }

        let is_limited = !ports.only.is_empty();
        for services in [&mut ports.only, &mut ports.except] {
            services.retain(|service| ProtocolPorts::Protocol(Protocol::Tcp).covers(service));
        }
        ensure!(!is_limited || !ports.only.is_empty(), ONLY_TCP);
        Ok(ports)
    }

    fn rejection(&self, testbed: &mut ConnectedTestbed) -> anyhow::Result<Rejection> {
        let (mut servers, port) = self.split_server(testbed)?;
        let mut ports = self.ports(port)?;
        let publisher = port.and_then(|port| testbed.publisher(port));
        if let Some(publisher) = publisher.as_ref().filter(|_| servers == ALL) {
            servers = publisher.as_str();
        }
        testbed.translate_ports(&mut ports, &names(servers), false)?;

        let mut wrapped = None;
        if let Some(selection) = SavedSelection::load(testbed)? {
            ensure!(
                self.from.as_deref().is_none_or(|from| from == CLIENT),
                "inside `wrap`, the command is the only client; remove --client"
            );
            if servers == SERVER {
                servers = ALL;
            }
            let host = (servers != ALL).then_some(servers);
            wrapped = Some(selection.servers(host, &ports)?);
        } else {
            ensure!(
                self.server.is_some() || !ports.is_empty(),
                "name the server or its port, as in `longhaul reject db:5432`"
            );
        }

        let now = Expiry::at(SystemTime::now());
        Ok(Rejection {
            servers: names(servers),
            clients: self.from.as_deref().map(names),
            ports,
            settings: RejectionSettings {
                drops_open: self.drop_open,
                started: now,
                stated: now,
                wrapped,
            },
        })
    }
}

const ONLY_TCP: &str =
    "`reject` affects only TCP; for other packets, use `longhaul partition --only`";

pub(super) fn run(args: &RejectArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut testbed = if args.clear {
        args.target.connect_to_heal()?
    } else {
        args.target.connect_to_change()?
    };
    let rejection = args.rejection(&mut testbed)?;
    if args.clear {
        return undo(&mut testbed, RuleChange::Reject(rejection), &args.json, out);
    }

    let command = (!args.target.kube().is_given()).then_some("reject");
    let RejectOutcome {
        rule,
        connections,
        edit,
        end,
    } = args.duration.traffic.start(&mut testbed, |testbed| {
        Ok(testbed.reject(&rejection, args.duration.time(), command)?)
    })?;
    if args.drop_open && connections == 0 {
        output::eprint([Message::warning(
            "no such connection is open, so this has no effect",
        )]);
    }
    if json_instead(&args.json, out, formats::REJECT, || {
        json!({
            testbed.identity.kind: testbed.identity.name,
            "rejection": rule.document,
            "connections": connections,
            "notes": edit.notes,
            "changes": edit.changes(testbed.scope()),
            "until": end.time().map(|time| time.to_string()),
        })
    })? {
        return Ok(ExitCode::SUCCESS);
    }

    let effect = if args.drop_open {
        "dropped without a reset"
    } else {
        "reset"
    };
    let line = format!("rejecting {}: {connections} {effect}", rule.description);
    let mut messages = change_notes(&mut testbed, &edit.notes);
    messages.extend(closing(line, end, &args.duration));
    output::summarize(out, true, messages)?;
    Ok(ExitCode::SUCCESS)
}
