//! Lists the effective impairments that an impairment file gives each path.

use std::fmt::Write;

use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::PathImpairments;
use longhaul_verify::judgement::shared_link_lines;

/// Formats one line per path, such as `a → b  10ms loss 1%`, plus one line for each service that
/// has a separate impairment or is exempt, and one for each downlink and each
/// direction of a link.
pub(super) fn paths(intended: &IntendedNetwork) -> String {
    let names = intended.matrix().names();
    let width = names
        .iter()
        .map(|name| name.as_str().chars().count())
        .max()
        .unwrap_or(0);
    let mut text = String::new();
    for (from, to) in intended.matrix().paths() {
        let PathImpairments { all, ports, except } = intended.path_intent(from, to);
        let ends = format!(
            "{:width$} → {:width$}",
            names[from].as_str(),
            names[to].as_str()
        );
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{ends}  {all}");
        for (service, impairment) in ports {
            let _ = writeln!(text, "{ends}  {service}: {impairment}");
        }
        for service in except {
            let _ = writeln!(text, "{ends}  {service}: not impaired");
        }
    }
    for (node, name) in names.iter().enumerate() {
        if let Some(link) = intended.node_downlink(node) {
            let _ = writeln!(text, "{name}: downlink {link}");
        }
    }
    // The links of an imported topology show how a lab treats it.
    if let Some(topology) = intended.clone().for_lab().topology() {
        for line in shared_link_lines(topology, &[]) {
            let _ = writeln!(text, "{line}");
        }
    }
    text
}
