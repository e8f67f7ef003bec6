//! One event in JSON, with its members borrowed from the text.

use super::json::{Cursor, Parsed, Token, simple};
use super::wrapper::is_list_of_events;

/// The members of an event that some reader uses. `history.schema.json` describes them.
#[derive(Default)]
pub struct Line<'a> {
    pub index: Token<'a>,
    pub time: Token<'a>,
    pub process: Token<'a>,
    pub kind: Token<'a>,
    pub f: Token<'a>,
    pub key: Token<'a>,
    pub value: Token<'a>,
    pub node: Token<'a>,
    /// Absent from most lines, and then not even initialised.
    pub details: Option<MoreMembers<'a>>,
}

/// What only some events have.
#[derive(Clone, Copy, Default)]
pub struct MoreMembers<'a> {
    pub version: Token<'a>,
    pub fields: Token<'a>,
    pub claim: Token<'a>,
    pub error: Token<'a>,
    pub raw: Token<'a>,
    pub offset: Token<'a>,
    pub ts: Token<'a>,
    pub subscriber: Token<'a>,
    pub life: Token<'a>,
    /// Jepsen's name for some errors.
    pub exception: Token<'a>,
    /// Jepsen's mark on the last reads of a test.
    pub is_final: Token<'a>,
}

impl<'a> Line<'a> {
    /// Reads an event, whose `{` is at the cursor.
    #[inline]
    pub fn read(&mut self, cursor: &mut Cursor<'a>) -> Parsed<()> {
        self.read_with(cursor, |_| None)
    }

    /// As [`Line::read`]. `scan` may take the member `value` from the start of a text: it has then checked its syntax,
    /// and returns its length.
    #[inline]
    pub fn read_with(
        &mut self,
        cursor: &mut Cursor<'a>,
        scan: impl FnMut(&[u8]) -> Option<usize>,
    ) -> Parsed<()> {
        let mut rest = cursor.rest();
        // Expecting the members in the recorder's order is faster than looking up each name.
        macro_rules! usual {
            ($($text:literal => $member:ident),+) => {$(
                if let Some(after) = rest.strip_prefix($text) && let Some((value, after)) = simple(after) {
                    (self.$member, rest) = (value, after);
                }
            )+};
        }
        usual!(
            b"{\"index\":" => index, b",\"time\":" => time, b",\"process\":" => process, b",\"type\":" => kind,
            b",\"f\":" => f, b",\"key\":" => key, b",\"value\":" => value, b",\"node\":" => node
        );
        let has_read_none = rest.len() == cursor.rest().len();
        cursor.advance_to(&rest[usize::from(has_read_none)..]);
        if cursor.eat(b"}") {
            Ok(())
        } else {
            self.read_members(cursor, has_read_none, false, scan).map(drop)
        }
    }

    /// Reads members up to the end of the object; the next one may be its `first`. With `may_wrap` the object may hold
    /// the list of all events: the cursor then stops at that list, and the result is true.
    pub fn read_members(
        &mut self,
        cursor: &mut Cursor<'a>,
        mut first: bool,
        may_wrap: bool,
        mut scan: impl FnMut(&[u8]) -> Option<usize>,
    ) -> Parsed<bool> {
        while let Some(name) = cursor.name(std::mem::take(&mut first))? {
            let name = name.name();
            if may_wrap
                && self.process.is_null()
                && cursor.next_byte() == Some(b'[')
                && is_list_of_events(&name, cursor.rest())
            {
                return Ok(true);
            }
            if *name == *b"value"
                && cursor.next_byte().is_some()
                && let Some(length) = scan(cursor.rest())
            {
                self.value = Token::Other(&cursor.rest()[..length]);
                cursor.at += length;
                continue;
            }
            let value = cursor.value()?;
            if let Some(member) = self.member(&name) {
                *member = value;
            }
        }
        Ok(false)
    }

    #[inline]
    fn member(&mut self, name: &[u8]) -> Option<&mut Token<'a>> {
        let details = &mut self.details;
        Some(match name {
            b"index" => &mut self.index,
            b"time" => &mut self.time,
            b"process" => &mut self.process,
            b"type" => &mut self.kind,
            b"f" => &mut self.f,
            b"key" => &mut self.key,
            b"value" => &mut self.value,
            b"node" => &mut self.node,
            b"version" => &mut details.get_or_insert_default().version,
            b"fields" => &mut details.get_or_insert_default().fields,
            b"claim" => &mut details.get_or_insert_default().claim,
            b"error" => &mut details.get_or_insert_default().error,
            b"raw" => &mut details.get_or_insert_default().raw,
            b"offset" => &mut details.get_or_insert_default().offset,
            b"ts" => &mut details.get_or_insert_default().ts,
            b"subscriber" => &mut details.get_or_insert_default().subscriber,
            b"life" => &mut details.get_or_insert_default().life,
            b"exception" => &mut details.get_or_insert_default().exception,
            b"final?" | b"final" | b"seek-to-beginning?" => &mut details.get_or_insert_default().is_final,
            _ => return None,
        })
    }
}
