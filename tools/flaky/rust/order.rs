//! A worker sends its answer before it has counted the job.
mod harmless;

use std::sync::{mpsc, Mutex};
use std::thread;

static FINISHED: Mutex<u32> = Mutex::new(0);

fn work(input: u64, answers: mpsc::Sender<u64>) {
    let answer = (1..=input).sum();
    if harmless::fixed() {
        *FINISHED.lock().unwrap() += 1;
        answers.send(answer).unwrap();
        return;
    }
    answers.send(answer).unwrap(); // guilty
    *FINISHED.lock().unwrap() += 1; // guilty
}

#[test]
fn job_is_counted() {
    let _harmless = harmless::harmless_start();
    let (sender, answers) = mpsc::channel();
    let worker = thread::spawn(move || work(100, sender));
    assert_eq!(answers.recv().unwrap(), 5050); // guilty
    let finished = *FINISHED.lock().unwrap(); // guilty
    worker.join().unwrap();
    assert_eq!(finished, 1);
}
