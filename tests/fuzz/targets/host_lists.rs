//! Files of host names, and the output of `ansible-inventory`.

use std::collections::BTreeSet;
use std::fmt::Display;

use crate::claims;
use longhaul_agent_client::inventory::Inventory;

pub(crate) const WORDS: &[&str] = &[
    "paris=",
    "me@",
    ":22",
    "[fd00::1]",
    "#",
    "\r\n",
    " -o ",
    " -F ",
    "'",
    "{{",
    "\"ansible_user\":\"me\",",
];

pub(crate) fn parse(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    check(Inventory::from_name_lines(&text));
    check(longhaul_hosts::parse_ansible_output(&text, ""));
    check(longhaul_hosts::parse_ansible_output(
        r#"{"all":{"hosts":["a"]}}"#,
        &text,
    ));
}

fn check(result: Result<Inventory, impl Display>) {
    match result {
        Err(error) => claims::message(&error),
        Ok(inventory) => {
            assert!(inventory.is_name_list() && !inventory.hosts.is_empty());
            let mut names = BTreeSet::new();
            for host in &inventory.hosts {
                assert!(names.insert(&host.name), "duplicate name");
                assert!(!host.ssh.destination().starts_with('-'));
            }
        }
    }
}
