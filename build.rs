//! Embeds the git revision in the binary, so that each run can record it.

use std::process::Command;

fn main() {
    // Ask git for the paths of these files, because `.git` is not a directory in a worktree.
    for name in ["HEAD", "logs/HEAD"] {
        let watched = git(&["rev-parse", "--git-path", name]);
        if let Some(watched) = watched.filter(|path| std::path::Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={watched}");
        }
    }
    println!("cargo::rerun-if-env-changed=CARGO_CFG_FUZZING");
    // `tests/fuzz/run` links the coverage runtime only into the tests. Cargo also builds the
    // binary, but it is never run, so its unresolved symbols can be ignored.
    if std::env::var_os("CARGO_CFG_FUZZING").is_some() {
        println!("cargo::rustc-link-arg-bins=-Wl,--unresolved-symbols=ignore-all");
    }
    // An unoptimised position-independent executable applies half a million relocations whenever
    // it starts. Labs start it once per node, and page faults are slow in virtual time.
    let variable = |name| std::env::var(name).unwrap_or_default();
    if variable("PROFILE") == "debug"
        && !variable("CARGO_CFG_TARGET_FEATURE").contains("crt-static")
    {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    let version = env!("CARGO_PKG_VERSION");
    if let Some(revision) = git(&["rev-parse", "--short=12", "HEAD"]) {
        println!("cargo::rustc-env=LONGHAUL_REVISION={revision}");
        println!("cargo::rustc-env=LONGHAUL_VERSION={version} ({revision})");
    } else {
        println!("cargo::rustc-env=LONGHAUL_VERSION={version}");
    }
}

/// Runs git and returns its output. Returns `None` if git is missing or this is not a repository,
/// as in a source archive.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (output.status.success() && !text.is_empty()).then_some(text)
}
