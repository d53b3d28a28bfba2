//! The registry of balancing policies.

use rand_chacha::ChaCha8Rng;

use crate::custom_policy_registry::{CustomPolicyRegistry, RegistrationError};
use crate::parameters::{Definition, Parameters};

use super::{Balancer, Qos, dec_sarsa, least_outstanding, p2c_ewma, proximity, qedge, round_robin};

/// Description of a balancing policy, as used by plans and `longhaul policies`.
#[derive(Debug, Clone, Copy)]
pub struct Policy {
    /// Name used in plans.
    pub name: &'static str,
    /// Description in one sentence.
    pub what: &'static str,
    pub parameters: &'static [Definition],
    /// Creates a balancer for one node.
    pub build: fn(Setting) -> Box<dyn Balancer>,
}

/// Configuration of a balancer.
#[derive(Debug)]
pub struct Setting {
    pub qos: Qos,
    pub parameters: Parameters,
    /// Random number generator dedicated to this balancer.
    pub stream: ChaCha8Rng,
}

/// The built-in policies. Add new ones here.
pub const POLICIES: [&Policy; 6] = [
    &round_robin::POLICY,
    &least_outstanding::POLICY,
    &p2c_ewma::POLICY,
    &proximity::POLICY,
    &dec_sarsa::POLICY,
    &qedge::POLICY,
];

/// Policies registered by a custom binary.
static CUSTOM: CustomPolicyRegistry<Policy> = CustomPolicyRegistry::new();

/// Registers policies in addition to [`POLICIES`]. Must be called at most once, before any lookup.
pub fn add(policies: Vec<&'static Policy>) -> Result<(), RegistrationError> {
    CUSTOM.add(policies)
}

/// Returns all policies, the built-in ones first.
pub fn policies() -> impl Iterator<Item = &'static Policy> {
    POLICIES.iter().chain(CUSTOM.all()).copied()
}

pub fn find(name: &str) -> Option<&'static Policy> {
    policies().find(|policy| policy.name == name)
}

/// Creates a balancer that follows `policy`.
pub fn build(policy: &Policy, setting: Setting) -> Box<dyn Balancer> {
    (policy.build)(setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_defaults_parse() {
        for (index, policy) in POLICIES.iter().enumerate() {
            assert!(
                POLICIES[..index]
                    .iter()
                    .all(|other| other.name != policy.name),
                "{}",
                policy.name
            );
            for definition in policy.parameters {
                let parsed = definition.parse(&definition.default.to_string());
                assert_eq!(
                    parsed.as_ref(),
                    Ok(&definition.default),
                    "{} of {}",
                    definition.name,
                    policy.name
                );
            }
        }
    }
}
