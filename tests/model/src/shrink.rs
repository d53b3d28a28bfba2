//! Simplifies a failing scenario.

use crate::scenario::{Flow, NODES, Path, Scenario, pairs};

const PATH_EDITS: [fn(&mut Path); 11] = [
    Path::remove_rates,
    Path::remove_loss,
    |path| path.services[0] = None,
    |path| path.services[1] = None,
    |path| path.except = false,
    |path| path.all.burst_length = 0,
    |path| path.all.duplicate = 0,
    |path| path.all.corrupt = 0,
    |path| path.all.reorder = 0,
    |path| path.all.keep_order = false,
    |path| {
        path.all.jitter = 0;
        path.all.normal = false;
        path.all.keep_order = false;
        path.rules().for_each(|rule| rule.jitter = None);
    },
];

const FLOW_EDITS: [fn(&mut Flow); 4] = [
    |flow| flow.to = flow.to.or(Some(1)),
    |flow| flow.ipv6 = false,
    |flow| flow.ecn = false,
    |flow| flow.burst = 1,
];

struct Shrinker<F> {
    scenario: Scenario,
    error: String,
    check: F,
}

impl<F: Fn(&Scenario) -> Option<String>> Shrinker<F> {
    /// Keeps an edit if the scenario still fails in the same way.
    fn attempt(&mut self, edit: impl Fn(&mut Scenario)) {
        let mut simpler = self.scenario.clone();
        edit(&mut simpler);
        if simpler != self.scenario
            && let Some(error) = (self.check)(&simpler)
            && wording(&error).eq(wording(&self.error))
        {
            self.scenario = simpler;
            self.error = error;
        }
    }
}

/// Returns a message without its numbers and lists.
fn wording(error: &str) -> impl Iterator<Item = char> {
    error
        .chars()
        .take_while(|c| *c != '[')
        .filter(char::is_ascii_alphabetic)
}

/// Removes every part of `scenario` without which `check` still returns such an error.
pub(crate) fn shrink(
    scenario: Scenario,
    error: String,
    check: impl Fn(&Scenario) -> Option<String>,
) -> (Scenario, String) {
    let mut shrinker = Shrinker {
        scenario,
        error,
        check,
    };
    // Each of these lengths ends with the first network, which has no outage.
    for steps in [1, 5, 9, 17] {
        shrinker.attempt(|scenario| scenario.steps.truncate(steps));
    }
    for flow in shrinker.scenario.flows.clone() {
        shrinker.attempt(|scenario| scenario.flows.retain(|other| *other != flow));
    }
    for node in 0..NODES {
        shrinker.attempt(|scenario| *scenario = scenario.map(|network| network.up[node] = None));
        shrinker.attempt(|scenario| *scenario = scenario.map(|network| network.down[node] = None));
    }
    for (from, to) in pairs() {
        shrinker.attempt(|scenario| {
            *scenario = scenario.map(|network| network.paths[from][to] = Path::default());
        });
    }
    for edit in PATH_EDITS {
        shrinker.attempt(|scenario| *scenario = scenario.map_paths(edit));
    }
    for edit in FLOW_EDITS {
        shrinker.attempt(|scenario| scenario.flows.iter_mut().for_each(edit));
    }
    shrinker.attempt(|scenario| scenario.steps.dedup_by_key(|step| step.1));
    (shrinker.scenario, shrinker.error)
}
