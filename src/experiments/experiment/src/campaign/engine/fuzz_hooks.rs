//! Gives the fuzz tests access to the engines' parsers.

use super::job_manifest::PodOptions;
use super::slurm_output::{setting, submitted, tasks};

/// Parses `bytes` as the output of Slurm's commands, and as options of pods.
///
/// # Panics
///
/// Panics if a banner changes the result.
pub fn parse(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let wrapped = format!("Welcome; 5 jobs\n{text}\nGoodbye\n");
    assert_eq!(submitted(&wrapped), submitted(&text));
    assert_eq!(tasks(&wrapped), tasks(&text));
    assert_eq!(
        setting(&wrapped, "ClusterName"),
        setting(&text, "ClusterName")
    );
    for line in text.lines() {
        let _ = PodOptions::parse(&[line.to_owned()]);
    }
}
