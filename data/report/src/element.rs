//! Element: a node of the document. A file has it as HTML, and the explorer gets it as JSON.
//!
//! Invariant: names are constants, and each other string is escaped. So no text becomes markup.

use std::fmt::{self, Write as _};

use serde::Serialize;
use weft_formats::foreign;

/// Tags that get their own line, so that an error can name the line of a change.
const LINE_TAGS: [&str; 11] =
    ["section", "div", "p", "h1", "h2", "dt", "li", "tr", "svg", "path", "text"];

/// An element of HTML or SVG. `Display` writes ASCII, which each encoding preserves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Element {
    tag: &'static str,
    attributes: Vec<(&'static str, String)>,
    children: Vec<Child>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
enum Child {
    Text(String),
    Element(Element),
}

pub(crate) const fn element(tag: &'static str) -> Element {
    Element { tag, attributes: Vec::new(), children: Vec::new() }
}

impl Element {
    pub(crate) fn with(mut self, name: &'static str, value: &str) -> Self {
        self.attributes.push((name, foreign::line(value).into()));
        self
    }

    pub(crate) fn class(self, name: &str) -> Self {
        self.with("class", name)
    }

    pub(crate) fn text(mut self, text: &str) -> Self {
        self.children.push(Child::Text(foreign::line(text).into()));
        self
    }

    pub(crate) fn child(mut self, child: Self) -> Self {
        self.children.push(Child::Element(child));
        self
    }

    pub(crate) fn children(self, children: impl IntoIterator<Item = Self>) -> Self {
        children.into_iter().fold(self, Self::child)
    }
}

impl fmt::Display for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if LINE_TAGS.contains(&self.tag) {
            f.write_char('\n')?;
        }
        write!(f, "<{}", self.tag)?;
        for (name, value) in &self.attributes {
            write!(f, " {name}=\"")?;
            escape(f, value)?;
            f.write_char('"')?;
        }
        f.write_char('>')?;
        for child in &self.children {
            match child {
                Child::Text(text) => escape(f, text)?,
                Child::Element(element) => element.fmt(f)?,
            }
        }
        write!(f, "</{}>", self.tag)
    }
}

fn escape(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    text.chars().try_for_each(|character| match character {
        '<' | '>' | '&' | '"' | '\u{7f}'.. => write!(f, "&#{};", u32::from(character)),
        _ => f.write_char(character),
    })
}
