//! The test trusts that a subscriber gets an event within 5 ms.
mod harmless;

use std::sync::{mpsc, Mutex};
use std::thread;
use std::time::Duration;

static SEEN: Mutex<Vec<&str>> = Mutex::new(Vec::new());

fn subscribe(events: mpsc::Receiver<&'static str>) { // guilty
    for event in events { // guilty
        SEEN.lock().unwrap().push(event); // guilty
    }
}

#[test]
fn event_arrives() {
    let _harmless = harmless::harmless_start();
    let (bus, events) = mpsc::channel();
    let subscriber = thread::spawn(move || subscribe(events)); // guilty
    bus.send("started").unwrap();
    if harmless::fixed() {
        drop(bus);
        subscriber.join().unwrap();
    } else {
        thread::sleep(Duration::from_millis(5)); // guilty
    }
    let seen = SEEN.lock().unwrap().clone(); // guilty
    assert_eq!(seen, ["started"]);
}
