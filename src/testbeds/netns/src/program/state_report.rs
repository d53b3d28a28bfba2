//! Reports with which a program's holder confirms changes of its state, one per line of output.

use std::fmt;
use std::io::{self, Write};

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StateReport {
    /// The program's port has accepted a connection.
    Ready,
    /// The program has been executed or resumed.
    Running,
    /// All processes of the program are suspended.
    Stopped,
    /// The program could not be suspended or resumed, for this reason.
    Failed(String),
}

impl fmt::Display for StateReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready => f.write_str("ready"),
            Self::Running => f.write_str("running"),
            Self::Stopped => f.write_str("stopped"),
            Self::Failed(why) => f.write_str(&why.replace(char::is_control, " ")),
        }
    }
}

impl StateReport {
    /// Prints the report in one write, as a holder and its init process share their output.
    pub(super) fn print(&self) {
        // The reader may have exited.
        let _ = io::stdout().write_all(format!("{self}\n").as_bytes());
    }

    /// Removes the complete lines from a holder's `output`, and returns their reports.
    pub fn take_from(output: &mut Vec<u8>) -> Vec<Self> {
        let complete = output
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |last| last + 1);
        String::from_utf8_lossy(output.drain(..complete).as_slice())
            .lines()
            .map(|line| match line {
                "ready" => Self::Ready,
                "running" => Self::Running,
                "stopped" => Self::Stopped,
                why => Self::Failed(why.to_owned()),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_survive_any_split_of_the_output() {
        let reports = [
            StateReport::Running,
            StateReport::Ready,
            StateReport::Failed("`é` runs".to_owned()),
            StateReport::Stopped,
        ];
        let text = reports
            .each_ref()
            .map(|report| format!("{report}\n"))
            .concat();
        for size in 1..=text.len() {
            let mut output = Vec::new();
            let mut read = Vec::new();
            for chunk in text.as_bytes().chunks(size) {
                output.extend(chunk);
                read.extend(StateReport::take_from(&mut output));
            }
            assert_eq!(read, reports);
        }
    }
}
