//! Tests of converting Ansible's output.
#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use serde_json::{Value, json};

use super::AnsibleError;
use super::ssh_arguments::split_words;
use longhaul_agent_client::inventory::Inventory;
use longhaul_core::shell_quoting::always_quoted;

/// Converts the hosts `web1`, which has these variables, and `db1`.
fn convert(variables: &Value, config: &str) -> Result<Inventory, AnsibleError> {
    let listing = json!({
        "_meta": {"hostvars": {"web1": variables}},
        "all": {"children": ["ungrouped", "web", "db"]},
        "db": {"hosts": [{"__ansible_unsafe": "db1"}, "web1"]},
        "web": {"hosts": ["web1"]},
    });
    super::parse_ansible_output(&listing.to_string(), config)
}

#[test]
fn hosts_without_settings_equal_a_list_of_names() {
    let inventory = convert(&json!({"port": 80}), "").unwrap();
    assert_eq!(inventory, Inventory::from_ssh_names("web1,db1").unwrap());
}

#[test]
fn variables_override_the_configuration() {
    let variables = json!({
        "ansible_host": "192.0.2.1",
        "ansible_user": "bob",
        "ansible_port": 2222,
        "ansible_ssh_private_key_file": "my key",
        "ansible_ssh_common_args": "-p9 -o ProxyCommand=\"ssh -W %h:%p gate\"",
    });
    let config = "remote_user(a.cfg) = al\nssh_args(a.cfg) = -F edge -o ControlPersist=60s\n";
    let inventory = convert(&variables, config).unwrap();
    assert_eq!(inventory.hosts[0].ssh.to_string(), "bob@192.0.2.1:2222");
    assert_eq!(
        inventory.hosts[0].ssh_options,
        ["IdentityFile=\"my key\"", "ProxyCommand=ssh -W %h:%p gate"]
    );
    assert_eq!(inventory.hosts[1].ssh.to_string(), "al@db1");
    assert_eq!(inventory.ssh_command.unwrap(), ["ssh", "-F", "edge"]);
}

#[test]
fn unsupported_settings_are_named_without_their_values() {
    for (name, value) in [
        ("ansible_password", json!("hunter2")),
        ("ansible_connection", json!("hunter2")),
        ("ansible_become_method", json!("hunter2")),
        ("ansible_host", json!("{{hunter2}}")),
        ("ansible_host", json!("-hunter2")),
        ("ansible_port", json!("hunter2")),
        ("ansible_user", json!({"__ansible_vault": "hunter2"})),
        ("ansible_ssh_extra_args", json!("-L hunter2")),
        ("ansible_ssh_args", json!("-o 'hunter2")),
    ] {
        let error = convert(&json!({name: value}), "").unwrap_err().to_string();
        assert!(
            error.contains(name) && !error.contains("hunter2"),
            "{error}"
        );
    }
    let mixed = convert(&json!({"ansible_ssh_args": "-F own"}), "");
    assert!(matches!(mixed, Err(AnsibleError::MixedCommands(_))));
}

proptest! {
    #[test]
    fn quoted_words_round_trip(words in prop::collection::vec("[ -~]{0,12}", 0..6)) {
        let quoted: Vec<String> = words.iter().map(|word| always_quoted(word)).collect();
        prop_assert_eq!(split_words(&quoted.join(" ")), Some(words));
    }
}
