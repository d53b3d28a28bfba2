//! Tests of `longhaul run --on slurm` against a real Slurm, which runs in separate namespaces.

#[path = "../support/campaign.rs"]
mod campaign;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use longhaul_harness::{namespaces, programs, root_or_skip};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use campaign::{PLAN, read};

/// A policy that picks the first instance. While the file `gate` exists, it records the PID of its
/// shard and waits.
const POLICY: &str = r#"
if [ -e "$GATE" ]; then echo $PPID > "$GATE.$SLURM_ARRAY_TASK_ID"; fi
while [ -e "$GATE" ]; do sleep 0.05; done
read -r hello; echo '{"ready":true,"asks":"picks"}'
while read -r line; do case $line in *'"pick"'*) echo '{"instance":"i1"}' ;; esac; done
"#;

fn command(folder: &Path, program: &str, line: &str) -> Command {
    let mut command = Command::new(program);
    command
        .args(line.split(' '))
        .current_dir(folder)
        .env("SLURM_CONF", folder.join("slurm.conf"))
        .env("GATE", folder.join("gate"));
    command
}

#[track_caller]
fn run(folder: &Path, program: &str, line: &str, code: i32) -> String {
    let output = command(folder, program, line).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    printed
}

/// Waits until a shard is blocked by the `gate` file, and returns its PID.
fn waiting_shard(folder: &Path, number: u32) -> Pid {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        let file = folder.join(format!("gate.{number}"));
        if let Some(pid) = fs::read_to_string(&file)
            .ok()
            .and_then(|text| text.trim().parse().ok())
        {
            fs::remove_file(file).unwrap();
            return Pid::from_raw(pid);
        }
        assert!(
            Instant::now() < deadline,
            "{}",
            read(folder, "slurmctld.log")
        );
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn job_survives_kill_and_cancels_on_interrupt() {
    if programs::find_or_skip("slurmctld").is_none() || !root_or_skip() {
        return;
    }
    namespaces::run(
        &[
            "--net",
            "--mount",
            "--uts",
            "--pid",
            "--fork",
            "--mount-proc",
            "--",
            "sh",
            "-c",
            "\"$@\"; exit $?",
            "sh",
        ],
        || {
            let longhaul = env!("CARGO_BIN_EXE_longhaul");
            let directory = tempfile::tempdir().unwrap();
            let folder = directory.path();
            let cluster = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/peers/slurm-cluster");
            assert!(
                Command::new(cluster)
                    .arg(folder)
                    .status()
                    .unwrap()
                    .success()
            );
            fs::write(
                folder.join("plan.yaml"),
                PLAN.replace("policy: proximity", "program: [sh, first.sh]"),
            )
            .unwrap();
            fs::write(folder.join("first.sh"), POLICY).unwrap();
            run(
                folder,
                longhaul,
                "run plan.yaml --repetitions 3 --output whole",
                0,
            );

            let printed = run(
                folder,
                longhaul,
                "run plan.yaml --on slurm --engine-option --partition=none --output job",
                2,
            );
            assert!(printed.contains("invalid partition"), "{printed}");

            fs::write(folder.join("gate"), "").unwrap();
            let follower = command(
                folder,
                longhaul,
                "run plan.yaml --on slurm --shards 2 --output job --resume",
            )
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
            waiting_shard(folder, 1);
            waiting_shard(folder, 2);
            kill(Pid::from_raw(follower.id().cast_signed()), Signal::SIGINT).unwrap();
            let output = follower.wait_with_output().unwrap();
            assert_eq!(output.status.code(), Some(1), "{output:?}");
            assert_eq!(run(folder, "squeue", "--noheader", 0), "");
            assert!(folder.join("job/trials/p0-t0-r0-s0/trial.json").exists());

            run(
                folder,
                longhaul,
                "run plan.yaml --repetitions 3 --on slurm --shards 2 --output job --resume --detach",
                0,
            );
            kill(waiting_shard(folder, 2), Signal::SIGKILL).unwrap();
            fs::remove_file(folder.join("gate")).unwrap();
            let printed = run(
                folder,
                longhaul,
                "run job/plan.yaml --output job --resume",
                2,
            );
            assert!(
                printed.contains("has a job that is not merged yet"),
                "{printed}"
            );
            run(
                folder,
                longhaul,
                "run job/plan.yaml --output job --resume --on slurm",
                0,
            );
            assert_eq!(
                read(folder, "job/metrics.csv"),
                read(folder, "whole/metrics.csv")
            );
            assert!(run(folder, "scontrol", "show jobs", 0).contains("Restarts=1"));
            assert!(!folder.join("job/job").exists());
        },
    );
}
