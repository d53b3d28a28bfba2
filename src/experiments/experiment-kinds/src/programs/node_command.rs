//! [`NodeCommand`]: a command that a plan runs on nodes, and its placeholder expansion. Performs no
//! I/O.

use regex::Regex;

use super::command_template::{ArgumentTemplate, PlaceholderScope, PlaceholderValues};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_netns::program::ResourceLimits;

/// Built-in placeholder names, available in addition to the strategy's parameters.
pub(super) const NAMES: [&str; 6] = [
    "node", "address", "scratch", "results", "duration", "warmUp",
];

/// Placeholder names for per-trial values. A parameter of the same name takes precedence, since
/// older plans may define one.
pub(super) const TRIAL_NAMES: [&str; 2] = ["seed", "repetition"];

/// Placeholder name for the Unix time at which the load starts. It is only available to loads and
/// events.
pub(super) const START: &str = "start";

/// Placeholder name for the folder with the results of all nodes. Only checks have it.
pub(super) const ALL_RESULTS: &str = "allResults";

/// The subset of [`NAMES`] that lab files can use. The others stand for times, which only plans
/// define.
pub(super) const NAMES_IN_LABS: [&str; 4] = ["node", "address", "scratch", "results"];

/// A command and the nodes that it runs on.
#[derive(Debug, Clone)]
pub(super) struct NodeCommand {
    /// Name used for the command's log files, such as `load-1`.
    pub(super) name: String,
    /// The command line as written, without line breaks.
    pub(super) text: String,
    pub(super) line: CommandLine,
    /// The nodes to run on; `None` for all nodes.
    pub(super) on: Option<Vec<NodeName>>,
    pub(super) environment: Vec<(String, ArgumentTemplate)>,
    pub(super) user: Option<String>,
    /// The working directory, relative to the default one.
    pub(super) cwd: Option<ArgumentTemplate>,
    /// The default working directory; `None` for the node's copies of the inputs.
    pub(super) checkout: Option<std::path::PathBuf>,
    pub(super) limits: ResourceLimits,
    /// True if an unplanned end of a program, or an error of an event, does not fail the trial.
    pub(super) may_fail: bool,
}

#[derive(Debug, Clone)]
pub(super) enum CommandLine {
    Words(Vec<ArgumentTemplate>),
    /// A shell command line, which gets the placeholder values as environment variables.
    Shell(String),
}

/// A program's readiness check and its timeout.
#[derive(Debug, Clone)]
pub(super) struct ReadinessCheck {
    pub(super) condition: ReadyCondition,
    pub(super) within: Span,
}

#[derive(Debug, Clone)]
pub(super) enum ReadyCondition {
    /// The program is ready once this command exits with code 0.
    Run(Box<NodeCommand>),
    /// The program is ready once this port accepts connections.
    Port(u16),
    /// The program is ready once its output matches this pattern.
    Log(Regex),
}

impl NodeCommand {
    /// Returns the indices of the nodes that the command runs on.
    pub(super) fn nodes(&self, names: &[NodeName]) -> Vec<NodeIndex> {
        nodes(self.on.as_deref(), names)
    }

    /// Returns all arguments and variable values that may contain placeholders.
    pub(super) fn words(&self) -> impl Iterator<Item = &ArgumentTemplate> {
        let words = match &self.line {
            CommandLine::Words(words) => words.as_slice(),
            CommandLine::Shell(_) => &[],
        };
        let variables = self.environment.iter().map(|(_, value)| value);
        words.iter().chain(variables).chain(&self.cwd)
    }

    /// Returns the program and its arguments with placeholders expanded.
    pub(super) fn fill(&self, scope: &PlaceholderScope) -> Vec<String> {
        match &self.line {
            CommandLine::Words(words) => {
                words.iter().map(|argument| argument.fill(scope)).collect()
            }
            CommandLine::Shell(text) => ["sh", "-c", text].map(str::to_owned).to_vec(),
        }
    }

    /// Returns the command's environment. A shell also gets all placeholder values.
    pub(super) fn variables(&self, scope: &PlaceholderScope) -> Vec<(String, String)> {
        let mut variables = Vec::new();
        if let CommandLine::Shell(_) = self.line {
            variables.extend(
                scope
                    .own
                    .0
                    .iter()
                    .map(|(name, value)| (variable(name), value.clone())),
            );
        }
        variables.extend(
            self.environment
                .iter()
                .map(|(name, value)| (name.clone(), value.fill(scope))),
        );
        variables
    }
}

/// Returns the indices of the nodes in `on`, or of all nodes if it is `None`.
pub(super) fn nodes(on: Option<&[NodeName]>, names: &[NodeName]) -> Vec<NodeIndex> {
    (0..names.len())
        .filter(|node| on.is_none_or(|on| on.iter().any(|name| *name == names[*node])))
        .collect()
}

/// Converts a placeholder name to a shell variable name.
pub(super) fn variable(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

/// Formats a duration in seconds, without the unit.
pub(super) fn seconds(span: Span) -> String {
    span.as_secs_f64().to_string()
}

/// Collects `(name, value)` pairs into placeholder values.
pub(super) fn values<'a>(pairs: impl IntoIterator<Item = (&'a str, String)>) -> PlaceholderValues {
    PlaceholderValues(
        pairs
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
    )
}

impl super::ProgramsScenario {
    /// Returns a warning for each command that seems to expect a shell, but has none.
    pub(super) fn shell_warnings(&self) -> impl Iterator<Item = String> {
        self.commands().into_iter().filter_map(|command| {
            let CommandLine::Words(words) = &command.line else {
                return None;
            };
            let operator = words.iter().find_map(ArgumentTemplate::shell_operator)?;
            Some(format!(
                "{} gets `{operator}` as plain text; add `shell: true`, or quote it.",
                command.name
            ))
        })
    }
}
