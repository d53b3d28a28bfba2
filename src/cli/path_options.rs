//! The options that impair paths, which `longhaul set` and `longhaul wrap` share.

use anyhow::ensure;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::unused_inputs;
use longhaul_netns::wrapper_lab::{CLIENT, SERVER};
use longhaul_network::intended::{
    AccessProfile, DelayChange, LinkChange, PathChanges, PathRule, RULE_FIELDS, RateOrNone,
    RuleChange, RuleField,
};
use longhaul_shaping::QueueConfig;

/// The command must have a group `change`, which allows several options.
#[derive(Debug, Args)]
pub(super) struct PathOptions {
    /// Round-trip time; each direction gets half of it
    #[arg(
        long,
        value_name = "TIME",
        group = "change",
        conflicts_with = "delay",
        allow_hyphen_values = true
    )]
    rtt: Option<DelayChange>,
    /// Bandwidth for all that FROM sends, or `none`
    #[arg(long, value_name = "RATE", group = "change")]
    up: Option<RateOrNone>,
    /// Bandwidth for all that FROM receives, or `none`
    #[arg(long, value_name = "RATE", group = "change")]
    down: Option<RateOrNone>,
    #[command(flatten)]
    fields: ImpairmentArgs,
    /// Add a typical access network: 3g, lte, 5g, dsl, cable, poor-wifi, leo or geo
    #[arg(long, value_name = "NAME", group = "change")]
    pub(super) profile: Option<AccessProfile>,
}

/// The impairment settings given as command-line options, with their unparsed values.
#[derive(Debug)]
struct ImpairmentArgs(Vec<(RuleField, String)>);

impl ImpairmentArgs {
    fn get(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(field, _)| field.name == name)
            .map(|(_, text)| text.as_str())
    }
}

impl Args for ImpairmentArgs {
    fn augment_args(command: Command) -> Command {
        command.args(RULE_FIELDS.iter().map(|&field| {
            let check = move |text: &str| {
                PathRule::everywhere()
                    .set(field, text)
                    .map(|()| text.to_owned())
            };
            let summary = field.help.lines().next().unwrap_or_default();
            let is_common = ["delay", "jitter", "loss", "rate", "queue"].contains(&field.name);
            let value_name = match check("true") {
                Ok(_) => "bool",
                Err(_) => field.name.rsplit('_').next().unwrap_or_default(),
            };
            // Clap accepts only `'static` names. Leaking them is fine, as this runs only a few
            // times per process.
            Arg::new(field.name)
                .long(&*field.name.replace('_', "-").leak())
                .value_name(&*value_name.to_uppercase().leak())
                .value_parser(check)
                .allow_hyphen_values(field.name == "delay")
                .group("change")
                .help(summary)
                .long_help((summary != field.help).then_some(field.help))
                .help_heading((!is_common).then_some("Further impairments"))
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ImpairmentArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(
            RULE_FIELDS
                .iter()
                .filter_map(|field| Some((*field, matches.get_one::<String>(field.name)?.clone())))
                .collect(),
        ))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

fn names(list: &str) -> Vec<String> {
    list.split(',').map(|name| name.trim().to_owned()).collect()
}

impl PathOptions {
    pub(super) fn has(&self, field: &str) -> bool {
        self.fields.get(field).is_some() || field == "delay" && self.rtt.is_some()
    }

    /// Returns `true` if an option sets the delay, instead of adding to it.
    pub(super) fn replaces_delay(&self) -> bool {
        let delay = self.fields.get("delay").and_then(|text| text.parse().ok());
        matches!(self.rtt.or(delay), Some(DelayChange::To(_)))
    }

    /// Returns `true` if an option changes access links.
    pub(super) fn has_links(&self) -> bool {
        self.up.or(self.down).is_some() || self.profile.is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rtt.is_none() && self.fields.0.is_empty() && !self.has_links()
    }

    fn one_way(&self) -> Option<DelayChange> {
        self.rtt.map(DelayChange::halved)
    }

    /// Sets the fields of `rule`, and its queue only if that `is_for_paths`.
    fn with_fields(&self, mut rule: PathRule, is_for_paths: bool) -> anyhow::Result<PathRule> {
        for (field, text) in &self.fields.0 {
            if is_for_paths || field.name != "queue" {
                rule.set(*field, text)?;
            }
        }
        Ok(rule)
    }

    /// Returns the rule with these options for a shared link, whose name the caller adds.
    pub(super) fn link_rule(&self) -> anyhow::Result<PathRule> {
        let mut rule = self.with_fields(PathRule::everywhere(), true)?;
        if let Some(delay) = self.one_way() {
            let field = RULE_FIELDS.iter().find(|field| field.name == "delay");
            field
                .map(|field| rule.set(*field, &delay.to_string()))
                .transpose()?;
        }
        Ok(rule)
    }

    /// Returns `true` if `--up` or `--down` is given, and neither sets a rate.
    fn only_removes_rates(&self) -> bool {
        let mut rates = self.up.into_iter().chain(self.down);
        self.up.or(self.down).is_some() && rates.all(|rate| rate.0.is_none())
    }

    /// Returns the changes of a node's access links. They get the queue if they `have_queue`.
    fn access_links(&self, have_queue: bool) -> anyhow::Result<PathChanges> {
        let queue = self.fields.get("queue").filter(|_| have_queue);
        let queue: Option<QueueConfig> = queue.map(str::parse).transpose()?;
        ensure!(
            queue.is_none() || !self.only_removes_rates(),
            "--queue needs a rate, but `none` removes it; remove --queue"
        );
        let link = |rate: Option<RateOrNone>| LinkChange {
            rate,
            queue: queue.filter(|_| rate.is_none_or(|rate| rate.0.is_some())),
        };
        let is_queue_of_both =
            queue.is_some() && (self.up.or(self.down).is_none() || self.profile.is_some());
        Ok(PathChanges {
            uplink: (is_queue_of_both || self.up.is_some()).then(|| link(self.up)),
            downlink: (is_queue_of_both || self.down.is_some()).then(|| link(self.down)),
            ..PathChanges::default()
        })
    }

    /// Returns the changes of the paths from one list of nodes to another. Without `to`, they are
    /// for all paths and the access links of `from`.
    pub(super) fn changes(
        &self,
        from: &str,
        to: Option<&str>,
        both: bool,
    ) -> anyhow::Result<Vec<RuleChange>> {
        let ends = [from, to.unwrap_or("*")];
        let is_queue_unused =
            self.has("queue") && self.only_removes_rates() && self.profile.is_none();
        if is_queue_unused {
            unused_inputs::warn("--queue has no effect without a rate, which `none` removes");
        }
        let links = self.access_links(to.is_none() && !is_queue_unused)?;
        let rule = PathRule::new(ends, both, &links);
        Ok(self.around(vec![self.with_fields(rule, to.is_some())?], from, to))
    }

    /// Returns the changes of both directions of a wrapped command.
    pub(super) fn wrapped_changes(&self) -> anyhow::Result<Vec<RuleChange>> {
        let is_queue_for_paths = self.has("rate") || !self.has_links();
        let paths = PathRule::new([CLIENT, SERVER], true, &PathChanges::default());
        let links = PathRule::new([CLIENT, "*"], false, &self.access_links(self.has_links())?);
        Ok(self.around(
            vec![self.with_fields(paths, is_queue_for_paths)?, links],
            CLIENT,
            None,
        ))
    }

    /// Adds the round trip and the profile to `rules`, in the order in which they build on each
    /// other. A rule without fields is left out, as it would undo earlier ones.
    fn around(&self, rules: Vec<PathRule>, from: &str, to: Option<&str>) -> Vec<RuleChange> {
        let delay = PathChanges {
            delay: self.one_way(),
            ..PathChanges::default()
        };
        let round_trip = PathRule::new([from, to.unwrap_or("*")], true, &delay);
        let profile = self.profile.map(|profile| RuleChange::Profile {
            profile,
            nodes: names(from),
            peers: to.filter(|to| *to != "*").map(names),
        });
        let Some(profile) = profile else {
            return sets([round_trip].into_iter().chain(rules)).collect();
        };
        // The profile adds to the delay, and its other values can be overridden.
        let delays = rules.iter().map(|rule| rule.split_delay().0);
        let others = rules.iter().map(|rule| rule.split_delay().1);
        let changes = sets([round_trip].into_iter().chain(delays));
        changes.chain([profile]).chain(sets(others)).collect()
    }
}

fn sets(rules: impl Iterator<Item = PathRule>) -> impl Iterator<Item = RuleChange> {
    rules.filter(|rule| !rule.puts_back()).map(RuleChange::Set)
}
