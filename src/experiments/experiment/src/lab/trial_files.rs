//! Access to a trial's files: a local folder shared by a lab's nodes, or one folder per remote
//! node.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};

use longhaul_agent_client::Login;
use longhaul_core::child::Child;
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::log::OrLog;
use longhaul_core::remedy;
use longhaul_core::storage;
use longhaul_core::topology::NodeIndex;
use longhaul_dataplane::proxy::{ask_instances, ask_traffic};
use longhaul_dataplane::remote::confined_folder::{self, AtomicFile, FileEntry};
use longhaul_dataplane::remote::{HostedState, chunked_transfer};
use longhaul_testbed::effective_tcp::EffectiveTcpSettings;

/// Number of times that a node's clock is sampled. The sample with the shortest round trip is used.
const READINGS: usize = 5;

/// Returns the name of a proxy's admin socket, relative to its working directory.
pub(super) fn admin_socket(node: NodeIndex) -> String {
    format!("proxy-{}.sock", node + 1)
}

/// Access to the files of a trial's programs, on this machine or on remote nodes.
pub enum TrialFiles {
    Local(PathBuf),
    Remote(Vec<Mutex<FileServerConnection>>),
}

/// A connection to the file server on a remote node.
pub struct FileServerConnection {
    child: Child,
    /// Marker line that precedes the first reply; earlier output is skipped.
    mark: Option<&'static str>,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    has_answered: bool,
}

impl TrialFiles {
    /// Uses the local `folder`, or starts one file server per node if `servers` is given.
    pub(crate) fn new(
        folder: PathBuf,
        servers: Option<Vec<(Command, Option<&'static str>)>>,
    ) -> anyhow::Result<Self> {
        let Some(commands) = servers else {
            return Ok(Self::Local(folder));
        };
        // Start all before waiting, since each takes a while to respond.
        let mut servers = FileServerConnection::start_all(commands)
            .context("cannot start the file server on a node")?;
        // The first reply shows that the folder exists, which programs need in order to start.
        for server in &mut servers {
            server.ask(&json!("clock"))?;
        }
        Ok(Self::Remote(servers.into_iter().map(Mutex::new).collect()))
    }

    /// Returns `true` if the nodes share this machine's file system.
    pub fn are_local(&self) -> bool {
        matches!(self, Self::Local(_))
    }

    fn ask(&self, node: NodeIndex, request: &Value) -> anyhow::Result<Value> {
        self.server(node)?.ask(request)
    }

    fn server(&self, node: NodeIndex) -> anyhow::Result<MutexGuard<'_, FileServerConnection>> {
        let Self::Remote(servers) = self else {
            bail!("a local lab has no file server")
        };
        Ok(servers[node].lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Copies a local file, or a folder recursively, to a node and preserves the executable bit.
    ///
    /// `name` is relative to the trial's folder, where programs start, as in `inputs/put.py`.
    pub fn put(&self, node: NodeIndex, name: &str, source: &Path) -> anyhow::Result<()> {
        if source.is_dir() {
            let entries = fs::read_dir(source).map_err(|error| remedy::reading(source, error));
            for entry in entries.with_context(|| format!("cannot read {}", source.display()))? {
                let entry = entry?;
                let file_name = entry.file_name();
                let own = file_name
                    .to_str()
                    .context("a file name is not valid UTF-8")?;
                self.put(node, &format!("{name}/{own}"), &entry.path())?;
            }
            return Ok(());
        }
        self.put_file(node, name, source)
            .with_context(|| format!("cannot copy {} to a node", source.display()))
    }

    fn put_file(&self, node: NodeIndex, name: &str, source: &Path) -> anyhow::Result<()> {
        let mut file = File::open(source)?;
        let executable = file.metadata()?.permissions().mode() & 0o100 != 0;
        if let Self::Local(folder) = self {
            let mut new = AtomicFile::create(folder, name, executable)?;
            io::copy(&mut file, &mut new.file)?;
            return Ok(new.finish()?);
        }
        self.server(node)?.put(name, executable, &mut file)
    }

    /// Copies a node's folder recursively to `to`. `name` is as for [`put`](Self::put).
    pub fn fetch(&self, node: NodeIndex, name: &str, to: &Path) -> anyhow::Result<()> {
        let files: Vec<FileEntry> = match self {
            Self::Local(folder) => confined_folder::list(folder, name)?,
            Self::Remote(_) => {
                longhaul_core::json::from_value(self.ask(node, &json!({ "list": name }))?)?
            }
        };
        fs::create_dir_all(to).with_context(|| format!("cannot create {}", to.display()))?;
        for file in files {
            let below = file
                .name
                .strip_prefix(name)
                .unwrap_or(&file.name)
                .trim_start_matches('/');
            self.fetch_file(node, &file, to, below)
                .with_context(|| format!("cannot copy {} from a node", file.name))?;
        }
        Ok(())
    }

    fn fetch_file(
        &self,
        node: NodeIndex,
        file: &FileEntry,
        to: &Path,
        name: &str,
    ) -> anyhow::Result<()> {
        let mut new = AtomicFile::create(to, name, file.executable)?;
        if let Self::Local(folder) = self {
            let (mut source, _) = confined_folder::open(folder, &file.name)?;
            io::copy(&mut source, &mut new.file)?;
        } else {
            self.server(node)?.get(&file.name, 0, &mut new.file)?;
        }
        Ok(new.finish()?)
    }

    /// Appends the new data in a node's file, such as a log, to the local `copy`.
    pub fn follow(&self, node: NodeIndex, name: &str, copy: &Path) -> anyhow::Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(copy)?;
        let from = file.seek(SeekFrom::End(0))?;
        self.server(node)?.get(name, from, &mut file)
    }

    pub fn write(&self, node: NodeIndex, name: &str, text: &str) -> anyhow::Result<()> {
        match self {
            Self::Local(folder) => Ok(storage::write(&folder.join(name), text)?),
            Self::Remote(_) => self
                .ask(node, &json!({"write": {"name": name, "text": text}}))
                .map(drop),
        }
    }

    /// Replaces a file on all nodes, as close to simultaneously as possible.
    pub(super) fn replace(&self, name: &str, text: &str) -> anyhow::Result<()> {
        match self {
            Self::Local(folder) => {
                let new = folder.join(format!("{name}.new"));
                storage::write(&new, text)?;
                std::fs::rename(&new, folder.join(name))
                    .with_context(|| format!("cannot rename {}", new.display()))
            }
            Self::Remote(servers) => {
                (0..servers.len()).try_for_each(|node| self.write(node, name, text))
            }
        }
    }

    pub fn read(&self, node: NodeIndex, name: &str) -> anyhow::Result<String> {
        match self {
            Self::Local(folder) => {
                let path = folder.join(name);
                std::fs::read_to_string(&path)
                    .map_err(|error| remedy::reading(&path, error))
                    .with_context(|| format!("cannot read {}", path.display()))
            }
            Self::Remote(_) => {
                let text = self.ask(node, &json!({ "read": name }))?;
                Ok(text
                    .as_str()
                    .context(
                        "a node sent an invalid reply: expected the file's content as a string",
                    )?
                    .to_owned())
            }
        }
    }

    /// Starts longhaul with `args` as a child of a remote node's file server, which needs no login.
    pub fn host(&self, node: NodeIndex, id: usize, args: &[String]) -> anyhow::Result<()> {
        self.ask(node, &json!({"host": {"id": id, "args": args}}))
            .map(drop)
    }

    /// Returns the states of a node's hosted programs. Fails for a local node.
    pub fn hosted(&self, node: NodeIndex) -> anyhow::Result<Vec<(usize, HostedState)>> {
        let states = self.ask(node, &json!("hosted"))?;
        Ok(longhaul_core::json::from_value(states)?)
    }

    pub fn end_hosted(&self, node: NodeIndex, id: usize) -> anyhow::Result<()> {
        self.ask(node, &json!({ "end_hosted": id })).map(drop)
    }

    /// Queries the instances that a node's proxy knows.
    pub(super) fn instances(&self, node: NodeIndex) -> anyhow::Result<Value> {
        self.proxy(node, "instances", ask_instances)
    }

    /// Queries a proxy's byte counts and request outcomes, grouped by caller and service.
    pub fn traffic(&self, node: NodeIndex) -> anyhow::Result<Value> {
        self.proxy(node, "traffic", ask_traffic)
    }

    fn proxy(
        &self,
        node: NodeIndex,
        what: &str,
        ask: fn(&Path) -> io::Result<Value>,
    ) -> anyhow::Result<Value> {
        let Self::Local(folder) = self else {
            return self.ask(node, &json!({ what: admin_socket(node) }));
        };
        let folder = File::open(folder)?;
        // Socket paths have a length limit that the folder's path may exceed.
        let path = format!(
            "/proc/self/fd/{}/{}",
            folder.as_raw_fd(),
            admin_socket(node)
        );
        Ok(ask(Path::new(&path))?)
    }

    /// Returns a remote node's TCP settings, or `None` if it cannot read them.
    pub(super) fn tcp(&self, node: NodeIndex) -> Option<EffectiveTcpSettings> {
        longhaul_core::json::from_value(self.ask(node, &json!("tcp")).ok()?).ok()
    }

    /// Returns the offset of a node's monotonic clock from this machine's, in nanoseconds.
    pub fn clock_offset(&self, node: NodeIndex) -> anyhow::Result<i64> {
        if let Self::Local(_) = self {
            return Ok(0);
        }
        let mut best = (u64::MAX, 0);
        for _ in 0..READINGS {
            let before = monotonic_ns()?;
            let clock = self.ask(node, &json!("clock"))?;
            let remote = clock
                .as_u64()
                .context("a node sent an invalid reply: expected its clock reading as a number")?;
            let took = monotonic_ns()?.saturating_sub(before);
            let middle = before + took / 2;
            let offset = remote.cast_signed().wrapping_sub(middle.cast_signed());
            best = best.min((took, offset));
        }
        Ok(best.1)
    }
}

impl FileServerConnection {
    fn start_all(servers: Vec<(Command, Option<&'static str>)>) -> io::Result<Vec<Self>> {
        let mut commands = Vec::new();
        let mut marks = Vec::new();
        for (mut command, mark) in servers {
            // Use a separate process group, so that Ctrl-C reaches only the parent, which then
            // shuts the server down.
            command.process_group(0);
            // A login consumes the marker line.
            marks.push(mark.filter(|_| !Login::is_needed_by(&command)));
            commands.push(command);
        }
        Login::start_all(commands, |node, login| Self::new(login, marks[node]))
            .into_iter()
            .collect()
    }

    fn new(login: Login, mark: Option<&'static str>) -> io::Result<Self> {
        let mut child = login.into_child()?;
        let input = child.stdin.take();
        let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(Self {
            child,
            mark,
            input,
            output: BufReader::new(output),
            has_answered: false,
        })
    }

    fn ask(&mut self, request: &Value) -> anyhow::Result<Value> {
        // If the server has exited, the end of its output gives the better message.
        writeln!(self.input()?, "{request}")
            .or_log("cannot send a request to a node's file server");
        self.receive()
    }

    fn input(&mut self) -> anyhow::Result<&mut ChildStdin> {
        self.input
            .as_mut()
            .context("the connection to the node's file server is closed")
    }

    fn put(&mut self, name: &str, executable: bool, file: &mut impl Read) -> anyhow::Result<()> {
        self.ask(&json!({"put": {"name": name, "executable": executable}}))?;
        let sent =
            chunked_transfer::send(file, self.input()?).context("cannot send a file to a node")?;
        let taken = self.receive().map(drop);
        sent.map_err(anyhow::Error::msg).and(taken)
    }

    /// Downloads a file, starting at byte `from`.
    fn get(&mut self, name: &str, from: u64, file: &mut impl Write) -> anyhow::Result<()> {
        self.ask(&json!({"get": {"name": name, "from": from}}))?;
        let got = chunked_transfer::receive(&mut self.output, file)
            .context("cannot read from a node's file server")?;
        got.map_err(anyhow::Error::msg)
    }

    fn receive(&mut self) -> anyhow::Result<Value> {
        let mut line = String::new();
        loop {
            line.clear();
            let read = self.output.read_line(&mut line);
            let is_end = read.context("cannot read from a node's file server")? == 0;
            match self.mark {
                None => break,
                Some(mark) if line.trim_end() == mark => self.mark = None,
                Some(_) => ensure!(!is_end, "a host closed the connection without answering"),
            }
        }
        ensure!(
            !line.is_empty() || !self.has_answered,
            "the connection to a node was closed"
        );
        ensure!(
            !line.is_empty(),
            "the agent on a node cannot run trials; on hosts, use --push to copy the full \
             longhaul program there"
        );
        let mut answer: Value = longhaul_core::json::from_str(&line)
            .context("a node's file server sent an invalid reply")?;
        self.has_answered = true;
        match answer.get("error").and_then(Value::as_str) {
            Some(error) => bail!("a file operation on a node failed: {error}"),
            None => Ok(answer["ok"].take()),
        }
    }
}

impl Drop for FileServerConnection {
    fn drop(&mut self) {
        // The server exits at the end of its input. If the last write was over a minute ago,
        // `kubectl exec` takes another minute to report that end, so write once more.
        if let Some(mut input) = self.input.take() {
            let _ = writeln!(input, "{}", json!("clock"));
        }
        self.child.reap();
    }
}
