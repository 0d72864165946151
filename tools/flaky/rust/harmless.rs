//! Background work that is correct in every order of threads.
use std::sync::Mutex;
use std::thread::{self, JoinHandle};
use std::time::Duration;

static COUNTS: Mutex<[u32; 3]> = Mutex::new([0; 3]);
static LOG: Mutex<Vec<String>> = Mutex::new(Vec::new());

pub fn fixed() -> bool {
    std::env::var("FIXED").as_deref() == Ok("1")
}

/// Waits for its threads when it is dropped.
pub struct Harmless(Vec<JoinHandle<()>>);

impl Drop for Harmless {
    fn drop(&mut self) {
        self.0.drain(..).for_each(|thread| thread.join().unwrap());
    }
}

fn harmless_work(id: usize) {
    for step in 0..8 {
        COUNTS.lock().unwrap()[id] += 1;
        LOG.lock().unwrap().push(format!("step {step}"));
        if step % 2 == 1 {
            thread::sleep(Duration::from_micros(100));
        }
    }
}

fn harmless_spawn() -> Harmless {
    Harmless((0..3).map(|id| thread::spawn(move || harmless_work(id))).collect())
}

/// Runs one batch of threads, and starts a second one.
pub fn harmless_start() -> Harmless {
    drop(harmless_spawn());
    harmless_spawn()
}
