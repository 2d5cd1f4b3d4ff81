//! The queue between threads, `crates/core/src/queue.rs`.

use crate::{check_all_schedules, check_schedules};
use crossbeam_channel::{RecvError, SendError};
use interleavings::queue::{Classes, Receiver, WakeClass, bounded, unbounded};
use shuttle::future::block_on;
use shuttle::thread::spawn;
use std::future::poll_fn;

const FIRST_CLASS: WakeClass = WakeClass::patient(1);
const SECOND_CLASS: WakeClass = WakeClass::patient(2);

fn receive_as_task<T>(receiver: &Receiver<T>, classes: Classes) -> Result<T, RecvError> {
    block_on(poll_fn(|context| receiver.poll_some(classes, context)))
}

#[test]
fn full_queue_delivers_each_item_once_in_sender_order() {
    check_schedules(3000, || {
        let (sender, receiver) = bounded(1);
        for id in 0..3 {
            let sender = sender.clone();
            spawn(move || (0..2).for_each(|item| sender.send((id, item)).unwrap()));
        }
        let mut next_item = [0; 3];
        for _ in 0..6 {
            assert!(sender.len() <= 1, "the queue exceeds its limit");
            let (id, item) = receiver.recv().unwrap();
            assert_eq!(item, next_item[id]);
            next_item[id] += 1;
        }
        drop(sender);
        assert_eq!(receiver.recv(), Err(RecvError));
    });
}

#[test]
fn dropping_the_last_sender_wakes_a_thread_or_task_after_the_queued_items() {
    fn scenario(receive: fn(&Receiver<u8>) -> Result<u8, RecvError>) {
        let (sender, receiver) = unbounded();
        spawn(move || sender.try_send_as(1, FIRST_CLASS).unwrap());
        assert_eq!([receive(&receiver), receive(&receiver)], [Ok(1), Err(RecvError)]);
    }
    check_all_schedules(|| scenario(Receiver::recv));
    check_all_schedules(|| scenario(|receiver| receive_as_task(receiver, Classes::URGENT)));
}

#[test]
fn dropping_the_receiver_fails_every_blocked_sender() {
    check_schedules(900, || {
        let (sender, receiver) = bounded(1);
        sender.send(0).unwrap();
        for item in 1..=2 {
            let sender = sender.clone();
            spawn(move || assert_eq!(sender.send(item), Err(SendError(item))));
        }
        drop(receiver);
    });
}

#[test]
fn blocked_sender_wakes_a_task_that_waits_for_another_class() {
    check_all_schedules(|| {
        let (sender, receiver) = bounded(1);
        sender.try_send_as(1, FIRST_CLASS).unwrap();
        // Returning the sender keeps it alive, so that its drop cannot wake the receiver.
        let sending = spawn(move || (sender.send(2), sender));
        assert_eq!(receive_as_task(&receiver, Classes::URGENT), Ok(1));
        assert_eq!(receive_as_task(&receiver, Classes::URGENT), Ok(2));
        assert_eq!(sending.join().unwrap().0, Ok(()));
    });
}

#[test]
fn task_that_waits_for_two_classes_wakes_when_both_are_queued() {
    check_schedules(900, || {
        let (sender, receiver) = unbounded();
        for class in [FIRST_CLASS, SECOND_CLASS] {
            let sender = sender.clone();
            spawn(move || sender.try_send_as(class, class).unwrap());
        }
        let first = receive_as_task(&receiver, Classes::URGENT.and_both(FIRST_CLASS, SECOND_CLASS)).unwrap();
        assert_ne!(receiver.try_recv().unwrap(), first);
    });
}
