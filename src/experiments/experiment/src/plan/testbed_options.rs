//! The fields `backend` and `virtual`, which configure the testbed at one point of a sweep.

use std::collections::BTreeMap;

use super::TestbedKind;
use super::document::{PlanDocument, VirtualTimeDocument};
use super::error::{LocatedPlanError, PlanErrorKind, out_of_range};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::Located;
use longhaul_shaping::BackendChoice;
use longhaul_uml::GuestSettings;

#[derive(Debug, Clone, Default)]
pub struct TestbedOptions {
    pub backend: BackendChoice,
    pub kernel: KernelOptions,
}

/// The settings of virtual time that a plan or a command line specifies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KernelOptions {
    pub memory_mib: Option<u32>,
    pub syscall_cost: Option<Span>,
    pub fsync_cost: Option<Span>,
    pub environment: BTreeMap<String, String>,
}

impl TestbedOptions {
    pub(crate) fn new(
        document: &PlanDocument,
        testbed: TestbedKind,
    ) -> Result<Self, LocatedPlanError> {
        let mut options = Self::default();
        if let Some(Located { value, spot }) = &document.backend {
            options.backend = value.0;
            if testbed.is_simulated() && options.backend != BackendChoice::Auto {
                let to = "testbeds with real packets; remove it, or set it to auto";
                return Err((
                    *spot,
                    PlanErrorKind::Belongs {
                        field: "backend",
                        to,
                    },
                ));
            }
        }
        if let Some(Located { value, spot }) = &document.kernel {
            options.kernel = KernelOptions::new(value)?;
            if testbed != TestbedKind::Virtual && options.kernel != KernelOptions::default() {
                let to = "`testbed: virtual`; remove it, or set it to {}";
                return Err((
                    *spot,
                    PlanErrorKind::Belongs {
                        field: "virtual",
                        to,
                    },
                ));
            }
        }
        Ok(options)
    }

    /// Returns the path in a plan and the value of each option that is set.
    pub fn fields(&self) -> Vec<(String, String)> {
        let mut fields = self.kernel.fields();
        let backend = match self.backend {
            BackendChoice::Auto => return fields,
            BackendChoice::Netem => "netem",
            BackendChoice::Userspace => "userspace",
        };
        fields.push(("backend".to_owned(), backend.to_owned()));
        fields
    }
}

impl KernelOptions {
    fn new(document: &VirtualTimeDocument) -> Result<Self, LocatedPlanError> {
        if let Some(Located { value, spot }) = &document.memory
            && !(GuestSettings::MIN_MEMORY_MIB..=GuestSettings::MAX_MEMORY_MIB).contains(value)
        {
            return Err(out_of_range(
                *spot,
                "memory",
                value,
                "from 128 to 1048576 (MiB)",
            ));
        }
        for (field, cost, max, wanted) in [
            (
                "syscallCost",
                &document.syscall_cost,
                GuestSettings::MAX_SYSCALL_COST,
                "at most 1ms",
            ),
            (
                "fsyncCost",
                &document.fsync_cost,
                GuestSettings::MAX_FSYNC_COST,
                "at most 10s",
            ),
        ] {
            if let Some(cost) = cost.as_ref().filter(|cost| cost.value.0 > max) {
                return Err(out_of_range(cost.spot, field, &cost.value.0, wanted));
            }
        }
        let mut environment = BTreeMap::new();
        for (name, value) in &document.env.0 {
            if name.value.is_empty()
                || name.value.contains(['=', '\0'])
                || value.value.contains('\0')
            {
                let shown = format!("`{}`", excerpt(&name.value));
                let wanted =
                    "a non-empty name without `=`, with no NUL characters in the name or value";
                return Err(out_of_range(
                    name.spot,
                    "the environment variable",
                    &shown,
                    wanted,
                ));
            }
            environment.insert(name.value.clone(), value.value.clone());
        }
        Ok(Self {
            memory_mib: document.memory.as_ref().map(|at| at.value),
            syscall_cost: document.syscall_cost.as_ref().map(|at| at.value.0),
            fsync_cost: document.fsync_cost.as_ref().map(|at| at.value.0),
            environment,
        })
    }

    /// Returns `defaults` with these options applied.
    pub fn over(&self, defaults: &GuestSettings) -> GuestSettings {
        let mut environment = defaults.environment.clone();
        environment.extend(self.environment.clone());
        GuestSettings {
            memory_mib: self.memory_mib.unwrap_or(defaults.memory_mib),
            syscall_cost: self.syscall_cost.unwrap_or(defaults.syscall_cost),
            fsync_cost: self.fsync_cost.unwrap_or(defaults.fsync_cost),
            environment,
        }
    }

    /// Returns the path in a plan and the value of each option that is set.
    pub fn fields(&self) -> Vec<(String, String)> {
        let variables = self
            .environment
            .iter()
            .map(|(name, value)| (format!("virtual.env.{name}"), value.clone()));
        [
            ("memory", self.memory_mib.map(|size| size.to_string())),
            (
                "syscallCost",
                self.syscall_cost.map(|cost| cost.to_string()),
            ),
            ("fsyncCost", self.fsync_cost.map(|cost| cost.to_string())),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((format!("virtual.{name}"), value?)))
        .chain(variables)
        .collect()
    }
}
