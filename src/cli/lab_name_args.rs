//! The argument that selects a running lab by name.

use clap::Args;

use super::shell_completion;

/// A lab by its name, with or without `--name` before it.
#[derive(Debug, Args)]
#[group(id = "one_lab", multiple = false)]
pub(super) struct LabNameArgs {
    /// Name of the lab
    #[arg(value_name = "NAME", add = shell_completion::labs())]
    name: Option<String>,
    /// Name of the lab; same as the NAME argument
    #[arg(long = "name", value_name = "NAME", add = shell_completion::labs())]
    named: Option<String>,
}

impl LabNameArgs {
    pub(super) fn name(&self) -> Option<&str> {
        self.name.as_deref().or(self.named.as_deref())
    }
}
