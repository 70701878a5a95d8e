//! Counts the memory of scrapes in the budget for requests.
//!
//! The budget grants memory in large steps. A scrape has several small parts, such as a template
//! and buffers, so the parts of all scrapes of a listener share their steps.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use tachometer_engine::resources::Reservation;
use tachometer_support::sync::Mutex;

/// The size of each reservation, which is the least that the budget grants.
const STEP_BYTES: usize = 256 << 10;
/// The priority of a scrape, for [`Reservation::grow_to`].
const PRIORITY: usize = 4;

/// The memory of one listener's scrapes. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScrapeMemory(Arc<Mutex<Account>>);

#[derive(Debug, Default)]
struct Account {
    /// The sum of all charges.
    bytes: usize,
    /// As many reservations as `bytes` needs.
    steps: Vec<Reservation>,
}

impl ScrapeMemory {
    /// Returns a charge of zero bytes.
    pub(crate) fn empty_charge(&self) -> Charge {
        Charge { memory: self.clone(), bytes: 0 }
    }

    /// Charges `bytes`, or fails if the budget does not have them.
    pub(crate) fn charge(&self, bytes: usize) -> io::Result<Charge> {
        self.add(bytes)?;
        Ok(Charge { memory: self.clone(), bytes })
    }

    fn add(&self, bytes: usize) -> io::Result<()> {
        let mut new_steps = Vec::new();
        let mut is_refused = false;
        loop {
            let mut account = self.0.lock();
            let needed = (account.bytes + bytes).div_ceil(STEP_BYTES);
            let missing = needed.saturating_sub(account.steps.len());
            if missing <= new_steps.len() {
                account.bytes += bytes;
                account.steps.extend(new_steps.drain(..missing));
                return Ok(());
            }
            if is_refused {
                return Err(ErrorKind::OutOfMemory.into());
            }
            // Reserving may release caches, whose charges take this lock. That can also make enough
            // room in the steps that are left, so check once more after a refusal.
            drop(account);
            let mut step = Reservation::default();
            match step.grow_to(STEP_BYTES, PRIORITY) {
                Ok(()) => new_steps.push(step),
                Err(_) => is_refused = true,
            }
        }
    }

    fn subtract(&self, bytes: usize) {
        let mut account = self.0.lock();
        account.bytes -= bytes;
        let needed = account.bytes.div_ceil(STEP_BYTES);
        account.steps.truncate(needed);
    }
}

/// Bytes that count in the budget until this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    memory: ScrapeMemory,
    bytes: usize,
}

impl Charge {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the charge to `bytes`. If the budget refuses, it stays as it is.
    pub(crate) fn resize(&mut self, bytes: usize) -> io::Result<()> {
        if bytes > self.bytes {
            self.memory.add(bytes - self.bytes)?;
        } else if bytes < self.bytes {
            self.memory.subtract(self.bytes - bytes);
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Makes room in `buffer`, whose capacity this charge is for.
    pub(crate) fn reserve(&mut self, buffer: &mut Vec<u8>, additional: usize) -> io::Result<()> {
        let (len, mut capacity) = (buffer.len(), buffer.capacity());
        if len + additional > capacity {
            // Doubling would refuse responses that take little more than half of the budget.
            capacity = (len + additional).max(capacity + capacity / 4);
        }
        self.resize(capacity)?;
        buffer.reserve_exact(capacity - len);
        Ok(())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.subtract(self.bytes);
    }
}

/// Bytes whose capacity is charged. Writing asks the budget before the buffer grows.
pub(crate) struct Buffer {
    /// Call [`Buffer::settle`] after changing the capacity directly.
    pub(crate) bytes: Vec<u8>,
    pub(crate) charge: Charge,
}

impl Buffer {
    pub(crate) fn new(memory: &ScrapeMemory) -> Buffer {
        Buffer { bytes: Vec::new(), charge: memory.empty_charge() }
    }

    pub(crate) fn with_capacity(memory: &ScrapeMemory, capacity: usize) -> io::Result<Buffer> {
        let mut buffer = Buffer::new(memory);
        buffer.reserve(capacity)?;
        Ok(buffer)
    }

    pub(crate) fn reserve(&mut self, additional: usize) -> io::Result<()> {
        self.charge.reserve(&mut self.bytes, additional)
    }

    /// Charges the current capacity.
    pub(crate) fn settle(&mut self) -> io::Result<()> {
        self.charge.resize(self.bytes.capacity())
    }
}

impl io::Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.reserve(bytes.len())?;
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
