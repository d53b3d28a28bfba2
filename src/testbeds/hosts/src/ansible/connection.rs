//! Translates Ansible's connection settings for one host. Performs no I/O.

use serde_json::Value;

use super::ssh_arguments::SshArguments;
use super::{AnsibleError, string};
use longhaul_agent_client::inventory::{Host, SshTarget};
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::NodeName;

/// The names of a setting, by falling precedence: its variables, then its configuration key, then
/// the key of Ansible 2.10.
type SettingNames = &'static [&'static str];

const HOST: SettingNames = &["ansible_ssh_host", "ansible_host"];
const USER: SettingNames = &[
    "ansible_ssh_user",
    "ansible_user",
    "remote_user",
    "DEFAULT_REMOTE_USER",
];
const PORT: SettingNames = &[
    "ansible_ssh_port",
    "ansible_port",
    "port",
    "DEFAULT_REMOTE_PORT",
];
const KEY_FILE: SettingNames = &[
    "ansible_ssh_private_key_file",
    "ansible_private_key_file",
    "private_key_file",
    "DEFAULT_PRIVATE_KEY_FILE",
];
const HOST_KEY_CHECKING: SettingNames = &[
    "ansible_ssh_host_key_checking",
    "ansible_host_key_checking",
    "host_key_checking",
    "HOST_KEY_CHECKING",
];
const TIMEOUT: SettingNames = &[
    "ansible_ssh_timeout",
    "ansible_timeout",
    "timeout",
    "DEFAULT_TIMEOUT",
];
const PKCS11: SettingNames = &["ansible_ssh_pkcs11_provider", "pkcs11_provider"];
const EXECUTABLE: SettingNames = &[
    "ansible_ssh_executable",
    "ssh_executable",
    "ANSIBLE_SSH_EXECUTABLE",
];
const SECRETS: SettingNames = &[
    "ansible_ssh_password",
    "ansible_ssh_pass",
    "ansible_password",
    "ansible_ssh_private_key",
    "ansible_private_key",
    "private_key",
];
const REGION: &str = "longhaul_region";

pub(super) struct HostSettings<'a> {
    pub(super) name: &'a str,
    pub(super) variables: &'a Value,
    /// Lines such as `port(/etc/ansible/ansible.cfg) = 2222`.
    pub(super) config: &'a str,
}

impl HostSettings<'_> {
    /// Returns the host, and its ssh command if that is not plain `ssh`.
    pub(super) fn resolve(&self) -> Result<(Host, Option<Vec<String>>), AnsibleError> {
        self.check_supported()?;
        let mut arguments = self.ssh_arguments()?;
        let ssh = self.target(&mut arguments)?;
        let name = self.node_name()?;
        let mut command = vec![self.text(EXECUTABLE)?.unwrap_or_else(|| "ssh".to_owned())];
        if let Some(file) = arguments.config_file.take() {
            command.extend(["-F".to_owned(), file]);
        }
        let host = Host {
            ssh_options: arguments.into_options(),
            ..Host::for_ssh(name, ssh, self.text(&[REGION])?)
        };
        Ok((host, (command != ["ssh"]).then_some(command)))
    }

    /// Returns the host if its connection is `local`.
    pub(super) fn resolve_local(&self) -> Result<Option<Host>, AnsibleError> {
        let connection = self.text(&["ansible_connection"])?.unwrap_or_default();
        if connection.trim_start_matches("ansible.builtin.") != "local" {
            return Ok(None);
        }

        let target = self.target(&mut SshArguments::default())?;
        Ok(Some(Host::for_this_machine(
            self.node_name()?,
            target,
            self.text(&[REGION])?,
        )))
    }

    fn node_name(&self) -> Result<NodeName, AnsibleError> {
        self.name.parse::<NodeName>().map_err(|_| {
            self.error(
                &["inventory_hostname"],
                "is not a valid node name; use a short alias with `ansible_host`",
            )
        })
    }

    fn check_supported(&self) -> Result<(), AnsibleError> {
        self.check_plugin(
            &["ansible_connection"],
            &["ssh", "smart", "paramiko", "paramiko_ssh"],
            "is not ssh or local; leave the host out with --limit",
        )?;
        self.check_plugin(
            &["ansible_become_method"],
            &["sudo"],
            "is not sudo; remove it, and log in as root or allow sudo",
        )?;
        if self.find(SECRETS).is_some() && self.find(KEY_FILE).is_none() {
            return Err(self.error(
                SECRETS,
                "is not supported; set `ansible_ssh_private_key_file`",
            ));
        }
        Ok(())
    }

    fn check_plugin(
        &self,
        names: SettingNames,
        supported: &[&str],
        problem: &'static str,
    ) -> Result<(), AnsibleError> {
        match self.text(names)? {
            Some(plugin) if !supported.contains(&plugin.trim_start_matches("ansible.builtin.")) => {
                Err(self.error(names, problem))
            }
            _ => Ok(()),
        }
    }

    /// Collects the options in Ansible's order, as ssh uses the first value of each.
    fn ssh_arguments(&self) -> Result<SshArguments, AnsibleError> {
        let mut arguments = SshArguments::default();
        self.add_line(
            &mut arguments,
            &["ansible_ssh_args", "ssh_args", "ANSIBLE_SSH_ARGS"],
        )?;
        let checking = self.text(HOST_KEY_CHECKING)?.unwrap_or_default();
        if ["false", "f", "no", "n", "off", "0"].contains(&checking.to_lowercase().as_str()) {
            arguments.add_option("StrictHostKeyChecking", "no");
        }
        if let Some(file) = self.text(KEY_FILE)? {
            arguments.add_key_file(&file);
        }
        for (option, names) in [
            ("Port", PORT),
            ("User", USER),
            ("ConnectTimeout", TIMEOUT),
            ("PKCS11Provider", PKCS11),
        ] {
            if let Some(value) = self.text(names)? {
                arguments.add_option(option, &value);
            }
        }
        self.add_line(
            &mut arguments,
            &["ansible_ssh_common_args", "ssh_common_args"],
        )?;
        self.add_line(
            &mut arguments,
            &["ansible_ssh_extra_args", "ssh_extra_args"],
        )?;
        Ok(arguments)
    }

    fn add_line(
        &self,
        arguments: &mut SshArguments,
        names: SettingNames,
    ) -> Result<(), AnsibleError> {
        let line = self.text(names)?.unwrap_or_default();
        arguments
            .add_line(&line)
            .map_err(|problem| self.error(names, problem))
    }

    fn target(&self, arguments: &mut SshArguments) -> Result<SshTarget, AnsibleError> {
        let host = self.text(HOST)?;
        let mut target = SshTarget::read(host.as_deref().unwrap_or(self.name))
            .map_err(|_| self.error(HOST, "is invalid; expected a host name or an address"))?;
        if let Some(user) = arguments.take_option("User") {
            target.user = SshTarget::read(&format!("{user}@host"))
                .map_err(|_| self.error(USER, "is invalid; expected a user name"))?
                .user;
        }
        if let Some(port) = arguments.take_option("Port") {
            let port = port.parse::<u16>().ok().filter(|port| *port > 0);
            target.port = Some(port.ok_or_else(|| self.error(PORT, "is invalid; use 1 to 65535"))?);
        }
        Ok(target)
    }

    /// Returns the name under which a setting is given, and its value.
    fn find(&self, names: SettingNames) -> Option<(&'static str, Value)> {
        names.iter().find_map(|&name| {
            let value = if name.starts_with("ansible_") || name == REGION {
                self.variables[name].clone()
            } else {
                Value::from(self.configured(name)?)
            };
            (!value.is_null()).then_some((name, value))
        })
    }

    fn configured(&self, key: &str) -> Option<&str> {
        self.config.lines().find_map(|line| {
            let rest = line.strip_prefix(key)?.strip_prefix('(')?;
            Some(rest.split_once(") = ")?.1)
        })
    }

    fn text(&self, names: SettingNames) -> Result<Option<String>, AnsibleError> {
        let Some((_, value)) = self.find(names) else {
            return Ok(None);
        };
        if value.is_number() || value.is_boolean() {
            return Ok(Some(value.to_string()));
        }
        let Some(text) = string(&value) else {
            return Err(self.error(names, "is encrypted or not a string; write the plain value"));
        };
        if text.contains("{{") || text.contains("{%") {
            return Err(self.error(
                names,
                "is a template, which `ansible-inventory` does not expand; write the plain value",
            ));
        }
        Ok((!text.is_empty()).then(|| text.to_owned()))
    }

    fn error(&self, names: SettingNames, problem: &'static str) -> AnsibleError {
        AnsibleError::Setting {
            host: excerpt(self.name),
            setting: self.find(names).map_or(names[0], |(name, _)| name),
            problem,
        }
    }
}
