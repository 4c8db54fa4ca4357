//! Waiting for the state of subclusters to change.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use ecconfigd_momentum::GLOBAL;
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
            if let Ok(subcluster) = store.get(name) {
                sources.push(Box::pin(subcluster.changed()));
            }
        };
        if names.is_empty() {
            store.names().iter().for_each(|name| add(name.as_str()))
        } else {
            names.iter().for_each(|name| add(name))
        }
        Self(sources)
    }

    /// Subscribes to everything that the assignments in the named subclusters depend on.
    pub fn for_assignments(app: &App, names: &[String]) -> Self {
        // The stable revision of `global` alone depends on all subclusters.
        let names = if names == [GLOBAL] { &[] } else { names };
        let Self(mut sources) = Self::new(app, names);
        if !names.iter().any(|name| name == GLOBAL)
            && let Ok(global) = app.store.get(GLOBAL)
        {
            sources.push(Box::pin(global.changed()));
        }
        sources.push(Box::pin(app.settings_changed.clone().notified_owned()));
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
