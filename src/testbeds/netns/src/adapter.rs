//! The testbed adapter for labs.

use std::path::PathBuf;
use std::sync::Arc;

use super::control_protocol::LabRequest;
use super::fault_owners::{change_for_test, check_none};
use super::job_evidence::{self, FaultNotice};
use super::program_control::{ProgramStatus, RecoveryState};
use super::{Lab, find_running, folder, program_control};
use longhaul_core::message::results;
use longhaul_core::sanitize::shown_path;
use longhaul_network::intended::{LookupNode, Mtu, NameScope, Regions, RuleChange};
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::evidence::TrafficEvidence;
use longhaul_testbed::link_counters::SharedLinks;
use longhaul_testbed::port::{
    AdapterStatus, ClaimKind, CleanupReport, ConnectPurpose, ConnectedTestbed, DelayHolder,
    FaultWitness, LockOwnerSettings, OperationReport, RuleEditOutcome, TestbedAdapter,
    TestbedFacts, TestbedIdentity, TestbedLock, TestbedSelection, change_on_agents,
};
use longhaul_testbed::{Testbed, TestbedError};

/// Selects a running lab by name. Defaults to the lab named by `LONGHAUL_LAB`, and then to the only
/// running lab.
#[derive(Debug, Clone, Default)]
pub struct LabSelector {
    pub name: Option<String>,
}

impl TestbedSelection for LabSelector {
    fn connect(&self, _purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError> {
        Ok(find_running(self.name.as_deref())?.into())
    }

    fn sweep(&self, _dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        Ok(None)
    }

    fn clear(&self) -> Result<OperationReport, TestbedError> {
        let mut lab = self.connect(ConnectPurpose::Inspect)?;
        spare_parallel_tests(&lab.identity.name.clone(), lab.testbed())?;
        lab.clear()
    }

    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        Ok(None)
    }

    fn keeps_delays(&self) -> bool {
        true
    }
}

impl Lab {
    pub fn identity(&self) -> TestbedIdentity {
        TestbedIdentity {
            kind: "lab",
            name: self.info().name.clone(),
            option: "--name …",
            noun: "node",
        }
    }
}

impl From<Lab> for ConnectedTestbed {
    fn from(lab: Lab) -> Self {
        let name = lab.info().name.clone();
        let identity = lab.identity();
        let adapter = LabAdapter {
            name: name.clone(),
            mtu: lab.info().mtu,
            lock: None,
        };
        let connector = Arc::new(move || Ok(Box::new(Lab::connect(&name)?) as Box<dyn Testbed>));
        Self::new(identity, Box::new(lab), connector, Box::new(adapter))
    }
}

/// Returns the folder of the lab `name` if this command is a part of its job. A second terminal is
/// not, and may end any fault.
fn enclosing_job(name: &str) -> Result<Option<PathBuf>, TestbedError> {
    let folder = folder(name)?;
    let is_inside = std::env::var_os(LAB_VARIABLE).is_some_and(|enclosing| enclosing == name);
    Ok((is_inside && folder.join(job_evidence::MARKER).exists()).then_some(folder))
}

/// Refuses a command that ends all faults while a parallel test has one.
fn spare_parallel_tests(name: &str, testbed: &mut dyn Testbed) -> Result<(), TestbedError> {
    let scope = NameScope::new(testbed.nodes(), &Regions::default());
    enclosing_job(name)?.map_or(Ok(()), |folder| check_none(&folder, testbed, &scope))
}

struct LabAdapter {
    name: String,
    mtu: Mtu,
    lock: Option<TestbedLock>,
}

impl TestbedAdapter for LabAdapter {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: true,
            has_real_network: false,
            delays_all_addresses: true,
            shared_links: folder(&self.name)
                .ok()
                .map(|folder| SharedLinks::in_folder(&folder)),
            tcp: super::lab_tcp_settings(&self.name),
            advice_on_mismatch: None,
        }
    }

    fn mtu(&self) -> Option<Mtu> {
        Some(self.mtu)
    }

    fn raise_tcp_buffers(&mut self, bytes_in_flight: u64) -> Result<(), TestbedError> {
        Lab::connect(&self.name)?.perform(LabRequest::RaiseTcpBuffers(bytes_in_flight))
    }

    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        match enclosing_job(&self.name)? {
            Some(folder) => change_for_test(&folder, testbed, identity, &scope, (change, regions)),
            None => change_on_agents(testbed, identity, scope, change, regions),
        }
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        _kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        spare_parallel_tests(&self.name, testbed)?;
        self.lock = TestbedLock::acquire("lab", &self.name, holder, LockOwnerSettings::default())?;
        Ok(())
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        let failures: Vec<String> = program_control::list(&self.name)?
            .iter()
            .filter_map(program_failure)
            .collect();
        Ok(AdapterStatus {
            has_failed: !failures.is_empty(),
            kept: results(failures).collect(),
            ..AdapterStatus::default()
        })
    }

    fn fault_witness(&mut self) -> Option<&mut dyn FaultWitness> {
        Some(self)
    }
}

/// Describes a program that should be running, and is not.
fn program_failure(status: &ProgramStatus) -> Option<String> {
    let failure = match status.exit_code {
        Some(code) if status.crashed => {
            let remedy = longhaul_core::remedy::for_exit_code(code);
            format!("has ended with exit code {code}{remedy}")
        }
        _ if status.recovery == Some(RecoveryState::Failing) => {
            "has failed, and did not recover when restarted".to_owned()
        }
        _ => return None,
    };
    Some(format!(
        "program `{}` on `{}` {failure}; see {}",
        status.program,
        status.node,
        shown_path(&status.log)
    ))
}

impl FaultWitness for LabAdapter {
    fn evidence(
        &mut self,
        _testbed: &mut dyn Testbed,
    ) -> Result<Option<TrafficEvidence>, TestbedError> {
        if !folder(&self.name)?.join(job_evidence::MARKER).exists() {
            return Ok(None);
        }
        let evidence = Lab::connect(&self.name)?.evidence()?;
        Ok(evidence.map(|evidence| TrafficEvidence {
            faults: evidence.faults,
            packets: evidence.packets,
        }))
    }

    fn announce_step(&mut self, outage: Option<usize>) -> Result<(), TestbedError> {
        FaultNotice::Step { outage }.send(&mut Lab::connect(&self.name)?)
    }

    fn allow_idle(&mut self, first: usize) -> Result<(), TestbedError> {
        Lab::connect(&self.name)?.allow_idle(first)
    }

    fn reset_abandoned(&mut self) -> Result<(), TestbedError> {
        Lab::connect(&self.name)?.perform(LabRequest::ResetAbandoned)
    }
}

#[cfg(test)]
mod tests {
    use super::Lab;
    use longhaul_testbed::ErrorKind;

    #[test]
    fn missing_lab_has_distinct_error_kind() {
        let kind = Lab::connect("no-such-lab").err().map(|error| error.kind());
        assert_eq!(kind, Some(ErrorKind::NoSuchLab));
    }
}
