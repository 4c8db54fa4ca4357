//! Waiting for the state of subclusters to change.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use tokio::sync::futures::OwnedNotified;

use crate::app::App;

/// A subscription to the changes of some subclusters, starting when it is created. It costs nothing while idle.
pub struct ChangeListener(Vec<Pin<Box<OwnedNotified>>>);

impl ChangeListener {
    /// Subscribes to the named subclusters, or to all of them if `names` is empty.
    pub fn new(app: &App, names: &[String]) -> Self {
        let store = &app.store;
        let mut sources = vec![Box::pin(store.changed())];
        let mut add = |name: &str| {
            // The store itself signals when an unreadable subcluster becomes readable.
            if let Some(Ok(subcluster)) = store.get_if_open(name) {
                sources.push(Box::pin(subcluster.changed()));
            }
        };
        match names.is_empty() {
            true => store.names().iter().for_each(|name| add(name.as_str())),
            false => names.iter().for_each(|name| add(name)),
        }
        Self(sources)
    }

    /// Returns when something may have changed.
    pub async fn changed(&mut self) {
        poll_fn(|context| {
            let mut polled = self.0.iter_mut().map(|source| source.as_mut().poll(context));
            if polled.any(|polled| polled.is_ready()) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}
