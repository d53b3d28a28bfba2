//! Row types of a balancing trial's result tables.

use serde::{Deserialize, Serialize};

use longhaul_experiment::result_table::{FixedDecimals, TableRow};

/// Results of a client.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ClientRow {
    pub(super) client: String,
    pub(super) node: String,
    pub(super) requests: u32,
    pub(super) good: u32,
    #[serde(with = "FixedDecimals::<6>")]
    pub(super) share: f64,
}

impl TableRow for ClientRow {
    const TABLE: &'static str = "clients";
}

/// Counts of the requests sent in one second.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct PerSecondRow {
    pub(super) second: usize,
    pub(super) requests: u32,
    pub(super) good: u32,
}

impl TableRow for PerSecondRow {
    const TABLE: &'static str = "seconds";
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct InstanceRow {
    pub(super) instance: String,
    pub(super) node: String,
    pub(super) requests: u64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) processing_p50_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) processing_p90_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) processing_p99_ms: f64,
}

impl TableRow for InstanceRow {
    const TABLE: &'static str = "instances";
}

/// Number of requests routed from a node to an instance.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct RouteRow {
    pub(super) node: String,
    pub(super) instance: String,
    pub(super) requests: u64,
}

impl TableRow for RouteRow {
    const TABLE: &'static str = "routing";
}

/// A request in a lab, with its outcome.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct RequestRow {
    pub(super) client: String,
    pub(super) node: String,
    pub(super) instance: String,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) intended_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) lateness_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) latency_ms: f64,
    pub(super) outcome: String,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) processing_ms: f64,
}

impl TableRow for RequestRow {
    const TABLE: &'static str = "requests";
}

/// The clients that sent requests in the window that ends at `end_s`, and those of them that met
/// the quality-of-service target.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct WindowRow {
    pub(super) end_s: usize,
    pub(super) clients: u32,
    pub(super) satisfied: u32,
}

impl WindowRow {
    /// Returns the share of satisfied clients, or NaN if there are no clients.
    pub(super) fn share(&self) -> f64 {
        f64::from(self.satisfied) / f64::from(self.clients)
    }
}

impl TableRow for WindowRow {
    const TABLE: &'static str = "windows";
}
