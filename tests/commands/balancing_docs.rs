//! Checks that `docs/systems/balancing.md` has a section for each policy, and names only parameters
//! that exist.

use longhaul_policies::balance::POLICIES;

const PAGE: &str = include_str!("../../docs/systems/balancing.md");

/// Returns the text of a section, from its heading to the next.
fn section(name: &str) -> &'static str {
    let heading = format!("\n### {name}\n");
    let (_, rest) = PAGE
        .split_once(&heading)
        .unwrap_or_else(|| panic!("no section on {name}"));
    rest.split("\n##").next().unwrap()
}

/// Each code span in a policy's section is a parameter, with or without a value.
#[test]
fn named_parameters_exist() {
    let mut count = 0;
    for policy in POLICIES {
        let prose: String = section(policy.name).split("```").step_by(2).collect();
        for span in prose.split('`').skip(1).step_by(2) {
            let name = span.split(':').next().unwrap();
            assert!(
                policy.parameters.iter().any(|known| known.name == name),
                "{} has no parameter `{name}`",
                policy.name
            );
            count += 1;
        }
    }
    assert!(count >= POLICIES.len(), "{count}");
}

/// The documentation must not keep a section for a policy that was removed.
#[test]
fn sections_match_policies() {
    let (_, rest) = PAGE.split_once("\n## Policies\n").unwrap();
    let headings: Vec<&str> = rest
        .lines()
        .take_while(|line| !line.starts_with("## "))
        .filter_map(|line| line.strip_prefix("### "))
        .collect();
    let expected: Vec<&str> = POLICIES.iter().map(|policy| policy.name).collect();
    assert_eq!(headings, expected);
}
