//! Gives a remote controller access to a trial's files on this node, over standard input and
//! output.

use std::fs;
use std::io::{self, BufRead, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Value, json};

use super::hosted_programs::HostedPrograms;
use super::{chunked_transfer, confined_folder};
use crate::proxy::{ask_instances, ask_traffic};
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::remedy;
use longhaul_core::storage;
use longhaul_core::storage::remove_all;

/// A request, sent as one line on standard input. The response is one line of JSON.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FileRequest {
    /// Replaces a text file atomically.
    Write {
        name: String,
        text: String,
    },
    Read(String),
    /// Uploads a file. The node responds once to accept it, receives its [`chunked_transfer`], and
    /// responds again with the result.
    Put {
        name: String,
        #[serde(default)]
        executable: bool,
    },
    /// Downloads a file, starting at byte `from`. The response states whether the file is
    /// executable, and the file's chunks follow it.
    Get {
        name: String,
        #[serde(default)]
        from: u64,
    },
    /// Lists all files below a folder.
    List(String),
    /// Fetches the instance list from the proxy whose admin socket has this name.
    Instances(String),
    /// Fetches the traffic counters from the proxy whose admin socket has this name.
    Traffic(String),
    /// Reads the monotonic clock in nanoseconds.
    Clock,
    /// Reads the TCP settings that the trial's programs get by default.
    Tcp,
    /// Starts a longhaul program, which runs until it is ended or the connection closes.
    Host {
        id: usize,
        args: Vec<String>,
    },
    /// Lists the states of those programs.
    Hosted,
    EndHosted(usize),
}

/// Serves file requests from standard input until it closes.
pub(super) fn serve(
    folder: &Path,
    program: &dyn Fn(&[String]) -> Command,
) -> anyhow::Result<ExitCode> {
    empty(folder)?;
    // Keeping the folder open prevents its inode number from being reused.
    let own = fs::File::open(folder)?;
    let inode = own.metadata()?.ino();
    let mut input = io::stdin().lock();
    let mut output = io::stdout().lock();
    let served = serve_all(folder, program, &mut input, &mut output);
    // A later trial may have created a new folder at the same path.
    if fs::metadata(folder).is_ok_and(|found| found.ino() == inode) {
        storage::discard_all(folder);
    }
    drop(own);
    served.map(|()| ExitCode::SUCCESS)
}

fn empty(folder: &Path) -> anyhow::Result<()> {
    match remove_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot empty the folder {}", folder.display()))
        }
        _ => fs::create_dir_all(folder)
            .map_err(remedy::writing)
            .with_context(|| format!("cannot create the folder {}", folder.display())),
    }
}

fn serve_all(
    folder: &Path,
    program: &dyn Fn(&[String]) -> Command,
    input: &mut impl BufRead,
    output: &mut impl Write,
) -> anyhow::Result<()> {
    let mut hosted = HostedPrograms::new(folder, program);
    let mut line = String::new();
    while input.read_line(&mut line)? > 0 {
        let request = longhaul_core::json::from_str(&line).map_err(anyhow::Error::from);
        match request {
            Ok(FileRequest::Put { name, executable }) => {
                put(folder, &name, executable, input, output)?;
            }
            Ok(FileRequest::Get { name, from }) => get(folder, &name, from, output)?,
            request => respond(
                output,
                request.and_then(|request| answer(folder, &mut hosted, request)),
            )?,
        }
        line.clear();
    }
    Ok(())
}

fn respond(output: &mut impl Write, answer: anyhow::Result<Value>) -> io::Result<()> {
    let answer = answer.map_or_else(
        |error| json!({ "error": format!("{error:#}") }),
        |value| json!({ "ok": value }),
    );
    writeln!(output, "{answer}")?;
    output.flush()
}

/// Receives an uploaded file. The sender waits for the upload to be accepted, so no chunks arrive
/// if it is rejected.
fn put(
    folder: &Path,
    name: &str,
    executable: bool,
    input: &mut impl BufRead,
    output: &mut impl Write,
) -> anyhow::Result<()> {
    let mut new = match confined_folder::AtomicFile::create(folder, name, executable) {
        Ok(new) => new,
        Err(error) => return Ok(respond(output, Err(error.into()))?),
    };
    respond(output, Ok(Value::Null))?;
    let received = chunked_transfer::receive(input, &mut new.file)?;
    let written = received
        .map_err(anyhow::Error::msg)
        .and_then(|()| Ok(new.finish().map_err(remedy::writing)?))
        .with_context(|| format!("cannot write {name}"));
    Ok(respond(output, written.map(|()| Value::Null))?)
}

fn get(folder: &Path, name: &str, from: u64, output: &mut impl Write) -> anyhow::Result<()> {
    let opened = confined_folder::open(folder, name).and_then(|(mut file, executable)| {
        file.seek(SeekFrom::Start(from))?;
        Ok((file, executable))
    });
    match opened.with_context(|| format!("cannot read {name}")) {
        Ok((mut file, executable)) => {
            respond(output, Ok(json!(executable)))?;
            // A read error has already been sent to the peer.
            let _ = chunked_transfer::send(&mut file, output)?;
        }
        Err(error) => respond(output, Err(error))?,
    }
    Ok(())
}

fn answer(
    folder: &Path,
    hosted: &mut HostedPrograms,
    request: FileRequest,
) -> anyhow::Result<Value> {
    Ok(match request {
        FileRequest::Clock => json!(monotonic_ns()?),
        FileRequest::Tcp => tcp_settings()?,
        FileRequest::Read(name) => {
            json!(
                fs::read_to_string(top_level_path(folder, &name)?)
                    .with_context(|| format!("cannot read {name}"))?
            )
        }
        FileRequest::Write { name, text } => {
            let new = folder.join(format!(".{name}"));
            let old = top_level_path(folder, &name)?;
            fs::write(&new, text)
                .and_then(|()| fs::rename(&new, &old))
                .map_err(remedy::writing)
                .context("cannot write a file in the trial's folder")?;
            Value::Null
        }
        FileRequest::List(name) => json!(confined_folder::list(folder, &name)?),
        FileRequest::Instances(name) => ask_instances(&top_level_path(folder, &name)?)?,
        FileRequest::Traffic(name) => ask_traffic(&top_level_path(folder, &name)?)?,
        FileRequest::Host { id, args } => {
            hosted.start(id, &args).context("cannot start a program")?;
            Value::Null
        }
        FileRequest::Hosted => json!(hosted.states()?),
        FileRequest::EndHosted(id) => {
            hosted.end(id);
            Value::Null
        }
        // `serve_all` handles these, as they involve chunks.
        FileRequest::Put { .. } | FileRequest::Get { .. } => Value::Null,
    })
}

fn tcp_settings() -> anyhow::Result<Value> {
    Ok(json!({
        "congestion": last_sysctl_value("tcp_congestion_control")?,
        "byRoute": false,
        "sendBuffer": last_sysctl_value("tcp_wmem")?.parse::<u32>()?,
        "receiveBuffer": last_sysctl_value("tcp_rmem")?.parse::<u32>()?,
    }))
}

/// Reads the last value of a setting in `net.ipv4`. For a buffer, that is its maximum size.
fn last_sysctl_value(name: &str) -> anyhow::Result<String> {
    let file = format!("/proc/sys/net/ipv4/{name}");
    let text = fs::read_to_string(&file).with_context(|| format!("cannot read {file}"))?;
    let value = text.split_whitespace().next_back();
    Ok(value.with_context(|| format!("{file} is empty"))?.into())
}

/// Joins `name` to `folder`, rejecting names that are empty, start with `.` or contain `/`.
fn top_level_path(folder: &Path, name: &str) -> anyhow::Result<PathBuf> {
    ensure!(
        !name.is_empty() && !name.starts_with('.') && !name.contains('/'),
        "`{name}` is not a valid file name"
    );
    Ok(folder.join(name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn file_transfers_interleave_with_other_requests() {
        let top = tempfile::tempdir().unwrap();
        let input = concat!(
            r#"{"put": {"name": "in/tool", "executable": true}}"#,
            "\n3\n\u{0}\n\u{1}end\n",
            r#"{"put": {"name": "../tool"}}"#,
            "\n",
            r#"{"list": "in"}"#,
            "\n",
            r#"{"get": {"name": "in/tool", "from": 1}}"#,
            "\n",
            r#"{"get": {"name": "in/none"}}"#,
            "\n",
        );
        let mut output = Vec::new();
        let program = |_: &[String]| Command::new("true");
        serve_all(top.path(), &program, &mut input.as_bytes(), &mut output).unwrap();
        let output = String::from_utf8(output).unwrap();
        let expected = [
            r#"{"ok":null}"#,
            r#"{"ok":null}"#,
            r#"{"error":"`../tool` is not a valid file name in the trial's folder"}"#,
            r#"{"ok":[{"executable":true,"name":"in/tool"}]}"#,
            r#"{"ok":true}"#,
            "2\n\n\u{1}end",
            r#"{"error":"cannot read in/none: No such file or directory (os error 2)"}"#,
        ];
        assert_eq!(output.trim_end(), expected.join("\n"));
    }
}
