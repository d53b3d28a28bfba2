//! `longhaul policies`: lists the policies that plans can use, with their parameters.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::json_option::JsonOutputArgs;
use super::output_formatting;
use super::shell_completion;
use longhaul_core::formats;
use longhaul_experiment::plan::PolicyDescriptor;
use longhaul_experiment_kinds::{KINDS, policies};

/// List load-balancing and placement policies and their parameters.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul policies
  longhaul policies round-robin
  longhaul policies search
  longhaul policies --json | jq '.[] | select(.kind == \"placement\").name'")]
pub(super) struct PoliciesArgs {
    /// Show only this policy
    #[arg(add = shell_completion::policies())]
    name: Option<String>,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &PoliciesArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut chosen = policies();
    if let Some(name) = &args.name {
        chosen.retain(|policy| policy.name == name);
        if chosen.is_empty() {
            let names: Vec<&str> = policies().iter().map(|policy| policy.name).collect();
            anyhow::bail!(
                "unknown policy `{name}`; the policies are {}",
                names.join(", ")
            );
        }
    }
    if !args.json.write_instead_of_text(out, || {
        format!(
            "{:#}\n",
            chosen.iter().map(as_json).collect::<serde_json::Value>()
        )
    })? {
        list(&chosen, out)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn as_json(policy: &PolicyDescriptor) -> serde_json::Value {
    let parameters: Vec<_> = policy
        .parameters
        .iter()
        .map(|parameter| {
            json!({
                "name": parameter.name,
                "what": parameter.what,
                "takes": parameter.wanted(),
                "default": parameter.default,
            })
        })
        .collect();
    json!({"format": formats::POLICY, "kind": policy.kind, "name": policy.name, "what": policy.what, "parameters": parameters})
}

/// Prints the policies grouped by kind, with a heading for each kind.
fn list(policies: &[PolicyDescriptor], out: &mut dyn Write) -> anyhow::Result<()> {
    let mut kind = "";
    for policy in policies {
        if policy.kind != kind {
            let gap = if kind.is_empty() { "" } else { "\n" };
            kind = policy.kind;
            let title = KINDS
                .iter()
                .find(|known| known.name() == kind)
                .map_or(kind, |known| known.title());
            writeln!(out, "{gap}{title}")?;
        }
        output_formatting::policy(policy.name, policy.what, policy.parameters, out)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(name: Option<&str>, json: bool) -> anyhow::Result<String> {
        let mut out = Vec::new();
        let code = run(
            &PoliciesArgs {
                name: name.map(str::to_owned),
                json: JsonOutputArgs::printed(json),
            },
            &mut out,
        )?;
        assert_eq!(code, ExitCode::SUCCESS);
        Ok(String::from_utf8(out)?)
    }

    #[test]
    fn lists_all_kinds_with_parameters() {
        let text = printed(None, false).expect("a list");
        for expected in [
            "Balancing requests\n",
            "round-robin: ",
            "\n\nPlacing services\n",
            "search: ",
            "    effort: ",
        ] {
            assert!(text.contains(expected), "no {expected:?} in\n{text}");
        }
        let list: Vec<serde_json::Value> =
            longhaul_core::json::from_str(&printed(None, true).expect("JSON")).expect("a list");
        let chains = longhaul_policies::chains::POLICIES;
        let domains = longhaul_experiment_kinds::domains::POLICIES;
        let shared = longhaul_policies::balance::POLICIES.len()
            + longhaul_policies::placement::POLICIES.len();
        assert_eq!(list.len(), shared + chains.len() + domains.len());
        let search = list
            .iter()
            .find(|policy| policy["name"] == "search")
            .expect("search");
        assert!(
            search["kind"] == "placement" && search["parameters"][0]["name"] == "effort",
            "{search}"
        );
    }

    #[test]
    fn selects_policy_by_name() {
        let text = printed(Some("pga"), false).expect("one");
        assert!(
            text.starts_with("Placing services\npga: ") && !text.contains("netmarks"),
            "{text}"
        );
        let error = printed(Some("pgaa"), false)
            .expect_err("no such policy")
            .to_string();
        assert!(
            error.starts_with("unknown policy `pgaa`; the policies are ")
                && error.contains("round-robin"),
            "{error}"
        );
    }
}
