//! Holds back the messages of a collection until those of all earlier collections are shown.
//!
//! Retries and other events about the link are not held back, because they concern the whole job.

use std::sync::Arc;

use crate::event::{Event, Notice, Plan, Reporter};
use crate::job::Verdict;
use crate::sync::Mutex;

tokio::task_local! {
    static CURRENT: Messages;
}

/// A reporter that passes each event on, unless the step that sends it must hold its [`Messages`] back.
pub(crate) struct InOrderOfCollections(pub Arc<dyn Reporter>);

/// The messages of one collection in one step. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Messages(Arc<Mutex<MessageState>>);

#[derive(Default)]
struct MessageState {
    held: Vec<Message>,
    /// The messages of a dropped step, which the next one is expected to send again.
    repeats: Vec<Message>,
    is_released: bool,
}

/// An event or a notice about one collection, with its own copy of the data.
#[derive(Clone, PartialEq)]
enum Message {
    Planned(Plan),
    Stage(String),
    Compared(u64, Option<u64>),
    Warning(String),
    Note(String),
    Activity(String),
    Counted(u64, Option<u64>),
    Alert(String),
    Verified(Verdict),
    Detail(String),
}

impl Message {
    fn from_event(event: &Event<'_>) -> Option<Self> {
        Some(match *event {
            Event::Planned(plan) => Message::Planned(plan.clone()),
            Event::Stage { doing } => Message::Stage(doing.to_owned()),
            Event::Compared { objects, total } => Message::Compared(objects, total),
            Event::Warning(text) => Message::Warning(text.to_owned()),
            Event::Note(text) => Message::Note(text.to_owned()),
            _ => return None,
        })
    }

    fn from_notice(notice: Notice<'_>) -> Option<Self> {
        Some(match notice {
            Notice::Activity(doing) => Message::Activity(doing.to_owned()),
            Notice::Counted(objects, total) => Message::Counted(objects, total),
            Notice::Alert(text) => Message::Alert(text.to_owned()),
            Notice::Verified(verdict) => Message::Verified(verdict),
            Notice::Detail(text) => Message::Detail(text.to_owned()),
            _ => return None,
        })
    }

    fn send_to(&self, reporter: &dyn Reporter) {
        match self {
            Message::Planned(plan) => reporter.event(&Event::Planned(plan)),
            Message::Stage(doing) => reporter.event(&Event::Stage { doing }),
            &Message::Compared(objects, total) => {
                reporter.event(&Event::Compared { objects, total });
            }
            Message::Warning(text) => reporter.event(&Event::Warning(text)),
            Message::Note(text) => reporter.event(&Event::Note(text)),
            Message::Activity(doing) => reporter.notice(Notice::Activity(doing)),
            &Message::Counted(objects, total) => reporter.notice(Notice::Counted(objects, total)),
            Message::Alert(text) => reporter.notice(Notice::Alert(text)),
            &Message::Verified(verdict) => reporter.notice(Notice::Verified(verdict)),
            Message::Detail(text) => reporter.notice(Notice::Detail(text)),
        }
    }
}

impl Messages {
    /// Runs `step`, and holds back its messages until [`Messages::release`]. Those that a dropped step has left here are
    /// kept, because some warnings are given only once, and they are not repeated.
    pub async fn collect_from<T>(&self, step: impl Future<Output = T>) -> T {
        CURRENT.scope(self.clone(), step).await
    }

    /// Expects the held messages again, because their step was dropped.
    pub fn expect_repeats(&self) {
        let mut state = self.0.lock();
        state.repeats = state.held.clone();
    }

    /// Sends the held messages to `reporter`, and lets later ones pass.
    pub fn release(&self, reporter: &dyn Reporter) {
        for message in self.take_held() {
            message.send_to(reporter);
        }
    }

    /// Sends only the held warnings to `reporter`, for a step whose result is not used.
    pub fn release_warnings(&self, reporter: &dyn Reporter) {
        for message in self.take_held() {
            if matches!(message, Message::Warning(_) | Message::Alert(_)) {
                message.send_to(reporter);
            }
        }
    }

    fn take_held(&self) -> Vec<Message> {
        let mut state = self.0.lock();
        state.is_released = true;
        std::mem::take(&mut state.held)
    }

    /// Takes a message of the step. Returns false if it is to be shown now.
    fn hold(&self, message: Option<Message>) -> bool {
        let Some(message) = message else {
            return false;
        };
        let mut state = self.0.lock();
        if let Some(at) = state.repeats.iter().position(|it| *it == message) {
            state.repeats.remove(at);
            return true;
        }
        if !state.is_released {
            state.held.push(message);
        }
        !state.is_released
    }
}

impl Reporter for InOrderOfCollections {
    fn event(&self, event: &Event<'_>) {
        let is_held = CURRENT.try_with(|it| it.hold(Message::from_event(event)));
        if !is_held.unwrap_or(false) {
            self.0.event(event);
        }
    }

    fn notice(&self, notice: Notice<'_>) {
        let is_held = CURRENT.try_with(|it| it.hold(Message::from_notice(notice)));
        if !is_held.unwrap_or(false) {
            self.0.notice(notice);
        }
    }
}
