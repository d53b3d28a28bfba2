//! The names that changes of a project may use, and the user who may make them.

use super::ComposeSelector;
use crate::ComposeFiles;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::user_account::UserAccount;
use longhaul_testbed::{ErrorKind, TestbedError};

impl ComposeSelector {
    /// Lets changes name the services of these files, which are read only if a name is unknown.
    #[must_use]
    pub fn with_files(self, files: ComposeFiles) -> Self {
        Self {
            files: Some(files),
            ..self
        }
    }

    /// Lets other commands, also those of `user`, name `services` while this process holds the
    /// delays.
    pub fn serving(
        self,
        services: &[LookupNode],
        user: Option<&str>,
    ) -> Result<Self, TestbedError> {
        let user = user.map(|name| match UserAccount::find(name) {
            Ok(account) => Ok(account.uid()),
            Err(error) => Err(format!("--user: {error}")),
        });
        Ok(Self {
            services: services.to_vec(),
            user: user.transpose()?,
            ..self
        })
    }

    /// Runs `attempt` without the services of the compose file, and with them if it meets a
    /// mismatch.
    pub(crate) fn try_with_services<T>(
        &self,
        mut attempt: impl FnMut(Vec<LookupNode>) -> Result<T, TestbedError>,
    ) -> Result<T, TestbedError> {
        attempt(Vec::new()).or_else(|error| {
            let files = self
                .files
                .as_ref()
                .filter(|_| error.kind() == ErrorKind::Mismatch);
            attempt(files.and_then(ComposeFiles::services).ok_or(error)?)
        })
    }
}
