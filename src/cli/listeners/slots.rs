//! The state of a listener, once for each of the jobs that run in parallel.

use crate::event::Event;

/// One value for each slot; see [`Event::Slot`].
pub struct Slots<T> {
    values: Vec<T>,
    /// Always an index of `values`.
    current: usize,
}

impl<T: Default> Default for Slots<T> {
    fn default() -> Self {
        Slots::starting_with(T::default())
    }
}

impl<T: Default> Slots<T> {
    /// The value of the slot that `event` belongs to.
    pub fn of(&mut self, event: &Event<'_>) -> &mut T {
        self.of_or_else(event, T::default)
    }
}

impl<T> Slots<T> {
    /// Creates the slots with `first` as the value of slot 0.
    pub fn starting_with(first: T) -> Self {
        Slots {
            values: vec![first],
            current: 0,
        }
    }

    /// Like [`Slots::of`]; `new` makes the value of a new slot.
    pub fn of_or_else(&mut self, event: &Event<'_>, new: impl FnMut() -> T) -> &mut T {
        if let Event::Slot(slot) = event {
            self.values
                .resize_with(self.values.len().max(slot + 1), new);
            self.current = *slot;
        }
        &mut self.values[self.current]
    }

    /// The value of the slot that the last event belonged to.
    pub fn current(&self) -> &T {
        &self.values[self.current]
    }

    /// The value of the current slot, which notices update.
    pub(crate) fn current_mut(&mut self) -> &mut T {
        &mut self.values[self.current]
    }

    /// The values of all slots.
    pub fn all(&mut self) -> &mut [T] {
        &mut self.values
    }
}
