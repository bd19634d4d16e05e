//! A document in the data model of XPath, and its nodes as text.
//!
//! The nodes lie in one vector in document order: an element, its namespace nodes, its attributes, and then its descendants.

use super::{attribute, escaped};
use rustc_hash::{FxHashMap, FxHashSet};
use sql_types::types::xml::{XmlOption, check, declaration};
use sql_types::{Result, SqlError, SqlState, memory};
use std::borrow::Cow;

pub(super) const XML_NAMESPACE: &str = "http://www.w3.org/XML/1998/namespace";

/// This bounds the recursion of `write`. `check` accepts less.
const MAX_DEPTH: usize = 300;

/// A position in `Document::nodes`.
pub(super) type NodeId = usize;
pub(super) const ROOT: NodeId = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeKind {
    Root,
    Element,
    /// An `xmlns` attribute. Its name is the prefix.
    Namespace,
    /// The copy of an ancestor's `Namespace`.
    InheritedNamespace,
    Attribute,
    Text,
    CData,
    Comment,
    Instruction,
}

pub(super) struct Node<'t> {
    pub(super) kind: NodeKind,
    /// The name with its prefix.
    pub(super) name: &'t str,
    pub(super) value: Cow<'t, str>,
    pub(super) parent: Option<NodeId>,
    /// The first node that is not inside this one.
    pub(super) end: NodeId,
    /// The declaration of its namespace.
    namespace: Option<NodeId>,
}

impl Node<'_> {
    pub(super) fn local_name(&self) -> &str {
        self.name.split_once(':').map_or(self.name, |(_, local)| local)
    }

    pub(super) fn is_namespace(&self) -> bool {
        matches!(self.kind, NodeKind::Namespace | NodeKind::InheritedNamespace)
    }

    /// Attributes and namespace nodes have a parent, but are not its children.
    pub(super) fn is_child(&self) -> bool {
        self.kind != NodeKind::Attribute && !self.is_namespace()
    }

    pub(super) fn is_text(&self) -> bool {
        matches!(self.kind, NodeKind::Text | NodeKind::CData)
    }
}

pub(super) struct Document<'t> {
    pub(super) nodes: Vec<Node<'t>>,
}

pub(super) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}

fn unparsable(detail: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_XML_DOCUMENT, "could not parse XML document").with_detail(detail)
}

impl<'t> Document<'t> {
    /// Fails with 2200M unless the text is a well-formed document. Only the namespace axis needs `inherits_namespaces`.
    pub(super) fn parse(text: &'t str, inherits_namespaces: bool) -> Result<Document<'t>> {
        check(text, XmlOption::Document)
            .map_err(|error| unparsable(error.fields().detail.clone().unwrap_or_default()))?;
        let rest = &text[declaration(text).map_or(0, |declared| declared.end)..];
        // A tag brings at most two nodes, and an attribute one.
        let marks = rest.bytes().filter(|byte| matches!(byte, b'<' | b'=')).count();
        let _reservation = memory::reserve(2 * marks * size_of::<Node<'_>>())?;
        let mut builder = Builder { rest, inherits_namespaces, ..Builder::default() };
        builder.open = Some(builder.push(NodeKind::Root, "", Cow::Borrowed("")));
        while !builder.rest.is_empty() {
            memory::check()?;
            builder.step()?;
        }
        builder.nodes[ROOT].end = builder.nodes.len();
        Ok(Document { nodes: builder.nodes })
    }

    pub(super) fn namespace_uri(&self, id: NodeId) -> &str {
        match &self.nodes[id] {
            Node { namespace: Some(declared), .. } => &self.nodes[*declared].value,
            node if node.name.starts_with("xml:") => XML_NAMESPACE,
            _ => "",
        }
    }

    /// Returns the namespace nodes and attributes of an element.
    pub(super) fn properties(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        (id + 1..self.nodes[id].end).take_while(|at| !self.nodes[*at].is_child())
    }

    pub(super) fn children(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        self.siblings(id + 1, self.nodes[id].end)
    }

    /// Returns a node and its following siblings before `end`.
    pub(super) fn siblings(&self, first: NodeId, end: NodeId) -> impl Iterator<Item = NodeId> {
        let all = std::iter::successors(Some(first), |at| self.nodes.get(*at).map(|node| node.end));
        all.take_while(move |at| *at < end).filter(|at| self.nodes[*at].is_child())
    }

    /// Returns a node and its ancestors, the nearest first.
    pub(super) fn lineage(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        std::iter::successors(Some(id), |at| self.nodes[*at].parent)
    }

    pub(super) fn string_value(&self, id: NodeId) -> String {
        let node = &self.nodes[id];
        match node.kind {
            NodeKind::Root | NodeKind::Element => {
                self.nodes[id..node.end].iter().filter(|it| it.is_text()).map(|it| &*it.value).collect()
            }
            _ => node.value.to_string(),
        }
    }

    /// Returns a node as a value of the type `xml`.
    pub(super) fn serialized(&self, id: NodeId) -> String {
        let (node, mut out) = (&self.nodes[id], String::new());
        if !node.is_child() || node.kind == NodeKind::Text {
            return escaped(&node.value);
        }
        // A fragment declares the namespaces that it uses from its ancestors.
        let (used, mut seen) =
            (self.nodes[id..node.end].iter().filter_map(|it| it.namespace), FxHashSet::default());
        let outer = Vec::from_iter(used.filter(|declared| *declared < id && seen.insert(*declared)));
        self.write(id, &outer, &mut out);
        out
    }

    fn write(&self, id: NodeId, outer: &[NodeId], out: &mut String) {
        let Node { kind, name, value, .. } = &self.nodes[id];
        let (name, value): (&str, &str) = (name, value);
        match kind {
            NodeKind::Root => self.children(id).for_each(|child| {
                self.write(child, &[], out);
                out.push('\n');
            }),
            NodeKind::Element => {
                out.extend(["<", name]);
                let (namespaces, attributes): (Vec<_>, Vec<_>) =
                    self.properties(id).partition(|at| self.nodes[*at].is_namespace());
                namespaces.iter().chain(outer).chain(&attributes).for_each(|at| self.write(*at, &[], out));
                if self.children(id).next().is_none() {
                    return out.push_str("/>");
                }
                out.push('>');
                self.children(id).for_each(|child| self.write(child, &[], out));
                out.extend(["</", name, ">"]);
            }
            NodeKind::Namespace if name.is_empty() => attribute(out, "xmlns", value),
            NodeKind::Namespace => attribute(out, &format!("xmlns:{name}"), value),
            NodeKind::InheritedNamespace => {}
            NodeKind::Attribute => attribute(out, name, value),
            NodeKind::Text => out.push_str(&escaped(value).replace("&#x0d;", "&#13;")),
            NodeKind::CData => out.extend(["<![CDATA[", value, "]]>"]),
            NodeKind::Comment => out.extend(["<!--", value, "-->"]),
            NodeKind::Instruction => {
                out.extend(["<?", name, if value.is_empty() { "" } else { " " }, value, "?>"])
            }
        }
    }
}

/// Reads a text that is known to be well formed.
#[derive(Default)]
struct Builder<'t> {
    rest: &'t str,
    nodes: Vec<Node<'t>>,
    open: Option<NodeId>,
    depth: usize,
    /// The namespace declarations of the open elements, the innermost last.
    in_scope: Vec<NodeId>,
    /// This has the same declarations for each prefix.
    by_prefix: FxHashMap<&'t str, Vec<NodeId>>,
    inherits_namespaces: bool,
}

impl<'t> Builder<'t> {
    fn step(&mut self) -> Result<()> {
        if self.take("<!--") {
            let text = self.through("-->");
            self.push(NodeKind::Comment, "", with_line_feeds(text));
        } else if self.take("<![CDATA[") {
            let text = self.through("]]>");
            self.push(NodeKind::CData, "", with_line_feeds(text));
        } else if self.take("<?") {
            let text = self.through("?>");
            let (target, data) = text.split_once(is_space).unwrap_or((text, ""));
            self.push(NodeKind::Instruction, target, with_line_feeds(data.trim_start_matches(is_space)));
        } else if self.take("<!") {
            self.skip_doctype();
        } else if self.take("</") {
            self.through(">");
            self.close();
        } else if self.take("<") {
            self.start_tag()?;
        } else {
            let text = self.until(|c| c == '<');
            if self.open != Some(ROOT) {
                self.push(NodeKind::Text, "", unescaped(with_line_feeds(text))?);
            }
        }
        Ok(())
    }

    fn start_tag(&mut self) -> Result<()> {
        let name = self.until(|c| is_space(c) || matches!(c, '/' | '>'));
        let element = self.push(NodeKind::Element, name, Cow::Borrowed(""));
        self.open = Some(element);
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(unparsable("Excessive depth in document"));
        }
        let mut attributes = vec![];
        while let Some((name, value)) = self.attribute()? {
            match name.strip_prefix("xmlns:").or((name == "xmlns").then_some("")) {
                Some(prefix) => {
                    let declared = self.push(NodeKind::Namespace, prefix, value);
                    self.in_scope.push(declared);
                    self.by_prefix.entry(prefix).or_default().push(declared);
                }
                None => attributes.push((name, value)),
            }
        }
        if self.inherits_namespaces {
            // The vector may double, since these nodes are not in the text.
            let _reservation = (self.nodes.len() + self.in_scope.len() >= self.nodes.capacity())
                .then(|| memory::reserve(2 * size_of_val(self.nodes.as_slice())))
                .transpose()?;
            self.inherit_namespaces(element);
        }
        self.resolve(element)?;
        for (name, value) in attributes {
            let attribute = self.push(NodeKind::Attribute, name, value);
            self.resolve(attribute)?;
        }
        if self.through(">") == "/" {
            self.close();
        }
        Ok(())
    }

    fn attribute(&mut self) -> Result<Option<(&'t str, Cow<'t, str>)>> {
        let name = self.until(|c| matches!(c, '=' | '/' | '>')).trim_matches(is_space);
        if !self.take("=") {
            return Ok(None);
        }
        self.until(|c| !is_space(c));
        let quote = ["'", "\""].into_iter().find(|quote| self.take(quote)).unwrap_or_default();
        let mut value = with_line_feeds(self.through(quote));
        if value.contains(['\n', '\t']) {
            value = value.replace(['\n', '\t'], " ").into();
        }
        Ok(Some((name, unescaped(value)?)))
    }

    fn inherit_namespaces(&mut self, element: NodeId) {
        self.push(NodeKind::InheritedNamespace, "xml", XML_NAMESPACE.into());
        for declared in self.in_scope.clone().into_iter().filter(|declared| *declared < element) {
            let (prefix, uri) = (self.nodes[declared].name, self.nodes[declared].value.clone());
            if self.declaration_of(prefix) == Some(declared) {
                self.push(NodeKind::InheritedNamespace, prefix, uri);
            }
        }
    }

    fn declaration_of(&self, prefix: &str) -> Option<NodeId> {
        let found = self.by_prefix.get(prefix)?.last().copied();
        found.filter(|at| !self.nodes[*at].value.is_empty())
    }

    fn resolve(&mut self, id: NodeId) -> Result<()> {
        let Node { kind, name, .. } = self.nodes[id];
        self.nodes[id].namespace = match name.split_once(':') {
            Some(("xml", _)) => None,
            Some((prefix, local)) => {
                let undefined = || unparsable(format!("Namespace prefix {prefix} on {local} is not defined"));
                Some(self.declaration_of(prefix).ok_or_else(undefined)?)
            }
            None => self.declaration_of("").filter(|_| kind == NodeKind::Element),
        };
        Ok(())
    }

    fn close(&mut self) {
        let Some(element) = self.open.filter(|open| *open != ROOT) else { return };
        self.depth -= 1;
        self.nodes[element].end = self.nodes.len();
        self.open = self.nodes[element].parent;
        while let Some(declared) = self.in_scope.pop_if(|declared| *declared > element) {
            self.by_prefix.entry(self.nodes[declared].name).or_default().pop();
        }
    }

    /// This must end where `check` does, which validates nothing inside.
    fn skip_doctype(&mut self) {
        let mut is_in_subset = false;
        while !self.rest.is_empty() {
            self.until(|c| matches!(c, '<' | '>' | '[' | ']' | '"' | '\''));
            let quotes = [("<!--", "-->"), ("\"", "\""), ("'", "'")];
            if let Some((_, end)) = quotes.into_iter().find(|(start, _)| self.take(start)) {
                self.through(end);
                continue;
            }
            match ["<", ">", "[", "]"].into_iter().find(|mark| self.take(mark)) {
                Some(">") if !is_in_subset => return,
                Some(bracket @ ("[" | "]")) => is_in_subset = bracket == "[",
                _ => {}
            }
        }
    }

    fn push(&mut self, kind: NodeKind, name: &'t str, value: Cow<'t, str>) -> NodeId {
        let id = self.nodes.len();
        self.nodes.push(Node { kind, name, value, parent: self.open, end: id + 1, namespace: None });
        id
    }

    fn take(&mut self, start: &str) -> bool {
        self.rest.strip_prefix(start).map(|rest| self.rest = rest).is_some()
    }

    /// Returns the text before `end`, and continues behind that.
    fn through(&mut self, end: &str) -> &'t str {
        let (before, rest) = self.rest.split_once(end).unwrap_or((self.rest, ""));
        self.rest = rest;
        before
    }

    fn until(&mut self, ends: impl Fn(char) -> bool) -> &'t str {
        let (before, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        before
    }
}

fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text.into() }
}

/// Expands character references and the predefined entities.
fn unescaped(text: Cow<'_, str>) -> Result<Cow<'_, str>> {
    let Some((first, references)) = text.split_once('&') else { return Ok(text) };
    let mut out = first.to_owned();
    for part in references.split('&') {
        let (name, rest) = part.split_once(';').unwrap_or((part, ""));
        let numbered = |prefix: &str, radix| {
            char::from_u32(u32::from_str_radix(name.strip_prefix(prefix)?, radix).ok()?)
        };
        out.push(match name {
            "lt" => '<',
            "gt" => '>',
            "amp" => '&',
            "quot" => '"',
            "apos" => '\'',
            _ => numbered("#x", 16)
                .or_else(|| numbered("#", 10))
                .ok_or_else(|| SqlError::not_built("XPath over a document that uses an entity of its DTD"))?,
        });
        out.push_str(rest);
    }
    Ok(out.into())
}
