//! All markup. A page is a list of blocks, and each block is a template that escapes its text. Only the output of
//! another template is ever inserted unescaped.

mod blocks;
mod code;
mod diff;
mod form;
mod page;

pub(crate) use self::blocks::{FactList, Heading, HtmlTable, Paragraph, Phrase, Preformatted};
pub(crate) use self::code::{SourceFile, SourceLines};
pub(crate) use self::diff::DiffRows;
pub(crate) use self::form::HtmlForm;
pub(crate) use self::page::{Page, see_other};
