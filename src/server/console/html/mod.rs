//! The design system: all markup, and `style.css`. A page is a list of blocks, and each block is a template that
//! escapes its text. Only the output of another template is ever inserted unescaped.

mod card;
mod chart;
mod code;
mod date_fields;
mod diff;
mod editor;
mod form;
mod navigation;
mod node_map;
mod page;
mod table;
mod text;
mod time;
mod timeline;

pub(crate) use self::card::{Card, CardGrid, EmptyState, Notice};
pub(crate) use self::chart::{ChartLabels, ChartPoint, ComparisonChart};
pub(crate) use self::code::{SourceFile, SourceLines};
pub(crate) use self::date_fields::DateFields;
pub(crate) use self::diff::{DiffRows, DiffView};
pub(crate) use self::editor::TextEditor;
pub(crate) use self::form::{ButtonRow, ButtonStyle, FieldKind, HtmlForm};
pub(crate) use self::navigation::{NavigationSection, Sidebar};
pub(crate) use self::node_map::{MappedNodes, NodeMap};
pub(crate) use self::page::{Page, see_other};
pub(crate) use self::table::{FactList, HtmlTable};
pub(crate) use self::text::{Paragraph, Phrase, Preformatted, Tone};
pub(crate) use self::timeline::Timeline;

fn append(html: &mut String, block: &impl askama::Template) {
    block.render_into(html).expect("writing to a string cannot fail");
}
