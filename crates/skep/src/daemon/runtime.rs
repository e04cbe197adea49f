//! The daemon's threads. A transfer that always has data, such as the download of a layer, keeps its thread busy. Heartbeats
//! and requests must be answered meanwhile, also on a server with one slow processor.

use std::io;

use tokio::runtime::{Builder, Runtime};

const MIN_WORKER_THREADS: usize = 2;
/// A busy thread checks sockets and timers after running this many tasks. Tokio's default is 61, which can take seconds.
const EVENT_INTERVAL: u32 = 4;

pub(super) fn build(processors: usize) -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(processors.max(MIN_WORKER_THREADS))
        .event_interval(EVENT_INTERVAL)
        .thread_stack_size(skep_image::tree::WALK_STACK_BYTES)
        .thread_name("skep")
        .enable_all()
        .build()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_busy_task_does_not_stop_the_others_on_one_processor() {
        let runtime = build(1).unwrap();
        let (begin, begun) = channel();
        let (answer, answered) = channel();
        let busy = runtime.spawn(async move {
            begin.send(()).unwrap();
            answered.recv_timeout(Duration::from_secs(60))
        });
        begun.recv().unwrap();
        runtime.spawn(async move { answer.send("pong") });
        assert_eq!(runtime.block_on(busy).unwrap(), Ok("pong"));
    }
}
