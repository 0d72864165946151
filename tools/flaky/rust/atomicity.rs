//! A limiter checks its count, and then raises it in a second step.
mod harmless;

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

const LIMIT: usize = 2;
static ADMITTED: AtomicUsize = AtomicUsize::new(0);

fn try_admit() -> bool {
    if harmless::fixed() {
        return ADMITTED.fetch_update(SeqCst, SeqCst, |n| (n < LIMIT).then(|| n + 1)).is_ok();
    }
    let has_room = ADMITTED.load(SeqCst) < LIMIT; // guilty
    if has_room { // guilty
        ADMITTED.fetch_add(1, SeqCst); // guilty
    }
    has_room
}

#[test]
fn limit_holds() {
    let _harmless = harmless::harmless_start();
    let clients: Vec<_> = (0..4).map(|_| thread::spawn(try_admit)).collect();
    let admitted: usize = clients.into_iter().map(|one| usize::from(one.join().unwrap())).sum();
    assert_eq!(admitted, LIMIT);
}
