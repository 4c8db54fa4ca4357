//! All markup. A page is a list of blocks, and each block is a template that escapes its texts. Only the output of one
//! template is ever put into another unescaped.

mod blocks;
mod code;
mod diff;
mod form;
mod page;

pub(super) use self::blocks::{FactList, Heading, HtmlTable, Paragraph, Phrase, Preformatted};
pub(super) use self::code::{SourceFile, SourceLines};
pub(super) use self::diff::DiffRows;
pub(super) use self::form::HtmlForm;
pub(super) use self::page::{Page, see_other};
