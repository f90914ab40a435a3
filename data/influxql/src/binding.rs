//! Binding: the values that the names of a statement have in one group of series.

use std::collections::BTreeMap;

use weft_series::{Cell, Row, SeriesGroup, Tags};

use crate::{
    catalog::{FieldPrefix, Schema},
    condition::Condition,
    formula::Value,
    syntax::Cast,
};

/// A name in a statement.
#[derive(PartialEq, Eq)]
pub(crate) struct Variable {
    pub(crate) name: String,
    cast: Cast,
    role: Role,
}

/// A missing tag is null in a column, and the empty text in a condition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Selected,
    Compared,
    ComparedWithText,
}

/// The part of a cell that a variable reads. Clients need one type per column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Number,
    Text,
}

impl Kind {
    pub(crate) fn read(self, cell: &Cell) -> Value {
        match self {
            Self::Number => cell.value.into(),
            Self::Text => cell.text.as_deref().map_or(Value::Null, |it| Value::Text(it.into())),
        }
    }
}

impl Variable {
    pub(crate) fn new(name: &str, cast: Cast, role: Role) -> Self {
        Self { name: name.to_owned(), cast, role }
    }

    /// The value of the variable as a tag.
    pub(crate) fn read_tag(&self, tags: &Tags) -> Value {
        let tag = tags.get(&self.name).or((self.role != Role::Selected).then_some(""));
        tag.map_or(Value::Null, |tag| Value::Text(tag.into()))
    }

    /// `None` for a tag. A field hides a tag of the same name.
    pub(crate) fn kind(&self, schema: &Schema) -> Option<Kind> {
        match (self.cast, schema.fields.get(&self.name)) {
            (Cast::Tag, _) | (Cast::None, None) => None,
            (Cast::Float, _) => Some(Kind::Number),
            (Cast::None | Cast::Field, Some(true)) if self.role != Role::ComparedWithText => {
                Some(Kind::Number)
            }
            _ => Some(Kind::Text),
        }
    }
}

pub(crate) struct Binding<'a> {
    /// The value of each variable: of a tag always, and of a field in the loaded row.
    pub(crate) values: Vec<Value>,
    /// The variables that can have a value in this group, by their field.
    fields: BTreeMap<&'a str, Vec<(usize, Kind)>>,
    pub(crate) prefix: FieldPrefix,
    /// `None` if the tags satisfy the condition.
    filter: Option<&'a Condition>,
}

impl<'a> Binding<'a> {
    /// `None` if no row of the group can satisfy the condition.
    pub(crate) fn new<K>(
        variables: &'a [Variable],
        condition: &'a Condition,
        schema: &Schema,
        group: &SeriesGroup<K>,
    ) -> Option<Self> {
        let mut fields = BTreeMap::<_, Vec<_>>::new();
        let mut values = Vec::new();
        let mut open = Vec::new();
        for (number, variable) in variables.iter().enumerate() {
            let name = variable.name.as_str();
            let kind = variable.kind(schema);
            let place = group.fields.binary_search_by(|field| field.name.as_str().cmp(name));
            let field = place.ok().and_then(|place| group.fields.get(place));
            let present =
                kind.filter(|it| field.is_some_and(|of| of.has_numbers || *it == Kind::Text));
            if let Some(kind) = present {
                fields.entry(name).or_default().push((number, kind));
            }
            open.push(present.is_some());
            values.push(if kind.is_none() { variable.read_tag(&group.tags) } else { Value::Null });
        }
        match condition.decide(&values, &|variable| open.get(variable) == Some(&true)) {
            Some(false) => None,
            Some(true) => Some(Self { values, fields, prefix: schema.prefix, filter: None }),
            None => Some(Self { values, fields, prefix: schema.prefix, filter: Some(condition) }),
        }
    }

    /// Whether the condition depends on fields.
    pub(crate) const fn has_filter(&self) -> bool {
        self.filter.is_some()
    }

    /// The variables that can have a value in a row, each with its field.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&'a str, usize, Kind)> {
        self.fields.iter().flat_map(|(field, variables)| {
            variables.iter().map(|(variable, kind)| (*field, *variable, *kind))
        })
    }

    /// Sets the values of the fields, and returns whether the row satisfies the condition. Of a
    /// field that a row repeats, the first value counts.
    pub(crate) fn load(&mut self, row: &Row) -> bool {
        for (variable, _) in self.fields.values().flatten() {
            if let Some(value) = self.values.get_mut(*variable) {
                *value = Value::Null;
            }
        }
        for (field, cell) in row.fields() {
            for (variable, kind) in self.fields.get(self.prefix.strip(field)).into_iter().flatten()
            {
                if let Some(value @ Value::Null) = self.values.get_mut(*variable) {
                    *value = kind.read(cell);
                }
            }
        }
        self.filter.is_none_or(|filter| filter.decide(&self.values, &|_| false) == Some(true))
    }
}
