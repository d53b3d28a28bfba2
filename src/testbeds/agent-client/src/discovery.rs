//! Asks the hosts for their networks and their stored members.

use std::collections::{BTreeMap, BTreeSet};

use super::member_state::MemberState;
use super::{HostConnection, HostTestbed, node_list};
use crate::inventory::{HostAccess, InterfaceChoice};
use crate::node_list::HostProblem;
use longhaul_agent::host_protocol::{ROUTED_INTERFACES, Survey, SurveyRequest};
use longhaul_agent::membership::Member;
use longhaul_agent::peer_routes::ELSEWHERE;
use longhaul_agent::protocol::NodeStatus;
use longhaul_agent::protocol::{ALL_INTERFACES, Request, Response};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::TestbedError;
use longhaul_testbed::layout::{HostLayout, HostView};
use longhaul_testbed::node_operations::failure_of;
use longhaul_testbed::phrases::first_items;
use longhaul_testbed::port::{ConnectPurpose, mismatch};

impl HostTestbed {
    /// Builds the nodes anew, after hosts have been connected.
    pub(super) fn discover(&mut self) -> Result<(), TestbedError> {
        if self.members.is_some() {
            // The statuses bring the stored members.
            self.connected_statuses()?;
        }
        let Some(mut members) = self.members.take() else {
            self.nodes = node_list::build(&self.starter.inventory, &self.interfaces)?;
            return Ok(());
        };
        let found = self.find_usable_hosts(&mut members);
        self.members = Some(members);
        found
    }

    /// Builds the nodes, and gives up the hosts whose problems must not stop the others.
    fn find_usable_hosts(&mut self, members: &mut MemberState) -> Result<(), TestbedError> {
        loop {
            self.find_layout(members)?;
            let mut problems = self.build_nodes(members)?;
            problems.retain(|(node, problem)| {
                let is_tolerated = match problem {
                    HostProblem::NoAddress(_) => members.purpose == ConnectPurpose::Inspect,
                    HostProblem::WrongDescription(_) => false,
                };
                self.is_connected(*node)
                    && (is_tolerated || members.purpose == ConnectPurpose::Refresh)
            });
            if problems.is_empty() {
                return Ok(());
            }

            for (node, problem) in problems {
                self.lose(node, &problem.to_string());
                self.interfaces[node] = None;
            }
        }
    }

    /// Returns the statuses of all connected nodes.
    pub(super) fn connected_statuses(
        &mut self,
    ) -> Result<BTreeMap<NodeIndex, NodeStatus>, TestbedError> {
        let asked: Vec<NodeIndex> = (0..self.connections.len())
            .filter(|node| self.is_connected(*node))
            .collect();
        let requests = asked.iter().map(|node| (*node, Request::Status)).collect();
        Ok(asked
            .iter()
            .zip(self.ask_agents(requests)?)
            .filter_map(|(node, answer)| match answer {
                Ok(Response::Status(status)) => Some((*node, *status)),
                _ => None,
            })
            .collect())
    }

    /// Returns `true` if a host has other addresses than at the last [`discover`](Self::discover).
    pub(super) fn have_addresses_changed(&mut self) -> Result<bool, TestbedError> {
        let surveys = self.survey(&SurveyRequest::default())?;
        let Some(layout) = self.layout() else {
            return Ok(false);
        };
        Ok(surveys.into_iter().any(|(node, survey)| {
            let current = HostView {
                survey,
                ..HostView::default()
            };
            current.addresses().ne(layout.hosts[node].addresses())
        }))
    }

    pub(super) fn is_connected(&self, node: NodeIndex) -> bool {
        matches!(self.connections[node], HostConnection::Up(_))
    }

    /// Sends `request` to each host. The engines describe containers.
    fn survey(
        &mut self,
        request: &SurveyRequest,
    ) -> Result<Vec<(NodeIndex, Survey)>, TestbedError> {
        let asked: Vec<NodeIndex> = (0..self.nodes.len())
            .filter(|node| self.is_connected(*node) && !self.local.may_reconnect(*node))
            .collect();
        let answers = self.ask_agents(
            asked
                .iter()
                .map(|node| (*node, Request::Survey(request.clone())))
                .collect(),
        )?;
        let mut surveys = Vec::new();
        for (node, answer) in asked.into_iter().zip(answers) {
            match answer {
                Ok(Response::Surveyed(survey)) => surveys.push((node, *survey)),
                failed => self.lose(node, &failure_of(failed).message),
            }
        }
        Ok(surveys)
    }

    /// Returns what is known about each host before it is asked.
    fn views(&self, members: &MemberState) -> Vec<HostView> {
        let inventory = &self.starter.inventory;
        inventory
            .hosts
            .iter()
            .enumerate()
            .map(|(node, host)| HostView {
                name: host.name.to_string(),
                listed: host.addresses.clone(),
                ssh_names: if host.reach == HostAccess::Program {
                    [host.ssh.host.clone()]
                        .into_iter()
                        .chain(members.host_names[node].clone())
                        .collect()
                } else {
                    Vec::new()
                },
                ssh: match &self.connections[node] {
                    HostConnection::Up(session) => session.ssh_connection(),
                    HostConnection::Lost(_) => None,
                },
                allowed: match self.interfaces[node]
                    .as_ref()
                    .map(|place| place.interface.as_str())
                {
                    None | Some(ROUTED_INTERFACES | ALL_INTERFACES) => match &host.interface {
                        InterfaceChoice::Named(name) if name != ALL_INTERFACES => {
                            vec![name.clone()]
                        }
                        _ => members.interfaces(node),
                    },
                    Some(interface) => vec![interface.to_owned()],
                },
                ..HostView::default()
            })
            .collect()
    }

    /// Fails if two names lead to one host, whose sessions would wait for each other's lock.
    fn refuse_duplicates(&self, views: &[HostView]) -> Result<(), TestbedError> {
        let mut seen = BTreeMap::new();
        for (view, boot) in views
            .iter()
            .zip(&self.boot_ids)
            .filter(|(view, _)| view.is_surveyed())
        {
            let addresses: Vec<_> = view.addresses().collect();
            if let Some(other) = seen.insert((boot, addresses), &view.name) {
                return Err(mismatch(format!(
                    "`{other}` and `{}` are the same host; remove one from the list",
                    view.name
                )));
            }
        }
        Ok(())
    }

    /// Returns the ssh hosts of a command that only observes, with the names of the lost ones.
    fn observed_hosts(&self, members: &MemberState) -> BTreeMap<NodeIndex, Vec<String>> {
        let mut hosts = BTreeMap::new();
        for (node, host) in self.starter.inventory.hosts.iter().enumerate() {
            if members.purpose != ConnectPurpose::Inspect || !self.is_ssh_host(node) {
                continue;
            }
            let names: &mut Vec<String> = hosts.entry(node).or_default();
            if !self.is_connected(node) {
                let configured = members.host_names[node].clone();
                names.push(configured.unwrap_or_else(|| host.ssh.host.clone()));
            }
        }
        hosts
    }

    fn find_layout(&mut self, members: &mut MemberState) -> Result<(), TestbedError> {
        let mut views = self.views(members);
        let named = views.iter().filter(|view| !view.ssh_names.is_empty());
        let observed = self.observed_hosts(members);
        let request = SurveyRequest {
            names: named
                .flat_map(|view| view.ssh_names.iter().chain([&view.name]))
                .chain(observed.values().flatten())
                .cloned()
                .collect(),
            ..SurveyRequest::default()
        };
        let mut unanswered = BTreeSet::new();
        for (node, survey) in self.survey(&request)? {
            unanswered.extend(
                request
                    .names
                    .iter()
                    .filter(|name| !survey.names.contains_key(*name))
                    .cloned(),
            );
            views[node].survey = survey;
        }
        // A label only chooses among the addresses that a host has.
        unanswered.retain(|name| views.iter().any(|view| view.ssh_names.contains(name)));
        if self.starter.inventory.is_name_list() {
            self.refuse_duplicates(&views)?;
        }
        for (node, host) in self.starter.inventory.hosts.iter().enumerate() {
            if let Some(known) = members.member(node, &host.name) {
                unanswered.retain(|name| !views[node].ssh_names.contains(name));
                recall_public_addresses(&mut views, known);
            }
        }
        let mut layout = HostLayout::new(views);
        for (node, names) in observed {
            let mut addresses = layout.resolved(node, &names);
            addresses.retain(|address| !layout.owners.contains_key(address));
            layout.observed.insert(node, addresses);
        }

        let mut request = SurveyRequest::default();
        request
            .destinations
            .extend(layout.owners.keys().chain([&ELSEWHERE]));
        for (node, view) in layout.hosts.iter().enumerate() {
            let host = &self.starter.inventory.hosts[node];
            let reported = self.interfaces[node]
                .iter()
                .flat_map(|place| &place.addresses);
            request
                .destinations
                .extend(view.public.iter().chain(&host.addresses).chain(reported));
            request
                .destinations
                .extend(members.addresses(node, &host.name));
            request.destinations.extend(view.ssh.map(|ssh| ssh.client));
        }
        for (node, survey) in self.survey(&request)? {
            layout.hosts[node].survey.routes = survey.routes;
        }
        layout.select_networks();
        if !unanswered.is_empty() {
            layout.warnings.push(Message::warning(format!("the hosts' resolver did not answer for {}, so any public addresses of these names are left out", first_items(unanswered))));
        }
        layout
            .warnings
            .extend(members.push_messages.iter().cloned());
        members.layout = layout;
        Ok(())
    }
}

/// Gives the names of `member` that no host can resolve now the public addresses that they had.
fn recall_public_addresses(views: &mut [HostView], member: &Member) {
    for (name, addresses) in &member.public {
        let mut answers = views.iter().filter_map(|view| view.survey.names.get(name));
        if answers.any(|found| found.iter().any(|address| !address.is_loopback())) {
            continue;
        }
        for view in views.iter_mut() {
            view.survey.names.insert(name.clone(), addresses.clone());
        }
    }
}
