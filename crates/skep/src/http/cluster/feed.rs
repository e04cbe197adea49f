//! `GET /swarm/tasks`: a summary of every task, then changes and the swarm's problems, one JSON object per line. The
//! dashboard follows it, which costs nothing while nothing happens.

use std::time::Duration;

use futures::{StreamExt, stream};
use serde_json::{Value, json};
use skep_node::SwarmNode;
use skep_objects::problems::Problem;
use skep_objects::skep_v1::NodeLoad;
use tokio::time::Instant;

use crate::http::call::{self, Call, Response};
use crate::http::error::Result;

/// How often the load of nodes is sent: as often as they report it.
const LOAD_PERIOD: Duration = Duration::from_secs(15);
/// Problems also change with time and with the nodes' reports, while the store does not.
const PROBLEMS_PERIOD: Duration = Duration::from_secs(5);
/// How often the store is asked whether it has changed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Streams until the client is gone.
pub fn follow(call: &Call) -> Result<Response> {
    let swarm = call.api.swarm.clone();
    let tasks = swarm.tasks()?;
    let tasks = tasks.map(|news| serde_json::to_value(&news).unwrap_or_default());
    Ok(call::json_lines(stream::select(tasks, states(swarm))))
}

/// The load of all nodes again and again, and what is wrong whenever that changes.
fn states(swarm: SwarmNode) -> impl futures::Stream<Item = Value> + Send {
    let look = Look {
        swarm,
        ticks: tokio::time::interval(POLL_INTERVAL),
        next_problems: Instant::now(),
        next_load: Instant::now(),
        version: 0,
        told: None,
    };
    stream::unfold(look, |mut look| async move {
        let news = look.next().await;
        Some((news, look))
    })
}

/// The state that was last sent, and when it has to be checked again.
struct Look {
    swarm: SwarmNode,
    ticks: tokio::time::Interval,
    next_problems: Instant,
    next_load: Instant,
    /// Of the store.
    version: u64,
    told: Option<Vec<Problem>>,
}

impl Look {
    async fn next(&mut self) -> Value {
        loop {
            self.ticks.tick().await;
            let is_time = self.next_load <= Instant::now();
            let version = self.swarm.view().map_or(0, |view| view.version());
            if !is_time && Instant::now() < self.next_problems && version == self.version {
                continue;
            }
            (self.version, self.next_problems) = (version, Instant::now() + PROBLEMS_PERIOD);
            let mut news = serde_json::Map::new();
            if is_time {
                self.next_load = Instant::now() + LOAD_PERIOD;
                let loads = self.swarm.leader_report().await.unwrap_or_default().nodes;
                news.insert("load".to_owned(), loads.iter().map(shown).collect());
            }
            if let Ok(problems) = self.swarm.problems().await
                && self.told.as_ref() != Some(&problems)
            {
                news.insert("problems".to_owned(), json!(problems));
                self.told = Some(problems);
            }
            if !news.is_empty() {
                return Value::Object(news);
            }
        }
    }
}

#[allow(clippy::cast_precision_loss)] // a share of processors needs no 64 bits
fn shown(node: &NodeLoad) -> Value {
    let load = node.load.clone().unwrap_or_default();
    json!({
        "node": node.node_id,
        "cpu": load.nano_cpus as f64 / 1e9,
        "memory": load.memory_bytes,
        "disk": load.disk_bytes,
        "diskUsed": load.disk_used_bytes,
    })
}
