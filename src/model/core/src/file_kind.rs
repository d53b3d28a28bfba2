//! Tells the kinds of YAML files apart, so that a command can say where a file belongs.

use serde::de::DeserializeOwned;

use crate::yaml::{self, YamlError, YamlErrorKind, YamlLocation};

/// Only so much of a file is examined, as it may be a large table.
const EXAMINED_BYTES: usize = 1 << 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    Kubernetes,
    Plan,
    Inventory,
    Schedule,
    Proxy,
    Manager,
    Application,
    Compose,
    Network,
}

impl FileKind {
    /// All kinds. Those with distinctive keys come first.
    const ALL: [Self; 9] = [
        Self::Kubernetes,
        Self::Plan,
        Self::Inventory,
        Self::Schedule,
        Self::Proxy,
        Self::Manager,
        Self::Application,
        Self::Compose,
        Self::Network,
    ];

    /// Returns `true` if a file with these top-level keys may be of this kind.
    fn fits(self, keys: &[&str]) -> bool {
        let markers: &[&str] = match self {
            Self::Kubernetes => &["metadata"],
            Self::Plan => &["question", "strategies", "topologies"],
            Self::Inventory => &["hosts"],
            Self::Schedule => &["timeline", "every"],
            Self::Proxy => &["listen", "instances"],
            Self::Manager => &["managers"],
            Self::Application => &["calls", "requests", "affinities"],
            Self::Compose => &["services"],
            Self::Network => &["matrix", "matrices", "regions", "delays", "links", "paths"],
        };
        let has_version = keys.contains(&"apiVersion");
        let has_right_version = match self {
            Self::Plan => true,
            Self::Compose => !has_version,
            _ => has_version,
        };
        has_right_version && markers.iter().any(|marker| keys.contains(marker))
    }

    /// Describes the kind and what takes it, completing the sentence "the file is …".
    pub const fn description(self) -> &'static str {
        match self {
            Self::Kubernetes => "a Kubernetes object; apply it with `kubectl apply -f FILE`",
            Self::Plan => "the plan of an experiment; run it with `longhaul run FILE`",
            Self::Inventory => "an inventory of hosts; pass it with `--hosts FILE`",
            Self::Schedule => "a schedule of networks; play it with `longhaul replay FILE`",
            Self::Proxy => "the configuration of a proxy; pass it to `longhaul proxy --config`",
            Self::Manager => {
                "the configuration of a manager; pass it to `longhaul manager --config`"
            }
            Self::Application => "an application; name it under `application` in a plan",
            Self::Compose => {
                "a compose file; pass it with `--compose FILE`, as in `longhaul ci --compose FILE \
                 --matrix regions.csv -- COMMAND`"
            }
            Self::Network => {
                "an impairment file, which describes a network; pass it to `longhaul lab up`, \
                 `verify` or `apply`, which recognise it by the ending .yaml"
            }
        }
    }

    /// Guesses the kind of a file from its top-level keys.
    pub fn detect(bytes: &[u8]) -> Option<Self> {
        let head = head(bytes);
        let keys = top_level_keys(&head);
        Self::ALL.into_iter().find(|kind| kind.fits(&keys))
    }

    /// Fails if a file is clearly of another kind.
    pub fn check(self, bytes: &[u8]) -> Result<(), YamlError> {
        let head = head(bytes);
        let keys = top_level_keys(&head);
        // A schedule has `matrices` too.
        let may_fit = self.fits(&keys) && !(self == Self::Network && keys.contains(&"every"));
        match Self::detect(bytes) {
            Some(other) if !may_fit => Err(YamlError {
                spot: YamlLocation::File,
                words: format!("the file is {}", other.description()),
            }),
            None if self == Self::Plan && keys.is_empty() && is_table(&head) => Err(YamlError {
                spot: YamlLocation::File,
                words:
                    "the file is a table, not a plan; write a plan with `longhaul plan new`, or \
                        pass a delay matrix to `longhaul lab up`"
                        .to_owned(),
            }),
            _ => Ok(()),
        }
    }

    /// Deserializes a file of this kind.
    pub fn parse<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, YamlError> {
        yaml::parse_with_kind(bytes).map_err(|(error, kind)| match self.check(bytes) {
            Err(other) => other,
            Ok(()) if is_table(&head(bytes)) => YamlError {
                spot: YamlLocation::File,
                words:
                    "the file is a table, not YAML; pass a delay matrix to `longhaul lab up` or \
                        `apply`, and a trace to `longhaul replay`, under a name that ends in .csv"
                        .to_owned(),
            },
            Ok(()) => match self.layout_remedy(error.spot, kind, &head(bytes)) {
                Some(remedy) => YamlError {
                    words: format!("{}; {remedy}", error.words),
                    ..error
                },
                None => error,
            },
        })
    }

    /// Returns the remedy for a top-level field that is misplaced or has the wrong shape.
    fn layout_remedy(
        self,
        location: YamlLocation,
        kind: YamlErrorKind,
        text: &str,
    ) -> Option<&'static str> {
        let (line, _) = location.position();
        let line = usize::try_from(line)
            .ok()
            .filter(|line| *line <= text.lines().count())?;
        let key = text.lines().take(line).flat_map(top_level_keys).last()?;
        let needs_mapping = kind == YamlErrorKind::NotAMapping;
        Some(match (self, key) {
            (Self::Network, "delay" | "latency" | "jitter" | "loss" | "rate" | "bandwidth")
                if kind == YamlErrorKind::UnknownField =>
            {
                "impairments belong under `defaults`, or in a rule under `paths`"
            }
            (Self::Network, "nodes") if needs_mapping => {
                "`matrix` or `regions` names the nodes, and `nodes` only holds their settings, as \
                 in {paris: {up: 10mbit}}"
            }
            (Self::Network, "regions") if needs_mapping => {
                "list the nodes of each region, as in {eu: [paris, oslo]}"
            }
            (Self::Inventory, "hosts") if needs_mapping => {
                "write each host as {name: web1, addresses: [192.0.2.1]}"
            }
            _ => return None,
        })
    }
}

/// Returns `true` if the first two lines that are not comments have several cells and no YAML key.
fn is_table(text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let rows = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let is_row = |line: &&str| {
        line.contains([',', ';', '\t']) && !line.contains(['{', '[']) && !line.contains(": ")
    };
    rows.take(2).filter(is_row).count() == 2
}

fn head(bytes: &[u8]) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(&bytes[..bytes.len().min(EXAMINED_BYTES)])
}

/// Returns the keys that start a line. This also works for a file that cannot be parsed.
fn top_level_keys(text: &str) -> Vec<&str> {
    text.lines()
        .filter_map(|line| Some(line.split_once(':')?.0))
        .filter(|key| key.bytes().all(|byte| byte.is_ascii_alphabetic()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_accepts_only_its_own_files() {
        let files = [
            "apiVersion: v1\nkind: Pod\nmetadata: {}",
            "testbed: lab\nquestion: Why?\nprograms: {}",
            "apiVersion: longhaul/v1\ntestbed: edge\nhosts:\n  - {name: a}",
            "apiVersion: longhaul/v1\nevery: 1s\nmatrices: [a.csv]",
            "apiVersion: longhaul/v1\nlisten: 0.0.0.0:80\nservices: {}",
            "apiVersion: longhaul/v1\nmanagers: {}",
            "apiVersion: longhaul/v1\nservices: []\ncalls: []",
            "services:\n  db:\n    links: [web]",
            "apiVersion: longhaul/v1\nmatrix: net.csv\nprograms: {}",
        ];
        for (own, text) in FileKind::ALL.into_iter().zip(files) {
            assert_eq!(FileKind::detect(text.as_bytes()), Some(own));
            for kind in FileKind::ALL {
                assert_eq!(
                    kind.check(text.as_bytes()).is_ok(),
                    kind == own,
                    "{kind:?}: {text}"
                );
            }
        }
    }

    #[test]
    fn table_is_named_as_such() {
        let parse = |text: &str| {
            let result =
                FileKind::Plan.parse::<std::collections::BTreeMap<String, u8>>(text.as_bytes());
            result.expect_err(text).words
        };
        assert!(parse("# base: a.csv\ntime,from,to,delay\n0,a,b,5\n").contains("is a table"));
        assert!(!parse("a: 1, 2\nb: 3, 4\n").contains("is a table"));
    }

    #[test]
    fn stray_keys_and_tables_belong_to_no_other_kind() {
        for text in [
            "apiVersion: longhaul/v1\nmatrix: a.csv\nhosts: []",
            "hosts: 2\n0,1\n1,0",
        ] {
            assert_eq!(FileKind::Network.check(text.as_bytes()), Ok(()), "{text}");
        }
    }
}
