//! The overhead of metrics per request.

use std::hint::black_box;
use std::time::Duration;

use criterion::Criterion;
use ecconfigd_base::metrics::{RequestMetrics, RouteKind};

fn main() {
    let metrics = RequestMetrics::default();
    Criterion::default().configure_from_args().bench_function("count a request", |bencher| {
        bencher.iter(|| {
            let route = RouteKind::of(black_box("/subclusters"), black_box(Some("name=default")));
            metrics.count(route, 304, Duration::from_micros(10));
        });
    });
}
