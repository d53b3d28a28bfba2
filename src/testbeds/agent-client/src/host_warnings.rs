//! Warns of the settings of hosts that can defeat a change. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_core::message::Message;
use longhaul_testbed::layout::HostLayout;
use longhaul_testbed::phrases::first_items;

const IN_LOGIN: &str = "the agent cannot leave its login, so with `KillUserProcesses=yes`, changes end when this command does; it needs root and busctl";

/// Returns each warning once, with the hosts that it concerns.
pub(super) fn find(layout: &HostLayout) -> Vec<Message> {
    let mut places: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut warnings = Vec::new();
    for (node, host) in layout
        .hosts
        .iter()
        .enumerate()
        .filter(|(_, host)| host.is_surveyed())
    {
        if host.survey.is_in_login {
            places.entry(IN_LOGIN).or_default().push(host.name.clone());
        }

        for (name, interface) in &host.survey.interfaces {
            for caveat in &interface.caveats {
                if host.allowed.contains(name) || layout.settings(node).interfaces.contains(name) {
                    places
                        .entry(caveat)
                        .or_default()
                        .push(format!("{} ({name})", host.name));
                }
            }
        }

        if let Some(address) = host
            .impaired
            .first()
            .filter(|address| layout.is_misplaced(node, **address))
        {
            warnings.push(Message::warning(format!("`{}` does not have {address}, to which its peers impair their packets; check its addresses", host.name)));
        }
    }

    warnings.extend(
        places
            .into_iter()
            .map(|(text, places)| Message::warning(format!("on {}, {text}", first_items(places)))),
    );
    warnings
}
