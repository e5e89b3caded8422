//! Firmware that runs the guide's sensor, and prints its peak stack use. `.ci/cross boards` runs it.

#![no_std]
#![no_main]

extern crate alloc;

mod session;

use core::panic::PanicInfo;

// Links its implementation of critical sections.
use cortex_m as _;
use cortex_m_rt::{STACK_PAINT_VALUE, entry};
use cortex_m_semihosting::{debug, hprintln};
use embedded_alloc::LlffHeap;

/// The heap that the guide promises to be enough.
const HEAP_LEN: usize = 4096;

#[global_allocator]
static HEAP: LlffHeap = LlffHeap::empty();

#[entry]
fn main() -> ! {
    // SAFETY: this runs once, before the first allocation.
    unsafe {
        embedded_alloc::init!(HEAP, HEAP_LEN);
    }
    if let Err(failure) = session::run() {
        fail(failure);
    }
    if HEAP.used() > 0 {
        fail("memory has leaked");
    }
    hprintln!("stack {}", peak_stack_len());
    exit(debug::EXIT_SUCCESS)
}

/// The start-up code fills the stack with a pattern. This finds the deepest word that has changed.
fn peak_stack_len() -> usize {
    unsafe extern "C" {
        static _stack_end: u32;
        static _stack_start: u32;
    }
    let bottom = &raw const _stack_end as usize;
    let top = &raw const _stack_start as usize;
    for address in (bottom..top).step_by(size_of::<u32>()) {
        // SAFETY: the address is aligned, and within the RAM that the linker reserves for the stack.
        if unsafe { (address as *const u32).read_volatile() } != STACK_PAINT_VALUE {
            return top - address;
        }
    }
    fail("the stack looks unused")
}

/// Like most firmware, this ignores the message, whose formatting would take flash.
#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    fail("a panic, or the heap is exhausted")
}

fn fail(failure: &str) -> ! {
    hprintln!("{}", failure);
    exit(debug::EXIT_FAILURE)
}

fn exit(status: debug::ExitStatus) -> ! {
    loop {
        debug::exit(status);
    }
}
