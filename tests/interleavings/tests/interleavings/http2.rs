//! Waking an HTTP/2 connection from other threads, `crates/http2/src/ready.rs`.

#[path = "../../../../crates/http2/src/ready.rs"]
mod ready;

use crate::check_schedules;
use ready::{PlaceWaker, ReadyQueue};
use shuttle::future::block_on;
use shuttle::sync::atomic::{AtomicUsize, Ordering};
use shuttle::thread::scope;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Wake};

const UPDATES: usize = 2;

#[test]
fn connection_sees_every_update_of_a_stream_woken_from_another_thread() {
    check_schedules(3000, || {
        let queue = Arc::new(ReadyQueue::default());
        let streams = [0, 1].map(|place| (PlaceWaker::new(place, queue.clone()), AtomicUsize::new(0)));
        scope(|threads| {
            for (waker, updates) in &streams {
                threads.spawn(move || {
                    for _ in 0..UPDATES {
                        updates.fetch_add(1, Ordering::SeqCst);
                        waker.wake_by_ref();
                    }
                });
            }
            let mut seen = [0; 2];
            block_on(poll_fn(|context| {
                let mut places = Vec::new();
                queue.take(&mut places, context);
                for place in places {
                    let (waker, updates) = &streams[place];
                    waker.looking();
                    seen[place] = updates.load(Ordering::SeqCst);
                }
                if seen == [UPDATES; 2] { Poll::Ready(()) } else { Poll::Pending }
            }));
        });
    });
}
