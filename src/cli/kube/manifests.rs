//! `longhaul manifests`: prints the Kubernetes objects that install longhaul.

use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::traffic::prometheus::{ClusterSelector, Endpoint};

use super::NodeMap;
use longhaul_core::program::{YEAR, time};
use longhaul_core::units::Span;
use longhaul_kubernetes::cron_job::{CronJob, DEFAULT_SCHEDULE};
use longhaul_kubernetes::pod_options::{PodOptions, Toleration};
use longhaul_kubernetes::workloads::{PrometheusOptions, rescheduler_manifests, traffic_manifests};
use longhaul_kubernetes::{
    DEFAULT_IMAGE, DEFAULT_SCHEDULER_IMAGE, KubernetesVersion, ManifestOptions, ManifestSet,
    manifests, parse_image,
};
use longhaul_policies::placement::plugins::PLUGINS;

/// Print the Kubernetes manifests that install longhaul.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul manifests measure | kubectl apply -f -
  longhaul manifests measure --image registry.example/longhaul:1 --every 1m
  longhaul manifests measure | kubectl delete -f -
  longhaul manifests testbed | kubectl apply -f -

Each subcommand prints one manifest set. To build the image, see docs/start/install.md.")]
pub(in super::super) struct ManifestsArgs {
    #[command(subcommand)]
    set: ManifestSetCommand,
    /// Kubernetes version of the cluster to generate the manifests for
    #[arg(long, global = true, value_name = "VERSION", default_value_t = KubernetesVersion::CURRENT)]
    kubernetes: KubernetesVersion,
}

/// Set of manifests.
#[derive(Debug, Subcommand)]
enum ManifestSetCommand {
    /// Unprivileged agents that periodically measure the latencies between all nodes
    #[command(
        after_help = "Examples:\n  longhaul manifests measure | kubectl apply -f -\n  longhaul manifests measure --image registry.example/longhaul:1 --every 1m"
    )]
    Measure {
        #[command(flatten)]
        image: ImageArg,
        /// Time between latency measurements [default: by the number of nodes, from 20s to 10m]
        #[arg(long = "every", value_name = "DURATION", value_parser = time(Span::from_secs(10), Span::from_secs(86_400)))]
        interval: Option<Span>,
    },
    /// Agents that delay packets between the nodes
    #[command(after_help = "Example:\n  longhaul manifests testbed | kubectl apply -f -")]
    Testbed {
        #[command(flatten)]
        image: ImageArg,
    },
    /// Job that refreshes the nodes' delays, and records them
    #[command(
        name = "cronjob",
        after_help = "\
Examples:
  longhaul manifests cronjob | kubectl apply -f -
  longhaul manifests cronjob --generator python:3 | kubectl apply -f -

The CronJob reads the key matrix.csv or generate.sh of the ConfigMap `matrix`, in the namespace
longhaul-cronjob. It needs the manifest set `testbed`; see docs/kubernetes/refresh.md."
    )]
    CronJob(CronJobArgs),
    /// Agents that delay the packets of individual pods
    #[command(after_help = "Example:\n  longhaul manifests pods | kubectl apply -f -")]
    Pods {
        #[command(flatten)]
        image: ImageArg,
    },
    /// Second kube-scheduler that places related pods close together, using the measured latencies
    #[command(
        after_help = "Example:\n  longhaul manifests scheduler --mode decide | kubectl apply -f -"
    )]
    Scheduler {
        #[command(flatten)]
        image: ImageArg,
        /// Container image of kube-scheduler; must match the cluster's version
        #[arg(long, value_name = "IMAGE", default_value = DEFAULT_SCHEDULER_IMAGE, value_parser = parse_image)]
        scheduler_image: String,
        /// Whether longhaul only adds to kube-scheduler's node scores (`score`) or picks the node
        /// itself (`decide`)
        #[arg(long, default_value = "score", value_parser = ["score", "decide"])]
        mode: String,
        /// Placement policy for --mode decide
        #[arg(long, default_value = "argmax", value_parser = PLUGINS.iter().map(|plugin| plugin.policy.name).collect::<Vec<_>>())]
        policy: String,
        /// Maximum time that the scheduler waits for longhaul's answer; late answers are ignored
        #[arg(long = "timeout", value_name = "DURATION", default_value = "200ms", value_parser = time(Span::from_millis(10), Span::from_secs(60)))]
        patience: Span,
    },
    /// Proxy on each node that balances requests between the pods of services
    #[command(after_help = "Example:\n  longhaul manifests proxy | kubectl apply -f -")]
    Proxy {
        #[command(flatten)]
        image: ImageArg,
    },
    /// Prometheus endpoint for the measured latencies, with alerts and a Grafana dashboard
    #[command(after_help = "Example:\n  longhaul manifests metrics | kubectl apply -f -")]
    Metrics,
    /// Add-on that publishes the latencies between zones for network-aware scheduler plug-ins
    #[command(after_help = "Example:\n  longhaul manifests network-topology | kubectl apply -f -")]
    NetworkTopology,
    /// Add-on that labels nodes, grouping those with low latency to each other
    #[command(after_help = "Example:\n  longhaul manifests node-labels | kubectl apply -f -")]
    NodeLabels,
    /// Admission policy that restricts each agent to the objects of its own node (Kubernetes 1.30
    /// or later)
    #[command(after_help = "Example:\n  longhaul manifests own-node-only | kubectl apply -f -")]
    OwnNodeOnly,
    /// Agents that measure the traffic between pods, for clusters without a service mesh
    #[command(after_help = "Example:\n  longhaul manifests traffic | kubectl apply -f -")]
    Traffic {
        #[command(flatten)]
        image: ImageArg,
    },
    /// Controller that moves pods to reduce network latency
    #[command(
        after_help = "Example:\n  longhaul manifests rescheduler --namespaces shop | kubectl apply -f -"
    )]
    Rescheduler {
        #[command(flatten)]
        image: ImageArg,
        /// Comma-separated namespaces in which the rescheduler may move pods
        #[arg(long, value_name = "NAMES", default_value = "default", value_delimiter = ',', value_parser = parse_name)]
        namespaces: Vec<String>,
        #[command(flatten)]
        prometheus: PrometheusArgs,
    },
}

#[derive(Debug, Args)]
struct CronJobArgs {
    #[command(flatten)]
    pods: ImageArg,
    /// Times of the runs, in cron's syntax
    #[arg(long, value_name = "TIMES", default_value = DEFAULT_SCHEDULE)]
    schedule: String,
    /// Time for which the delays outlast a run
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = time(Span::from_secs(60), YEAR))]
    duration: Span,
    /// Mapping of matrix nodes to cluster nodes, as for `longhaul apply`
    #[arg(long, value_name = "MAP", value_parser = |text: &str| text.parse::<NodeMap>().map(|_| text.to_owned()))]
    map: Option<String>,
    /// Container image whose shell runs generate.sh
    #[arg(long, value_name = "IMAGE", value_parser = parse_image)]
    generator: Option<String>,
    /// Leave out the job that records the delays, and its volume
    #[arg(long)]
    no_recording: bool,
}

impl CronJobArgs {
    fn job(&self) -> CronJob<'_> {
        CronJob {
            image: &self.pods.image,
            schedule: &self.schedule,
            duration: self.duration,
            map: self.map.as_deref(),
            generator: self.generator.as_deref(),
            has_recording: !self.no_recording,
        }
    }
}

#[derive(Debug, Args)]
struct PrometheusArgs {
    /// Prometheus server with service mesh metrics, as a URL or as NAMESPACE/SERVICE:PORT[/PATH]
    /// [default: use the agents of the `traffic` manifest set]
    // Parsed later, because clap would print a malformed address with its password.
    #[arg(long, value_name = "ADDRESS")]
    prometheus: Option<String>,
    /// Secret with Prometheus credentials, in the rescheduler's namespace; may have the keys token,
    /// username, password, headers, ca.crt, tls.crt and tls.key
    #[arg(long = "prometheus-secret", value_name = "NAME", requires = "prometheus", value_parser = parse_name)]
    secret: Option<String>,
    /// Cluster whose metrics to read from a shared Prometheus, such as cluster=prod, or `all` to
    /// sum them
    #[arg(
        long = "prometheus-cluster",
        value_name = "LABEL=NAME",
        requires = "prometheus"
    )]
    cluster: Option<ClusterSelector>,
    /// Config map with custom Prometheus queries (queries.yaml), in the rescheduler's namespace
    #[arg(long = "prometheus-queries", value_name = "NAME", requires = "prometheus", value_parser = parse_name)]
    queries: Option<String>,
}

impl PrometheusArgs {
    fn options(&self) -> anyhow::Result<Option<PrometheusOptions>> {
        let Some(address) = &self.prometheus else {
            return Ok(None);
        };
        let endpoint: Endpoint = address.parse().context("--prometheus")?;
        ensure!(
            !endpoint.has_password(),
            "--prometheus: the password in the URL would appear in the manifests; put `username` \
             and `password` into a Secret, and name it with --prometheus-secret"
        );
        ensure!(
            !endpoint.has_tls() || self.secret.is_some(),
            "--prometheus: the image has no CA certificates; put the server's CA certificate into \
             a Secret as `ca.crt`, and name it with --prometheus-secret"
        );
        Ok(Some(PrometheusOptions {
            endpoint,
            cluster: self.cluster.clone(),
            secret: self.secret.clone(),
            queries: self.queries.clone(),
        }))
    }
}

/// The settings of the pods.
#[derive(Debug, Args)]
struct ImageArg {
    /// Container image of longhaul
    #[arg(long, value_name = "IMAGE", default_value = DEFAULT_IMAGE, value_parser = parse_image)]
    image: String,
    /// Secret with which the nodes pull the image, in the namespace of the pods; may be repeated
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pull_secret: Vec<String>,
    /// Also run on nodes with this taint, such as dedicated=edge:NoSchedule; may be repeated
    #[arg(long, value_name = "TAINT")]
    tolerate: Vec<Toleration>,
}

pub(in super::super) fn run(args: &ManifestsArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut options = ManifestOptions {
        image: String::new(),
        interval: Span::ZERO,
        scheduler_image: String::new(),
        scheduler: [String::new(), String::new()],
        patience: Span::from_millis(200),
        release: args.kubernetes,
    };
    let (set, pods) = match &args.set {
        ManifestSetCommand::Measure { image, interval } => {
            options.interval = interval.unwrap_or(Span::ZERO);
            (ManifestSet::Measure, Some(image))
        }
        ManifestSetCommand::Testbed { image } => (ManifestSet::Testbed, Some(image)),
        ManifestSetCommand::CronJob(job) => {
            return print(&job.job().manifests(args.kubernetes)?, Some(&job.pods), out);
        }
        ManifestSetCommand::Pods { image } => (ManifestSet::Pods, Some(image)),
        ManifestSetCommand::Scheduler {
            image,
            scheduler_image,
            mode,
            policy,
            patience,
        } => {
            options.scheduler_image.clone_from(scheduler_image);
            options.scheduler = [mode.clone(), policy.clone()];
            options.patience = *patience;
            (ManifestSet::Scheduler, Some(image))
        }
        ManifestSetCommand::Proxy { image } => (ManifestSet::Proxy, Some(image)),
        ManifestSetCommand::Metrics => (ManifestSet::Metrics, None),
        ManifestSetCommand::NetworkTopology => (ManifestSet::NetworkTopology, None),
        ManifestSetCommand::NodeLabels => (ManifestSet::NodeLabels, None),
        ManifestSetCommand::OwnNodeOnly if args.kubernetes < KubernetesVersion::CURRENT => {
            anyhow::bail!(
                "Kubernetes {} does not support admission policies; they require {} or later",
                args.kubernetes,
                KubernetesVersion::CURRENT
            )
        }
        ManifestSetCommand::OwnNodeOnly => (ManifestSet::OwnNodeOnly, None),
        ManifestSetCommand::Traffic { image } => {
            return print(
                &traffic_manifests(&image.image, args.kubernetes)?,
                Some(image),
                out,
            );
        }
        ManifestSetCommand::Rescheduler {
            image,
            namespaces,
            prometheus,
        } => {
            let text = rescheduler_manifests(
                &image.image,
                args.kubernetes,
                namespaces,
                prometheus.options()?.as_ref(),
            )?;
            return print(&text, Some(image), out);
        }
    };
    if let Some(pods) = pods {
        options.image.clone_from(&pods.image);
    }
    print(&manifests(set, &options), pods, out)
}

fn print(objects: &str, pods: Option<&ImageArg>, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let options = pods.map_or_else(PodOptions::default, |pods| PodOptions {
        pull_secrets: pods.pull_secret.clone(),
        tolerations: pods.tolerate.clone(),
    });
    write!(out, "{}", options.add_to(objects))?;
    Ok(ExitCode::SUCCESS)
}
