//! Tests of signal handlers that record a metric between any two instructions of a group of
//! updates.

use super::*;
use crate::storage::layout::STATE;
use std::cell::Cell;

thread_local! {
    static HANDLER: RefCell<Option<Box<dyn FnMut()>>> = const { RefCell::new(None) };
}

/// Runs `body`, and calls `handler` from a signal handler after each instruction of `body`. `body`
/// must not allocate.
fn single_step(body: impl FnOnce(), handler: impl FnMut() + 'static) {
    extern "C" fn on_trap(_: libc::c_int) {
        HANDLER.with_borrow_mut(|handler| handler.as_mut().unwrap()());
    }
    HANDLER.set(Some(Box::new(handler)));
    // SAFETY: the handler has the right signature. The assembly changes only the trap flag (bit 8
    // of the flags register), which is clear inside a handler.
    unsafe {
        libc::signal(libc::SIGTRAP, on_trap as *const () as libc::sighandler_t);
        std::arch::asm!("pushfq", "bts qword ptr [rsp], 8", "popfq");
        body();
        std::arch::asm!("pushfq", "btr qword ptr [rsp], 8", "popfq");
    }
}

#[test]
fn a_handler_adds_to_the_counter_that_a_group_is_adding_to() {
    thread_local!(static SIGNALS: Cell<u64> = const { Cell::new(0) });
    in_new_process(|| {
        let slot = new_scalar();
        open_group();
        let handler = move || {
            record::apply(Update::Add { slot, n: 1 });
            SIGNALS.set(SIGNALS.get() + 1);
        };
        single_step(|| add(slot, 1), handler);
        close_group();
        assert!(cut().is_complete() && SIGNALS.get() > 0);
        assert_eq!(total(slot), SIGNALS.get() + 1);
    });
}

#[test]
fn a_handler_does_not_join_a_group_in_a_buffer_that_was_drained() {
    thread_local!(static TOTAL_IN_HANDLER: Cell<Option<u64>> = const { Cell::new(None) });
    in_new_process(|| {
        let (slot, drained_buffer) = (new_scalar(), local_buffer());
        cut();
        // `Group::open` briefly sets the state of the drained buffer, before it finds that the
        // buffer is no longer in use. The handler records at that moment. If the update went to the
        // drained buffer, the handler's cut would miss it.
        let handler = move || {
            if drained_buffer.load(STATE) != 0 && TOTAL_IN_HANDLER.get().is_none() {
                record::apply(Update::Add { slot, n: 1 });
                cut();
                TOTAL_IN_HANDLER.set(Some(total(slot)));
            }
        };
        // SAFETY: the group is open.
        single_step(|| unsafe { Group::open().close() }, handler);
        assert_eq!(TOTAL_IN_HANDLER.get(), Some(1));
    });
}

#[test]
fn a_handler_keeps_references_to_the_value_that_its_thread_is_referring_to() {
    use crate::refs::{Owner, Ref};
    thread_local!(static KEPT: RefCell<Vec<Ref<()>>> = const { RefCell::new(Vec::new()) });
    in_new_process(|| {
        let owner: &Owner<()> = Box::leak(Box::new(Owner::new(())));
        // The first reference sets the thread up, which may allocate.
        drop(owner.take_ref());
        let handler = || KEPT.with_borrow_mut(|kept| kept.push(owner.take_ref()));
        single_step(|| drop(owner.take_ref()), handler);
        assert_eq!(owner.ref_count(), KEPT.with_borrow(Vec::len));
        assert!(!KEPT.take().is_empty());
        assert_eq!(owner.ref_count(), 0);
    });
}
