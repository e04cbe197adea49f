//! A boxed method behaves like an `async fn`.

use std::fmt::Display;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use skep_async_trait::async_trait;

#[async_trait]
trait Counter: Send + Sync {
    async fn add(&mut self, text: Option<&str>) -> Box<dyn Display>;

    async fn hold(self: Arc<Self>, _: Arc<()>);
}

#[async_trait]
impl Counter for usize {
    async fn add(&mut self, text: Option<&str>) -> Box<dyn Display> {
        let Some(text) = text else {
            return Box::new("none");
        };
        *self += text.len();
        Box::new(*self)
    }

    async fn hold(self: Arc<Self>, _: Arc<()>) {
        std::future::pending::<()>().await;
    }
}

#[test]
fn a_method_runs_only_when_it_is_polled() {
    let counter: &mut dyn Counter = &mut 1;
    drop(counter.add(Some("never")));
    let sum = counter
        .add(Some("ab"))
        .as_mut()
        .poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(sum.map(|it| it.to_string()), Poll::Ready("3".to_owned()));
}

#[test]
fn unused_arguments_live_as_long_as_the_future() {
    let (counter, guard) = (Arc::new(1), Arc::new(()));
    let owners = || (Arc::strong_count(&counter), Arc::strong_count(&guard));
    let mut future = counter.clone().hold(guard.clone());
    assert!(
        future
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
    );
    assert_eq!(owners(), (2, 2));
    drop(future);
    assert_eq!(owners(), (1, 1));
}
