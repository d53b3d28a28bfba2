//! The socket file through which the containers of a job cause faults.
//!
//! Any user may write to the file, as containers run as any user. Its folder is private, so only
//! the containers that mount the file can reach it.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixListener;

use tempfile::TempDir;

use super::Client;
use crate::ComposeSelector;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::port::{
    CleanupReport, ConnectPurpose, ConnectedTestbed, OperationReport, TestbedSelection,
};
use longhaul_testbed::{ErrorKind, TestbedError};

/// The path at which a container mounts the socket.
pub(super) const MOUNT_POINT: &str = "/run/longhaul.sock";
const FILE: &str = "socket";

#[derive(Debug)]
pub struct JobSocket {
    pub(super) listener: UnixListener,
    folder: TempDir,
}

impl JobSocket {
    pub fn create() -> io::Result<Self> {
        // `TMPDIR` may be too long for the address of a socket.
        Self::create_in(&std::path::absolute(std::env::temp_dir())?)
            .or_else(|_| Self::create_in("/tmp".as_ref()))
    }

    fn create_in(parent: &std::path::Path) -> io::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("longhaul-job-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)?;
        let file = folder.path().join(FILE);
        let listener = UnixListener::bind(&file)?;
        listener.set_nonblocking(true)?;
        fs::set_permissions(file, Permissions::from_mode(0o666))?;
        Ok(Self { listener, folder })
    }

    /// Returns the variables with which a compose file mounts the socket and this program.
    pub fn variables(&self) -> Vec<(&'static str, OsString)> {
        let program =
            std::env::var_os("LONGHAUL").or_else(|| Some(std::env::current_exe().ok()?.into()));
        let mut variables = vec![("LONGHAUL_SOCKET", self.folder.path().join(FILE).into())];
        variables.extend(program.map(|program| ("LONGHAUL", program)));
        variables
    }
}

/// The job whose socket this container has mounted.
#[derive(Debug)]
pub struct MountedJob(());

impl MountedJob {
    pub fn find() -> Option<Self> {
        fs::metadata(MOUNT_POINT)
            .ok()?
            .file_type()
            .is_socket()
            .then_some(Self(()))
    }
}

fn refusal() -> TestbedError {
    TestbedError::new(
        ErrorKind::Unsupported,
        "a job's containers may only use `set`, `partition`, `heal`, `reject` and `status`; run this \
         command on the machine",
    )
}

impl TestbedSelection for MountedJob {
    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError> {
        if purpose != ConnectPurpose::Change {
            return Err(refusal());
        }
        Client::connect_mounted()?.into_target(&ComposeSelector::new(String::new(), None))
    }

    fn connect_to_holder(&self) -> Result<Option<ConnectedTestbed>, TestbedError> {
        self.connect(ConnectPurpose::Change).map(Some)
    }

    fn clear(&self) -> Result<OperationReport, TestbedError> {
        Err(refusal())
    }

    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        Ok(None)
    }

    fn sweep(&self, _dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        Err(refusal())
    }
}
