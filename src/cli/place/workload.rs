//! The options of `longhaul place` that describe an application's users and load.

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};

use longhaul_application::{Application, ServiceWork};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Probability, Rtt};
use longhaul_dataplane::workload::{RequestRate, ServiceTime};
use longhaul_policies::placement::problem::{Draft, ServiceIndex};
use longhaul_policies::placement::response_time::{Clients, RandomTime, ServiceReplicas, Workload};

#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("computing").args(["service_time", "cpu_share"]).multiple(true)))]
#[command(group(
    ArgGroup::new("workload")
        .args(["clients", "request_rate", "service_time", "cpu_share"])
        .multiple(true)
        .conflicts_with_all(["example", "cluster"])
))]
pub(super) struct WorkloadArgs {
    /// Nodes of an application's users, each with an optional weight, as in n1=3,n2
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    clients: Vec<String>,
    /// Requests that the application receives, such as 200/s, which load the nodes' CPUs
    #[arg(long = "rate", value_name = "RATE", requires = "computing")]
    request_rate: Option<RequestRate>,
    /// Time that each call of the application computes, such as 1ms or exponential:1ms
    #[arg(long, value_name = "DURATION")]
    service_time: Option<ServiceTime>,
    /// Number of calls on which each service can compute at once
    #[arg(long, value_name = "N", default_value_t = 1, requires = "request_rate", value_parser = clap::value_parser!(u16).range(1..=1_024))]
    cores: u16,
    /// Share of the times in the application or its traces that is computing, such as 40%
    #[arg(long, value_name = "SHARE", requires = "request_rate")]
    cpu_share: Option<Probability>,
}

impl WorkloadArgs {
    /// Returns the workload of an application with requests. `indices` has the position of each of
    /// its services in `draft`.
    pub(super) fn workload(
        &self,
        application: Option<(&Application, &[ServiceIndex])>,
        draft: &Draft,
    ) -> anyhow::Result<Option<Workload>> {
        let Some((application, indices)) =
            application.filter(|(application, _)| !application.graph.requests.is_empty())
        else {
            ensure!(
                self.clients.is_empty() && self.service_time.is_none() && self.cpu_share.is_none(),
                "--clients, --rate and --service-time need the order of the calls; give --traffic \
                 traces, or a service graph with `requests`"
            );
            return Ok(None);
        };
        ensure!(
            self.cpu_share.is_none() || !application.times.is_empty(),
            "--cpu-share needs calls with a `time`, but the application has none; use --service-time"
        );
        ensure!(
            self.request_rate.is_none() || draft.resources.iter().any(|it| it.name == "cpu"),
            "--rate needs the `cpu` of the nodes; add it to --capacities"
        );

        let work = ServiceWork {
            time: self
                .service_time
                .map_or_else(RandomTime::default, Into::into),
            cpu_share: self.cpu_share.unwrap_or_default(),
        };
        let services = indices.iter().map(|index| ServiceReplicas {
            replicas: vec![*index],
            cores: self.cores.into(),
        });
        let mut clients = Vec::new();
        for text in &self.clients {
            let (node, weight) = client(text, draft)?;
            clients.extend((0..indices.len()).map(|service| Clients {
                service,
                node,
                weight,
            }));
        }
        let graph = &application.graph;
        Ok(Some(Workload {
            rate: self.request_rate.map_or(0.0, RequestRate::per_second),
            requests: graph.request_trees(&application.times, &application.mix(), |_| work),
            services: services.collect(),
            clients,
            routes_to_nearest: false,
            local_rtt: Rtt::from_nanos(0),
        }))
    }
}

/// Parses `NODE` or `NODE=WEIGHT`.
fn client(text: &str, draft: &Draft) -> anyhow::Result<(usize, f64)> {
    let (name, weight) = text.split_once('=').unwrap_or((text, "1"));
    let mut hosts = draft.hosts.iter();
    let node = hosts.position(|host| host.name.as_str() == name.trim());
    let node = node.with_context(|| {
        let name = excerpt(name);
        format!(
            "--clients: `{name}` is not in --capacities; add it there, if need be with `cpu: 0`"
        )
    })?;
    let weight = weight.trim().parse().ok();
    let weight = weight.filter(|weight| *weight > 0.0 && *weight <= 1e6);
    let expected = || format!("--clients {}: expected a weight above 0", excerpt(text));
    Ok((node, weight.with_context(expected)?))
}
