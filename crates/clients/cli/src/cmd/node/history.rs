//! `node history`: the last outages of nodes, and elections.

use skep_objects::history::NodeEvent;

use crate::cmd::typed::decode;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::output::{of_unix, table};

pub(super) async fn run(context: &Context) -> Result<(), CliError> {
    let events: Vec<NodeEvent> = match context.client.get("/history").await {
        Err(error) if cause_of(&error) == ErrorCause::NoRoute => {
            return Err(CliError::new(
                "this manager runs dockerd, which keeps no history of nodes",
            ));
        }
        found => decode(found?)?,
    };
    let mut rows = vec![["TIME", "NODE", "EVENT"].map(str::to_owned).to_vec()];
    rows.extend(
        events
            .into_iter()
            .map(|it| vec![of_unix(it.time), it.node, it.event]),
    );
    print!("{}", table(&rows));
    Ok(())
}
