//! The part of `longhaul status` that describes links.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::cli::override_lines::LinkOverride;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::{Message, results};
use longhaul_shaping::Topology;
use longhaul_testbed::link_counters::LinkUsage;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_verify::judgement::shared_link_lines;

/// Maximum number of directions that are printed. The output of `--json` lists all of them.
const SHOWN: usize = 40;

#[derive(Default)]
pub(super) struct LinkStatus {
    topology: Option<Arc<Topology>>,
    usage: Vec<LinkUsage>,
    /// The directions overridden with `longhaul set`.
    pub(super) changed: Vec<LinkOverride>,
}

impl LinkStatus {
    pub(super) fn read(
        testbed: &ConnectedTestbed,
        statuses: &[Result<NodeStatus, String>],
    ) -> anyhow::Result<Self> {
        let mut intents = statuses.iter().flatten().map(|status| &status.intent);
        let Some((intent, topology)) =
            intents.find_map(|it| Some((it, it.row().topology.as_ref()?)))
        else {
            return Ok(Self::default());
        };
        let shared = testbed.shared_links().filter(|_| topology.is_shared());
        let applied = intent.base().topology.as_ref().unwrap_or(topology);
        Ok(Self {
            topology: Some(Arc::clone(topology)),
            usage: shared
                .map(|links| links.usage())
                .transpose()?
                .unwrap_or_default(),
            changed: LinkOverride::between([applied, topology]),
        })
    }

    pub(super) fn lines(&self) -> Vec<Message> {
        let Some(topology) = &self.topology else {
            return Vec::new();
        };
        let mut lines: Vec<_> = results(shared_link_lines(topology, &self.usage)).collect();
        if lines.len() > SHOWN {
            let more = lines.drain(SHOWN..).count();
            lines.push(Message::result(format!(
                "and {more} more link directions; --json lists all"
            )));
        }
        let mut pending: Vec<&str> = (topology.hops.iter())
            .filter(|hop| hop.is_failed != hop.is_avoided)
            .map(|hop| hop.link.as_str())
            .collect();
        pending.dedup();
        lines.extend(pending.into_iter().map(|link| {
            Message::warning(format!(
                "routes have not converged since link {link} changed; if `longhaul set` was \
             interrupted, run it again"
            ))
        }));
        if topology.has_rates() && !topology.is_shared() {
            lines.push(Message::warning(
                "the bandwidth of these links is not shared; each path gets the full rate",
            ));
        }
        lines
    }

    /// Adds the links, if there are any, to the JSON document of `status`.
    pub(super) fn add_to(&self, status: &mut Value) {
        let Some(topology) = &self.topology else {
            return;
        };
        let links = topology.hops.iter().map(|hop| {
            let usage = self
                .usage
                .iter()
                .find(|used| used.link == hop.link && used.from == hop.from);
            let traffic = usage.map(|LinkUsage { total, wait, .. }| {
                json!({
                    "packets": total.packets,
                    "bytes": total.bytes,
                    "lost": total.lost,
                    "queue_drops": total.queue_drops,
                    "early_drops": total.early_drops,
                    "failure_drops": total.failure_drops,
                    "ecn_marks": total.marks,
                    "wait_ms": wait.as_millis_f64(),
                    "longest_wait_ms": total.longest_wait.as_millis_f64(),
                })
            });
            json!({
                "link": hop.link,
                "from": hop.from,
                "to": hop.to,
                "state": if hop.is_failed { "failed" } else { "up" },
                "shared": topology.is_shared(),
                "does": hop.impairment.to_string(),
                "traffic": traffic,
            })
        });
        status["links"] = links.collect();
        status["links_set_by_hand"] = json!(self.changed);
    }
}
