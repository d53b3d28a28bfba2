//! Builds a plan's strategies: a policy with parameters, or an external program.

use crate::kind_traits::ExperimentKind;
use crate::plan::document::StrategyDocument;
use crate::plan::{LocatedPlanError, PlanErrorKind, PolicyDescriptor, Strategy};
use longhaul_core::units::Probability;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_policies::parameters::{self, Given, Parameters};

/// Builds a strategy from its plan entry.
pub(super) fn strategy(
    entry: &Located<StrategyDocument>,
    kind: &dyn ExperimentKind,
) -> Result<Strategy, LocatedPlanError> {
    let document = &entry.value;
    let (policy, location) = match (&document.policy, &document.program) {
        (Some(name), _) if kind.policies().is_empty() => {
            return Err((name.spot, PlanErrorKind::OnlyParameters(kind.name())));
        }
        (Some(name), None) => (named(name, &kind.policies())?, name.spot),
        (None, program) => return free(document, program.as_ref(), kind, entry.spot),
        (Some(_), Some(program)) => return Err((program.spot, PlanErrorKind::PolicyAndProgram)),
    };

    let mut given = Given::new();
    // Validate one at a time, so that an error points at the invalid parameter.
    for (key, value) in &document.parameters.0 {
        let definition = policy
            .parameters
            .iter()
            .find(|definition| definition.name == key.value);
        let text = definition
            .and_then(|definition| share(definition.kind, &value.value))
            .unwrap_or_else(|| value.value.clone());
        let alone = Given::from([(key.value.clone(), text)]);
        Parameters::new(policy.name, policy.parameters, &alone)
            .map_err(|error| (value.spot, error.into()))?;
        given.extend(alone);
    }
    let parameters = Parameters::new(policy.name, policy.parameters, &given)
        .map_err(|error| (location, error.into()))?;
    let name = document.name.as_ref().map(|at| at.value.clone());
    Ok(Strategy {
        name: name.unwrap_or_else(|| policy.name.to_owned()),
        policy,
        parameters,
        free: Vec::new(),
        program: None,
    })
}

fn named(
    name: &Located<String>,
    policies: &[PolicyDescriptor],
) -> Result<PolicyDescriptor, LocatedPlanError> {
    let found = policies.iter().find(|policy| policy.name == name.value);
    found.copied().ok_or_else(|| {
        let known: Vec<&str> = policies.iter().map(|policy| policy.name).collect();
        let problem = PlanErrorKind::Policy {
            name: name.value.clone(),
            known: known.join(", "),
        };
        (name.spot, problem)
    })
}

/// Builds a strategy without a policy. Its parameters are passed on uninterpreted.
fn free(
    document: &StrategyDocument,
    program: Option<&Located<Vec<String>>>,
    kind: &dyn ExperimentKind,
    entry: YamlLocation,
) -> Result<Strategy, LocatedPlanError> {
    let (policy, missing) = match program {
        Some(at) if at.value.is_empty() => {
            return Err((at.spot, PlanErrorKind::NoneOf("word in the command")));
        }
        Some(at) => (
            kind.program(),
            (at.spot, PlanErrorKind::NoProgram(kind.name())),
        ),
        None => (kind.unnamed(), (entry, PlanErrorKind::NoPolicy)),
    };
    let policy = policy.ok_or(missing)?;
    let Some(name) = &document.name else {
        return Err((entry, PlanErrorKind::Unnamed));
    };
    let parameters = document.parameters.0.iter();
    Ok(Strategy {
        name: name.value.clone(),
        policy,
        parameters: Parameters::new(policy.name, policy.parameters, &Given::new())
            .map_err(|error| (name.spot, error.into()))?,
        free: parameters
            .map(|(key, value)| (key.value.clone(), value.value.clone()))
            .collect(),
        program: program.map(|at| at.value.clone()),
    })
}

/// Converts a percentage such as `90%` to a fraction, for parameters that range up to 1.
fn share(kind: parameters::Kind, text: &str) -> Option<String> {
    match kind {
        parameters::Kind::Number(_, max) if max <= 1.0 => {
            Some(text.parse::<Probability>().ok()?.as_f64().to_string())
        }
        _ => None,
    }
}
