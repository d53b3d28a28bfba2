//! Renders the embedded Kubernetes manifests from `manifests/`. Performs no I/O.

use std::fmt;
use std::str::FromStr;

use serde_json::Value;

use longhaul_core::random::fnv1a;
use longhaul_core::units::Span;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManifestSet {
    /// Agents that periodically measure the latency between nodes.
    Measure,
    /// Agent pods that make the nodes a testbed.
    Testbed,
    /// Agents that apply delays inside pods.
    Pods,
    /// A second kube-scheduler with longhaul as its extender.
    Scheduler,
    /// Metrics, with a dashboard and alerts.
    Metrics,
    /// A `NetworkTopology` object with measured costs, for the network-aware plug-ins of the
    /// scheduler-plugins project.
    NetworkTopology,
    /// Node labels that identify groups of nearby nodes.
    NodeLabels,
    /// An admission policy that lets each agent write only its own node's objects.
    OwnNodeOnly,
    /// A balancing proxy on each node.
    Proxy,
}

/// Embeds a file from `manifests/`.
macro_rules! file {
    ($name:literal) => {
        include_str!(concat!("../manifests/", $name))
    };
}

impl ManifestSet {
    const fn files(self) -> &'static [&'static str] {
        match self {
            Self::Measure => &[
                file!("base/nodelatencies.yaml"),
                file!("base/namespace.yaml"),
                file!("base/agent.yaml"),
                file!("base/refresh.yaml"),
            ],
            Self::Testbed => &[
                file!("testbed/nodedelays.yaml"),
                file!("testbed/testbed.yaml"),
            ],
            Self::Pods => &[file!("pods/poddelays.yaml"), file!("pods/pods.yaml")],
            Self::Scheduler => &[file!("scheduler/scheduler.yaml")],
            Self::Metrics => &[file!("components/metrics/metrics.yaml")],
            Self::NetworkTopology => &[file!("components/network-topology/network-topology.yaml")],
            Self::Proxy => &[file!("components/proxy/proxy.yaml")],
            Self::NodeLabels => &[file!("components/node-labels/node-labels.yaml")],
            Self::OwnNodeOnly => &[file!("components/own-node-only/own-node-only.yaml")],
        }
    }
}

/// A Kubernetes 1.x release, stored as its minor version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KubernetesVersion(u32);

impl KubernetesVersion {
    /// The earliest release that supports everything in the manifests.
    pub const CURRENT: Self = Self(30);
    /// The earliest release that longhaul supports.
    const EARLIEST: Self = Self(20);

    /// The earliest release with version 1 of `CronJob`.
    pub(crate) const WITH_CRON_JOBS: Self = Self(21);

    /// The earliest release with `pod-deletion-cost` and version 1 of the eviction API, which pod
    /// moves need.
    pub(crate) const WITH_MOVES: Self = Self(22);

    /// The earliest release with version 1 of `ValidatingAdmissionPolicy`.
    pub(crate) const WITH_ADMISSION_POLICIES: Self = Self(30);

    /// Returns the API version of kube-scheduler's configuration in this release.
    const fn scheduler_configuration(self) -> &'static str {
        match self.0 {
            ..22 => "kubescheduler.config.k8s.io/v1beta1",
            22..25 => "kubescheduler.config.k8s.io/v1beta2",
            _ => SCHEDULER_CONFIGURATION,
        }
    }
}

impl fmt::Display for KubernetesVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

impl FromStr for KubernetesVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let minor = text
            .trim_start_matches('v')
            .strip_prefix("1.")
            .and_then(|rest| rest.split('.').next()?.parse().ok());
        let release = minor.map(Self).ok_or_else(|| {
            format!("`{text}` is not a Kubernetes version; expected a version such as 1.34")
        })?;
        if release < Self::EARLIEST {
            return Err(format!(
                "longhaul needs Kubernetes {} or later",
                Self::EARLIEST
            ));
        }
        Ok(release)
    }
}

/// Values to substitute into the manifests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManifestOptions {
    pub image: String,
    /// Time between measurements. With zero, it follows the number of nodes.
    pub interval: Span,
    pub scheduler_image: String,
    /// The scheduler extender's mode and placement policy, in that order.
    pub scheduler: [String; 2],
    /// How long kube-scheduler waits for the extender's response.
    pub patience: Span,
    /// Kubernetes release of the target cluster.
    pub release: KubernetesVersion,
}

/// Default image of longhaul. It is tagged with the version, so that nodes never use a cached older
/// image. A release names its image in a registry: see `dist/build`.
pub const DEFAULT_IMAGE: &str = match option_env!("LONGHAUL_RELEASE_IMAGE") {
    Some(image) => image,
    None => concat!("longhaul:", env!("CARGO_PKG_VERSION")),
};
/// Default image of kube-scheduler.
pub const DEFAULT_SCHEDULER_IMAGE: &str = "registry.k8s.io/kube-scheduler:v1.34.0";

/// The text in the manifests that is replaced with the configured image.
pub(crate) const IMAGE: &str = concat!("image: longhaul:", env!("CARGO_PKG_VERSION"));
const REFRESH_COMMAND: &str = "[refresh, ";
const SCHEDULER_IMAGE: &str = "image: registry.k8s.io/kube-scheduler:v1.34.0";
const HTTP_TIMEOUT: &str = "httpTimeout: 200ms";
const SCHEDULER: &str = "--mode=score, --policy=argmax";
const SCHEDULER_CONFIGURATION: &str = "kubescheduler.config.k8s.io/v1";
const CONFIGURATION: &str = "longhaul.dev/configuration: ";

/// Renders all objects of a manifest set as one multi-document YAML stream.
pub fn manifests(set: ManifestSet, options: &ManifestOptions) -> String {
    let [mode, policy] = &options.scheduler;
    let refresh = match options.interval {
        Span::ZERO => REFRESH_COMMAND.to_owned(),
        interval => format!("{REFRESH_COMMAND}--interval={interval}, "),
    };
    let text = set
        .files()
        .join("---\n")
        .replace(IMAGE, &image_field(&options.image))
        .replace(REFRESH_COMMAND, &refresh)
        .replace(SCHEDULER_IMAGE, &image_field(&options.scheduler_image))
        .replace(SCHEDULER, &format!("--mode={mode}, --policy={policy}"))
        .replace(HTTP_TIMEOUT, &format!("httpTimeout: {}", options.patience))
        .replace(
            SCHEDULER_CONFIGURATION,
            options.release.scheduler_configuration(),
        );
    with_configuration(&for_release(&text, options.release))
}

pub(crate) fn image_field(name: &str) -> String {
    // Any JSON string is a valid YAML string.
    format!("image: {}", Value::from(name))
}

/// Annotates the pod templates in a manifest set with a hash of its `ConfigMap`s, since pods
/// restart only when their own template changes.
fn with_configuration(text: &str) -> String {
    let config_maps = text
        .split("---\n")
        .filter(|object| object.contains("\nkind: ConfigMap\n"));
    let hash = fnv1a(config_maps.flat_map(str::bytes));
    text.lines()
        .map(|line| match line.split_once(CONFIGURATION) {
            Some((indent, _)) => format!("{indent}{CONFIGURATION}\"{hash:016x}\"\n"),
            None => format!("{line}\n"),
        })
        .collect()
}

/// Checks the name of a container image, such as `registry.example:5000/longhaul:1` or
/// `longhaul@sha256:…`.
pub fn parse_image(text: &str) -> Result<String, String> {
    let (rest, digest) = text
        .split_once('@')
        .map_or((text, None), |(rest, digest)| (rest, Some(digest)));
    // A colon before the last slash belongs to the port of the registry.
    let (path, tag) = match rest.rsplit_once(':') {
        Some((path, tag)) if !tag.contains('/') => (path, Some(tag)),
        _ => (rest, None),
    };
    let (registry, path) = match path.split_once('/') {
        Some((registry, path)) if registry.contains(['.', ':']) || registry == "localhost" => {
            (Some(registry), path)
        }
        _ => (None, path),
    };
    let is_image = registry.is_none_or(is_host)
        && path.split('/').all(is_path_component)
        && tag.is_none_or(is_tag)
        && digest.is_none_or(is_digest);
    if is_image {
        return Ok(text.to_owned());
    }
    Err("expected an image name, such as registry.example/longhaul:1".to_owned())
}

fn is_path_component(part: &str) -> bool {
    part.bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-".contains(&byte))
        && !part.is_empty()
        && !part.starts_with(['.', '_', '-'])
        && !part.ends_with(['.', '_', '-'])
}

fn is_host(host: &str) -> bool {
    host.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte))
}

fn is_tag(tag: &str) -> bool {
    (1..=128).contains(&tag.len())
        && !tag.starts_with(['.', '-'])
        && tag
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn is_digest(digest: &str) -> bool {
    digest.split_once(':').is_some_and(|(kind, hex)| {
        !kind.is_empty() && hex.len() >= 32 && hex.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// YAML comment that marks a manifest line, with everything nested below it, as requiring a minimum
/// Kubernetes release.
const SINCE: &str = " # since ";

/// Removes the lines that `version` does not support.
pub(crate) fn for_release(text: &str, version: KubernetesVersion) -> String {
    let mut unknown = None;
    let mut lines = Vec::new();
    for line in text.lines() {
        if unknown.is_some_and(|top| indentation(line) > top) {
            continue;
        }
        let (known, since) = line.split_once(SINCE).unwrap_or((line, ""));
        unknown = since
            .parse::<KubernetesVersion>()
            .is_ok_and(|since| since > version)
            .then(|| indentation(line));
        if unknown.is_none() {
            lines.extend([known, "\n"]);
        }
    }
    lines.concat()
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn options(release: &str) -> ManifestOptions {
        ManifestOptions {
            image: "registry.example/longhaul:1".to_owned(),
            interval: Span::from_millis(90_000),
            scheduler_image: "s".to_owned(),
            scheduler: ["decide", "aco"].map(str::to_owned),
            patience: Span::from_millis(1_500),
            release: release.parse().unwrap(),
        }
    }

    #[test]
    fn image_and_interval_are_replaced() {
        let text = manifests(ManifestSet::Measure, &options("1.34"));
        let images = text.matches("image: \"registry.example/longhaul:1\"");
        assert_eq!(images.count(), 2);
        assert_eq!(text.matches("--interval=90s").count(), 1);
        assert!(!text.contains(IMAGE));
    }

    #[test]
    fn validates_image_names() {
        let digest = format!("longhaul@sha256:{}", "0a".repeat(32));
        let named = [
            "longhaul",
            DEFAULT_IMAGE,
            DEFAULT_SCHEDULER_IMAGE,
            "localhost:5000/a/b-c__d:V1.0_x-2",
            "LAN.example/a",
            &digest,
        ];
        for image in named {
            assert_eq!(parse_image(image).as_deref(), Ok(image));
        }
        let wrong = "| |a b|a:|:1|a:b c|a\nb|/a|a//b|A/b|a:-1|a@sha256|a@sha256:12|a\"|ä";
        for image in wrong.split('|') {
            assert!(parse_image(image).is_err(), "{image:?}");
        }
    }

    const SETS: [ManifestSet; 9] = [
        ManifestSet::Measure,
        ManifestSet::Testbed,
        ManifestSet::Pods,
        ManifestSet::Scheduler,
        ManifestSet::Metrics,
        ManifestSet::NetworkTopology,
        ManifestSet::NodeLabels,
        ManifestSet::OwnNodeOnly,
        ManifestSet::Proxy,
    ];

    fn text(set: ManifestSet) -> String {
        manifests(set, &options("1.34"))
    }

    fn namespaces(set: ManifestSet) -> Vec<String> {
        text(set)
            .split("---\n")
            .filter(|object| object.contains("\nkind: Namespace\n"))
            .filter_map(|object| Some(object.split("  name: ").nth(1)?.lines().next()?.to_owned()))
            .collect()
    }

    #[test]
    fn manifest_sets_do_not_share_namespaces() {
        let all: Vec<String> = SETS.into_iter().flat_map(namespaces).collect();
        for set in SETS {
            let own = namespaces(set);
            assert!(
                own.iter()
                    .all(|name| all.iter().filter(|other| *other == name).count() == 1),
                "{own:?}"
            );
            for object in text(set).split("---\n") {
                let namespace = object
                    .lines()
                    .find_map(|line| line.strip_prefix("  namespace: "))
                    .unwrap_or("default");
                let exists = ["default", "kube-system"].contains(&namespace)
                    || own.iter().any(|name| name == namespace);
                assert!(exists, "{set:?} lacks the namespace of {object}");
            }
        }
    }

    #[test]
    fn objects_have_standard_labels_and_hardening() {
        let version = env!("CARGO_PKG_VERSION");
        let version = format!("app.kubernetes.io/version: \"{version}\"");
        for set in SETS {
            let text = manifests(set, &options("1.34"));
            for object in text.split("---\n") {
                let mut expected = vec!["app.kubernetes.io/part-of: longhaul", &version];
                if object.contains("\n  template:\n") {
                    let system = "nodeSelector: {kubernetes.io/os: linux}";
                    expected.extend(["imagePullPolicy: ", system, "seccompProfile: ", "Probe:"]);
                }
                for needle in expected {
                    assert!(object.contains(needle), "no {needle} in {object}");
                }
                let [containers, locked] = ["imagePullPolicy: ", "readOnlyRootFilesystem: true"]
                    .map(|needle| object.matches(needle).count());
                assert_eq!(containers, locked, "{object}");
            }
        }
    }

    fn config_hash(timeout_ms: u64) -> String {
        let options = ManifestOptions {
            patience: Span::from_millis(timeout_ms),
            ..options("1.34")
        };
        let text = manifests(ManifestSet::Scheduler, &options);
        let line = text.split(CONFIGURATION).nth(1).unwrap();
        line.lines().next().unwrap().to_owned()
    }

    #[test]
    fn config_map_change_updates_pod_template_hash() {
        assert_ne!(config_hash(200), config_hash(2_000));
        let [file] = ManifestSet::Scheduler.files() else {
            panic!()
        };
        assert!(
            file.contains(&config_hash(200)),
            "the file for kustomize has another hash than {}",
            config_hash(200)
        );
    }

    #[test]
    fn manifests_adapt_to_older_kubernetes_releases() {
        for (release, expected) in [
            ("v1.20.2", "config.k8s.io/v1beta1\n"),
            ("1.24", "config.k8s.io/v1beta2\n"),
            ("1.24", "--mode=decide, --policy=aco"),
            ("1.24", "httpTimeout: 1.5s\n"),
            ("1.25", "config.k8s.io/v1\n"),
        ] {
            let text = manifests(ManifestSet::Scheduler, &options(release));
            assert!(text.contains(expected), "{release}: {text}");
        }
        let [old, new] =
            ["1.24", "1.25"].map(|release| manifests(ManifestSet::Testbed, &options(release)));
        // The field, and two lines for each rule.
        let rule_lines = 1 + 2 * new.matches("- rule:").count();
        assert_eq!(new.lines().count() - old.lines().count(), rule_lines);
        assert!(new.contains("rule:") && !old.contains("rule:") && old.contains("permanent"));
        assert_eq!(
            "1.19".parse::<KubernetesVersion>().unwrap_err(),
            "longhaul needs Kubernetes 1.20 or later"
        );
        assert!("2".parse::<KubernetesVersion>().is_err());
    }
}
