//! [`Config`]: the configuration file of a manager.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Deserialize;

use longhaul_consensus::manager::ManagerSettings;
use longhaul_consensus::simulated_voting::LeaderRotation;
use longhaul_consensus::voting_rules::{VoterSet, VotingRules};
use longhaul_consensus::{DomainLimits, DomainModel};
use longhaul_core::limited_reader;
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Rtt, Span};
use longhaul_core::yaml::{self, FromStrValue, Located, YamlLocation};

use crate::execute::ExecuteConfig;
use crate::hmac_key::HmacKey;
use crate::traffic_affinity::TrafficObservationConfig;

/// The version of the file's format.
const VERSION: &str = "longhaul/v1";

/// Maximum number of managers. It is limited because each manager sends packets to all others.
const MAX_MANAGERS: usize = 200;

/// Valid range of `proposalScale`.
const SCALES: RangeInclusive<f64> = 0.001..=1e6;

/// Configuration of a manager.
#[derive(Debug, Clone)]
pub struct Config {
    /// Settings of the consensus state machine.
    pub settings: ManagerSettings,
    /// File for the persistent state.
    pub state: PathBuf,
    /// True if the state is synced with fsync, so that it survives a power loss. It survives a
    /// killed process either way.
    pub sync: bool,
    /// File for events, instead of standard output.
    pub log: Option<PathBuf>,
    /// True if every turn of an idle leader is logged.
    pub log_idle: bool,
    /// File to which the manager writes its current view of the system on each change.
    pub view: Option<PathBuf>,
    /// Seed for the election timeouts.
    pub seed: u64,
    pub(crate) limits: DomainLimits,
    pub(crate) key: Option<HmacKey>,
    pub(crate) observation: Option<TrafficObservationConfig>,
    pub(crate) execute: Option<ExecuteConfig>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ConfigDocument {
    api_version: Located<String>,
    domain: Located<String>,
    application: PathBuf,
    managers: Located<Vec<ManagerEntry>>,
    propose: ProposalSettings,
    /// The order in which domains take turns as leader. Defaults to the order of the managers.
    #[serde(default)]
    order: Vec<Located<String>>,
    rotation: Option<Located<String>>,
    #[serde(default)]
    rules: MigrationRuleSettings,
    state: PathBuf,
    sync: Option<bool>,
    log: Option<PathBuf>,
    #[serde(default)]
    log_idle: bool,
    view: Option<PathBuf>,
    #[serde(default)]
    seed: u64,
    key: Option<Located<PathBuf>>,
    observe: Option<Located<TrafficObservationConfig>>,
    execute: Option<Located<ExecuteConfig>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ManagerEntry {
    domain: String,
    /// The manager's address. If omitted, it is discovered by gossip.
    address: Option<SocketAddr>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ProposalSettings {
    every: Located<FromStrValue<Span>>,
    timeout: Located<FromStrValue<Span>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
struct MigrationRuleSettings {
    least: usize,
    longest: Option<Located<FromStrValue<Rtt>>>,
    // Plans and `longhaul policies dreams` spell it like the alias.
    #[serde(alias = "proposal_scale")]
    proposal_scale: Option<Located<f64>>,
    voters: VoterSet,
}

impl ConfigDocument {
    /// Checks for values that are out of range or duplicated.
    fn check(&self) -> Result<(), (YamlLocation, String)> {
        let Located {
            value: managers,
            spot,
        } = &self.managers;
        let count = managers.len();
        if !(1..=MAX_MANAGERS).contains(&count) {
            let message = format!("{count} managers are listed; expected 1 to {MAX_MANAGERS}");
            return Err((*spot, message));
        }
        for (index, manager) in managers.iter().enumerate() {
            if managers[..index].iter().any(|other| {
                other.domain == manager.domain
                    || (manager.address.is_some() && other.address == manager.address)
            }) {
                let domain = excerpt(&manager.domain);
                let message = format!(
                    "the manager of `{domain}` has the same domain or address as another manager"
                );
                return Err((*spot, message));
            }
        }
        for (index, domain) in self.order.iter().enumerate() {
            if self.order[..index]
                .iter()
                .any(|other| other.value == domain.value)
            {
                let message = format!(
                    "domain `{}` is listed twice in `order`",
                    excerpt(&domain.value)
                );
                return Err((domain.spot, message));
            }
        }
        self.check_key()?;
        let longest = self.rules.longest.as_ref();
        let mut times = [&self.propose.every, &self.propose.timeout]
            .map(|at| (at.spot, at.value.0))
            .into_iter()
            .chain(longest.map(|at| (at.spot, Span::from(at.value.0))));
        if let Some((location, time)) = times.find(|(_, time)| *time < Span::from_millis(1)) {
            return Err((location, format!("{time} is too short; the minimum is 1ms")));
        }
        match &self.rules.proposal_scale {
            Some(Located { value, spot }) if !SCALES.contains(value) => {
                let message = format!(
                    "{value} is not a valid proposal scale; expected a number from 0.001 to 1000000"
                );
                Err((*spot, message))
            }
            _ => Ok(()),
        }
    }

    /// Fails if others than the managers could vote, or stop services.
    fn check_key(&self) -> Result<(), (YamlLocation, String)> {
        const REMEDY: &str = "create one with `head -c 32 /dev/urandom | base64 > managers.key`, \
            and add `key: managers.key`";
        if self.key.is_some() {
            return Ok(());
        }
        if let Some(execute) = &self.execute {
            let message = format!(
                "`execute` needs a `key`, so that only managers can stop services; {REMEDY}"
            );
            return Err((execute.spot, message));
        }
        let mut addresses = self.managers.value.iter().filter_map(|entry| entry.address);
        if let Some(address) = addresses.find(|address| !address.ip().is_loopback()) {
            let message = format!(
                "anyone could impersonate the manager at {address} without a `key`; {REMEDY}"
            );
            return Err((self.managers.spot, message));
        }
        Ok(())
    }

    fn rules(&self) -> VotingRules {
        let mut rules = VotingRules {
            least: self.rules.least,
            voters: self.rules.voters,
            ..VotingRules::default()
        };
        if let Some(longest) = &self.rules.longest {
            rules.longest = longest.value.0;
        }
        if let Some(scale) = &self.rules.proposal_scale {
            rules.proposal_scale = scale.value;
        }
        rules
    }

    fn rotation(&self) -> Result<LeaderRotation, (YamlLocation, String)> {
        match self
            .rotation
            .as_ref()
            .map(|at| (at.value.as_str(), at.spot))
        {
            None | Some(("each", _)) => Ok(LeaderRotation::AfterEach),
            Some(("idle", _)) => Ok(LeaderRotation::WhenIdle),
            Some((other, location)) => {
                let other = excerpt(other);
                let message = format!("unknown rotation `{other}`; expected `each` or `idle`");
                Err((location, message))
            }
        }
    }
}

/// Builds an optional section and adds its file position to errors.
fn section<T, U>(
    file: &str,
    section: Option<&Located<T>>,
    build: impl FnOnce(&T) -> anyhow::Result<U>,
) -> anyhow::Result<Option<U>> {
    section
        .map(|Located { value, spot }| build(value).with_context(|| format!("{file}{spot}")))
        .transpose()
}

impl Config {
    /// Reads a configuration file. Paths in it are relative to its folder.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let config = limited_reader::read(path)
            .with_context(|| format!("cannot read {}", path.display()))?;
        let folder = path.parent().map_or_else(PathBuf::new, Path::to_path_buf);
        let text = |file: &Path| {
            limited_reader::read(&folder.join(file))
                .map(String::into_bytes)
                .with_context(|| format!("cannot read {}", folder.join(file).display()))
        };
        let config = Self::parse(&path.display().to_string(), config.as_bytes(), &text)?;
        Ok(Self {
            state: folder.join(config.state),
            log: config.log.map(|file| folder.join(file)),
            view: config.view.map(|file| folder.join(file)),
            ..config
        })
    }

    /// Parses a configuration. `file` is the name shown in errors, and `read` loads the application
    /// and key files that it refers to.
    fn parse(
        file: &str,
        bytes: &[u8],
        read: &dyn Fn(&Path) -> anyhow::Result<Vec<u8>>,
    ) -> anyhow::Result<Self> {
        let with_file = |(location, message): (YamlLocation, String)| {
            anyhow::anyhow!("{file}{location}: {message}")
        };
        let document: ConfigDocument =
            yaml::parse(bytes).map_err(|error| with_file((error.spot, error.words)))?;
        let version = &document.api_version;
        if version.value != VERSION {
            let other = excerpt(&version.value);
            let message = format!("unsupported apiVersion `{other}`; expected {VERSION}");
            return Err(with_file((version.spot, message)));
        }
        document.check().map_err(with_file)?;
        let managers = &document.managers.value;
        let names: Vec<String> = managers
            .iter()
            .map(|manager| manager.domain.clone())
            .collect();
        let index_of = |at: &Located<String>| {
            names
                .iter()
                .position(|name| *name == at.value)
                .ok_or_else(|| {
                    let name = excerpt(&at.value);
                    let known = names.join(", ");
                    let message = format!("unknown domain `{name}`; expected one of: {known}");
                    with_file((at.spot, message))
                })
        };
        let application = document.application.display().to_string();
        let text = read(&document.application)?;
        let domains = DomainModel::parse(&application, &text, &names)?;
        let limits = DomainLimits::parse(&application, &text, &domains)?;
        let own = index_of(&document.domain)?;
        let address = managers[own].address.ok_or_else(|| {
            let message = format!("domain `{}` has no address in `managers`", names[own]);
            with_file((document.domain.spot, message))
        })?;
        let mut order = document
            .order
            .iter()
            .map(index_of)
            .collect::<anyhow::Result<Vec<_>>>()?;
        if order.is_empty() {
            order = (0..names.len()).collect();
        }
        let rotation = document.rotation().map_err(with_file)?;
        let folder = Path::new(file).parent().unwrap_or(Path::new(""));
        let key = section(file, document.key.as_ref(), |path| {
            HmacKey::new(&read(path)?, document.execute.is_some())
        })?;
        Ok(Self {
            limits,
            key,
            observation: section(file, document.observe.as_ref(), |observe| {
                observe.clone().resolve(folder)
            })?,
            execute: section(file, document.execute.as_ref(), |execute| {
                execute.clone().resolve(folder)
            })?,
            settings: ManagerSettings {
                own,
                domains,
                address,
                told: managers.iter().map(|manager| manager.address).collect(),
                life: 0,
                rules: document.rules(),
                rotation,
                order,
                every: document.propose.every.value.0,
                timeout: document.propose.timeout.value.0,
            },
            state: document.state,
            sync: document.sync.unwrap_or(true),
            log: document.log,
            log_idle: document.log_idle,
            view: document.view,
            seed: document.seed,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TEXT: &str = "\
apiVersion: longhaul/v1
domain: y
application: app.yaml
managers: [{domain: x, address: '127.0.0.1:7401'}, {domain: y, address: '127.0.0.1:7402'}]
propose: {every: 2s, timeout: 1s}
order: [y, x]
state: y.state
";

    fn parse(text: &str) -> Result<Config, String> {
        let application =
            b"apiVersion: longhaul/v1\nservices: [{name: a, domain: x}]\naffinities: []\n";
        Config::parse("m.yaml", text.as_bytes(), &|_| Ok(application.to_vec()))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn proposal_scale_has_both_spellings() {
        for name in ["proposalScale", "proposal_scale"] {
            let config = parse(&format!("{TEXT}rules: {{{name}: 7}}\n")).unwrap();
            assert!((config.settings.rules.proposal_scale - 7.0).abs() < 1e-9);
        }
    }

    #[test]
    fn invalid_config_is_rejected_with_error_position() {
        let config = parse(TEXT).unwrap();
        let settings = config.settings;
        assert_eq!((settings.own, settings.told.len()), (1, 2));
        assert_eq!(settings.order, [1, 0]);
        assert!(config.sync && !parse(&format!("{TEXT}sync: false\n")).unwrap().sync);
        let unknown = "m.yaml:2:9: unknown domain `z`; expected one of: x, y";
        let rotation = "unknown rotation `never`; expected `each` or `idle`";
        let twice = "has the same domain or address as another manager";
        let missing = "m.yaml:2:9: domain `y` has no address";
        for (from, to, expected) in [
            ("domain: y\n", "domain: z\n", unknown),
            ("[y, x]", "[y, q]", "unknown domain `q`"),
            ("order: [y, x]", "rotation: never", rotation),
            (
                "longhaul/v1",
                "longhaul/v3",
                "unsupported apiVersion `longhaul/v3`",
            ),
            ("127.0.0.1:7401", "here", "m.yaml:4:"),
            ("127.0.0.1:7402", "10.0.0.2:7402", "without a `key`"),
            ("127.0.0.1:7401", "127.0.0.1:7402", twice),
            ("domain: x", "domain: y", twice),
            (
                "[y, x]",
                "[y, x, y]",
                "m.yaml:6:15: domain `y` is listed twice",
            ),
            ("every: 2s", "every: 0s", "m.yaml:5:18: 0ms is too short"),
            (", address: '127.0.0.1:7402'", "", missing),
            ("order: [y, x]", "rules: {longest: 0ms}", "is too short"),
            (
                "order: [y, x]",
                "rules: {proposalScale: 0}",
                "is not a valid proposal scale",
            ),
        ] {
            let message = parse(&TEXT.replacen(from, to, 1)).unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
    }
}
