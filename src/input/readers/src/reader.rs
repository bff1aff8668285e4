//! Reads a line of any format but the native one: unwraps it, tries the main layout, and then asks what else it could be.

use crate::formats::request_rows::is_placeholder;
use crate::formats::wrappers::{OuterFields, Wrapper};
use crate::kinds::{Forms, Kinds, Verdict};
use crate::left_out::LeftOut;
use crate::losses::Rejected;
use crate::mapped::{Attempt, Line, Mapped, TextState, Unread, trimmed};
use crate::reason::{Field, Reason};
use crate::record::Each;
use crate::sink::Sink;

/// How the lines of one input are read.
#[derive(Debug, Clone)]
pub struct Reader {
    pub wrapper: Option<Wrapper>,
    /// The layout that detection has found in the head.
    pub main: Mapped,
    /// `None` for a format that has only one kind of line, such as a table.
    pub kinds: Option<Kinds>,
}

/// What is kept between the lines of one text.
pub struct State<'t> {
    main: TextState<'t>,
    forms: Forms,
    /// Scratch memory.
    unwrapped: Vec<u8>,
}

impl State<'_> {
    pub fn new(text: &[u8]) -> State<'_> {
        State { main: TextState::new(text), forms: Forms::default(), unwrapped: Vec::new() }
    }
}

impl Reader {
    /// Calls `each` with the record of a line without its line feed, and tells `sink` if it is rejected or left out.
    pub fn read_line(&self, number: u64, line: &[u8], state: &mut State<'_>, sink: &mut Sink<'_>, each: &mut Each<'_>) {
        let reject = |sink: &mut Sink<'_>, why: String| {
            sink.reject_line(number, Reason::InvalidRow, line, Rejected::default(), why)
        };
        let Some(mut text) = trimmed(line) else { return };
        if self.main.has_request_rows && is_placeholder(text) {
            return sink.leave_out(LeftOut::SameRequest);
        }
        let mut outer = OuterFields::default();
        if let Some(wrapper) = &self.wrapper {
            outer = wrapper.fields(text);
            if wrapper.excludes(&outer) {
                return sink.leave_out(LeftOut::Filtered);
            }
            text = match wrapper.unwrap(text, &mut state.unwrapped).map(trimmed) {
                Ok(Some(inner)) => inner,
                Ok(None) => return,
                Err(why) => return reject(sink, why.to_owned()),
            };
        }
        let line = Line { number, text, outer: &outer };
        let may_be_renamed = self.kinds.as_ref().is_some_and(|kinds| kinds.allows_renaming(&self.main));
        let attempt = if may_be_renamed { Attempt::First } else { Attempt::Only };
        let Err(unread) = self.main.read(line, attempt, &mut state.main, sink, each) else { return };
        let verdict =
            self.kinds.as_ref().map_or(Verdict::Main, |kinds| kinds.judge(&self.main, text, &unread, &mut state.forms));
        let result = match (verdict, unread) {
            (Verdict::Main, Unread::Incomplete) => self.main.read(line, Attempt::Second, &mut state.main, sink, each),
            // The request may be a failure without a duration.
            (Verdict::Main, Unread::Invalid { error, .. }) if error.reason.field() == Some(Field::ResponseTime) => {
                self.main.read(line, Attempt::Second, &mut state.main, sink, each)
            }
            (Verdict::Main, unread) => Err(unread),
            (Verdict::Wrapped(inner), _) => {
                self.main.read(Line { text: &inner, ..line }, Attempt::Second, &mut state.main, sink, each)
            }
            (Verdict::LeftOut(kind), _) => return sink.leave_out_line(kind, text),
            (Verdict::Unreadable(why), _) => {
                return reject(
                    sink,
                    format!("the line is a request of another kind, and {why}; send such lines separately"),
                );
            }
            (Verdict::Other(other), _) => {
                other.read(line, Attempt::Second, &mut TextState::default(), sink, each).inspect(|()| {
                    sink.rejections.warn("some requests have another layout", || {
                        format!("they count too ({}).", other.describe())
                    });
                })
            }
        };
        match result {
            Ok(()) => {}
            Err(Unread::Invalid { error, app, time, .. }) => {
                sink.needed_option = sink.needed_option.or(Some(number).zip(error.needs));
                sink.reject_line(number, error.reason, text, Rejected { app: &app, time, weight: None }, error.message)
            }
            Err(Unread::Message) => sink.leave_out_line(LeftOut::Message, text),
            Err(Unread::Incomplete) => unreachable!("only a first attempt declines an incomplete line"),
        }
    }
}
