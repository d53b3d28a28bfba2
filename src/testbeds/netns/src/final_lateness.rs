//! Asks a lab for its late packets just before it ends.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use super::Lab;
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;
use longhaul_testbed::lateness::LatenessReport;
use longhaul_testbed::{Testbed, TestbedError};

/// Maximum time by which the query delays the end of a lab.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the warning on the late packets of lab `name`, if one is due. It neither fails nor waits
/// for long, as a broken lab must still end.
pub fn final_lateness_note(name: &str) -> Option<Message> {
    let (sender, receiver) = mpsc::channel();
    let lab = name.to_owned();
    // A thread that gets no response ends with the lab.
    thread::Builder::new()
        .spawn(move || drop(sender.send(query(&lab))))
        .or_log("cannot start a thread to count the late packets")?;
    let Ok(report) = receiver.recv_timeout(TIMEOUT) else {
        return Some(Message::warning(format!(
            "late packets were not counted, as the agents did not all respond within {} s",
            TIMEOUT.as_secs()
        )));
    };
    report.or_log("cannot count the late packets")?.warning()
}

fn query(name: &str) -> Result<LatenessReport, TestbedError> {
    let testbed: &mut dyn Testbed = &mut Lab::connect(name)?;
    let statuses = testbed.statuses()?;
    Ok(LatenessReport::from_statuses(statuses.iter().flatten()))
}
